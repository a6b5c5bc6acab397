// Plays new nodes with a real API server and scheduler. The nodes are objects without a kubelet, and the test writes the
// statuses of the agents' pods. By name, the suite waits for the full times instead of backdating a node's readiness.
import { setTimeout as sleep } from 'node:timers/promises';
import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { CLUSTER_WORKLOAD_POLICIES, WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { builtInType } from '@runtime-enforcer/api/resources/workload-type';
import { collectionPath, NODES, objectPath, PODS } from '@runtime-enforcer/kube/resource-path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { type FakeKubelets, joinNode, startFakeKubelets } from '../../harness/control-plane/fake-kubelets.ts';
import {
  CONTROLLER_NAMESPACE,
  type ControllerFixture,
  type ControllerProcess,
  createControllerFixture,
} from '../../harness/controller/controller-process.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';
import { directRequest } from './direct-request.ts';

const AGENT_LATE_MS = IS_WHOLE_SUITE ? 60_000 : 0;
const BACKDATED_MS = IS_WHOLE_SUITE ? 0 : 150_000;
const PROTECTED = { [POLICY_LABEL]: 'protect' };
const PLACEMENT = {
  nodeSelectorTerms: [{ matchFields: [{ key: 'metadata.name', operator: 'NotIn', values: ['excluded'] }] }],
};

interface Pod {
  readonly spec: { readonly nodeName?: string };
  readonly status: { readonly conditions?: readonly { type: string; reason?: string; message?: string }[] };
}

let plane: ControlPlane;
let fixture: ControllerFixture;
let controller: ControllerProcess;
let kubelets: FakeKubelets;
const nodesWithAgent = new Set<string>();

beforeAll(async () => {
  plane = await startControlPlane();
  const { client } = plane.admin;
  await installCustomResources(client);
  for (const namespace of ['shop', 'covered', 'cert-manager'])
    await plane.serviceAccount(namespace, 'default');
  for (const namespace of ['shop', 'cert-manager']) {
    for (const mode of ['protect', 'monitor']) {
      const spec = { mode, rulesByContainer: { app: { executables: { allowed: ['/app'] } } } };
      const body = { apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name: mode }, spec };
      await client.request({ method: 'POST', path: collectionPath(WORKLOAD_POLICIES, namespace), body });
    }
  }
  const namespaceSelector = { matchLabels: { 'kubernetes.io/metadata.name': 'covered' } };
  const spec = { mode: 'protect', namespaceSelector, executables: { imageFiles: 'All' } };
  const body = { apiVersion: API_VERSION, kind: 'ClusterWorkloadPolicy', metadata: { name: 'images' }, spec };
  await client.request({ method: 'POST', path: collectionPath(CLUSTER_WORKLOAD_POLICIES), body });

  fixture = await createControllerFixture(plane);
  const args = [
    '--admission-wait-for-agent',
    '--exempt-namespaces=cert-manager',
    `--agent-placement=${JSON.stringify(PLACEMENT)}`,
  ];
  [controller] = await Promise.all([fixture.start({ args }), plane.startControllers()]);
  await controller.ready();
  // The API server binds a pod if the webhook does not answer in time, and a binding cannot be undone. On a busy machine,
  // the controller can need more than the chart's two seconds.
  await fixture.installWebhooks(controller, { timeoutSeconds: 30 });
  kubelets = await startFakeKubelets(client, ['probe']);
  kubelets.isRefused = () => true;
  await createPod('shop/probe', 'none', { labels: PROTECTED });
  const binding = { metadata: { name: 'probe' }, target: { name: 'probe' } };
  const path = `${objectPath({ resource: PODS, namespace: 'shop', name: 'probe', subresource: 'binding' })}?dryRun=All`;
  await eventually('the webhook refuses a binding', async () => {
    const { status } = await directRequest(plane, { method: 'POST', path, body: binding });
    return status === 403 ? true : undefined;
  });
});
afterAll(async () => {
  await kubelets.stop();
  await fixture.stop();
  await plane.stop();
});

function referenceOf(key: string) {
  const [namespace = '', name = ''] = key.split('/');
  return { resource: PODS, namespace, name };
}

