import * as fc from 'fast-check';
import { expect, it, onTestFinished } from 'vitest';
import { loadNative } from '../kernel/addon.ts';
import { pairsOf } from '../kernel/bytes.ts';
import type { KernelMaps } from '../kernel/maps.ts';
import { isNativeError, type NativeMap } from '../kernel/native.ts';
import { openExampleMaps } from './kernel-maps-example.ts';
import { createMemoryMaps, PROGRAM_MAPS } from './memory-maps.ts';
import { numberedKeys } from './native-test-objects.ts';

const CAPACITY = 64;

function openRealMaps(options: Parameters<typeof createMemoryMaps>[0]): KernelMaps {
  const opened = openExampleMaps(loadNative(), options);
  onTestFinished(() => opened.close());
  return opened.maps;
}

function listMaps({ allowed, ...others }: KernelMaps): NativeMap[] {
  const all = [...Object.values(others), ...allowed.map(({ map }) => map)];
  return all.filter(({ name }) => !PROGRAM_MAPS.includes(name));
}

/** Each takes the number of the first key, and a number that serves as count, flags or value. */
const OPERATIONS: Readonly<Record<string, (map: NativeMap, from: number, n: number) => unknown>> = {
  lookup: (map, from) => map.lookup(numberedKeys(1, map.keySize, from))?.join(),
  holds: (map, from, n) =>
    map.holds(numberedKeys(1, map.keySize, from), numberedKeys(1, map.valueSize, n % 2)),
  update: (map, from, n) =>
    map.update(numberedKeys(1, map.keySize, from), numberedKeys(1, map.valueSize, n % 2), n % 3),
  updateWrongSize: (map, from) => map.update(numberedKeys(1, map.keySize, from), new Uint8Array(3)),
  delete: (map, from) => map.delete(numberedKeys(1, map.keySize, from)),
  updateMany: (map, from, n) =>
    map.updateMany(numberedKeys(n, map.keySize, from), numberedKeys(n, map.valueSize), n),
  deleteMany: (map, from, n) => map.deleteMany(numberedKeys(n, map.keySize, from), n),
  lookupMany: async (map, from, n) => (await map.lookupMany(numberedKeys(n, map.keySize, from), n)).join(),
  entries: async (map) => Array.from(pairsOf(await map.entries()), (pair) => pair.join(':')).sort(),
};

async function resultOf(action: () => unknown): Promise<unknown> {
  try {
    return await action();
  } catch (error) {
    return isNativeError(error) ? { code: error.code, written: error.written } : (error as Error).name;
  }
}

it.each([true, false])('has the definitions of the real maps (large keys: %s)', (largeKeys) => {
  const options = { capacity: 32_768, facts: { largeKeys } };
  const describe = (maps: KernelMaps) =>
    listMaps(maps).map((map) => [map.name, map.type, map.keySize, map.valueSize, map.maxEntries]);
  expect(describe(createMemoryMaps(options))).toEqual(describe(openRealMaps(options)));
});

it.each(['allowed_32', 'policies'])('answers every operation on %s as the kernel does', async (name) => {
  const find = (maps: KernelMaps) => listMaps(maps).find((map) => map.name === name) ?? expect.fail(name);
  const real = find(openRealMaps({ capacity: CAPACITY }));
  const inMemory = find(createMemoryMaps({ capacity: CAPACITY }));
  // The keys reach beyond the capacity of the map.
  const steps = fc.tuple(
    fc.constantFrom(...Object.entries(OPERATIONS)),
    fc.integer({ min: real.maxEntries - CAPACITY, max: real.maxEntries + 30 }),
    fc.integer({ min: 1, max: 40 }),
  );
  for (const [[title, operate], from, n] of await fc.sample(steps, { seed: 1, numRuns: 500 })) {
    const expected = await resultOf(() => operate(real, from, n));
    expect(await resultOf(() => operate(inMemory, from, n)), `${title} ${from} ${n}`).toEqual(expected);
  }
});
