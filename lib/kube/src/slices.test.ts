import type { Steps } from '@runtime-enforcer/api/base/steps';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { runInSlices } from './slices.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['performance'] }));
afterEach(() => void vi.useRealTimers());

/** Each step takes a millisecond. Returns the time of its end. */
function* work(steps: number): Steps<number> {
  for (let step = 0; step < steps; step++) {
    vi.advanceTimersByTime(1);
    yield;
  }
  return performance.now();
}

it('gives the event loop a turn after one slice, however many computations run', async () => {
  const startMs = performance.now();
  const turn = new Promise<number>((resolve) => setImmediate(() => resolve(performance.now())));
  await Promise.all(Array.from({ length: 20 }, () => runInSlices(work(10))));
  expect((await turn) - startMs).toBe(2);
});

it('lets a short computation overtake a long one', async () => {
  const long = runInSlices(work(100));
  await new Promise(setImmediate);
  const startMs = performance.now();
  expect((await runInSlices(work(3))) - startMs).toBeLessThan(8);
  await long;
});

it('rejects only the computation that throws', async () => {
  function* fail(): Steps {
    yield* work(5);
    throw new Error('broken');
  }
  const results = await Promise.allSettled([runInSlices(fail()), runInSlices(work(10))]);
  expect(results.map(({ status }) => status)).toEqual(['rejected', 'fulfilled']);
});
