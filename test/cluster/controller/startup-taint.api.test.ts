import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath, NODES, objectPath, PODS } from '@runtime-enforcer/kube/resource-path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { joinNode } from '../../harness/control-plane/fake-kubelets.ts';
import { freePorts } from '../../harness/control-plane/port.ts';
import { chartObjects, createAll } from '../../harness/controller/chart-objects.ts';
import {
  CONTROLLER_ACCOUNT,
  CONTROLLER_NAMESPACE,
  type ControllerFixture,
  type ControllerProcess,
  createControllerFixture,
} from '../../harness/controller/controller-process.ts';
import {
  createAgentPod,
  createSimulatedAgent,
  type SimulatedAgent,
} from '../../harness/controller/simulated-agents.ts';
import { directRequest } from './direct-request.ts';

const KEY = 'runtimeenforcer.kubewarden.io/agent-not-ready';
const TAINT = { key: KEY, effect: 'NoSchedule' };
const OTHER = { key: 'gpu', value: 'yes', effect: 'NoSchedule' };
const AS_CONTROLLER = { user: `system:serviceaccount:${CONTROLLER_NAMESPACE}:${CONTROLLER_ACCOUNT}` };

let plane: ControlPlane;
let fixture: ControllerFixture;
let controller: ControllerProcess;
let port: number;
const agents: SimulatedAgent[] = [];

beforeAll(async () => {
  plane = await startControlPlane();
  await installCustomResources(plane.admin.client);
  await plane.serviceAccount('shop', 'default');
  fixture = await createControllerFixture(plane);
  [port = 0] = await freePorts(1);
  await joinNode(plane.admin.client, 'guarded', [TAINT, OTHER]);
});
afterAll(async () => {
  await fixture.stop();
  await Promise.all(agents.map(async (agent) => await agent.stop()));
  await plane.stop();
});

async function taintsOf(name: string): Promise<readonly string[]> {
  const { body } = await directRequest(plane, { method: 'GET', path: objectPath({ resource: NODES, name }) });
  return ((body['spec'] as { taints?: { key: string }[] }).taints ?? []).map(({ key }) => key);
}

async function tryPatch(body: object) {
  const path = `${objectPath({ resource: NODES, name: 'guarded' })}?dryRun=All`;
  return await directRequest(plane, { method: 'PATCH', path, body, as: AS_CONTROLLER });
}

async function startAgent(nodeName: string, state: Partial<SimulatedAgent['node']> = {}) {
  const { authority } = plane.credentials;
  const agent = await createSimulatedAgent({ authority, index: agents.length, port, nodeName });
  agents.push(agent);
  agent.node = { ...agent.node, ...state };
  await agent.start();
  await createAgentPod(plane.admin.client, agent);
  return agent;
}

async function metrics(): Promise<string> {
  return await (await fetch(`http://127.0.0.1:${controller.metricsPort}/metrics`)).text();
}

it('the controller may patch nodes only with the feature, and then only to remove the taint', async () => {
  const notReady = { key: 'node.kubernetes.io/not-ready', effect: 'NoSchedule' };
  const spec = { taints: [OTHER, notReady] };
  const template = 'controller/startup-taint.yaml';
  await createAll(plane.admin.client, await chartObjects(template));
  expect((await tryPatch({ spec })).body['message']).toContain('cannot patch resource "nodes"');

  await createAll(plane.admin.client, await chartObjects(template, { startupTaint: { enabled: true } }));
  const refusal = `the controller may only remove the taint ${KEY}`;
  await expect
    .poll(async () => (await tryPatch({ spec: { taints: [] } })).body['message'])
    .toContain(refusal);
  expect((await tryPatch({ spec })).status).toBe(200);
  for (const body of [
    { spec: { taints: [OTHER] } },
    { spec: { taints: [...spec.taints, { key: 'new', effect: 'NoExecute' }] } },
    { spec: { taints: [{ ...OTHER, effect: 'NoExecute' }, notReady] } },
    { spec: { taints: [{ ...TAINT, effect: 'NoExecute' }, ...spec.taints] } },
    { spec: { ...spec, unschedulable: true } },
    { spec: { ...spec, providerID: 'cloud://other' } },
    { spec, metadata: { labels: { pool: 'other' } } },
    { spec, metadata: { labels: null } },
    { spec, metadata: { annotations: { a: 'b' } } },
    { spec, metadata: { finalizers: ['example.org/keep'] } },
    { spec, metadata: { ownerReferences: [{ apiVersion: 'v1', kind: 'Node', name: 'other', uid: 'u' }] } },
  ]) {
    expect((await tryPatch(body)).body['message'], JSON.stringify(body)).toContain(refusal);
  }
});

