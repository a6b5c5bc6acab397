import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { ObserverHandlers } from './rpc-server.ts';
import { SILENT_HANDLERS, startTestServer, testAuthority, testPair } from './testing/rpc-fixture.ts';

/** A proxy that can stop forwarding while its connections stay open. */
async function wayTo(port: number): Promise<{ readonly port: number; readonly block: () => void }> {
  const sockets: Socket[] = [];
  const server = createServer((near) => {
    const far = connect(port, '127.0.0.1');
    for (const socket of [near, far]) socket.on('error', () => undefined);
    near.pipe(far).pipe(near);
    sockets.push(near, far);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return {
    port: (server.address() as AddressInfo).port,
    block() {
      for (const socket of sockets) socket.unpipe().pause();
    },
  };
}

it('detects a hanging agent within twenty seconds', async () => {
  const authority = await testAuthority();
  const { port, client, stop } = await startTestServer(authority);
  onTestFinished(stop);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const way = await wayTo(port);
  const agent = client(await testPair(authority, 'controller'), { port: way.port });
  const events = agent.watch({ signal: new AbortController().signal });
  await expect(events.next()).resolves.toMatchObject({ value: { kind: 'report' } });
  const next = vi.fn();
  void events.next().then(next);
  /** Every answer comes before the next second. */
  const passSeconds = async (count: number): Promise<void> => {
    for (let second = 0; second < count; second++) {
      await vi.advanceTimersByTimeAsync(1_000);
      for (let turn = 0; turn < 50; turn++) await nextTurn();
    }
  };
  await passSeconds(25);
  expect(next).not.toHaveBeenCalled();
  way.block();
  await passSeconds(20);
  expect(next).toHaveBeenCalledWith(
    expect.objectContaining({ value: expect.objectContaining({ kind: 'lost' }) as unknown }),
  );
});

it('never loses the watch of an idle agent, which ends watches and connections for their age', async () => {
  let watches = 0;
  const watch: ObserverHandlers['watch'] = async (request, send, signal) => {
    watches++;
    const emptyReports = setInterval(() => void send({}).catch(() => undefined), 30_000);
    await SILENT_HANDLERS.watch(request, send, signal);
    clearInterval(emptyReports);
  };
  const authority = await testAuthority();
  const { client, stop } = await startTestServer(authority, { handlers: { ...SILENT_HANDLERS, watch } });
  onTestFinished(stop);
  const agent = client(await testPair(authority, 'controller'));
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'performance'] });
  onTestFinished(() => void vi.useRealTimers());
  const ended = new AbortController();
  const losses: string[] = [];
  const reading = (async () => {
    for await (const event of agent.watch({ signal: ended.signal, delayMs: () => 0 })) {
      if (event.kind === 'lost') losses.push(event.error.message);
    }
  })();

  for (let second = 0; second < 42 * 60; second++) {
    await vi.advanceTimersByTimeAsync(1_000);
    for (let turn = 0; turn < 20; turn++) await nextTurn();
  }
  ended.abort();
  await reading;

  expect(losses).toEqual([]);
  expect(watches).toBe(2);
});
