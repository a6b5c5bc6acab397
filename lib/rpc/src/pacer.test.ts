import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { createPacer } from './pacer.ts';

const SLICE_MS = 4;
const NUMBERS = Array.from({ length: 20 }, (_, number) => number);

function block(durationMs: number): void {
  const end = performance.now() + durationMs;
  while (performance.now() < end);
}

type Work = (number: number) => Promise<void>;

const CALLERS = {
  'concurrent callers': (work: Work) => Promise.all(NUMBERS.map(work)),
  'the steps of one loop': async (work: Work) => {
    for (const number of NUMBERS) await work(number);
  },
};

it.each(Object.entries(CALLERS))('resumes %s in order, and yields between slices', async (_title, run) => {
  const pace = createPacer(SLICE_MS);
  const order: number[] = [];
  const all = run(async (number) => {
    await pace();
    order.push(number);
    block(SLICE_MS / 2);
  });
  await nextTurn();
  expect(order.length).toBeLessThan(NUMBERS.length / 2);
  await all;
  expect(order).toEqual(NUMBERS);
});

it('waits only if the slice is used up within one turn of the event loop', async () => {
  const wait = vi.fn(async () => await nextTurn());
  const pace = createPacer(SLICE_MS, wait);
  await pace();
  block(SLICE_MS);
  await nextTurn();
  await pace();
  expect(wait).not.toHaveBeenCalled();

  block(SLICE_MS);
  await pace();
  expect(wait).toHaveBeenCalledOnce();
});