it('a Job waits for a new node until its agent enforces', async () => {
  const { client } = plane.admin;
  const args = [
    `--wp-status-reconciler-agent-grpc-port=${port}`,
    `--startup-taint=${KEY}`,
    '--metrics-secure=false',
  ];
  [controller] = await Promise.all([fixture.start({ args }), plane.startControllers()]);
  const pod = {
    restartPolicy: 'Never',
    nodeSelector: { 'kubernetes.io/hostname': 'new' },
    containers: [{ name: 'app', image: 'app' }],
  };
  const job = {
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata: { name: 'job' },
    spec: { template: { spec: pod } },
  };
  await client.request({ method: 'POST', path: '/apis/batch/v1/namespaces/shop/jobs', body: job });
  const jobPod = async () =>
    (await listAllPages(client, { path: collectionPath(PODS, 'shop'), query: {} })).objects[0];

  const waiting = {
    new: { policiesLoaded: false },
    detached: { attached: false },
    disconnected: { runtimeConnected: false },
    impostor: { nodeName: 'guarded' },
  };
  for (const name of Object.keys(waiting)) await joinNode(client, name, [TAINT]);
  await expect.poll(async () => await taintsOf('new')).toEqual([KEY]);
  for (const [name, state] of Object.entries(waiting)) await startAgent(name, state);
  await expect.poll(metrics).toContain('runtime_enforcer_controller_agents{state="reporting"} 3');

  // A later node shows that the controller has had its turn.
  await joinNode(client, 'later', [OTHER, TAINT, { ...TAINT, effect: 'NoExecute' }]);
  await startAgent('later', { degraded: 'the kernel can skip the program' });
  await expect.poll(async () => await taintsOf('later')).toEqual([OTHER.key]);
  for (const name of [...Object.keys(waiting), 'guarded']) {
    expect(await taintsOf(name), name).toContain(KEY);
    expect(await metrics()).toContain(`runtime_enforcer_controller_startup_taint{node_name="${name}"} 1`);
  }
  await expect.poll(jobPod).toHaveProperty('status.conditions.0.reason', 'Unschedulable');

  const [late = expect.fail()] = agents;
  late.node = { ...late.node, policiesLoaded: true };
  late.changed();
  await expect.poll(jobPod).toHaveProperty('spec.nodeName', 'new');
  await expect.poll(metrics).not.toMatch(/startup_taint\{node_name="(new|later)"/);
});

it('backs off and warns if something adds the taint again', async () => {
  const { client } = plane.admin;
  await joinNode(client, 'machine', [TAINT]);
  await startAgent('machine');
  await expect.poll(async () => await taintsOf('machine')).toEqual([]);
  expect(await controller.logTail()).not.toContain('added again');

  for (const waitMs of [1_000, 2_000]) {
    const addedMs = performance.now();
    await client.request({
      method: 'PATCH',
      path: objectPath({ resource: NODES, name: 'machine' }),
      patchType: 'application/merge-patch+json',
      body: { spec: { taints: [TAINT] } },
    });
    await expect.poll(async () => await taintsOf('machine')).toEqual([]);
    expect(performance.now() - addedMs).toBeGreaterThanOrEqual(waitMs);
  }

  const warnings = async () =>
    (await controller.logTail()).match(/"node":"machine".*added again.*registerWithTaints/g);
  await expect.poll(warnings).toHaveLength(2);
});
