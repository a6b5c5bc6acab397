import { PassThrough, Readable } from 'node:stream';
import type { ClientReadableStream } from '@grpc/grpc-js';
import { expect, it, onTestFinished, vi } from 'vitest';
import { watchAgent } from './agent-watch.ts';
import { ConnectionQueue } from './connection-queue.ts';
import type { NodeReport } from './reported.ts';

/** Watches 200 agents, none of which answers by itself. */
function startWatches() {
  vi.useFakeTimers();
  const ended = new AbortController();
  const eventLoop = { idleMs: 0 };
  const turns = new ConnectionQueue(() => eventLoop.idleMs);
  const calls: PassThrough[] = [];
  const source = {
    agent: 'agent',
    decode: (report: NodeReport) => report,
    renew: () => undefined,
    open() {
      const stream = new PassThrough({ objectMode: true });
      calls.push(stream);
      const cancel = (): void => void stream.destroy();
      return Object.assign(stream, { cancel }) as unknown as ClientReadableStream<NodeReport>;
    },
  };
  const watches = Array.from({ length: 200 }, async () => {
    const signal = AbortSignal.any([ended.signal]);
    await Readable.from(watchAgent(source, { signal, turns, delayMs: () => 0 })).toArray();
  });
  const stop = async (): Promise<void> => {
    ended.abort();
    await Promise.all(watches);
  };
  onTestFinished(async () => {
    vi.useRealTimers();
    await stop();
  });
  return { calls, eventLoop, stop };
}

it('opens another connection for each first report while the event loop is busy', async () => {
  const { calls } = startWatches();
  await vi.advanceTimersByTimeAsync(5_000);
  expect(calls).toHaveLength(64);
  for (const call of calls.slice(0, 10)) call.write({});
  await vi.waitFor(() => expect(calls).toHaveLength(74), 5_000);
});

it('does not wait for silent agents while the event loop has time to spare', async () => {
  const { calls, eventLoop } = startWatches();
  await vi.advanceTimersByTimeAsync(0);
  eventLoop.idleMs = 250;
  await vi.advanceTimersByTimeAsync(250);
  expect(calls).toHaveLength(128);
});

it('limits the attempts after all connections are lost at once', async () => {
  const { calls } = startWatches();
  vi.useRealTimers();
  for (let index = 0; index < 200; index++) {
    await expect.poll(() => calls.length, { timeout: 60_000, interval: 1 }).toBeGreaterThan(index);
    calls[index]?.write({});
  }
  for (const call of calls.splice(0)) call.destroy(new Error('the connection is lost'));
  await expect.poll(() => calls.length, { timeout: 60_000 }).toBe(64);
});

it('ends the watches that wait for a turn without opening them', async () => {
  const { calls, stop } = startWatches();
  await vi.advanceTimersByTimeAsync(0);
  await stop();
  expect(calls).toHaveLength(64);
  expect(vi.getTimerCount()).toBe(0);
});
