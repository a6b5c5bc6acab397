import { writeFile } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { createNriPlugin } from './plugin.ts';
import type { NriContainer, NriPodSandbox } from './messages.ts';
import { acceptPlugin, type FakeRuntimePlugin } from '../testing/fake-runtime.ts';
import {
  usePluginFixture,
  sampleContainer as container,
  samplePod as pod,
} from '../testing/plugin-fixture.ts';

const { path, startRuntime, createPlugin, connectPlugin } = usePluginFixture();

describe('resynchronize', () => {
  it('serves on the first connection until the second is synchronized', async () => {
    const taken: number[] = [];
    const started: string[] = [];
    const runtime = await startRuntime();
    const { plugin, counts } = createPlugin({
      synchronize: (_, all) => Promise.resolve(void taken.push(all.length)),
      startContainer: (_, { id }) => Promise.resolve(void started.push(id)),
      connected: () => taken.push(-1),
      disconnected: () => taken.push(-2),
    });
    const starting = plugin.start();
    const first = await runtime.accept();
    await first.configure();
    await first.synchronize([pod], []);
    await starting;
    const again = plugin.resynchronize();
    const second = await runtime.accept();
    await second.configure();
    await first.startContainer(pod, { ...container, id: 'by-first' });
    await second.synchronize([pod], [container]);
    await again;
    await second.startContainer(pod, { ...container, id: 'by-second' });
    expect(started).toEqual(['by-first', 'by-second']);
    await first.closed;
    expect(plugin.connected).toBe(true);
    expect(taken).toEqual([0, -1, 1]);
    second.hangUp();
    await expect.poll(() => taken.at(-1)).toBe(-2);
    expect(counts.get('connects')).toBe(2);
    await expect.poll(() => counts.get('disconnects')).toBe(2);
  });

  it('counts each disconnect once', async () => {
    const runtime = await startRuntime();
    const { plugin, counts } = createPlugin();
    const [first] = await Promise.all([runtime.serve(), plugin.start()]);
    const [second] = await Promise.all([runtime.serve(), plugin.resynchronize()]);
    const [third] = await Promise.all([runtime.serve(), plugin.resynchronize()]);
    await Promise.all([first.closed, second.closed]);
    third.hangUp();
    await expect.poll(() => plugin.connected, { timeout: 60_000 }).toBe(false);
    expect([counts.get('connects'), counts.get('disconnects')]).toEqual([3, 3]);
  });

  it('keeps the first connection if the second fails', async () => {
    const runtime = await startRuntime();
    const { plugin } = createPlugin({});
    const starting = plugin.start();
    const first = await runtime.accept();
    await first.configure();
    await first.synchronize([], []);
    await starting;
    const again = plugin.resynchronize();
    const outcome = expect(again).rejects.toThrow();
    (await runtime.accept()).hangUp();
    await outcome;
    expect(plugin.connected).toBe(true);
    await first.startContainer(pod, container);
  });
});

