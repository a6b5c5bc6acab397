import { once } from 'node:events';
import { setImmediate as immediate } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { nextTurn } from '../base/event-loop.ts';
import type { EventCarrier } from '../testing/fake-runtime.ts';
import { ContainerRefusedError } from './handlers.ts';
import { NRI_CODECS } from './messages.ts';
import {
  sampleContainer as container,
  samplePod as pod,
  usePluginFixture,
} from '../testing/plugin-fixture.ts';

const CARRIERS: EventCarrier[] = ['dedicated', 'StateChange'];
const NEVER = Promise.withResolvers<undefined>().promise;

const { startRuntime, createPlugin, connectPlugin } = usePluginFixture();

it('pauses background work until Synchronize has arrived', async () => {
  const runtime = await startRuntime();
  const started = createPlugin({}).plugin.start();
  const seen = await runtime.accept();
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'], shouldClearNativeTimers: true });
  onTestFinished(() => void vi.useRealTimers());
  await seen.configure();
  let hasResumed = false;
  const resumed = nextTurn().then(() => (hasResumed = true));
  for (let turn = 0; turn < 10; turn++) await immediate();
  expect(hasResumed).toBe(false);
  await seen.synchronize([], []);
  await vi.advanceTimersByTimeAsync(100);
  await Promise.all([started, resumed]);
  vi.useRealTimers();
});

it('replies within half of the timeout that all parts of Synchronize share, and counts only overdue work', async () => {
  const runtime = await startRuntime({ requestTimeoutMs: 2_000 });
  const [called, released] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()];
  const { plugin, counts } = createPlugin({
    async synchronize() {
      called.resolve(undefined);
      await released.promise;
    },
  });
  const started = plugin.start();
  const seen = await runtime.accept();
  await seen.configure();
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'], shouldClearNativeTimers: true });
  onTestFinished(() => void vi.useRealTimers());
  await seen.call('Synchronize', NRI_CODECS.synchronize.encode({ pods: [], containers: [], more: true }));
  await vi.advanceTimersByTimeAsync(500);
  const replied = seen.synchronize([], []);
  await called.promise;
  await vi.advanceTimersByTimeAsync(500);
  await replied;
  expect(counts.get('deadline_exceeded Synchronize')).toBeUndefined();
  await vi.advanceTimersByTimeAsync(1_000);
  expect(counts.get('deadline_exceeded Synchronize')).toBe(1);
  vi.useRealTimers();
  released.resolve(undefined);
  await started;
});

describe.each(CARRIERS)('container events by %s', (carrier) => {
  it('pass all fields to the handlers', async () => {
    const calls: unknown[] = [];
    const { seen } = await connectPlugin({
      startContainer: (...[aPod, aContainer]) => Promise.resolve(void calls.push('start', aPod, aContainer)),
      removeContainer: (aPod, aContainer) => Promise.resolve(void calls.push('remove', aPod, aContainer)),
    });
    await seen.startContainer(pod, container, carrier);
    await seen.removeContainer(pod, container, carrier);
    expect(calls).toEqual(['start', pod, container, 'remove', pod, container]);
  });

  it('refuse a container with the error message and keep the connection', async () => {
    const { seen, counts } = await connectPlugin({
      startContainer: (_, { name }) =>
        name === 'bad' ? Promise.reject(new Error('policy missing')) : Promise.resolve(),
    });
    await expect(seen.startContainer(pod, { ...container, name: 'bad' }, carrier)).rejects.toThrow(
      'policy missing',
    );
    await seen.startContainer(pod, container, carrier);
    expect(counts.get(`errors ${carrier === 'dedicated' ? 'StartContainer' : carrier}`)).toBe(1);
  });

  it('refuse a container whose handler throws before it returns a promise', async () => {
    const { seen } = await connectPlugin({
      startContainer: () => {
        throw new Error('thrown at once');
      },
    });
    await expect(seen.startContainer(pod, container, carrier)).rejects.toThrow('thrown at once');
  });

  // https://github.com/containerd/nri/issues/114
  it('return an error for a slow handler before the runtime disconnects', async () => {
    let aborted: unknown;
    const { seen, plugin, counts } = await connectPlugin(
      {
        async startContainer(_, { name }, deadline) {
          if (name !== 'slow') return;
          await once(deadline, 'abort');
          aborted = deadline.reason;
          deadline.throwIfAborted();
        },
      },
      { requestTimeoutMs: 400 },
    );
    const slow = seen.startContainer(pod, { ...container, name: 'slow' }, carrier);
    await expect(slow).rejects.toThrow(
      'the agent reached no decision within 300 ms on container shop/web/slow',
    );
    expect(aborted).toHaveProperty('name', 'DeadlineExceededError');
    expect(plugin.connected).toBe(true);
    await seen.startContainer(pod, container, carrier);
    expect([...counts].filter(([key]) => key.startsWith('deadline_exceeded'))).toHaveLength(1);
  });

  it('let a container start if its handler decides so at the deadline', async () => {
    const { seen, counts } = await connectPlugin(
      {
        async startContainer(_pod, _container, deadline) {
          await once(deadline, 'abort');
        },
      },
      { requestTimeoutMs: 400 },
    );
    await seen.startContainer(pod, container, carrier);
    const method = carrier === 'dedicated' ? 'StartContainer' : carrier;
    expect([counts.get(`deadline_exceeded ${method}`), counts.get(`errors ${method}`)]).toEqual([
      1,
      undefined,
    ]);
  });

  it('use the deadline of the call if it is shorter', async () => {
    const called = Promise.withResolvers<undefined>();
    const { seen, plugin } = await connectPlugin(
      {
        startContainer() {
          called.resolve(undefined);
          return NEVER;
        },
      },
      { requestTimeoutMs: 100_000, replyTimeoutMs: 60_000 },
    );
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    const started = seen.startContainer(pod, container, carrier);
    await called.promise;
    const refused = expect(started).rejects.toThrow('no decision within 45000 ms');
    await Promise.all([refused, vi.advanceTimersByTimeAsync(45_000)]);
    expect(plugin.connected).toBe(true);
  });

  it('answer a removal in time and without error, whatever its handler does', async () => {
    const { seen, plugin, counts, logged } = await connectPlugin(
      {
        removeContainer: (_, { name }) => (name === 'slow' ? NEVER : Promise.reject(new Error('unknown'))),
      },
      { requestTimeoutMs: 200 },
    );
    await seen.removeContainer(pod, container, carrier);
    await seen.removeContainer(pod, { ...container, name: 'slow' }, carrier);
    expect(plugin.connected).toBe(true);
    expect(
      logged.filter((message) => message === 'failed to handle an NRI stop or remove event'),
    ).toHaveLength(2);
    expect([...counts.keys()].some((key) => key.startsWith('deadline_exceeded'))).toBe(true);
  });
});

