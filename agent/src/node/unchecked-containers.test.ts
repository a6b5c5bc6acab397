import { expect, it } from 'vitest';
import type { BoundContainer } from '../base/bound-container.ts';
import { findUncheckedContainers } from './unchecked-containers.ts';

const POLICIES = {
  unreadIn: (namespace: string) => (namespace === 'cut' ? [{ name: 'cluster-policy', protects: true }] : []),
};

it.each<[Partial<BoundContainer>, string | undefined]>([
  [{ state: 'enforced' }, undefined],
  [{ state: 'unbound' }, undefined],
  [{ state: 'waiting' }, 'policyNotLoaded'],
  [{ state: 'notEnforceable' }, 'notEnforceable'],
  [{ state: 'refused', slot: 0 }, 'refused'],
  [{ state: 'refused', namespace: 'cut' }, undefined],
  [{ state: 'unbound', namespace: 'cut' }, 'policyUnread'],
  [{ state: 'enforced', namespace: 'cut' }, 'policyUnread'],
  [{ state: 'unbound', namespace: 'cut', podUid: 'own' }, undefined],
])('a container with %j is unchecked because of: %s', (fields, cause) => {
  const container = {
    namespace: 'shop',
    podUid: 'u',
    slot: 1,
    labels: new Map(),
    ...fields,
  } as BoundContainer;
  const [found] = findUncheckedContainers([container], POLICIES, { podUid: 'own', namespace: undefined });
  expect(found?.cause).toBe(cause);
});
