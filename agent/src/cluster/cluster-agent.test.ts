import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import {
  fakeStatus,
  startFakeApiServer,
  type FakeApiServer,
} from '@runtime-enforcer/kube/testing/fake-api-server';
import type { NodeState } from '@runtime-enforcer/rpc/reported';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { readRunOptions } from '../options/run-options.ts';
import { startMetrics, type AgentMetrics } from '../base/metrics.ts';
import { createdContainer } from '../testing/created-container.ts';
import { createFakeKernel, fakeEvent, fakeReporting, type FakeKernel } from '../testing/fake-kernel.ts';
import { podToMessage, startFakeRuntime, type FakeRuntime } from '../testing/fake-runtime.ts';
import { NRI_CODECS, type NriPodSandbox } from '../nri/messages.ts';
import { toReportedPolicy } from '../server/policy-report.ts';
import { KeptLog } from '../violations/log/cumulative-log.ts';
import type { NodeViolation } from '../violations/node-violation.ts';
import { createClusterAgent, type ClusterAgent } from './cluster-agent.ts';
import { createFakePolicyApi, policySpec, type FakePolicyApi } from '../testing/fake-policy-api.ts';
import { createNodeHealth } from './node-health.ts';
import { shortTmpdir } from '../testing/short-tmpdir.ts';

const UID = '0c7f4e3e-7c0f-4d38-9a52-5b4a5a1d2c3b';
/** Allows for a busy machine. */
const POLL = { timeout: 60_000 };
const BACK_OFF = { baseMs: 10, maxMs: 50, jitter: 0 };

let directory: string;
let api: FakePolicyApi;
let server: FakeApiServer;
/** The pod that the API server returns, if any. */
let storedPod: object | undefined;
let podRequests: number;
/** The API server answers requests for the pod when it resolves. */
let podDelay: Promise<unknown>;
let events: { readonly reason: string; readonly message: string }[];
let runtime: FakeRuntime;
let kernel: FakeKernel;
let metrics: AgentMetrics;
let violations: KeptLog<NodeViolation>;
let exported: [path: string, occurrences: number][];
let health: ReturnType<typeof createNodeHealth>;
let agent: ClusterAgent;
/** The state of the node at each call of `onNodeChange`. */
let announced: NodeState[];
beforeEach(async () => {
  directory = await mkdtemp(join(shortTmpdir(), 'cluster-agent-'));
  api = createFakePolicyApi();
  storedPod = undefined;
  podRequests = 0;
  podDelay = Promise.resolve();
  [events, exported, announced] = [[], [], []];
  server = await startFakeApiServer((request) => {
    if (api.answer(request)) return;
    if (request.method === 'POST' && request.url.pathname.endsWith('/events')) {
      events.push(JSON.parse(request.body) as (typeof events)[number]);
      request.reply(201, {});
    } else if (storedPod !== undefined && request.url.pathname.endsWith('/pods/web-1')) {
      podRequests++;
      void podDelay.then(() => request.reply(200, storedPod));
    } else {
      request.reply(404, fakeStatus(404, 'NotFound'));
    }
  });
  runtime = await startFakeRuntime({ socketPath: join(directory, 'nri.sock'), requestTimeoutMs: 60_000 });
  kernel = createFakeKernel();
  metrics = startMetrics();
  violations = new KeptLog<NodeViolation>({ incarnation: 'i1' });
  health = createNodeHealth();
  const state = `--state-dir=${directory}`;
  const args = ['--kubeconfig', 'none', '--grpc-mtls-enabled=false', state, '--nri-socket-path'];
  const options = readRunOptions([...args, join(directory, 'nri.sock')], { NODE_NAME: 'node-1' });
  if (options.cluster === undefined) throw new Error('expected options of a cluster');
  agent = createClusterAgent({
    options,
    cluster: options.cluster,
    client: server.client,
    kernel,
    violations,
    metrics,
    health: health.subjects,
    log: fakeReporting().log,
    timings: { backOff: BACK_OFF },
    onNodeChange: () => announced.push(agent.sources.node()),
    onViolation: ({ executablePath }, occurrences) => exported.push([executablePath, occurrences]),
  });
});
afterEach(async () => {
  await agent.stop();
  await runtime.close();
  await server.stop();
  metrics.stop();
  await rm(directory, { recursive: true });
});

