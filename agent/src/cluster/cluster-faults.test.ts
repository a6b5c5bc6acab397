import { mkdtemp, rm, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  CLUSTER_POLICY_LABEL,
  MANAGED_POLICY_ANNOTATION,
  POLICY_LABEL,
} from '@runtime-enforcer/api/resources/api-names';
import {
  fakeStatus,
  startFakeApiServer,
  type FakeApiServer,
  type FakeRequest,
} from '@runtime-enforcer/kube/testing/fake-api-server';
import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { readRunOptions } from '../options/run-options.ts';
import { startMetrics, type AgentMetrics } from '../base/metrics.ts';
import { createdContainer } from '../testing/created-container.ts';
import { createFakeKernel, fakeReporting, type FakeKernel } from '../testing/fake-kernel.ts';
import { startFakeRuntime, type FakeRuntime } from '../testing/fake-runtime.ts';
import type { NriPodSandbox } from '../nri/messages.ts';
import { KeptLog } from '../violations/log/cumulative-log.ts';
import type { NodeViolation } from '../violations/node-violation.ts';
import { createClusterAgent, type ClusterAgent } from './cluster-agent.ts';
import { createFakePolicyApi, policySpec, type FakePolicyApi } from '../testing/fake-policy-api.ts';
import { createNodeHealth } from './node-health.ts';
import { shortTmpdir } from '../testing/short-tmpdir.ts';

const UID = '0c7f4e3e-7c0f-4d38-9a52-5b4a5a1d2c3b';
const BACK_OFF = { baseMs: 10, maxMs: 50, jitter: 0 };
/** Excludes control characters, line separators and bidirectional overrides. */
const ONE_PRINTABLE_LINE = /^[^\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]*$/u;
const WITHIN = { timeout: 60_000 };
/** The expected requests for policies and Events. */
const KNOWN_REQUEST =
  /^(GET \/apis\/runtimeenforcer\.kubewarden\.io\/v1alpha1\/workloadpolicies\?|GET \/api\/v1\/namespaces\/[a-z0-9-]{1,63}\/pods\/[a-z0-9][a-z0-9.-]*$|(POST|PATCH) \/api\/v1\/namespaces\/[a-z0-9-]{1,63}\/events(\/[a-z0-9.-]+)?$)/;

let directory: string;
let api: FakePolicyApi;
let server: FakeApiServer;
/** Intercepts a request. Returns false to pass it to the API server. */
let fault: (request: FakeRequest) => boolean;
let events: { readonly reason: string; readonly message: string }[];
let runtime: FakeRuntime;
let kernel: FakeKernel;
let metrics: AgentMetrics;
let health: ReturnType<typeof createNodeHealth>;
let agent: ClusterAgent;
beforeEach(async () => {
  directory = await mkdtemp(join(shortTmpdir(), 'cluster-faults-'));
  api = createFakePolicyApi();
  [events, fault] = [[], () => false];
  server = await startFakeApiServer((request) => {
    if (fault(request) || api.answer(request)) return;
    if (request.method === 'POST' && request.url.pathname.endsWith('/events')) {
      events.push(JSON.parse(request.body) as (typeof events)[number]);
      request.reply(201, {});
    } else {
      request.reply(404, fakeStatus(404, 'NotFound'));
    }
  });
  // Shorter than the API request timeout, so a container start that waits for the API server fails.
  runtime = await startFakeRuntime({ socketPath: join(directory, 'nri.sock'), requestTimeoutMs: 10_000 });
  metrics = startMetrics();
  createAgent();
});
function createAgent({ isTakingBack = false } = {}): void {
  kernel = createFakeKernel();
  health = createNodeHealth();
  const args = [
    '--kubeconfig',
    'none',
    '--grpc-mtls-enabled=false',
    '--journal-dir',
    directory,
    '--nri-socket-path',
  ];
  const options = readRunOptions([...args, join(directory, 'nri.sock')], { NODE_NAME: 'node-1' });
  if (options.cluster === undefined) throw new Error('expected options of a cluster');
  agent = createClusterAgent({
    options,
    cluster: options.cluster,
    client: server.client,
    kernel,
    isTakingBack,
    metrics,
    violations: new KeptLog<NodeViolation>({ incarnation: 'i1' }),
    health: health.subjects,
    log: fakeReporting().log,
    timings: { backOff: BACK_OFF },
    onViolation: () => undefined,
  });
}
afterEach(async () => {
  await agent.stop();
  await runtime.close();
  await server.stop();
  metrics.stop();
  await rm(directory, { recursive: true });
});

