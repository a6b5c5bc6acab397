import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { usedIndexes } from './bytes.ts';

it('usedIndexes finds each value with a byte that is set, at any offset of a buffer', async () => {
  const sizes = fc.record({ size: fc.integer({ min: 1, max: 40 }), count: fc.integer({ min: 1, max: 300 }) });
  await fc.assert(
    fc.property(sizes, fc.array(fc.nat()), ({ size, count }, places) => {
      const values = new Uint8Array(size * count + 2).fill(255).subarray(1, -1).fill(0);
      const offsets = places.map((place) => place % values.length);
      for (const offset of offsets) values[offset] = 1;
      const used = new Set(offsets.map((offset) => Math.floor(offset / size)));
      expect([...usedIndexes(values, size)]).toEqual([...used].toSorted((a, b) => a - b));
    }),
  );
});
