import { describe, expect, it } from 'vitest';
import { openExampleMaps } from '../testing/kernel-maps-example.ts';
import { loadNative } from './addon.ts';
import { DEFAULT_CAPACITY } from './load/load-plan.ts';
import { readOutcomes, OUTCOME_NAMES } from './outcomes.ts';

describe('kernel maps', () => {
  it('take less than 5 MB of kernel memory by default, on two processors, and 70 kB for init files', () => {
    const { maps, close } = openExampleMaps(loadNative(), { capacity: DEFAULT_CAPACITY });
    const { allowed, initVolumes, ...others } = maps;
    const forInitFiles = initVolumes.memoryBytes();
    const all = [...Object.values(others), ...allowed.map(({ map }) => map)];
    const bytes = all.reduce((sum, map) => sum + map.memoryBytes(), 0);
    // Only this map has a value for each processor.
    const { valueBytes, valueSize, maxEntries } = maps.outcomes;
    const ofFurtherProcessors = (valueBytes - 2 * valueSize) * maxEntries;
    close();
    expect(bytes - ofFurtherProcessors).toBeLessThan(5_000_000);
    expect(forInitFiles).toBeLessThan(70_000);
  });

  it('adds up the outcomes of all processors', async () => {
    const { maps, close } = openExampleMaps(loadNative());
    const index = OUTCOME_NAMES.indexOf('denied');
    const key = Buffer.alloc(4);
    key.writeUInt32LE(index);
    const perProcessor = Buffer.alloc(maps.outcomes.valueBytes);
    for (let at = 0; at < perProcessor.length; at += 8) perProcessor.writeBigUInt64LE(5n, at);
    maps.outcomes.update(key, perProcessor);
    const outcomes = await readOutcomes(maps);
    close();
    expect(outcomes['denied']).toBe(BigInt((perProcessor.length / 8) * 5));
    expect(outcomes['allowed']).toBe(0n);
    expect(Object.keys(outcomes)).toEqual(OUTCOME_NAMES);
  });
});
