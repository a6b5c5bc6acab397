import { describe, expect, it } from 'vitest';
import { openExampleMaps } from '../testing/kernel-maps-example.ts';
import { loadNative } from './addon.ts';
import { DEFAULT_CAPACITY } from './load/load-plan.ts';
import { readOutcomes, OUTCOME_NAMES } from './outcomes.ts';

/** BPF_MAP_TYPE_HASH and BPF_MAP_TYPE_LRU_HASH. */
const HASH_MAP_TYPES = new Set([1, 9]);
const BUCKET_BYTES = 16;
/** The size of the kernel's own header of a hash map, for which the limit was set. It differs between kernels. */
const HASH_HEADER_BYTES = 832;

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
    // An empty hash map that allocates its entries on demand consists of only the header and the buckets.
    const headerBytes = maps.cgroups.memoryBytes() - maps.cgroups.maxEntries * BUCKET_BYTES;
    const hashMaps = all.filter(({ type }) => HASH_MAP_TYPES.has(type));
    const ofLargerHeaders = (headerBytes - HASH_HEADER_BYTES) * hashMaps.length;
    close();
    expect(headerBytes).toBeLessThanOrEqual(1_024);
    expect(bytes - ofFurtherProcessors - ofLargerHeaders).toBeLessThan(5_000_000);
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
