// A running container is bound when its policy is loaded. That raises an alert only if the policy was due at its start.
import { writeFileAtomically } from '@runtime-enforcer/agent/base/atomic-file';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import { AGENT_USER } from '../harness/memory-cluster/cluster-parts.ts';

/** A flag in the ninth field of /proc/PID/stat. */
const PF_FORKNOEXEC = '64';
const ALL_PODS = { allPods: true };
const DEFAULT = { namespaceDefault: true };
const NAMED = { [POLICY_LABEL]: 'web' };

async function applyPolicy(cluster: MemoryCluster, binding: object, name = 'web', spec = {}): Promise<void> {
  await cluster.apply({
    apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
    kind: 'WorkloadPolicy',
    metadata: { name },
    spec: { mode: 'protect', binding, defaultRules: { executables: { allowed: ['/app/server'] } }, ...spec },
  });
  await cluster.advance('5s');
}

const readBoundLate = (metrics: string): number =>
  Number(/^runtime_enforcer_containers_bound_late_total (\d+)$/m.exec(metrics)?.[1]);

it.each([
  ['that the pod names', {}, NAMED, {}],
  ['for all pods', ALL_PODS, {}, {}],
  ['for all pods, beside learning,', ALL_PODS, {}, { learning: true }],
])('counts one unchecked start if a policy %s arrives late', async (_, binding, labels, options) => {
  const cluster = await startCluster(options);
  for (const { agent } of cluster.nodes) await agent.stop();
  await applyPolicy(cluster, binding);
  const { pod } = await cluster.deploy('web', { labels });
  const reads = cluster.api.hold(({ path }) => path.endsWith('/workloadpolicies/web'));
  await pod.node.agent.start();
  await cluster.advance('2s');
  expect(pod.exec('/bin/tool')).not.toBe('denied');

  reads.release();
  await cluster.advance('1m');
  expect(pod.exec('/bin/tool')).toBe('denied');
  expect(readBoundLate(await pod.node.agent.metrics())).toBe(1);
  expect(JSON.stringify(cluster.events())).not.toMatch(/does not exist(?!, or is not loaded yet)/);
});

it.each([
  { bindings: [ALL_PODS], learning: false },
  { bindings: [ALL_PODS], learning: true },
  { bindings: [DEFAULT], learning: true },
  { bindings: [ALL_PODS, DEFAULT], learning: true },
])('counts one start between the agent and its first policies: %j', async ({ bindings, learning }) => {
  const cluster = await startCluster({ learning });
  for (const { agent } of cluster.nodes) await agent.stop();
  for (const [index, binding] of bindings.entries()) await applyPolicy(cluster, binding, `policy-${index}`);
  const reads = cluster.api.hold(({ path }) => path.includes('/workloadpolicies'));
  for (const { agent } of cluster.nodes) await agent.start();
  await cluster.advance('2s');
  const { pod } = await cluster.deploy('web');
  await cluster.advance('5s');
  expect(pod.exec('/bin/tool')).not.toBe('denied');

  reads.release();
  await cluster.advance('2m');
  expect(pod.exec('/bin/tool')).toBe('denied');
  expect(readBoundLate(await pod.node.agent.metrics())).toBe(1);
});

it.each([
  ['that the pod names', {}, NAMED],
  ['for all pods', ALL_PODS, {}],
])('counts nothing if the previous agent has enforced a late policy %s', async (_, binding, labels) => {
  const cluster = await startCluster();
  await applyPolicy(cluster, binding);
  const { pod } = await cluster.deploy('web', { labels });
  const reads = cluster.api.hold(({ path }) => path.endsWith('/workloadpolicies/web'));
  await pod.node.agent.restart();
  await cluster.advance('2s');
  expect(pod.exec('/bin/tool')).toBe('denied');

  reads.release();
  await cluster.advance('1m');
  expect(readBoundLate(await pod.node.agent.metrics())).toBe(0);
});

it.each([
  ['has run', '0', 1],
  ['is before its first exec', PF_FORKNOEXEC, 0],
])(
  'counts a container that %s (flags %s) %i times when its missing policy is created',
  async (_, flags, count) => {
    const cluster = await startCluster();
    for (const { agent } of cluster.nodes) await agent.stop();
    const { pod } = await cluster.deploy('web', { labels: NAMED });
    const stat = `/proc/${pod.node.runtime.containersOf(pod.object.metadata.uid)[0]?.pid}/stat`;
    await writeFileAtomically(stat, readFileSync(stat, 'utf8').split(' ').with(8, flags).join(' '));
    await pod.node.agent.start();
    await cluster.advance('1m');
    await applyPolicy(cluster, {});
    expect(pod.exec('/bin/tool')).toBe('denied');
    expect(readBoundLate(await pod.node.agent.metrics())).toBe(count);
  },
);

it.each([
  ['created', false],
  ['created', true],
  ['edited', false],
  ['edited', true],
])(
  'does not count the containers that a policy covers once it is %s (learning: %s)',
  async (change, learning) => {
    const cluster = await startCluster({ learning });
    if (change === 'edited') await applyPolicy(cluster, {});
    const { pod } = await cluster.deploy('web');
    await applyPolicy(cluster, ALL_PODS);
    expect(pod.exec('/bin/tool')).toBe('denied');
    expect(readBoundLate(await pod.node.agent.metrics())).toBe(0);
  },
);

