import type { ClusterWorkloadPolicySpec } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { expect, it } from 'vitest';
import { classifyRequest, type ClusterRequest } from './cluster-trial.ts';

const SHELLS = { shells: 'Deny' } as const;
const MONITORING = {
  mode: 'monitor',
  executables: {},
  namespaceSelector: {},
  priority: 0,
  exceptions: [],
} as const;
const DENYING = { ...MONITORING, mode: 'protect' } as const;
const TRYING = { ...DENYING, trial: { executables: SHELLS } } as const;

it.each<[string, object | undefined, ClusterRequest]>([
  ['create', undefined, { mode: undefined, additions: SHELLS }],
  ['change-mode', MONITORING, { mode: 'protect' }],
  ['change-mode', TRYING, { mode: 'monitor' }],
  ['change-mode', TRYING, { mode: undefined }],
  ['change-mode', { ...DENYING, executables: SHELLS }, { mode: undefined, additions: SHELLS }],
  ['add-rules', MONITORING, { mode: undefined, additions: SHELLS }],
  ['add-rules', DENYING, { mode: 'protect', additions: SHELLS }],
  ['start-trial', DENYING, { mode: undefined, additions: SHELLS }],
  ['start-trial', TRYING, { mode: undefined, additions: SHELLS }],
  ['adopt-trial', TRYING, { mode: 'protect' }],
])('is %s for %j and the request %j', (kind, spec, request) => {
  expect(classifyRequest(spec as ClusterWorkloadPolicySpec | undefined, request).kind).toBe(kind);
});

it('knows which additions of an adoption were not on trial', () => {
  const adopt = (additions: ClusterRequest['additions']) =>
    classifyRequest({ ...TRYING, exceptions: [] }, { mode: 'protect', additions });
  expect(adopt(SHELLS)).toHaveProperty('untried', undefined);
  expect(adopt({ drift: 'Deny' })).toHaveProperty('untried', { drift: 'Deny' });
});
