import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { forEachPaced } from './pacer.ts';

describe('forEachPaced', () => {
  const numbers = Array.from({ length: 20 }, (_, number) => number);

  it('visits in order and yields to the event loop between slices', async () => {
    const order: number[] = [];
    const all = forEachPaced(numbers, (number) => {
      order.push(number);
      const end = performance.now() + 2;
      while (performance.now() < end);
    });
    await nextTurn();
    expect(order.length).toBeLessThan(10);
    await all;
    expect(order).toEqual(numbers);
  });

  it('awaits each visit, and stops at one that fails', async () => {
    const ended: number[] = [];
    const all = forEachPaced(numbers, async (number) => {
      if (number === 3) throw new Error('no such container');
      await nextTurn();
      ended.push(number);
    });
    await expect(all).rejects.toThrow('no such container');
    expect(ended).toEqual([0, 1, 2]);
  });
});