describe('the handshake', () => {
  it('does not request failure on timeout with failOpen', async () => {
    const runtime = await startRuntime();
    const { plugin } = createPlugin({}, { failOpen: true });
    const started = plugin.start();
    const seen = await runtime.accept();
    const failurePolicy = { failRequest: false, keepConnected: true };
    expect(await seen.configure()).toEqual({ events: 0x628, failurePolicy });
    await seen.synchronize([], []);
    await started;
  });

  it('sends pending replies before it disconnects', async () => {
    const going = Promise.withResolvers<undefined>();
    const asked = Promise.withResolvers<undefined>();
    const { plugin, seen } = await connectPlugin({
      startContainer() {
        asked.resolve(undefined);
        return going.promise;
      },
    });
    const starting = seen.startContainer(pod, container);
    await asked.promise;
    const stopped = plugin.stop();
    going.resolve(undefined);
    await expect(starting).resolves.toBeUndefined();
    await stopped;
    await seen.closed;
  });

  it('registers, subscribes and synchronizes', async () => {
    const taken: unknown[] = [];
    const runtime = await startRuntime({ name: 'containerd', version: 'v2.1.9', requestTimeoutMs: 3_000 });
    const { plugin, counts } = createPlugin({
      synchronize: (pods, containers, by) => Promise.resolve(void taken.push(pods, containers, by)),
      connected: () => taken.push('connected'),
    });
    const started = plugin.start();
    const seen = await runtime.accept();
    expect([seen.name, seen.index]).toEqual(['runtime-enforcer-agent', '00']);
    const failurePolicy = { failRequest: true, keepConnected: true };
    expect(await seen.configure()).toEqual({ events: 0x628, failurePolicy });
    expect(plugin.connected).toBe(false);
    await seen.synchronize([pod], [container]);
    await started;
    expect(plugin.connected).toBe(true);
    const by = { name: 'containerd', version: 'v2.1.9', requestTimeoutMs: 3_000, survivesBrokenPlugin: true };
    expect(taken).toEqual([[pod], [container], by, 'connected']);
    expect(Object.fromEntries(counts)).toEqual({
      connects: 1,
      'requests Configure': 1,
      'requests Synchronize': 1,
    });
  });

  it('calls the handler once for a state in several parts', async () => {
    const sizes: number[][] = [];
    const runtime = await startRuntime();
    const { plugin } = createPlugin({
      synchronize: (pods, containers) => Promise.resolve(void sizes.push([pods.length, containers.length])),
    });
    const started = plugin.start();
    const seen = await runtime.accept();
    await seen.configure();
    await seen.synchronize(Array<NriPodSandbox>(10).fill(pod), Array<NriContainer>(25).fill(container), 7);
    await started;
    expect(sizes).toEqual([[10, 25]]);
  });

  it('accepts a state of several megabytes', async () => {
    const runtime = await startRuntime();
    let taken = 0;
    const { plugin } = createPlugin({ synchronize: (_, all) => Promise.resolve(void (taken = all.length)) });
    const big = { ...container, annotations: new Map([['a', 'x'.repeat(200_000)]]) };
    await Promise.all([runtime.serve([pod], Array<NriContainer>(18).fill(big)), plugin.start()]);
    expect(taken).toBe(18);
  });

  it.each([
    ['bad name', '00', 'expected letters, digits'],
    ['', '00', 'expected letters, digits'],
    ['good', '0', 'expected two digits'],
    ['good', '100', 'expected two digits'],
  ])('refuses the identity %j %j before connecting', (pluginName, pluginIndex, message) => {
    const ignore = (): void => undefined;
    const done = (): Promise<void> => Promise.resolve();
    expect(() =>
      createNriPlugin({
        socketPath: path('nri.sock'),
        pluginName,
        pluginIndex,
        failOpen: false,
        handlers: {
          synchronize: done,
          createContainer: ignore,
          startContainer: done,
          stopContainer: () => undefined,
          removeContainer: done,
        },
        log: { debug: ignore, info: ignore, warn: ignore, error: ignore },
        counters: { increment: ignore },
      }),
    ).toThrow(message);
  });

  it('restarts if the synchronize handler fails', async () => {
    let calls = 0;
    const runtime = await startRuntime();
    const { plugin, counts } = createPlugin({
      synchronize: () => (++calls === 1 ? Promise.reject(new Error('kernel says no')) : Promise.resolve()),
    });
    const started = plugin.start();
    await expect(runtime.serve()).rejects.toThrow('kernel says no');
    await Promise.all([runtime.serve(), started]);
    expect([counts.get('connects'), counts.get('disconnects'), counts.get('errors Synchronize')]).toEqual([
      2, 1, 1,
    ]);
  });

  // https://github.com/containers/nri-plugins/issues/746
  it('answers a slow Synchronize in time and delays events until it completes', async () => {
    const order: string[] = [];
    const release = Promise.withResolvers<undefined>();
    const runtime = await startRuntime({ requestTimeoutMs: 400 });
    const { plugin, counts } = createPlugin({
      async synchronize() {
        await release.promise;
        order.push('synchronized');
      },
      startContainer(_pod, _container, deadline) {
        order.push(deadline.aborted ? 'too late' : 'started');
        deadline.throwIfAborted();
        return Promise.resolve();
      },
    });
    const started = plugin.start();
    const seen = await runtime.serve();
    expect(plugin.connected).toBe(false);
    await expect(seen.startContainer(pod, container)).rejects.toThrow('no decision within 300 ms');
    const second = seen.startContainer(pod, container);
    release.resolve(undefined);
    await second;
    await started;
    expect(order).toEqual(['too late', 'synchronized', 'started']);
    expect(counts.get('deadline_exceeded Synchronize')).toBe(1);
  });

  it('reconnects if a slow Synchronize fails', async () => {
    let calls = 0;
    const runtime = await startRuntime({ requestTimeoutMs: 100 });
    const answered = Promise.withResolvers<undefined>();
    const { plugin } = createPlugin({
      async synchronize() {
        calls += 1;
        if (calls > 1) return;
        await answered.promise;
        throw new Error('too late and wrong');
      },
    });
    const started = plugin.start();
    const seen = await runtime.serve();
    answered.resolve(undefined);
    await seen.closed;
    await Promise.all([runtime.serve(), started]);
  });
});

