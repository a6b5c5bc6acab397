import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { listedExclusion } from '@runtime-enforcer/api/status/nodes/excluded-nodes';
import { collectionPath, NODES, objectPath, PODS } from '@runtime-enforcer/kube/resource-path';
import { expect, it } from 'vitest';
import { statusOf } from '../../controller/src/status/known-policy.ts';
import { startCluster } from '../harness/memory-cluster/cluster.ts';

it('follows the labels of a node that has pods and no agent', async () => {
  const cluster = await startCluster();
  const label = (os: string) =>
    cluster.api.put(objectPath({ resource: NODES, name: 'edge' }), {
      metadata: { labels: { 'kubernetes.io/os': os } },
    });
  label('windows');
  await cluster.run('protect namespace shop --mode protect --yes');
  await cluster.deploy('web', { nodeName: 'edge' });
  // While the policy is new, its status is written again anyway.
  await cluster.advance('1m');

  for (const [os, phase, exclusion] of [
    ['windows', 'Ready', 'Windows'],
    ['linux', 'Transitioning', undefined],
    ['windows', 'Ready', 'Windows'],
  ] as const) {
    label(os);
    await cluster.untilQuiet();
    const status = statusOf(cluster.policy('only-images') ?? { metadata: { name: '' } });
    expect([status.phase, listedExclusion(status, 'edge')], os).toEqual([phase, exclusion]);
  }
});

/** A cluster whose node `edge` the agent's nodeSelector excludes. */
async function startWithEdge(mode: string) {
  const cluster = await startCluster();
  cluster.api.put(objectPath({ resource: NODES, name: 'edge' }), { metadata: { labels: {} } });
  await cluster.run(`protect namespace shop --mode ${mode} --yes`);
  /** Returns the warnings of admission. */
  async function post(path: string, body: object): Promise<string[]> {
    const warnings: string[] = [];
    const client = cluster.api.connect({ username: 'ann', onWarning: (text) => void warnings.push(text) });
    await cluster.finish(client.request({ method: 'POST', path, body }));
    return warnings;
  }
  const specOn = (nodeName: string) => ({ nodeName, containers: [{ name: 'app', image: 'shop/tool:1' }] });
  return {
    cluster,
    createPod: (metadata: object, nodeName = 'edge') =>
      post(collectionPath(PODS, 'shop'), { apiVersion: 'v1', kind: 'Pod', metadata, spec: specOn(nodeName) }),
    createWorkload: (kind: string) =>
      post(`/apis/apps/v1/namespaces/shop/${kind.toLowerCase()}s`, {
        apiVersion: 'apps/v1',
        kind,
        metadata: { name: 'tool' },
        spec: { template: { metadata: {}, spec: specOn('edge') } },
      }),
    countPods: async () => {
      await cluster.untilQuiet();
      return await cluster.controller.series('runtime_enforcer_pods_on_excluded_nodes');
    },
  };
}

const WARNING =
  'WorkloadPolicy "only-images" will not be enforced on node "edge": the agent\'s nodeSelector excludes the node';

it('warns once of each protected pod on an excluded node, and counts it', async () => {
  const { cluster, createPod, countPods } = await startWithEdge('protect');
  expect(await createPod({ name: 'plain' })).toEqual([WARNING]);
  expect(await createPod({ name: 'labelled', labels: { [POLICY_LABEL]: 'only-images' } })).toEqual([WARNING]);
  expect(await createPod({ name: 'checked' }, cluster.nodes[0].name)).toEqual([]);
  const owner = { apiVersion: 'apps/v1', kind: 'DaemonSet', name: 'logs', uid: 'u', controller: true };
  expect(await createPod({ name: 'logs-x7k2p', ownerReferences: [owner] })).toEqual([]);
  expect(await countPods()).toMatchObject([
    { labels: { k8s_namespace_name: 'shop', reason: 'NodeSelector' }, value: 2 },
  ]);
});

it('warns of a workload that names an excluded node, unless it is a DaemonSet', async () => {
  const { createWorkload } = await startWithEdge('protect');
  expect(await createWorkload('StatefulSet')).toEqual([WARNING]);
  expect(await createWorkload('DaemonSet')).toEqual([]);
});

it('neither warns of nor counts a pod in monitor mode', async () => {
  const { createPod, countPods } = await startWithEdge('monitor');
  expect(await createPod({ name: 'plain' })).toEqual([]);
  expect(await countPods()).toEqual([]);
});