function pod(more: Partial<NriPodSandbox> = {}): NriPodSandbox {
  return {
    id: 'p1',
    name: 'web-1',
    uid: UID,
    namespace: 'shop',
    annotations: new Map(),
    labels: new Map([[POLICY_LABEL, 'web']]),
    cgroupParent: '/kubepods',
    runtimeHandler: '',
    pid: 1,
    ...more,
  };
}
const stateOf = (name: string) => kernel.table.state(`shop/${name}`);
const boundState = (id: string) => kernel.binder.container(id)?.state;

it('only waits while the runtime is silent, and has failed if it cannot bind the containers', async () => {
  expect(health.unreadiness()).toMatchObject({ isWaiting: false });
  const starting = agent.start();
  const plugin = await runtime.accept();
  expect(health.unreadiness()).toMatchObject({ isWaiting: true });

  const reconcile = vi.spyOn(kernel.binder, 'reconcile').mockRejectedValue(new Error('the map is broken'));
  await plugin.configure();
  await expect(plugin.synchronize([], [])).rejects.toThrow();
  expect(health.unreadiness()).toMatchObject({ isWaiting: false });

  reconcile.mockRestore();
  plugin.hangUp();
  await Promise.all([runtime.serve(), starting]);
  expect(health.unreadiness()).toBeUndefined();
});

describe('while it binds the list of containers, the agent', () => {
  /** How far the monotonic clock is ahead of the real time. */
  let skippedMs: number;
  beforeEach(() => {
    skippedMs = 0;
    const now = performance.now.bind(performance);
    vi.spyOn(performance, 'now').mockImplementation(() => now() + skippedMs);
  });
  afterEach(() => vi.restoreAllMocks());

  /** Sends the list on the agent's next connection, and keeps the agent binding it until `finish` is called. */
  async function holdBinding() {
    const [entered, released] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()];
    const reconcile = vi.spyOn(kernel.binder, 'reconcile').mockImplementation(async (...list) => {
      reconcile.mockRestore();
      entered.resolve(undefined);
      await released.promise;
      return await kernel.binder.reconcile(...list);
    });
    const plugin = await runtime.accept(WITHIN.timeout);
    await plugin.configure();
    const answered = plugin.synchronize([], []);
    await entered.promise;
    const finish = async (): Promise<void> => {
      released.resolve(undefined);
      await answered;
      await expect.poll(() => health.unreadiness(), WITHIN).toBeUndefined();
    };
    return { plugin, finish };
  }

  it('has failed only after 30 seconds, which begin again with the next list', async () => {
    const starting = agent.start();
    const first = await holdBinding();
    const atFirst = health.unreadiness();
    skippedMs += 30_000;
    const later = health.unreadiness();
    await first.finish();
    await starting;

    first.plugin.hangUp();
    const second = await holdBinding();
    const withNextList = health.unreadiness();
    await second.finish();
    expect([atFirst, later, withNextList].map((each) => each?.isWaiting)).toEqual([true, false, true]);
  });

  it('uses up its kept readiness from the start if it takes the node back', async () => {
    await agent.stop();
    createAgent({ isTakingBack: true });
    const starting = agent.start();
    const binding = await holdBinding();
    const unreadiness = health.unreadiness();
    await binding.finish();
    await starting;
    expect(unreadiness).toMatchObject({ isWaiting: false });
  });

  it('gets no more time by trying again after an error', async () => {
    const starting = agent.start();
    const plugin = await runtime.accept(WITHIN.timeout);
    vi.spyOn(kernel.binder, 'reconcile').mockRejectedValueOnce(new Error('the map is broken'));
    await plugin.configure();
    await expect(plugin.synchronize([], [])).rejects.toThrow();
    plugin.hangUp();

    const retry = await holdBinding();
    const unreadiness = health.unreadiness();
    await retry.finish();
    await starting;
    expect(unreadiness).toMatchObject({ isWaiting: false });
  });
});

