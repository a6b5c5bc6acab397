// The plugin reads the chart's values from the pods of the controller, and old pods can remain beside the current one.
import { PRODUCT, PRODUCT_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { objectPath, PODS } from '@runtime-enforcer/kube/resource-path';
import { expect, it } from 'vitest';
import { findExemptNamespaces } from '../../kubectl-plugin/src/cluster/components.ts';
import { toReadyCondition } from '../harness/memory-cluster/cluster-parts.ts';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import { listWaiting, MINER } from './rounds/scene.ts';

const READY = { status: { phase: 'Running', conditions: [toReadyCondition('True')] } };
const ROUND = 'protect cluster --mode protect --ready-after 5s --yes';

/** The name sorts before that of the cluster's own pod. */
function putOldPod(
  cluster: MemoryCluster,
  component: string,
  state: { status: object; metadata?: object },
): void {
  const labels = { [PRODUCT_LABEL]: PRODUCT, 'app.kubernetes.io/component': component };
  const container = { name: component, image: 'example.org/old:0.7.0', args: ['--exempt-namespaces=legacy'] };
  cluster.api.put(objectPath({ resource: PODS, namespace: PRODUCT, name: `${PRODUCT}-${component}-5f6c7` }), {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { labels, creationTimestamp: '2020-01-01T00:00:00Z', ...state.metadata },
    spec: { nodeName: 'node-2', containers: [container] },
    status: state.status,
  });
}

const exemptIn = async (cluster: MemoryCluster) =>
  await cluster.finish(findExemptNamespaces(cluster.api.client));

async function startLegacy(): Promise<MemoryCluster> {
  const cluster = await startCluster();
  const app = await cluster.deploy('app', { namespace: 'legacy' });
  await cluster.run('protect cluster --yes');
  app.exec(...MINER);
  await cluster.untilQuiet();
  return cluster;
}

it.each([
  ['controller', { status: { phase: 'Succeeded', reason: 'Terminated' } }],
  ['controller', { status: { phase: 'Failed', reason: 'Evicted' } }],
  [
    'controller',
    {
      status: { phase: 'Running' },
      metadata: { deletionTimestamp: '2020-01-02T00:00:00Z', finalizers: ['a/b'] },
    },
  ],
  ['agent', { status: { phase: 'Failed', reason: 'Evicted' } }],
])('answers as without an old pod of the %s that has %j', async (component, state) => {
  const cluster = await startLegacy();
  async function answers(): Promise<string[]> {
    const outputs: string[] = [];
    for (const line of ['version', 'doctor']) outputs.push(JSON.stringify(await cluster.tryRun(line)));
    const { agents, controllers } = JSON.parse(await cluster.run('status -o json')) as Record<string, object>;
    return [...outputs, JSON.stringify([agents, controllers, await exemptIn(cluster)])];
  }
  const before = await answers();
  putOldPod(cluster, component, state);
  expect(await answers()).toEqual(before);
  await cluster.run(ROUND);
  expect(listWaiting(cluster)).toEqual(['app']);
});

it('checks the readiness in a namespace that only one of two running controllers exempts', async () => {
  const cluster = await startLegacy();
  putOldPod(cluster, 'controller', READY);
  expect(await exemptIn(cluster)).toEqual({ byAll: [], byAny: ['legacy'] });
  await cluster.run(ROUND);
  expect(listWaiting(cluster)).toEqual(['app']);
});