describe('CreateContainer', () => {
  it('is answered in time, even during a long synchronization', async () => {
    const created: unknown[] = [];
    const takenOver = Promise.withResolvers<undefined>();
    const runtime = await startRuntime({ requestTimeoutMs: 1_000 });
    const { plugin } = createPlugin({
      createContainer: (...of) => void created.push(of),
      synchronize: () => takenOver.promise,
    });
    const started = plugin.start();
    const seen = await runtime.serve();
    await seen.createContainer(pod, container);
    expect(created).toEqual([[pod, container, 750]]);
    expect(plugin.connected).toBe(false);
    takenOver.resolve(undefined);
    await started;
  });

  it('returns the refusal of the handler without logging an error', async () => {
    const { seen, counts, errors, plugin } = await connectPlugin({
      createContainer: () => {
        throw new ContainerRefusedError('policy missing');
      },
    });
    await expect(seen.createContainer(pod, container)).rejects.toThrow('policy missing');
    expect(counts.get('errors CreateContainer')).toBe(1);
    expect(errors).toEqual([]);
    expect(plugin.connected).toBe(true);
  });
});

describe('StopContainer', () => {
  it('is answered immediately and handled after synchronization', async () => {
    const stopped: unknown[] = [];
    const { seen, plugin } = await connectPlugin({ stopContainer: (of) => void stopped.push(of) });
    await seen.stopContainer(pod, container);
    expect(await seen.call('StopContainer', new Uint8Array())).toHaveLength(0);
    await expect.poll(() => stopped).toEqual([container]);
    expect(plugin.connected).toBe(true);
  });
});

describe('stop and remove events', () => {
  it.each([
    ['StopContainer', [0xff]],
    ['RemoveContainer', [0xff]],
    ['RemoveContainer', []],
    ['StateChange', [0x08, 11, 0xff]],
    ['StateChange', [0x08, 11]],
  ])('%s with the bytes %j is logged and never answered with an error', async (method, bytes) => {
    const { seen, plugin, counts, logged } = await connectPlugin();
    expect(await seen.call(method, Buffer.from(bytes))).toHaveLength(0);
    expect(logged).toContain('failed to handle an NRI stop or remove event');
    expect(counts.has(`errors ${method}`)).toBe(false);
    expect(plugin.connected).toBe(true);
  });

  it('are answered without an error when their handler throws', async () => {
    const { seen, logged } = await connectPlugin({
      stopContainer: () => {
        throw new Error('unknown');
      },
    });
    await seen.stopContainer(pod, container);
    await expect.poll(() => logged).toContain('failed to handle an NRI stop or remove event');
  });
});

describe('other calls', () => {
  it('are answered as unimplemented when unknown, so that the runtime falls back to StateChange', async () => {
    const { seen, counts } = await connectPlugin();
    for (const method of ['StopPodSandbox', 'PostCreateContainer', 'x'.repeat(1_000)]) {
      await expect(seen.call(method, new Uint8Array())).rejects.toMatchObject({ code: 12 });
    }
    expect(counts.get('requests other')).toBe(3);
  });

  it('return an error for an invalid message and keep the connection', async () => {
    const { seen, plugin } = await connectPlugin();
    for (const method of ['Configure', 'StateChange', 'CreateContainer', 'StartContainer']) {
      await expect(seen.call(method, Buffer.from([0xff]))).rejects.toThrow('not a valid');
    }
    await expect(seen.call('StartContainer', new Uint8Array())).rejects.toMatchObject({
      code: 3,
      message: 'StartContainer has no pod, expected both pod and container',
    });
    await seen.call('Shutdown', new Uint8Array());
    await seen.call('StateChange', Buffer.from([0x08, 0x63]));
    await seen.startContainer(pod, container);
    expect(plugin.connected).toBe(true);
  });

  it('StartContainer is refused before the state is known', async () => {
    const runtime = await startRuntime();
    const { plugin } = createPlugin();
    plugin.start().catch(() => undefined);
    const seen = await runtime.accept();
    await expect(seen.startContainer(pod, container)).rejects.toThrow(
      'StartContainer came before Synchronize',
    );
  });
});
