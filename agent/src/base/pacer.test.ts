import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { createPacer } from './pacer.ts';

describe('pacer', () => {
  it('resumes callers in order and yields to the event loop between slices', async () => {
    const begin = createPacer();
    const order: number[] = [];
    const work = async (number: number): Promise<void> => {
      await begin();
      order.push(number);
      const end = performance.now() + 2;
      while (performance.now() < end);
    };
    const all = Promise.all(Array.from({ length: 20 }, (_, number) => work(number)));
    await nextTurn();
    expect(order.length).toBeLessThan(10);
    await all;
    expect(order).toEqual(Array.from({ length: 20 }, (_, number) => number));
  });
});