describe('the connection', () => {
  const TIMERS: ('setTimeout' | 'clearTimeout' | 'setInterval' | 'clearInterval')[] = [
    'setTimeout',
    'clearTimeout',
    'setInterval',
    'clearInterval',
  ];
  afterEach(() => void vi.useRealTimers());

  it('stays open while the runtime does not answer the registration', async () => {
    const waiting = Promise.withResolvers<Socket>();
    const runtime = await startRuntime({ intercept: (socket) => (waiting.resolve(socket), true) });
    const { plugin, counts, logged } = createPlugin();
    vi.useFakeTimers({ toFake: TIMERS });
    const started = plugin.start();
    await vi.waitUntil(() => counts.has('connects'));
    await vi.advanceTimersByTimeAsync(90_000);
    vi.useRealTimers();
    expect(logged.filter((line) => line.includes('did not finish Synchronize'))).toHaveLength(3);
    expect(plugin.connected).toBe(false);

    const accepted = Promise.withResolvers<FakeRuntimePlugin>();
    acceptPlugin(await waiting.promise, { socketPath: runtime.socketPath }, accepted.resolve);
    const seen = await accepted.promise;
    await seen.configure();
    await Promise.all([seen.synchronize([], []), started]);
    expect(counts.get('connects')).toBe(1);
  });

  it.each([
    { name: 'cri-o', version: '1.36.3' },
    { name: 'containerd', version: 'v1.7.24' },
  ])('that $name leaves waiting stays open, and is explained by a stopping container', async (identity) => {
    const runtime = await startRuntime(identity);
    const { plugin, logged } = createPlugin();
    vi.useFakeTimers({ toFake: TIMERS });
    const started = plugin.start();
    const seen = await runtime.accept();
    await seen.configure();
    await vi.advanceTimersByTimeAsync(60_000);
    await Promise.all([seen.synchronize([], []), started]);
    await vi.advanceTimersByTimeAsync(60_000);
    expect(plugin.connected).toBe(true);
    expect(logged.filter((line) => line.includes('did not finish Synchronize'))).toHaveLength(2);
    expect(logged.join()).toMatch(/a container of this node is stopping; no pod can start/);
    expect(logged.join()).not.toContain('containerd');
  });

  it('is reopened if a runtime with NRI before 0.7 sends no list, because that runtime has given up', async () => {
    const runtime = await startRuntime({ name: 'containerd', version: 'v1.7.24', sendsNoTimeout: true });
    let unsynchronized = 0;
    const { plugin, logged } = createPlugin({ unsynchronized: () => unsynchronized++ });
    vi.useFakeTimers({ toFake: TIMERS });
    const started = plugin.start();
    await (await runtime.accept()).configure();
    await vi.advanceTimersByTimeAsync(30_000);
    vi.useRealTimers();
    await expect.poll(() => unsynchronized).toBe(1);
    await Promise.all([runtime.serve(), started]);
    expect(logged.join()).toContain('containerd before 1.7.26');
    expect(logged.join()).not.toContain('is stopping');
  });

  it.each([
    { name: 'containerd', version: 'v1.7.25', isBlamed: true },
    { name: 'containerd', version: '1.7.24~ds1', isBlamed: true },
    { name: 'containerd', version: 'v1.7.26', isBlamed: false },
    { name: 'containerd', version: 'v2.1.9', isBlamed: false },
    { name: 'cri-o', version: '1.36.3', isBlamed: false },
  ])('that $name $version closes before its list needs an update: $isBlamed', async (scene) => {
    const runtime = await startRuntime(scene);
    const { plugin, logged } = createPlugin();
    const started = plugin.start();
    const seen = await runtime.accept();
    await seen.configure();
    seen.hangUp();
    await Promise.all([runtime.serve(), started]);
    expect(logged.join().includes('containerd before 1.7.26')).toBe(scene.isBlamed);
    expect(logged.join()).not.toContain('is stopping');
  });

  it.each([
    { outcome: 'fails', isSynchronized: false, expected: [100, 200, 400] },
    { outcome: 'succeeds', isSynchronized: true, expected: [100, 100, 100] },
  ])('backs off by $expected ms if a slow synchronization $outcome', async ({ isSynchronized, expected }) => {
    vi.useFakeTimers({ toFake: ['performance'] });
    const runtime = await startRuntime();
    const { plugin, backoffs } = createPlugin();
    plugin.start().catch(() => undefined);
    for (let attempt = 0; attempt < 3; attempt++) {
      const seen = await runtime.accept();
      await seen.configure();
      vi.advanceTimersByTime(20_000);
      if (isSynchronized) {
        await seen.synchronize([], []);
        await expect.poll(() => plugin.connected).toBe(true);
        vi.advanceTimersByTime(20_000);
      }
      seen.hangUp();
    }
    await expect.poll(() => backoffs).toEqual(expected);
  });

  // https://github.com/containerd/containerd/issues/8523
  it('is reopened and synchronized after a runtime restart', async () => {
    const states: number[] = [];
    const events: string[] = [];
    const { plugin, runtime, counts, backoffs } = await connectPlugin({
      synchronize: (_, containers) => Promise.resolve(void states.push(containers.length)),
      connected: () => events.push('connected'),
      disconnected: () => events.push('disconnected'),
    });
    await runtime.close();
    await expect.poll(() => plugin.connected).toBe(false);
    await expect.poll(() => backoffs.length).toBeGreaterThan(1);
    const again = await startRuntime();
    const seen = await again.serve([pod], [container]);
    expect(plugin.connected).toBe(true);
    await seen.startContainer(pod, container);
    expect(states).toEqual([0, 1]);
    expect(events).toEqual(['connected', 'disconnected', 'connected']);
    expect([counts.get('connects'), counts.get('disconnects')]).toEqual([2, 1]);
  });

  it('is retried at short intervals during a long runtime outage', async () => {
    const { runtime, backoffs } = await connectPlugin();
    await runtime.close();
    await expect.poll(() => backoffs.length).toBeGreaterThan(4);
    expect(backoffs.slice(0, 5)).toEqual([100, 200, 400, 500, 500]);
    const again = await startRuntime();
    await again.accept();
  });

  // https://github.com/confidential-dot-ai/c8s/issues/683
  it('is reopened after invalid input', async () => {
    const hostile: ((socket: Socket) => void)[] = [
      (socket) => socket.end(),
      (socket) => socket.end('garbage that is no frame'),
      (socket) => socket.end(Buffer.from('0000000100', 'hex')),
      (socket) => socket.end(Buffer.from('000000010000000a00000004000000010100', 'hex')),
      (socket) => socket.destroy(),
    ];
    const connections = hostile.length;
    const runtime = await startRuntime({
      intercept(socket) {
        const act = hostile.shift();
        act?.(socket);
        return act !== undefined;
      },
    });
    const { plugin, counts } = createPlugin();
    const started = plugin.start();
    const seen = await runtime.accept();
    await seen.configure();
    await seen.synchronize([], []);
    await started;
    expect(counts.get('connects')).toBe(connections + 1);
    expect(counts.get('malformed_frames')).toBe(1);
  });

  it('may be stopped while it waits for a runtime, serves one, or handles a call', async () => {
    const waiting = createPlugin();
    const refused = expect(waiting.plugin.start()).rejects.toThrow('the NRI plugin has been stopped');
    await expect.poll(() => waiting.backoffs.length).toBeGreaterThan(0);
    await waiting.plugin.stop();
    await refused;

    const entered = Promise.withResolvers<undefined>();
    const answer = Promise.withResolvers<undefined>();
    // Test files share a process. A call that never ends would delay `nextTurn` in all later files.
    onTestFinished(() => answer.resolve(undefined));
    const { plugin, seen } = await connectPlugin({
      startContainer() {
        entered.resolve(undefined);
        return answer.promise;
      },
    });
    const call = expect(seen.startContainer(pod, container)).rejects.toThrow();
    await entered.promise;
    await plugin.stop();
    await call;
    expect(plugin.connected).toBe(false);
    await plugin.stop();
  });

  it('survives callbacks that throw', async () => {
    const fail = (): never => {
      throw new Error('callback');
    };
    const { runtime, seen } = await connectPlugin({ connected: fail, disconnected: fail });
    seen.hangUp();
    await (await runtime.serve()).startContainer(pod, container);
  });
});

