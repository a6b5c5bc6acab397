import { expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from './cluster.ts';
import { isReady, MESH_LABEL, WORKLOAD_RESOURCES, type WorkloadKind } from './workload-objects.ts';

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

it('keeps the times of a CronJob after its Jobs have expired', async () => {
  const cluster = await startCluster();
  const report = await cluster.deploy('report', {
    kind: 'CronJob',
    jobSpec: { ttlSecondsAfterFinished: 60 },
  });
  const status = () => cluster.api.get('/apis/batch/v1/namespaces/shop/cronjobs/report')?.['status'];
  const pod = await report.trigger();
  await cluster.advance('10s');
  expect(status()).toMatchObject({ active: [{ kind: 'Job' }] });
  await pod.finish();
  await cluster.advance('10s');
  await (await report.trigger('manual')).finish('Failed');
  expect(cluster.pods()).toHaveLength(2);
  await cluster.advance('61s');
  expect(cluster.pods()).toEqual([]);
  expect(status()).toEqual({
    lastScheduleTime: '2026-03-01T08:00:01Z',
    lastSuccessfulTime: '2026-03-01T08:00:11Z',
  });
});

it.each(['Pod', 'Job'] as const)('reports a %s under the object of its operator', async (kind) => {
  const cluster = await startMonitored();
  const owner = { apiVersion: 'k8up.io/v1', kind: 'Backup', name: 'nightly-1' };
  const run = await cluster.deploy('run', { kind, owner });
  await cluster.untilQuiet();
  run.exec('/tmp/x', { fileState: 'Created' });
  await cluster.untilQuiet();
  expect(cluster.policy('cluster-policy')?.['status']).toMatchObject({
    violations: [{ workloadKind: 'Backup', workloadName: 'nightly-1' }],
  });
});

it('injects a sidecar, scales, and deletes a namespace with its objects', async () => {
  const cluster = await startMonitored();
  const web = await cluster.deploy('web', { labels: { [MESH_LABEL]: 'true' } });
  await web.scale(2);
  expect(web.pods.map((pod) => pod.exec('/bin/ls', { container: 'istio-proxy' }))).toEqual([
    'allowed',
    'allowed',
  ]);
  await cluster.deleteNamespace('shop');
  await cluster.untilQuiet();
  expect([cluster.pods(), cluster.policy('cluster-policy')]).toEqual([[], undefined]);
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
