import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { expect, it } from 'vitest';
import { POLICIES, PROPOSALS } from '../../kubectl-plugin/src/cluster/objects.ts';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import { CONTROLLER_USER } from '../harness/memory-cluster/cluster-parts.ts';

const POLICY = {
  apiVersion: API_VERSION,
  kind: 'WorkloadPolicy',
  metadata: { name: 'web' },
  spec: { mode: 'protect', rulesByContainer: { app: { executables: { allowed: ['/app/server'] } } } },
};

/** The watch stays open, so the controller sees no failure. */
function stallWatch({ api }: MemoryCluster, plural: string) {
  return api.holdEvents(({ path }, user) => user === CONTROLLER_USER && path.endsWith(`/${plural}`));
}

it.each(['workloadpolicies', 'pods'])('keeps a violation while the watch of %s stalls', async (plural) => {
  const cluster = await startCluster();
  const stalled = stallWatch(cluster, plural);
  await cluster.apply(POLICY);
  const web = await cluster.deploy('web', { policy: 'web' });
  expect(web.exec('/tmp/miner', { fileState: 'Created' })).toBe('denied');
  await cluster.advance('2m');
  stalled.release();
  await cluster.untilQuiet();
  expect(await cluster.alerts()).toMatchObject([{ executable: '/tmp/miner' }]);
});

it.each(['workloadpolicyproposals', 'pods'])(
  'keeps an observation while the watch of %s stalls',
  async (plural) => {
    const cluster = await startCluster({ learning: true });
    const stalled = stallWatch(cluster, plural);
    await cluster.deploy('web');
    await cluster.advance('2m');
    stalled.release();
    await cluster.untilQuiet();
    const proposal = cluster.api.get(
      objectPath({ resource: PROPOSALS, namespace: 'shop', name: 'deploy-web' }),
    );
    expect(JSON.stringify(proposal?.['status'])).toContain('/app/server');
  },
);

it('rejects the violation of a deleted policy when a bookmark shows that the cache is current', async () => {
  const cluster = await startCluster();
  await cluster.apply(POLICY);
  const web = await cluster.deploy('web', { policy: 'web' });
  await cluster.controller.stop();
  web.exec('/tmp/miner');
  cluster.api.remove(objectPath({ resource: POLICIES, namespace: 'shop', name: 'web' }));
  await cluster.controller.start();
  await cluster.advance('90s');
  expect(await cluster.controller.series('runtime_enforcer_controller_entries_refused_total')).toContainEqual(
    {
      labels: { reason: 'UnknownObject' },
      value: 1,
    },
  );
});

it('keeps the late observations of a promoted proposal out of its successor', async () => {
  const cluster = await startCluster({ learning: true });
  const web = await cluster.deploy('web');
  const { pod } = web;
  await cluster.untilQuiet();
  pod.exec('/app/server');
  pod.exec('/app/server');
  await cluster.advance('4s');
  await cluster.run('protect deploy/web --yes');
  await cluster.advance('15s');
  await cluster.run('unprotect deploy/web --yes');
  cluster.api.remove(objectPath({ resource: POLICIES, namespace: 'shop', name: 'deploy-web' }));
  web.pod.delete();
  await cluster.untilQuiet();
  const proposal = cluster.api.get(
    objectPath({ resource: PROPOSALS, namespace: 'shop', name: 'deploy-web' }),
  );
  expect(JSON.stringify(proposal?.['status'])).toContain(web.pod.name);
  expect(JSON.stringify(proposal?.['status'])).not.toContain(pod.name);
});

it('restores a status that it has changed while its watch stalled', async () => {
  const cluster = await startCluster();
  await cluster.apply(POLICY);
  await cluster.deploy('web', { policy: 'web' });
  await cluster.advance('1m');
  const stalled = stallWatch(cluster, 'workloadpolicies');
  for (const node of cluster.nodes) node.lose();
  await cluster.until(() => !JSON.stringify(cluster.policy('web')).includes('"phase":"Ready"'));
  for (const node of cluster.nodes) node.reconnect();
  await cluster.advance('20s');
  stalled.release();
  await cluster.advance('20s');
  expect(cluster.policy('web')).toMatchObject({ status: { phase: 'Ready' } });
});
