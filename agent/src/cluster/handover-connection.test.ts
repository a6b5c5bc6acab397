// The runtime's side of NRI and the API server are played. The connection and its view of the policies are real.
import { once } from 'node:events';
import { CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { startFakeApiServer } from '@runtime-enforcer/kube/testing/fake-api-server';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { NriHandlers } from '../nri/handlers.ts';
import { type NriContainer, NRI_CODECS, type NriPodSandbox } from '../nri/messages.ts';
import { fakeReporting } from '../testing/fake-kernel.ts';
import { createFakePolicyApi, type FakePolicyApi } from '../testing/fake-policy-api.ts';
import { containerToMessage, type FakeRuntimePlugin, podToMessage } from '../testing/fake-runtime.ts';
import { sampleContainer, samplePod, usePluginFixture } from '../testing/plugin-fixture.ts';
import { HandoverConnection, type HandoverTimings } from './handover-connection.ts';
import { startPolicyPreview } from './policy-preview.ts';

const POLL = { timeout: 60_000, interval: 5 };
const REPLACED = 'was prevented from starting by runtime-enforcer: the agent of this node is being replaced';
/** The hold of an event ends within a few milliseconds. The played runtime still waits for a minute. */
const SHORT_TIMEOUT_MS = 40;

const NAMED = samplePod;
const UNLABELLED: NriPodSandbox = { ...samplePod, id: 'p2', labels: new Map() };
const ELSEWHERE: NriPodSandbox = { ...UNLABELLED, id: 'p3', namespace: 'other' };

const { path, startRuntime } = usePluginFixture();

function containerOf(pod: NriPodSandbox, id: string, more: Partial<NriContainer> = {}): NriContainer {
  return { ...sampleContainer, podSandboxId: pod.id, id, name: id, ...more };
}

/** Puts the copy of a cluster policy into the namespace of `UNLABELLED`. */
function putClusterPolicy(api: FakePolicyApi, mode: string, more: object = {}): void {
  const spec = {
    mode,
    binding: { allPods: true },
    defaultRules: { executables: { allowed: ['/a'] } },
    ...more,
  };
  api.put('cluster-policy', spec, { labels: { [CLUSTER_POLICY_LABEL]: 'only-images' } });
}

function endStart(seen: FakeRuntimePlugin, pod: NriPodSandbox, container: NriContainer): Promise<unknown> {
  const message = { event: 7, pod: podToMessage(pod), container: containerToMessage(container) };
  return seen.call('StateChange', NRI_CODECS.stateChange.encode(message));
}

interface Scene {
  readonly containers?: readonly NriContainer[];
  readonly requestTimeoutMs?: number;
  readonly timings?: Partial<HandoverTimings>;
  readonly failOpen?: boolean;
  readonly runtimeName?: string;
  readonly prepareApi?: (api: FakePolicyApi) => void;
}

async function connect({
  containers = [],
  requestTimeoutMs = 60_000,
  failOpen = false,
  ...scene
}: Scene = {}) {
  const api = createFakePolicyApi();
  api.hasColumns = true;
  scene.prepareApi?.(api);
  const server = await startFakeApiServer((request) => void api.answer(request));
  const runtime = await startRuntime({ requestTimeoutMs, name: scene.runtimeName ?? 'containerd' });
  const { log, lines } = fakeReporting();
  const options = { failOpen };
  const policies = startPolicyPreview({ client: server.client, options, log, failures: () => undefined });
  await policies.listed;
  const requests: string[] = [];
  const refusals: { name: string; startsUnchecked: boolean | undefined }[] = [];
  const connection = new HandoverConnection({
    plugin: {
      socketPath: path('nri.sock'),
      pluginName: 'runtime-enforcer-agent',
      pluginIndex: '00',
      failOpen,
      log,
      counters: {
        increment(name, method = 'other') {
          if (name === 'requests') requests.push(method);
        },
      },
    },
    policies,
    onRefused: (_pod, { name }, _reason, startsUnchecked) => void refusals.push({ name, startsUnchecked }),
    timings: { delayTimeouts: 10_000, ...scene.timings },
  });
  onTestFinished(async () => {
    await connection.close();
    await server.stop();
  });
  const owned = new AbortController();
  const holding = connection.holdWhenQuiet(owned.signal);
  const seen = await runtime.serve([NAMED, UNLABELLED, ELSEWHERE], containers);
  /** Resolves when the agent has received an event that it does not answer yet. */
  const received = (method: string) => expect.poll(() => requests, POLL).toContain(method);
  return { connection, owned, holding, runtime, seen, lines, received, refusals };
}

/** Handlers that record their calls. */
function createOwner(more: Partial<NriHandlers> = {}) {
  const calls: string[] = [];
  const record = (text: string): Promise<void> => Promise.resolve(void calls.push(text));
  const handlers: NriHandlers = {
    synchronize: (_, containers) =>
      record(`list ${containers.map(({ id, state }) => `${id}:${state}`).join()}`),
    createContainer: (_, { id }) => record(`create ${id}`),
    startContainer: (_, { id }, { aborted }) => record(`start ${id}${aborted ? ' late' : ''}`),
    stopContainer: ({ id }) => void record(`stop ${id}`),
    removeContainer: (_, { id }) => record(`remove ${id}`),
    connected: () => void record('connected'),
    ...more,
  };
  return { calls, handlers };
}

describe('before the hold', () => {
  it('waits until no protected container is between its creation and the end of its start', async () => {
    const [first, second] = [containerOf(NAMED, 'first'), containerOf(UNLABELLED, 'second')];
    const { connection, holding, seen } = await connect({
      containers: [first],
      prepareApi: (api) => putClusterPolicy(api, 'protect'),
    });
    await seen.createContainer(UNLABELLED, second);
    await seen.createContainer(ELSEWHERE, containerOf(ELSEWHERE, 'unprotected'));
    await seen.startContainer(NAMED, first);
    await endStart(seen, NAMED, first);
    await seen.startContainer(UNLABELLED, second);
    await seen.stopContainer(ELSEWHERE, containerOf(ELSEWHERE, 'unknown'));
    expect(connection.isHolding).toBe(false);
    await endStart(seen, UNLABELLED, second);
    await holding;
    expect(connection.isHolding).toBe(true);
  });

  it('does not wait for a container whose creation has failed, or that was abandoned', async () => {
    const [failed, abandoned] = [containerOf(NAMED, 'failed'), containerOf(NAMED, 'abandoned')];
    const first = await connect({ containers: [failed] });
    await first.seen.removeContainer(NAMED, { ...failed, name: '' });
    await first.holding;
    await first.connection.close();
    await first.runtime.close();

    const second = await connect({ containers: [abandoned], timings: { watchMs: Infinity } });
    await second.seen.stopContainer(NAMED, failed);
    const now = performance.now.bind(performance);
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + 45_000);
    onTestFinished(() => clock.mockRestore());
    await second.holding;
    expect(second.connection.isHolding).toBe(true);
  });

  it('refuses only the creation of protected containers if no quiet moment comes', async () => {
    const starting = containerOf(NAMED, 'starting');
    const { connection, holding, seen, lines } = await connect({
      containers: [starting],
      timings: { watchMs: 0, drainMs: Infinity },
    });
    await expect.poll(() => lines.map(({ level }) => level), POLL).toContain('warn');
    await expect(seen.createContainer(NAMED, containerOf(NAMED, 'next'))).rejects.toThrow(REPLACED);
    await seen.createContainer(UNLABELLED, containerOf(UNLABELLED, 'unprotected'));
    await seen.startContainer(NAMED, starting);
    expect(connection.isHolding).toBe(false);
    await endStart(seen, NAMED, starting);
    await holding;
  });

  it('waits for a quiet moment again after the runtime was disconnected for a long time', async () => {
    const starting = containerOf(NAMED, 'starting');
    const { connection, holding, runtime, seen } = await connect({ containers: [starting] });
    await seen.createContainer(NAMED, starting);
    seen.hangUp();
    const again = await runtime.accept();
    const now = performance.now.bind(performance);
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + 600_000);
    onTestFinished(() => clock.mockRestore());
    await again.configure();
    await again.synchronize([NAMED], [starting]);
    expect(connection.isHolding).toBe(false);
    await again.createContainer(NAMED, starting);
    await again.startContainer(NAMED, starting);
    await endStart(again, NAMED, starting);
    await holding;
  });

  it('holds at once when the previous agent has died, and records a refused start for CRI-O', async () => {
    const starting = containerOf(NAMED, 'starting');
    const { connection, owned, holding, seen } = await connect({
      containers: [starting],
      requestTimeoutMs: SHORT_TIMEOUT_MS,
    });
    owned.abort();
    await holding;
    await expect(seen.startContainer(NAMED, starting)).rejects.toThrow(REPLACED);
    const { calls, handlers } = createOwner();
    await connection.toPlugin(handlers).start();
    expect(calls).toEqual(['list starting:running', 'connected']);
  });

  it.each([
    ['containerd', false],
    ['cri-o', true],
  ])('reports whether %s starts a refused container unchecked: %s', async (runtimeName, startsUnchecked) => {
    const starting = containerOf(NAMED, 'starting');
    const { owned, holding, seen, lines, refusals } = await connect({
      containers: [starting],
      requestTimeoutMs: SHORT_TIMEOUT_MS,
      runtimeName,
    });
    owned.abort();
    await holding;
    await expect(seen.createContainer(NAMED, containerOf(NAMED, 'next'))).rejects.toThrow(REPLACED);
    await expect(seen.startContainer(NAMED, starting)).rejects.toThrow(REPLACED);
    expect(refusals).toEqual([
      { name: 'next', startsUnchecked: false },
      { name: 'starting', startsUnchecked },
    ]);
    expect(lines.some(({ message }) => message.includes('can run unchecked'))).toBe(startsUnchecked);
  });
});