function pod(policy: string): NriPodSandbox {
  return {
    id: 'p1',
    name: 'web-1',
    uid: UID,
    namespace: 'shop',
    annotations: new Map(),
    cgroupParent: '/kubepods',
    labels: new Map([[POLICY_LABEL, policy]]),
    runtimeHandler: '',
    pid: 1,
  };
}

it('loads policies, connects to the runtime, and becomes ready', async () => {
  api.put('web', policySpec('/bin/server'));
  expect(health.ready()).toHaveLength(2);
  const starting = agent.start();
  const plugin = await runtime.accept();
  expect(kernel.applied).toHaveLength(1);
  await plugin.configure();
  expect(health.ready()).toEqual(['waiting for NRI synchronization to complete']);
  await plugin.synchronize([], []);
  await starting;
  expect(health.ready()).toEqual([]);
  await plugin.startContainer(pod('web'), createdContainer('c1'));
  expect(kernel.binder.container('c1')?.state).toBe('enforced');
  expect(agent.sources.node()).toMatchObject({
    runtimeConnected: true,
    policiesLoaded: true,
    attached: true,
  });
  expect(agent.sources.policies().get('shop/web')?.state).toBe('ready');
  expect((await agent.status()).policies).toHaveLength(1);
});

it('refuses unknown policies while the API server is unavailable, and binds later', async () => {
  api.broken = 503;
  const [plugin] = await Promise.all([runtime.serve([pod('web')], [createdContainer('old')]), agent.start()]);
  expect(health.ready()).toEqual([
    'waiting for WorkloadPolicy synchronization to complete: the policy cache is not synced',
  ]);
  expect(health.live()).toEqual([]);
  await expect(plugin.startContainer(pod('web'), createdContainer('new'))).rejects.toThrow(
    'the policy does not exist',
  );
  expect(kernel.binder.container('old')?.state).toBe('waiting');
  api.put('web', policySpec('/bin/server'));
  api.broken = undefined;
  await expect.poll(() => kernel.binder.container('old')?.state, POLL).toBe('enforced');
  await expect.poll(() => health.ready(), POLL).toEqual([]);
  await plugin.startContainer(pod('web'), createdContainer('new'));
  expect(kernel.binder.container('new')?.state).toBe('enforced');
  await expect
    .poll(() => events.map(({ reason }) => reason).toSorted(), POLL)
    .toEqual(['ContainerBound', 'ContainerBoundLate', 'ContainerRefused', 'ContainerUnchecked']);
});

it('does not activate replacement maps before the policies are loaded', async () => {
  Object.assign(kernel.enforcer, { pending: true });
  api.put('web', policySpec('/bin/server'));
  api.broken = 503;
  await Promise.all([runtime.serve([pod('web')], [createdContainer('old')]), agent.start()]);
  expect(kernel.commits.count).toBe(0);
  api.broken = undefined;
  await expect.poll(() => kernel.commits.count, POLL).toBe(1);
  expect(kernel.binder.container('old')?.state).toBe('enforced');
});

it('reports an invalid policy and enforces the others', async () => {
  api.put('web', policySpec('/bin/server'));
  api.put('broken', { mode: 'sometimes', rulesByContainer: {} });
  await Promise.all([runtime.serve(), agent.start()]);
  await expect.poll(() => agent.sources.policies().size, POLL).toBe(2);
  const reported = [...agent.sources.policies()].map(([name, state]) => [name, toReportedPolicy(state)]);
  expect(reported).toContainEqual(['shop/web', expect.objectContaining({ state: 'ready', message: '' })]);
  expect(reported).toContainEqual([
    'shop/broken',
    expect.objectContaining({ state: 'error', message: expect.stringContaining('spec.mode') as string }),
  ]);
});