/** Creates the pod `NAMESPACE/NAME`, which fits only on one node. */
async function createPod(
  key: string,
  node: string,
  more: { labels?: object; spec?: object } = {},
): Promise<void> {
  const { namespace, name } = referenceOf(key);
  const containers = [{ name: 'app', image: 'app' }];
  const spec = { nodeSelector: { 'kubernetes.io/hostname': node }, containers, ...more.spec };
  const body = { metadata: { name, labels: more.labels }, spec };
  await plane.admin.client.request({ method: 'POST', path: collectionPath(PODS, namespace), body });
}

/** Returns the pod's node, or otherwise the reason and the message of its condition `PodScheduled`. */
async function placeOf(key: string): Promise<string> {
  const { spec, status } = (await plane.admin.client.request({ path: objectPath(referenceOf(key)) })) as Pod;
  const condition = status.conditions?.find(({ type }) => type === 'PodScheduled');
  return spec.nodeName ?? `${condition?.reason}: ${condition?.message}`;
}

async function setReady(path: string, status: string, sinceMs = Date.now()): Promise<void> {
  const conditions = [{ type: 'Ready', status, lastTransitionTime: new Date(sinceMs).toISOString() }];
  const patchType = 'application/strategic-merge-patch+json';
  await plane.admin.client.request({ method: 'PATCH', path, patchType, body: { status: { conditions } } });
}

async function setAgentReady(node: string, status: 'True' | 'False'): Promise<void> {
  const key = `${CONTROLLER_NAMESPACE}/agent-${node}`;
  if (!nodesWithAgent.has(node))
    await createPod(key, node, { labels: { 'app.kubernetes.io/component': 'agent' } });
  nodesWithAgent.add(node);
  await expect.poll(() => placeOf(key)).toBe(node);
  await setReady(objectPath({ ...referenceOf(key), subresource: 'status' }), status);
}

/** A pod has the reason `Unschedulable` only if it found no node before the new node joined. */
const waitsFor = (node: string, reason = '(Unschedulable|SchedulerError)') =>
  new RegExp(`^${reason}: .*waits for the agent .* new node "${node}"`);

