// After a rollback, the programs of 0.6.0 can meet a status with `lostEvidence`, and those of 0.7.0 and 0.8.0 an entry with
// `shellsUnaffected`.
import { join } from 'node:path';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import type * as StoredStatus from '@runtime-enforcer/api/status/stored-status';
import type * as LostEvidence from '@runtime-enforcer/api/status/violations/lost-evidence';
import { policyWith } from '@runtime-enforcer/api/testing/rules-example';
import type * as PluginObjects from '@runtime-enforcer/kubectl-plugin/cluster/objects';
import { expect, it } from 'vitest';
import { UNTAGGED_RELEASES } from '../../../tools/release/version.ts';
import { releasedSources } from './released-sources.ts';

const BUILD_TIMEOUT_MS = 1_800_000;
const lostAt = '2026-01-31T12:00:00.000Z';
const status = {
  violationCount: 120,
  lostEvidence: [
    { workload: { kind: 'Deployment', name: 'web' }, lostAt },
    { image: 'shop/hook', container: 'app', lostAt, shellsUnaffected: true },
    { lostAt },
  ],
};

it.each([UNTAGGED_RELEASES[6], UNTAGGED_RELEASES[7], UNTAGGED_RELEASES[8]])(
  'is kept by the controller of $name, and does not disturb its plugin',
  { timeout: BUILD_TIMEOUT_MS },
  async (release) => {
    const sources = await releasedSources(release);
    const controller = (await import(
      join(sources, 'lib/api/src/status/stored-status.ts')
    )) as typeof StoredStatus;
    const stored = controller.readStoredStatus(status);
    expect(stored.problem).toBeUndefined();
    expect(controller.toStatusObject(stored.status, stored)).toMatchObject(status);

    const plugin = (await import(
      join(sources, 'kubectl-plugin/src/cluster/objects.ts')
    )) as typeof PluginObjects;
    const metadata = { name: 'web', namespace: 'shop' };
    const policy = plugin.policyOf({
      ...workloadPolicyObject(policyWith({ executables: {} })),
      metadata,
      status,
    });
    expect(policy.status?.violationCount).toBe(120);
  },
);

it.each([UNTAGGED_RELEASES[7], UNTAGGED_RELEASES[8]])(
  'loses `shellsUnaffected` when the controller of $name merges an entry with a real loss',
  { timeout: BUILD_TIMEOUT_MS },
  async (release) => {
    const file = join(await releasedSources(release), 'lib/api/src/status/violations/lost-evidence.ts');
    const { addLosses } = (await import(file)) as typeof LostEvidence;
    const workload = { kind: 'Deployment', name: 'web' };
    const stored = [
      { workload, lostAt, shellsUnaffected: true },
      { lostAt, shellsUnaffected: true },
      { lostAt: '2026-01-01T12:00:00.000Z' },
    ];
    const added = { workload, lostAt: '2026-02-01T12:00:00.000Z' };
    expect(addLosses(stored, [added])).toEqual([added, { lostAt }]);
  },
);