it('stores and exports each violation, and records an Event for the first occurrence', async () => {
  api.put('web', policySpec('/bin/server'));
  const [plugin] = await Promise.all([runtime.serve(), agent.start()]);
  await plugin.startContainer(pod('web'), createdContainer('c1'));
  const bound = kernel.binder.container('c1');
  kernel.deliver([fakeEvent(bound)]);
  const { entries } = agent.sources.violations.changedSince(0, 10);
  expect(entries.map(({ value }) => value)).toMatchObject([
    { namespace: 'shop', policyName: 'web', podName: 'web-1', executablePath: '/usr/bin/id', occurrences: 1 },
  ]);
  expect(exported).toEqual([['/usr/bin/id', 1]]);
  await expect.poll(() => events.map(({ reason }) => reason), POLL).toEqual(['ExecutableDenied']);
});

it('fails both probes after the program is detached', async () => {
  await Promise.all([runtime.serve(), agent.start()]);
  kernel.attached = false;
  await expect.poll(() => health.live(), POLL).toHaveLength(1);
  expect(announced.at(-1)).toMatchObject({ attached: false, runtimeConnected: true, policiesLoaded: true });
  expect(health.ready()).toEqual(health.live());
  expect(agent.sources.node()).toMatchObject({ attached: false, attachment: '' });
});

it('is alive, and not ready, while the kernel does not call the attached program', async () => {
  kernel.notCalled = 'no exec is checked: kernel.ftrace_enabled is 0';
  await Promise.all([runtime.serve(), agent.start()]);
  await expect.poll(() => health.ready(), POLL).toEqual([kernel.notCalled]);
  expect(health.live()).toEqual([]);
  expect(agent.sources.node()).toMatchObject({ attached: false, attachment: '', degraded: kernel.notCalled });
  expect(await agent.status()).toMatchObject({ attached: true, notCalled: kernel.notCalled });
  kernel.notCalled = undefined;
  await expect.poll(() => health.ready(), POLL).toEqual([]);
  expect(announced.at(-1)).toEqual(agent.sources.node());
  expect(agent.sources.node()).toMatchObject({ attached: true, degraded: '' });
});

it('stops without waiting for an unavailable API server', async () => {
  api.broken = 503;
  await Promise.all([runtime.serve(), agent.start()]);
  await expect(agent.stop()).resolves.toBeUndefined();
});

it('loads a policy for its first pod, and refuses the containers that it may protect while it cannot be read', async () => {
  api.hasColumns = true;
  for (const name of ['web', 'cache', 'db']) api.put(name, policySpec('/bin/server'));
  const [plugin] = await Promise.all([runtime.serve(), agent.start()]);
  expect([health.ready(), kernel.applied]).toEqual([[], []]);
  const digestOf = (name: string) => agent.sources.policies().get(`shop/${name}`)?.digest;
  const sandbox = (policy: string) => ({ pod: podToMessage(pod(policy)), container: null });
  await plugin.call('RunPodSandbox', NRI_CODECS.runPodSandbox.encode(sandbox('web')));
  await plugin.call('StateChange', NRI_CODECS.stateChange.encode({ event: 1, ...sandbox('cache') }));
  await expect.poll(() => ['web', 'cache', 'db'].map(digestOf), POLL).toEqual(['d', 'd', '']);

  api.gets = 'refused';
  await expect(plugin.createContainer(pod('db'), createdContainer('c1'))).rejects.toThrow(
    'could not be loaded: the API server has not returned it',
  );
  const forAll = { ...policySpec('/bin/server'), binding: { allPods: true } };
  const putForAll = async (mode: string): Promise<void> => {
    api.put('all', { ...forAll, mode });
    await expect
      .poll(() => agent.sources.policies().get('shop/all'), POLL)
      .toMatchObject({ state: 'failed', mode });
  };
  await putForAll('monitor');
  await plugin.createContainer(pod('web'), createdContainer('c2'));
  await putForAll('protect');
  await expect(plugin.createContainer(pod('web'), createdContainer('c3'))).rejects.toThrow(
    'namespace shop has policy all in mode protect',
  );
  await plugin.createContainer(
    { ...pod('web'), annotations: new Map([['kubernetes.io/config.source', 'file']]) },
    createdContainer('c4'),
  );

  api.gets = 'answered';
  await expect.poll(() => agent.sources.policies().get('shop/db')?.state, POLL).toBe('ready');
  await plugin.startContainer(pod('db'), createdContainer('c1'));
  expect(kernel.binder.container('c1')?.state).toBe('enforced');
});

