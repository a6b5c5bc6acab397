import { setImmediate as immediate } from 'node:timers/promises';
import { describe, expect, it, vi } from 'vitest';
import { nextTurn, pauseBackground, urgently, withoutUrgency } from './event-loop.ts';

describe('nextTurn', () => {
  it('yields to due timers and I/O', async () => {
    let ran = false;
    setTimeout(() => (ran = true), 0);
    const start = performance.now();
    while (performance.now() - start < 2);
    await nextTurn();
    await nextTurn();
    expect(ran).toBe(true);
  });

  it('waits for urgent work', async () => {
    const [one, other] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()];
    const calls = [urgently(() => one.promise), urgently(() => other.promise)];
    let turned = false;
    const turn = nextTurn().then(() => (turned = true));
    // Immediates that are queued together run in one loop phase, so the wait cannot time out between them.
    const released = immediate().then(() => one.resolve(undefined));
    const observed = immediate().then(() => turned);
    await released;
    expect(await observed).toBe(false);
    other.resolve(undefined);
    await Promise.all([...calls, turn]);
  });

  it('does not wait for a request that is itself waiting for background work', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    try {
      const background = Promise.withResolvers<undefined>();
      const call = urgently(() => withoutUrgency(background.promise));
      await nextTurn();
      expect(vi.getTimerCount()).toBe(0);
      background.resolve(undefined);
      await call;
    } finally {
      vi.useRealTimers();
    }
  });

  it('resumes after the caller of urgent work has handled its result', async () => {
    const order: string[] = [];
    const work = Promise.withResolvers<undefined>();
    const call = urgently(() => work.promise);
    const turn = nextTurn().then(() => order.push('background'));
    await immediate();
    work.resolve(undefined);
    await call;
    for (let step = 0; step < 10; step++) await Promise.resolve();
    order.push('reply');
    await turn;
    expect(order).toEqual(['reply', 'background']);
  });

  it('limits a pause', async () => {
    pauseBackground(1, Promise.withResolvers().promise);
    await expect(nextTurn()).resolves.toBeUndefined();
  });

  it('limits the wait', async () => {
    const endless = Promise.withResolvers<undefined>();
    const call = urgently(() => endless.promise);
    await expect(nextTurn()).resolves.toBeUndefined();
    endless.resolve(undefined);
    await call;
  });

  it('does not wait for urgent work that failed', async () => {
    await expect(urgently(() => Promise.reject(new Error('no such pod')))).rejects.toThrow('no such pod');
    const first = await Promise.race([nextTurn().then(() => 'turn'), immediate('next immediate')]);
    expect(first).toBe('turn');
  });
});
