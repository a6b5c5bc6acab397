import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { describe, expect, it } from 'vitest';
import { policyOf } from '../../cluster/objects.ts';
import { groupViolations } from './violation-groups.ts';

const PLACE = { podName: 'web-0', containerName: 'app', nodeName: 'node-1' };
const RECORD = {
  id: 0,
  ...PLACE,
  executablePath: '/x',
  action: 'protect',
  lastObservedTimestamp: '2026-01-01T00:00:00Z',
};
const CHANGED = { reason: 'Changed', fileState: 'Created' };

describe('allowing a violation', () => {
  it.each([
    [{}, {}, 'offered'],
    [{}, { allowed: ['/x'] }, 'allows it now'],
    [CHANGED, { imageFiles: 'All' }, 'offered'],
    [CHANGED, { drift: 'Deny' }, 'would not allow it'],
    [{ reason: 'Memfd', executablePath: '/memfd:x' }, {}, 'would not allow it'],
    [{ executablePath: '' }, {}, 'would not allow it'],
    [{ reason: 'ForeignMount', foreignRoot: true }, {}, 'host file'],
  ])('%j under the rules %j: %s', (record, executables, expected) => {
    const spec = { mode: 'protect', defaultRules: { executables } };
    const status = { violations: [{ ...RECORD, ...record }] };
    const policy = policyOf({
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicy',
      metadata: { name: 'web' },
      spec,
      status,
    });
    expect(
      groupViolations(policy)
        .map(({ notAllowable = 'offered' }) => notAllowable)
        .join(),
    ).toContain(expected);
  });
});
