import { ACKNOWLEDGE_ANNOTATION_PREFIX } from '@runtime-enforcer/api/resources/api-names';
import { afterEach, expect, it } from 'vitest';
import {
  advance,
  createCluster,
  MADE,
  POLICIES,
  putPolicy,
  useFakeClock,
  violation,
} from '../../testing/status-cluster.ts';

let cluster: ReturnType<typeof createCluster>;
afterEach(async () => await cluster.stop());

const record = (id: number, more: object = {}) => ({
  id,
  podName: 'web-n1',
  containerName: 'app',
  executablePath: `/bin/tool-${id}`,
  nodeName: 'n1',
  action: 'protect',
  occurrences: 1,
  firstObservedTimestamp: MADE,
  lastObservedTimestamp: MADE,
  ...more,
});
const stored = (): unknown => cluster.api.get(`${POLICIES}/web`)?.['status'];

/** Starts a controller on this status, with one new occurrence of `/bin/tool-0`. */
async function startWith(status: object): Promise<void> {
  useFakeClock();
  cluster = createCluster(['n1']);
  cluster.api.enforcesSchemas = false;
  putPolicy(cluster.api);
  cluster.api.put(`${POLICIES}/web`, { ...cluster.api.get(`${POLICIES}/web`), status });
  cluster.agent('n1').setPolicy('shop/web', {});
  cluster.agent('n1').violate(violation('n1', { executablePath: '/bin/tool-0' }), 1);
  cluster.start(100);
  await advance(2_000);
}

it('keeps the fields, values and records of a newer version, and continues them', async () => {
  const violations = [
    record(0, { tenant: 'blue' }),
    record(1, { executablePath: '/bin/tool-0', tenant: 'green' }),
    record(2, { executablePath: '/app', reason: 'Unsigned', fileState: 'Image' }),
  ];
  const acknowledgedViolations = [{ violation: record(3), reason: 'known', acknowledgedAt: MADE, ticket: 7 }];
  await startWith({ violationCount: 4, violations, acknowledgedViolations, trend: { week: 4 } });
  expect(stored()).toMatchObject({
    phase: 'Ready',
    trend: { week: 4 },
    violationCount: 5,
    violations: [{ id: 0, tenant: 'blue', occurrences: 2 }, violations[2], violations[1]],
    acknowledgedViolations,
  });
  putPolicy(cluster.api, 'web', { annotations: { [`${ACKNOWLEDGE_ANNOTATION_PREFIX}2`]: 'seen' } });
  await advance(2_000);
  expect(cluster.status().acknowledgedViolations[0]?.violation).toEqual(violations[2]);
});

it('keeps records that it cannot read as they are, and computes the nodes again', async () => {
  const unreadable = [{ id: 1, executable: { path: '/bin/sh' } }, record(0, { podName: 'other' })];
  const acknowledgedViolations = [{ violations: [record(2)] }];
  const violations = [record(0), ...unreadable];
  await startWith({ violationCount: 4, violations, acknowledgedViolations, totalNodes: 'all' });
  expect(stored()).toMatchObject({
    totalNodes: 1,
    violationCount: 5,
    activeViolationCount: 3,
    violations: [{ id: 0, occurrences: 2 }, ...unreadable],
    acknowledgedViolations,
  });
  expect(cluster.outcomes.filter((outcome) => outcome === 'written')).toHaveLength(1);
});

it.each([{ violationCount: '4' }, { violations: { 0: record(0) } }, { mergedFrom: [{ node: 'n1' }] }])(
  'does not replace the status %j, and leaves the entries with the agent',
  async (status) => {
    await startWith(status);
    expect(stored()).toEqual({ violationCount: 0, activeViolationCount: 0, ...status });
    expect(new Set(cluster.outcomes)).toEqual(new Set(['failed']));
    expect(cluster.agent('n1').acknowledged.sequence).toBe(0);
  },
);
