// After a rollback, the programs of 0.6.0 can meet a status with `lostEvidence`.
import { join } from 'node:path';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import type * as StoredStatus from '@runtime-enforcer/api/status/stored-status';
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
    { image: 'shop/hook', container: 'app', lostAt },
    { lostAt },
  ],
};

it(
  'is kept by the controller of 0.6.0, and does not disturb its plugin',
  { timeout: BUILD_TIMEOUT_MS },
  async () => {
    const sources = await releasedSources(UNTAGGED_RELEASES[6]);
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