it('counts nothing for a policy that is created while a starting agent waits for another', async () => {
  const cluster = await startCluster();
  await applyPolicy(cluster, {});
  const { node } = (await cluster.deploy('web', { labels: NAMED })).pod;
  const cart = await cluster.deploy('cart', { nodeName: node.name });
  const reads = cluster.api.hold(({ path }) => path.endsWith('/workloadpolicies/web'));
  await node.agent.restart();
  await cluster.advance('2s');
  await applyPolicy(cluster, ALL_PODS, 'new');
  reads.release();
  await cluster.advance('1m');
  expect(cart.exec('/bin/tool')).toBe('denied');
  expect(readBoundLate(await node.agent.metrics())).toBe(0);
});

const delayPolicyWatches = ({ api }: MemoryCluster) =>
  api.holdEvents(({ path }, username) => username === AGENT_USER && path.endsWith('/workloadpolicies'));

it.each([
  { binding: ALL_PODS, learning: false, isEdited: false },
  { binding: ALL_PODS, learning: true, isEdited: false },
  { binding: ALL_PODS, learning: false, isEdited: true },
  { binding: DEFAULT, learning: false, isEdited: false },
])('counts only the start after the creation of a policy that the watch delivers late: %j', async (scene) => {
  const cluster = await startCluster({ learning: scene.learning });
  const { node } = (await cluster.deploy('older')).pod;
  const watches = delayPolicyWatches(cluster);
  if (scene.isEdited) await applyPolicy(cluster, scene.binding, 'web', { mode: 'monitor' });
  await applyPolicy(cluster, scene.binding);
  await cluster.advance('30s');
  const web = await cluster.deploy('web', { nodeName: node.name });
  expect(web.exec('/bin/tool')).not.toBe('denied');

  watches.release();
  await cluster.advance('1m');
  expect(web.exec('/bin/tool')).toBe('denied');
  expect(readBoundLate(await node.agent.metrics())).toBe(1);
});

it('counts a start under a policy in monitor mode that the API server returns late', async () => {
  const cluster = await startCluster();
  await applyPolicy(cluster, ALL_PODS, 'web', { mode: 'monitor' });
  const reads = cluster.api.hold(({ path }) => path.endsWith('/workloadpolicies/web'));
  const { pod } = await cluster.deploy('web');
  await cluster.advance('5s');
  expect(pod.exec('/bin/tool')).not.toBe('reported');

  reads.release();
  await cluster.advance('2m');
  expect(pod.exec('/bin/tool')).toBe('reported');
  expect(readBoundLate(await pod.node.agent.metrics())).toBe(1);
});

it('counts nothing if an edit adds rules for a container to a policy for all pods', async () => {
  const cluster = await startCluster();
  const rulesByContainer = { other: { executables: { allowed: ['/app/server'] } } };
  await applyPolicy(cluster, ALL_PODS, 'web', { defaultRules: undefined, rulesByContainer });
  const { pod } = await cluster.deploy('web');
  expect(pod.exec('/bin/tool')).not.toBe('denied');
  await applyPolicy(cluster, ALL_PODS);
  expect(pod.exec('/bin/tool')).toBe('denied');
  expect(readBoundLate(await pod.node.agent.metrics())).toBe(0);
});

it.each(['deleted', 'edited'])(
  'counts nothing if a second policy for all pods takes over from one that is %s',
  async (change) => {
    const cluster = await startCluster();
    await applyPolicy(cluster, ALL_PODS, 'first', { mode: 'monitor' });
    await applyPolicy(cluster, ALL_PODS, 'second');
    const { pod } = await cluster.deploy('web');
    expect(pod.exec('/bin/tool')).toBe('reported');
    const path = objectPath({ resource: WORKLOAD_POLICIES, namespace: 'shop', name: 'first' });
    if (change === 'deleted') await cluster.request({ method: 'DELETE', path });
    else await applyPolicy(cluster, {}, 'first');
    await cluster.advance('1m');
    expect(pod.exec('/bin/tool')).toBe('denied');
    expect(readBoundLate(await pod.node.agent.metrics())).toBe(0);
  },
);

it.each([
  { kind: 'DaemonSet', isFirst: true, late: '15s', count: 0 },
  { kind: 'DaemonSet', isFirst: true, late: '4m', count: 1 },
  { kind: 'DaemonSet', isFirst: false, late: '15s', count: 1 },
  { kind: 'Deployment', isFirst: true, late: '15s', count: 1 },
] as const)(
  'always writes the Event, but does not count an ordinary scale-up: %j',
  async ({ kind, isFirst, late, count }) => {
    const cluster = await startCluster();
    for (const { agent } of cluster.nodes) await agent.stop();
    await applyPolicy(cluster, ALL_PODS);
    const { pod } = await cluster.deploy('logs', { kind });
    await cluster.advance(late);
    await pod.node.agent.start({ isFirst });
    await cluster.advance('20s');
    expect(pod.exec('/bin/tool')).toBe('denied');
    expect(readBoundLate(await pod.node.agent.metrics())).toBe(count);
    expect(cluster.events()).toContainEqual(
      expect.objectContaining({
        reason: 'ContainerBoundLate',
        message: expect.stringContaining('ran unchecked from') as unknown,
      }),
    );
  },
);