describe('a first start', () => {
  it('waits for the socket to appear', async () => {
    const { plugin, backoffs } = createPlugin();
    const started = plugin.start();
    await expect.poll(() => backoffs.length).toBeGreaterThan(1);
    const runtime = await startRuntime();
    await Promise.all([runtime.serve(), started]);
  });

  it('times out without a socket and names the path and the remedy', async () => {
    const begun = performance.now();
    await expect(
      createPlugin({}, { socketPath: '/nonexistent/nri.sock', firstConnectTimeoutMs: 700 }).plugin.start(),
    ).rejects.toThrow(
      /^cannot reach the container runtime at NRI socket \/nonexistent\/nri\.sock \(ENOENT\): .*containerd 1\.7.*enable_nri/,
    );
    expect(performance.now() - begun).toBeGreaterThan(690);
  });

  it('reports a path that is a regular file, too long or empty', async () => {
    const file = path('plain');
    await writeFile(file, '');
    const starting = (socketPath: string) =>
      expect(createPlugin({}, { socketPath, firstConnectTimeoutMs: 0 }).plugin.start()).rejects;
    await starting(file).toThrow(/plain \((ENOTSOCK|ECONNREFUSED)\)/);
    await starting(`/${'x'.repeat(107)}`).toThrow('has 108 bytes, expected 1 to 107');
    await starting('').toThrow('has 0 bytes, expected 1 to 107');
  });

  it('keeps retrying once the socket has been reached', async () => {
    let connections = 0;
    const runtime = await startRuntime({
      intercept(socket) {
        connections += 1;
        if (connections <= 2) socket.destroy();
        return connections <= 2;
      },
    });
    const { plugin } = createPlugin({}, { socketPath: path('nri.sock'), firstConnectTimeoutMs: 0 });
    await Promise.all([runtime.serve(), plugin.start()]);
    expect(connections).toBe(3);
  });
});