describe('when the answer to a held event is due', () => {
  const MONITORED = { exceptions: [{ container: 'main', mode: 'monitor' }] };
  const PROTECTED = { rulesByContainer: { main: { mode: 'protect', executables: { allowed: ['/a'] } } } };
  const unread = (api: FakePolicyApi): void => {
    putClusterPolicy(api, 'protect');
    api.gets = 'refused';
  };

  it.each<[string, NriPodSandbox, Scene]>([
    ['whose pod names a policy', NAMED, {}],
    ['under a cluster policy', UNLABELLED, { prepareApi: (api) => putClusterPolicy(api, 'protect') }],
    ['under a cluster policy that cannot be read', UNLABELLED, { prepareApi: unread }],
    [
      'whose own rules protect it',
      UNLABELLED,
      { prepareApi: (api) => putClusterPolicy(api, 'monitor', PROTECTED) },
    ],
  ])('the creation of a container %s is refused', async (_, pod, scene) => {
    const { holding, seen } = await connect({ ...scene, requestTimeoutMs: SHORT_TIMEOUT_MS });
    await holding;
    await expect(seen.createContainer(pod, containerOf(pod, 'main'))).rejects.toThrow(REPLACED);
  });

  it.each<[string, NriPodSandbox, Scene]>([
    ['without a policy', ELSEWHERE, { prepareApi: (api) => putClusterPolicy(api, 'protect') }],
    ['in monitor mode', UNLABELLED, { prepareApi: (api) => putClusterPolicy(api, 'monitor') }],
    ['with an exception', UNLABELLED, { prepareApi: (api) => putClusterPolicy(api, 'protect', MONITORED) }],
    [
      'of a static pod',
      { ...UNLABELLED, annotations: new Map([['kubernetes.io/config.source', 'file']]) },
      { prepareApi: unread },
    ],
    ['with NRI_FAILOPEN', NAMED, { failOpen: true }],
  ])('a container %s starts, and the owner finds it in the list', async (_, pod, scene) => {
    const { connection, holding, seen } = await connect({ ...scene, requestTimeoutMs: SHORT_TIMEOUT_MS });
    await holding;
    await seen.createContainer(pod, containerOf(pod, 'main'));
    await seen.startContainer(pod, containerOf(pod, 'main'));
    const { calls, handlers } = createOwner();
    await connection.toPlugin(handlers).start();
    expect(calls).toEqual(['list main:running', 'connected']);
  });
});

