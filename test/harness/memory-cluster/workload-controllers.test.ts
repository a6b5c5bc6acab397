import { expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from './cluster.ts';
import { isReady, WORKLOAD_RESOURCES, type WorkloadKind } from './workload-objects.ts';

const KINDS = Object.keys(WORKLOAD_RESOURCES) as WorkloadKind[];

async function startMonitored(): Promise<MemoryCluster> {
  const cluster = await startCluster();
  await cluster.run('protect cluster --restrict --yes');
  return cluster;
}

it.each(KINDS)('runs a %s, reports its library, and removes its pods with it', async (kind) => {
  const cluster = await startMonitored();
  const workload = await cluster.deploy('web', { kind });
  if (kind === 'CronJob') await workload.trigger();
  expect(workload.exec('/lib/libc.so', { loadedAs: 'Library' })).toBe('allowed');
  expect(workload.exec('/tmp/a.so', { loadedAs: 'Library', fileState: 'Created' })).toBe('reported');
  await cluster.untilQuiet();
  expect(cluster.policy('cluster-policy')?.['status']).toMatchObject({
    violations: [{ workloadKind: kind, workloadName: 'web', loadedAs: 'Library' }],
  });
  await workload.delete();
  await cluster.untilQuiet();
  expect(cluster.pods()).toEqual([]);
});

it('keeps pods that are pending, not ready or finished', async () => {
  const cluster = await startCluster();
  await cluster.deploy('pending', { podSpec: { nodeSelector: { pool: 'none' } } });
  await cluster.deploy('gated', { podSpec: { readinessGates: [{ conditionType: 'never' }] } });
  await (await cluster.deploy('hook', { kind: 'Job' })).pod.finish();
  await cluster.untilQuiet();
  expect(
    cluster.pods().map(({ object, isRunning }) => [object.status?.phase, isRunning, isReady(object)]),
  ).toEqual([
    ['Pending', false, false],
    ['Running', true, false],
    ['Succeeded', false, false],
  ]);
});

it('rolls out many workloads at once', async () => {
  const cluster = await startMonitored();
  const workloads = await Promise.all(
    Array.from({ length: 30 }, (_, index) =>
      cluster.deploy(`app-${index}`, { kind: KINDS[index % 3] ?? 'Deployment' }),
    ),
  );
  const uids = () => new Set(cluster.pods().map(({ object }) => object.metadata.uid));
  const previous = uids();
  await Promise.all(workloads.map((each) => each.rollOut()));
  expect([uids().size, uids().intersection(previous).size]).toEqual([40, 0]);
  expect(new Set(workloads.map((each) => each.exec('/tmp/x', { fileState: 'Created' })))).toEqual(
    new Set(['reported']),
  );
});