describe('with an exception', () => {
  const OWNER = {
    apiVersion: 'example.org/v1',
    kind: 'Cluster',
    name: 'orders',
    uid: 'u1',
    controller: true,
  };
  const WORKLOAD = { kind: 'Cluster', name: 'orders' };
  const storePod = (ownerReferences: readonly object[]): void => {
    const containers = [{ name: 'main', image: 'mirror.example/web:1' }];
    storedPod = { metadata: { name: 'web-1', uid: UID, ownerReferences }, spec: { containers } };
  };
  const putPolicy = (scope: object): void =>
    api.put('web', { ...policySpec('/bin/server'), exceptions: [{ ...scope, mode: 'monitor' }] });

  it.each([{ image: 'shop/web' }, { workload: WORKLOAD }])(
    "for %j, a container waits for its owner and its spec's image",
    async (scope) => {
      storePod([OWNER]);
      putPolicy(scope);
      const starting = agent.start();
      const plugin = await runtime.accept();
      await plugin.configure();
      await plugin.synchronize([], []);
      await starting;

      const answer = Promise.withResolvers<undefined>();
      podDelay = answer.promise;
      const started = plugin
        .createContainer(pod('web'), createdContainer('c1'))
        .then(() => plugin.startContainer(pod('web'), createdContainer('c1')))
        .then(() => kernel.binder.container('c1'));
      // An agent that does not wait starts the container meanwhile.
      await Promise.race([started, delay(300)]);
      answer.resolve(undefined);
      expect(await started).toMatchObject({ workload: WORKLOAD, image: 'mirror.example/web:1' });
    },
  );

  it('that is new, the running pods are read again, and the policy is confirmed only afterwards', async () => {
    storePod([]);
    api.put('web', policySpec('/bin/server'));
    await Promise.all([runtime.serve([pod('web')], [createdContainer('c1')]), agent.start()]);
    await expect.poll(() => kernel.binder.container('c1')?.image, POLL).toBe('mirror.example/web:1');
    const digest = () => agent.sources.policies().get('shop/web')?.digest;

    const answer = Promise.withResolvers<undefined>();
    podDelay = answer.promise;
    storePod([OWNER]);
    putPolicy({ workload: WORKLOAD });
    await expect.poll(() => kernel.applied, POLL).toHaveLength(2);
    expect(digest()).toMatch(/^0+$/);
    answer.resolve(undefined);
    await expect.poll(digest, POLL).toBe('d');
    expect(kernel.binder.container('c1')?.workload).toMatchObject(WORKLOAD);
  });
});

it("keeps the previous agent's allow-lists until it has the policies of the running pods", async () => {
  api.hasColumns = true;
  api.put('web', policySpec('/bin/server'));
  api.gets = 'refused';
  await Promise.all([runtime.serve([pod('web')], [createdContainer('old')]), agent.start()]);
  expect(kernel.completed).toBe(false);
  api.gets = 'answered';
  await expect.poll(() => kernel.completed, POLL).toBe(true);
});

it('requests a new pod before its first container, and after its policy', async () => {
  api.hasColumns = true;
  api.put('web', policySpec('/bin/server'));
  storedPod = { metadata: { name: 'web-1', uid: UID } };
  const [plugin] = await Promise.all([runtime.serve(), agent.start()]);
  const sandbox = { pod: podToMessage(pod('web')), container: null };
  await plugin.call('RunPodSandbox', NRI_CODECS.runPodSandbox.encode(sandbox));
  await expect.poll(() => podRequests, POLL).toBe(1);
  expect(server.requests.filter((line) => line.includes('/namespaces/shop/'))).toEqual([
    expect.stringContaining('/workloadpolicies/web'),
    expect.stringContaining('/pods/web-1'),
  ]);
});

it('reads a pod once, and gives its image to a container for which the runtime reports none', async () => {
  const containers = [{ name: 'main', image: 'shop/web:1' }];
  storedPod = { metadata: { name: 'web-1', uid: UID }, spec: { containers } };
  api.put('web', policySpec('/bin/server'));
  await Promise.all([runtime.serve([pod('web')], [{ ...createdContainer('c1'), image: '' }]), agent.start()]);
  await expect.poll(() => kernel.binder.container('c1')?.image, POLL).toBe('shop/web:1');
  expect(podRequests).toBe(1);
});