async function untilUnschedulable(keys: readonly string[]): Promise<void> {
  for (const key of keys) await expect.poll(() => placeOf(key)).toMatch(/^Unschedulable: 0\//);
}

it('schedules protected pods when the agent of a new node is ready, and all other pods at once', async () => {
  const waiting = ['shop/protected', 'covered/first', 'shop/tolerant', 'shop/before-its-policy'];
  await createPod('shop/protected', 'late', { labels: PROTECTED });
  await createPod('shop/tolerant', 'late', {
    labels: PROTECTED,
    spec: { tolerations: [{ operator: 'Exists' }] },
  });
  await createPod('shop/before-its-policy', 'late', { labels: { [POLICY_LABEL]: 'missing' } });
  await createPod('covered/first', 'late');
  await untilUnschedulable(waiting);
  await kubelets.join('late');
  await setAgentReady('late', 'False');
  const passing = {
    'shop/plain': {},
    'shop/monitored': { labels: { [POLICY_LABEL]: 'monitor' } },
    'shop/host-network': { labels: PROTECTED, spec: { hostNetwork: true } },
    'cert-manager/exempt': { labels: PROTECTED },
  };
  for (const [key, more] of Object.entries(passing)) await createPod(key, 'late', more);

  for (const key of Object.keys(passing)) await expect.poll(() => placeOf(key)).toBe('late');
  for (const key of waiting) await expect.poll(() => placeOf(key)).toMatch(waitsFor('late', 'Unschedulable'));
  await sleep(AGENT_LATE_MS);
  // Autoscalers must see this reason after every attempt of the scheduler.
  for (const key of waiting) expect(await placeOf(key)).toMatch(waitsFor('late', 'Unschedulable'));

  await createPod('shop/never-unschedulable', 'late', { labels: PROTECTED });
  await expect.poll(() => placeOf('shop/never-unschedulable')).toMatch(waitsFor('late', 'SchedulerError'));

  await setAgentReady('late', 'True');
  for (const key of [...waiting, 'shop/never-unschedulable'])
    await expect.poll(() => placeOf(key)).toBe('late');
});

it('binds the pod of a scheduler that may not try again', async () => {
  await kubelets.join('batch');
  await createPod('shop/driver', 'batch', { labels: PROTECTED, spec: { schedulerName: 'yunikorn' } });
  const path = objectPath({ ...referenceOf('shop/driver'), subresource: 'binding' });
  await plane.admin.client.request({
    method: 'POST',
    path,
    body: { metadata: { name: 'driver' }, target: { name: 'batch' } },
  });
  expect(await placeOf('shop/driver')).toBe('batch');
});

it('gives a protected DaemonSet its place on each of ten new nodes that pending pods fill', async () => {
  const { client } = plane.admin;
  const nodes = Array.from({ length: 10 }, (_, index) => `full-${index}`);
  const requesting = (cpu: string) => ({
    containers: [{ name: 'app', image: 'app', resources: { requests: { cpu } } }],
  });
  const matchExpressions = [{ key: 'kubernetes.io/hostname', operator: 'In', values: nodes }];
  const spec = {
    ...requesting('100m'),
    tolerations: [{ operator: 'Exists' }],
    affinity: {
      nodeAffinity: {
        requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: [{ matchExpressions }] },
      },
    },
  };
  const template = { metadata: { labels: { ...PROTECTED, app: 'logs' } }, spec };
  await client.request({
    method: 'POST',
    path: collectionPath(builtInType('DaemonSet'), 'shop'),
    body: { metadata: { name: 'logs' }, spec: { selector: { matchLabels: { app: 'logs' } }, template } },
  });
  const nodesOf = async (labelSelector: string) => {
    const list = await client.request({ path: collectionPath(PODS, 'shop'), query: { labelSelector } });
    return (list as { items: Pod[] }).items.flatMap((pod) => pod.spec.nodeName ?? []);
  };

  for (const node of nodes) {
    for (let index = 0; index < 9; index++)
      await createPod(`shop/${node}-${index}`, node, { labels: { fills: node }, spec: requesting('500m') });
    await createPod(`shop/${node}-protected`, node, { labels: PROTECTED });
    await untilUnschedulable([`shop/${node}-protected`]);
    // A real node is not ready at first, and the DaemonSet's pod is the only one that tolerates that.
    await joinNode(client, node, [], { conditions: [{ type: 'Ready', status: 'False' }] });
    await expect.poll(() => nodesOf('app=logs')).toContain(node);
    expect(await nodesOf(`fills=${node}`)).toEqual([]);
    await setReady(objectPath({ resource: NODES, name: node, subresource: 'status' }), 'True');
    await expect.poll(() => nodesOf(`fills=${node}`)).toHaveLength(7);
    await expect.poll(() => placeOf(`shop/${node}-protected`)).toMatch(waitsFor(node, 'Unschedulable'));
    await setAgentReady(node, 'True');
  }
  for (const node of nodes) await expect.poll(() => placeOf(`shop/${node}-protected`)).toBe(node);
  expect((await nodesOf('app=logs')).sort()).toEqual(nodes);
});

it('does not wait on a node that is meant to have no agent', async () => {
  await kubelets.join('excluded');
  await createPod('shop/beside-no-agent', 'excluded', { labels: PROTECTED });
  await expect.poll(() => placeOf('shop/beside-no-agent')).toBe('excluded');
});

it('stops waiting three minutes after the node first became ready', async () => {
  const readyMs = Date.now() - BACKDATED_MS;
  const conditions = [{ type: 'Ready', status: 'True', lastTransitionTime: new Date(readyMs).toISOString() }];
  await kubelets.join('broken', { conditions });
  await createPod('shop/beside-broken', 'broken', { labels: PROTECTED });
  await expect.poll(() => placeOf('shop/beside-broken')).toMatch(waitsFor('broken'));
  const path = objectPath({ resource: NODES, name: 'broken', subresource: 'status' });
  await setReady(path, 'False');
  await setReady(path, 'True');

  const timeout = readyMs + 240_000 - Date.now();
  await expect.poll(() => placeOf('shop/beside-broken'), { timeout, interval: 500 }).toBe('broken');
  expect(Date.now() - readyMs).toBeGreaterThan(179_000);
});

it('schedules a waiting pod when the controller stops', async () => {
  await kubelets.join('alone');
  await createPod('shop/without-controller', 'alone', { labels: PROTECTED });
  await expect.poll(() => placeOf('shop/without-controller')).toMatch(waitsFor('alone'));
  await controller.stop();
  await expect.poll(() => placeOf('shop/without-controller')).toBe('alone');
});
