import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { RequestScheduler, type Urgency } from './request-scheduler.ts';

let turns: RequestScheduler;
/** The requests that were sent, each with the function that ends it. */
let sent: Map<string, () => void>;
beforeEach(() => {
  vi.useFakeTimers();
  turns = new RequestScheduler();
  sent = new Map();
});
afterEach(() => void vi.useRealTimers());

async function ask(namespace: string, count: number, urgency: Urgency = 'background'): Promise<void> {
  for (let index = 0; index < count; index++) {
    const key = `${namespace}/${urgency}-${index}`;
    void turns.take(namespace, key, urgency).then((endTurn) => sent.set(key, endTurn));
  }
  await vi.advanceTimersByTimeAsync(0);
}

it('lets namespaces take turns', async () => {
  for (const namespace of ['a', 'b', 'c', 'd']) await ask(namespace, 400);
  await ask('shop', 1);
  expect(sent.size).toBe(4);
  sent.get('a/background-0')?.();
  await vi.advanceTimersByTimeAsync(0);
  expect([...sent.keys()].slice(4)).toEqual(['shop/background-0']);
});

it('sends the request of a waiting container at once', async () => {
  for (const namespace of ['a', 'b', 'c', 'd']) await ask(namespace, 400);
  await ask('a', 400, 'urgent');
  await ask('shop', 1, 'urgent');
  turns.hurry('b', 'b/background-399');
  await vi.advanceTimersByTimeAsync(0);
  expect([...sent.keys()].slice(-2)).toEqual(['shop/urgent-0', 'b/background-399']);
});

it('continues while requests hang, and keeps connections for other namespaces', async () => {
  await ask('a', 400);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(sent.size).toBe(10);
  await ask('shop', 1);
  expect(sent.has('shop/background-0')).toBe(true);
  for (let index = 0; index < 100; index++) await ask(`team-${index}`, 1);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(sent.size).toBe(20);
});