describe('a slow handover', () => {
  it('stops delaying the events', async () => {
    const { holding, seen } = await connect({ requestTimeoutMs: 600_000, timings: { delayTimeouts: 0 } });
    await holding;
    await seen.createContainer(ELSEWHERE, containerOf(ELSEWHERE, 'main'));
    await seen.startContainer(ELSEWHERE, containerOf(ELSEWHERE, 'main'));
    await expect(seen.createContainer(NAMED, containerOf(NAMED, 'main'))).rejects.toThrow(REPLACED);
  });

  it('ends with a disconnection, after which the owner connects by itself', async () => {
    const { connection, runtime, seen } = await connect({ timings: { holdMs: 1 } });
    await seen.closed;
    const { calls, handlers } = createOwner();
    const plugin = connection.toPlugin(handlers);
    onTestFinished(() => plugin.stop());
    await Promise.all([plugin.start(), runtime.serve([NAMED], [containerOf(NAMED, 'new')])]);
    expect([calls, plugin.connected]).toEqual([['list new:created', 'connected'], true]);
  });
});

describe('the owner', () => {
  it('gets the current list first, then the held events and all later ones', async () => {
    const [kept, ended] = ['kept', 'ended'].map((id) => containerOf(NAMED, id, { state: 'running' })) as [
      NriContainer,
      NriContainer,
    ];
    const [created, started] = [containerOf(NAMED, 'created'), containerOf(ELSEWHERE, 'started')];
    const { connection, holding, seen, received } = await connect({ containers: [kept, ended] });
    await holding;
    await seen.stopContainer(NAMED, ended);
    const held = [seen.createContainer(NAMED, created), seen.startContainer(ELSEWHERE, started, 'dedicated')];
    await received('StartContainer');

    const listBound = Promise.withResolvers<undefined>();
    const { calls, handlers } = createOwner();
    const plugin = connection.toPlugin({
      ...handlers,
      synchronize: (...list) => handlers.synchronize(...list).then(() => listBound.promise),
    });
    const starting = plugin.start();
    await seen.stopContainer(NAMED, kept);
    expect([calls, plugin.connected]).toEqual([['list kept:running', 'create created'], false]);
    listBound.resolve(undefined);
    await Promise.all([starting, ...held]);
    await seen.removeContainer(NAMED, kept);
    expect(calls.slice(2).toSorted()).toEqual(['connected', 'remove kept', 'start started', 'stop kept']);
    expect(plugin.connected).toBe(true);
  });

  it('decides on a start that reaches its deadline while the list is bound', async () => {
    const { connection, holding, seen } = await connect({ requestTimeoutMs: SHORT_TIMEOUT_MS });
    await holding;
    const over = new AbortController();
    const { calls, handlers } = createOwner({
      async synchronize() {
        await once(over.signal, 'abort');
      },
    });
    const starting = connection.toPlugin(handlers).start();
    await seen.startContainer(ELSEWHERE, containerOf(ELSEWHERE, 'main'));
    expect(calls).toEqual(['start main late']);
    over.abort();
    await starting;
  });

  it('gets the list of a runtime that has restarted, during the hold and after it', async () => {
    const { connection, holding, runtime, seen, lines } = await connect();
    await holding;
    seen.hangUp();
    const again = await runtime.serve([NAMED], [containerOf(NAMED, 'during', { state: 'running' })]);
    expect(lines.filter(({ message }) => message === 'connected to the container runtime')).toHaveLength(2);
    const { calls, handlers } = createOwner();
    await connection.toPlugin(handlers).start();
    again.hangUp();
    await runtime.serve([NAMED], [containerOf(NAMED, 'after', { state: 'running' })]);
    expect(calls).toEqual(['list during:running', 'connected', 'list after:running', 'connected']);
  });

  it('connects again if it cannot bind the list', async () => {
    const { connection, holding, runtime, seen } = await connect();
    await holding;
    const synchronize = vi.fn<NriHandlers['synchronize']>().mockRejectedValueOnce(new Error('EIO'));
    const plugin = connection.toPlugin(createOwner({ synchronize }).handlers);
    onTestFinished(() => plugin.stop());
    await Promise.all([plugin.start(), seen.closed, runtime.serve()]);
    expect([synchronize.mock.calls.length, plugin.connected]).toEqual([2, true]);
  });

  it('that has been stopped gets nothing', async () => {
    const { connection, holding, seen } = await connect();
    await holding;
    const { calls, handlers } = createOwner();
    const plugin = connection.toPlugin(handlers);
    await Promise.all([plugin.stop(), seen.closed]);
    await expect(plugin.start()).rejects.toThrow('the NRI plugin has been stopped');
    expect(calls).toEqual([]);
  });
});