describe('an API server', () => {
  it('that never responds delays the NRI connection, but no container start', async () => {
    const held: FakeRequest[] = [];
    fault = (request) => held.push(request) > 0;
    api.put('web', policySpec('/bin/server'));
    const starting = agent.start();
    const plugin = await runtime.accept(WITHIN.timeout);
    await plugin.configure();
    await plugin.synchronize([pod()], [createdContainer('old')]);
    await starting;
    expect(held.length).toBeGreaterThan(0);
    await expect(plugin.startContainer(pod(), createdContainer('new'))).rejects.toThrow(
      'the policy does not exist',
    );
    await plugin.startContainer(pod({ labels: new Map() }), createdContainer('free'));
    expect(health.live()).toEqual([]);
    expect(health.ready().join()).toContain('the policy cache is not synced');
    fault = () => false;
    for (const { response } of held) response.destroy();
    await expect.poll(() => boundState('old'), WITHIN).toBe('enforced');
    await expect.poll(() => health.ready(), WITHIN).toEqual([]);
  });

  it('that is slow still delivers every change', async () => {
    const slow = new WeakSet<FakeRequest>();
    fault = (request) => {
      if (slow.has(request)) return false;
      slow.add(request);
      setTimeout(() => fault(request) || api.answer(request), 700);
      return true;
    };
    api.put('web', policySpec('/bin/server'));
    const [plugin] = await Promise.all([runtime.serve(), agent.start()]);
    await expect.poll(() => health.ready(), WITHIN).toEqual([]);
    await plugin.startContainer(pod(), createdContainer('c1'));
    expect(boundState('c1')).toBe('enforced');
    server.cut();
    api.put('late', policySpec('/bin/late'));
    await expect.poll(() => stateOf('late')?.state, WITHIN).toBe('ready');
  });

  it.each<[string, (request: FakeRequest, turn: number) => boolean]>([
    [
      'that fails every other time and ends each watch',
      (request, turn) => {
        if (turn % 2 === 0) {
          if (turn % 4 === 0) request.response.destroy();
          else request.reply(503, fakeStatus(503, 'ServiceUnavailable'));
          return true;
        }
        setTimeout(() => request.response.destroy(), 80);
        return false;
      },
    ],
    [
      'that has forgotten every version for ever',
      (request) => {
        const isWatch = request.url.searchParams.has('watch');
        if (isWatch && !request.url.searchParams.has('sendInitialEvents'))
          request.reply(410, fakeStatus(410, 'Expired'));
        return request.response.writableEnded;
      },
    ],
  ])('%s delays changes without losing them', async (_, intercept) => {
    let turns = 0;
    fault = (request) => request.method === 'GET' && intercept(request, ++turns);
    api.put('web', policySpec('/bin/server'));
    api.put('goes', policySpec('/bin/x'));
    const [plugin] = await Promise.all([runtime.serve(), agent.start()]);
    await expect.poll(() => health.ready(), WITHIN).toEqual([]);
    await plugin.startContainer(pod(), createdContainer('c1'));
    for (let i = 0; i < 20; i++) {
      api.put('web', policySpec('/bin/server', `/bin/v${i}`));
      api.put(`p${i}`, policySpec('/bin/a'));
      await plugin.startContainer(pod(), createdContainer(`c1-${i}`));
      expect([boundState(`c1-${i}`), boundState('c1'), health.live()]).toEqual(['enforced', 'enforced', []]);
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
    api.remove('goes');
    await expect.poll(() => stateOf('p19')?.state, WITHIN).toBe('ready');
    await expect.poll(() => stateOf('goes'), WITHIN).toBeUndefined();
    const paths = () =>
      kernel.applied
        .filter(({ metadata }) => metadata.name === 'web')
        .at(-1)
        ?.spec.rulesByContainer.get('main');
    await expect.poll(() => paths()?.executables.allowed.at(-1), WITHIN).toBe('/bin/v19');
    // Unchanged policies are not reloaded after a relist.
    expect(kernel.applied.filter(({ metadata }) => metadata.name === 'p3')).toHaveLength(1);
    expect(kernel.table.states().size).toBe(21);
    const requests = turns;
    const startMs = performance.now();
    await new Promise((resolve) => setTimeout(resolve, 1_000));
    // The backoff is at least 50 ms, and each attempt is a list and a watch.
    expect((turns - requests) / ((performance.now() - startMs) / 1_000)).toBeLessThan(60);
  });

  it('with malformed objects makes only those policies fail, each with a reason', async () => {
    const [plugin] = await Promise.all([runtime.serve(), agent.start()]);
    const odd = ['__proto__', 'constructor', '..', 'x'.repeat(300), 'ä\u202e\u001b[2J', ' '];
    const shapes = await fc.sample(
      fc.oneof(
        fc.jsonValue({ maxDepth: 4 }),
        fc.record({ mode: fc.jsonValue(), rulesByContainer: fc.jsonValue({ maxDepth: 5 }) }),
        fc
          .dictionary(fc.constantFrom(...odd), fc.jsonValue())
          .map((rulesByContainer) => ({ mode: 'protect', rulesByContainer })),
      ),
      { numRuns: 150, seed: 4 },
    );
    for (const [i, spec] of shapes.entries()) {
      api.put(odd[i] ?? `odd-${i}`, spec, {
        ...(i % 3 === 0 && { labels: { [`${POLICY_LABEL}-x`]: 7 }, generation: null }),
        ...(i % 7 === 0 && { ownerReferences: 'mine', annotations: [1] }),
      });
    }
    api.put('web', policySpec('/bin/server'));
    await expect.poll(() => stateOf('web')?.state, WITHIN).toBe('ready');
    await expect.poll(() => health.ready(), WITHIN).toEqual([]);
    let failed = 0;
    for (const { state, message } of kernel.table.states().values()) {
      if (state === 'ready') continue;
      failed++;
      expect(message?.length).toBeGreaterThan(10);
      expect(message?.length).toBeLessThan(4_096);
      expect(message).toMatch(ONE_PRINTABLE_LINE);
    }
    // A few of the shapes happen to be policies.
    expect(failed).toBeGreaterThan(shapes.length * 0.8);
    expect(kernel.table.states().size).toBe(shapes.length + 1);
    await plugin.startContainer(pod(), createdContainer('c1'));
    expect(boundState('c1')).toBe('enforced');
  });
});

describe('a container runtime', () => {
  it('that is unavailable makes the agent not ready; missed containers are bound on reconnect', async () => {
    api.put('web', policySpec('/bin/server'));
    await Promise.all([runtime.serve([pod()], [createdContainer('old')]), agent.start()]);
    expect(health.ready()).toEqual([]);
    await runtime.close();
    await expect.poll(() => health.ready(), WITHIN).toEqual(['waiting for NRI synchronization to complete']);
    expect(health.live()).toEqual([]);
    expect(agent.sources.node()).toMatchObject({ runtimeConnected: false, attached: true });
    runtime = await startFakeRuntime({ socketPath: join(directory, 'nri.sock'), requestTimeoutMs: 10_000 });
    const plugin = await runtime.accept(WITHIN.timeout);
    await plugin.configure();
    await plugin.synchronize([pod()], [createdContainer('old'), createdContainer('meanwhile')]);
    await expect.poll(() => health.ready(), WITHIN).toEqual([]);
    expect([boundState('old'), boundState('meanwhile')]).toEqual(['enforced', 'enforced']);
    expect(metrics.counters.value('containers_bound_late')).toBe(2);
    await expect.poll(() => events.map(({ reason }) => reason), WITHIN).toContain('ContainerBoundLate');
  });

  it('that sends hostile names gets a timely, printable response and causes no unexpected API request', async () => {
    api.put('web', policySpec('/bin/server'));
    const [plugin] = await Promise.all([runtime.serve(), agent.start()]);
    const hostile = fc.oneof(
      fc.constantFrom(
        '',
        '\0',
        '../../secrets',
        '..',
        '__proto__',
        '*',
        '%2e%2e',
        'a/b?c=d',
        '\u202e\u001b[2J\n',
      ),
      fc.string({ unit: 'binary', maxLength: 300 }),
      fc.constant('x'.repeat(20_000)),
    );
    let ids = 0;
    await fc.assert(
      fc.property(
        fc.record({ name: hostile, namespace: hostile, uid: hostile, cgroupParent: hostile }),
        fc.record({ name: hostile, cgroupsPath: hostile, image: hostile }),
        fc.dictionary(hostile, hostile, { maxKeys: 3 }),
        fc.option(hostile, { nil: undefined }),
        async (podNames, containerNames, annotations, policy) => {
          const labels = new Map(Object.entries(annotations));
          if (policy !== undefined) labels.set(POLICY_LABEL, policy);
          const sandbox = pod({ ...podNames, labels, annotations: new Map(Object.entries(annotations)) });
          const made = createdContainer(`odd-${++ids}`, containerNames);
          const answer = await plugin.startContainer(sandbox, made).then(
            () => 'started',
            (error: unknown) => String(error),
          );
          // An empty label names no policy.
          if (policy === undefined || policy === '') {
            expect(answer).toBe('started');
          } else {
            expect(answer).toContain('was prevented from starting by runtime-enforcer');
            expect(answer).toMatch(ONE_PRINTABLE_LINE);
            expect(answer.length).toBeLessThan(2_000);
          }
          await plugin.removeContainer(sandbox, made);
        },
      ),
      { numRuns: 80 },
    );
    await plugin.startContainer(pod(), createdContainer('c1'));
    expect(boundState('c1')).toBe('enforced');
    expect(server.requests.filter((request) => !KNOWN_REQUEST.test(request))).toEqual([]);
    for (const { message } of events) expect(message).toMatch(ONE_PRINTABLE_LINE);
  });
});

const FOR_ALL = { ...policySpec('/app'), binding: { allPods: true } };
const MANAGED = { labels: { [CLUSTER_POLICY_LABEL]: 'only-images' } };

it('loads the cluster policy that a starting pod announces before the watch delivers it', async () => {
  const starting = agent.start();
  const plugin = await runtime.accept(WITHIN.timeout);
  await plugin.configure();
  await plugin.synchronize([], []);
  await starting;
  const announcing = (name: string) =>
    pod({ labels: new Map(), annotations: new Map([[MANAGED_POLICY_ANNOTATION, name]]) });
  fault = (request) => {
    const name = /namespaces\/shop\/workloadpolicies\/(.+)/.exec(request.url.pathname)?.[1];
    if (name === 'new')
      request.reply(200, { metadata: { name, namespace: 'shop', ...MANAGED }, spec: FOR_ALL });
    return name === 'new' || name === 'unanswered';
  };
  for (const name of ['deleted', 'unanswered', '../pods'])
    await plugin.startContainer(announcing(name), createdContainer(name));
  expect(kernel.applied).toEqual([]);
  await plugin.startContainer(announcing('new'), createdContainer('c1'));
  expect(kernel.binder.implicit.of('shop').clusterWide?.metadata.name).toBe('new');
});

it("uses a namespace's stored policies until the API server answers", async () => {
  const stored = join(directory, 'namespace-defaults');
  api.put('base', { ...policySpec('/app'), binding: { namespaceDefault: true } });
  api.put('all', FOR_ALL);
  api.put('cluster-policy', FOR_ALL, MANAGED);
  await Promise.all([runtime.serve(), agent.start()]);
  await expect
    .poll(() => readdir(stored), WITHIN)
    .toEqual(['shop.all-pods.json', 'shop.cluster.json', 'shop.json']);
  await agent.stop();
  metrics.unobserve();
  await writeFile(join(stored, 'damaged.json'), '{');

  api.broken = 503;
  for (const name of ['base', 'all', 'cluster-policy']) api.remove(name);
  createAgent();
  await Promise.all([runtime.serve(), agent.start()]);
  expect(kernel.binder.implicit.of('shop').namespaceDefault?.spec.mode).toBe('protect');
  expect(kernel.binder.implicit.keys('shop')).toEqual(['shop/base', 'shop/all', 'shop/cluster-policy']);
  expect(kernel.table.state('shop/base')?.state).toBe('ready');
  api.broken = undefined;
  await expect.poll(() => readdir(stored), WITHIN).toEqual(['damaged.json']);
  expect(kernel.binder.implicit.keys('shop')).toEqual([]);
});
