import { expect, it } from 'vitest';
import type { ContainerState } from '../base/bound-container.ts';
import {
  transition,
  type Binding,
  type Choice,
  type ContainerEvent,
  type PolicyRole,
  type Rule,
} from './container-state.ts';

function loaded(role: PolicyRole, name: string, policyId: number, more = { stale: false }): Rule & Choice {
  const use = { policyId, listed: true, checksImage: false, release: () => undefined, ...more };
  return { role, policy: `shop/${name}`, use, mode: 'protect' };
}

function failed(role: PolicyRole, name: string): Choice {
  return { role, policy: `shop/${name}`, problem: 'failed', message: 'the table is full' };
}

function held(state: ContainerState, ...rules: Rule[]): Binding {
  return { state, rules, unenforced: [] };
}

function chosen(choices: Choice[], more: { isLearnable?: true; wasRefused?: true } = {}): ContainerEvent {
  return { kind: 'chosen', choices, isLearnable: false, wasRefused: false, ...more };
}

const WEB = loaded('named', 'web', 1);
const NEW_WEB = loaded('named', 'web', 2);
const STALE_WEB = loaded('named', 'web', 1, { stale: true });
const BASE = loaded('default', 'base', 3);
const NO_WEB = failed('named', 'web');
const REFUSED: ContainerEvent = { kind: 'refused' };

/** The result is the state, the ids of the rules, and the policies without a rule. */
const TRANSITIONS: readonly [string, Binding, ContainerEvent, string][] = [
  ['no policy', held('unbound'), chosen([]), 'unbound'],
  ['no policy, with learning', held('unbound'), chosen([], { isLearnable: true }), 'learning'],
  ['a loaded policy', held('unbound'), chosen([WEB]), 'enforced 1'],
  ['a policy that is not loaded', held('learning'), chosen([NO_WEB]), 'waiting shop/web'],
  ['the policy is loaded later', held('waiting'), chosen([WEB]), 'enforced 1'],
  ['the policy is deleted', held('enforced', WEB), chosen([NO_WEB]), 'enforced 1'],
  ['the successor of a default fails', held('enforced', BASE), chosen([NO_WEB]), 'enforced 3'],
  ['the successor of a default is loaded', held('enforced', BASE), chosen([WEB]), 'enforced 1'],
  ['the rule has a second id', held('enforced', WEB), chosen([NEW_WEB]), 'enforced 1'],
  ['another rule of the policy applies', held('enforced', STALE_WEB), chosen([NEW_WEB]), 'enforced 2'],
  ['the policy no longer applies', held('enforced', BASE), chosen([]), 'unbound'],
  ['it must not be bound', held('learning'), { kind: 'ignored' }, 'unbound'],
  ['a refusal while it waits', held('waiting'), REFUSED, 'refused'],
  ['a refusal after it was bound', held('enforced', WEB), REFUSED, 'enforced 1'],
  ['a refusal without an overlay', held('notEnforceable', WEB), REFUSED, 'refused shop/web'],
  ['a refusal in a sandbox', held('notEnforceable'), REFUSED, 'notEnforceable'],
  ['refused, and the policy is still missing', held('refused'), chosen([NO_WEB]), 'refused shop/web'],
  ['refused, and the policy is loaded', held('refused'), chosen([WEB]), 'enforced 1'],
  ['refused, and no policy applies', held('refused'), chosen([]), 'unbound'],
  [
    'refused by the previous agent',
    held('unbound'),
    chosen([NO_WEB], { wasRefused: true }),
    'refused shop/web',
  ],
  [
    'a sandbox with a policy',
    held('unbound'),
    { kind: 'sandboxed', choices: [WEB] },
    'notEnforceable shop/web',
  ],
  ['a sandbox without one', held('notEnforceable'), { kind: 'sandboxed', choices: [] }, 'unbound'],
];

it.each(TRANSITIONS)('%s', (_name, before, event, expected) => {
  const { state, rules, unenforced } = transition(before, event);
  const ids = rules.map(({ use }) => use.policyId);
  expect([state, ...ids, ...unenforced.map(({ policy }) => policy)].join(' ')).toBe(expected);
});
