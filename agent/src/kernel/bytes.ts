import type { MapEntries } from './native.ts';

const BLOCK_VALUES = 64;

// These functions encode and decode the keys and values of BPF maps, which are little-endian on every supported
// architecture.

export function u32(value: number): Uint8Array {
  const bytes = new Uint8Array(4);
  new DataView(bytes.buffer).setUint32(0, value, true);
  return bytes;
}

export function u64(value: bigint): Uint8Array {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setBigUint64(0, value, true);
  return bytes;
}

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

export function readU32(bytes: Uint8Array, at = 0): number {
  return viewOf(bytes).getUint32(at, true);
}

export function readU64(bytes: Uint8Array, at = 0): bigint {
  return viewOf(bytes).getBigUint64(at, true);
}

/**
 * Yields the index of each value that is not all zeros. Most of an array map is unused, so zeros are skipped in blocks.
 */
export function* usedIndexes(values: Uint8Array, valueSize: number): Generator<number> {
  const zeros = Buffer.alloc(valueSize * BLOCK_VALUES);
  const isZero = (start: number, end: number): boolean =>
    zeros.compare(values, start * valueSize, end * valueSize, 0, (end - start) * valueSize) === 0;
  const count = values.length / valueSize;
  for (let start = 0; start < count; start += BLOCK_VALUES) {
    const end = Math.min(start + BLOCK_VALUES, count);
    if (isZero(start, end)) continue;
    for (let index = start; index < end; index++) if (!isZero(index, index + 1)) yield index;
  }
}

/** Iterates over keys and values without copying them. */
export function* pairsOf({ keys, values, count }: MapEntries): Generator<[Uint8Array, Uint8Array]> {
  const keySize = keys.length / count;
  const valueSize = values.length / count;
  for (let i = 0; i < count; i++)
    yield [
      keys.subarray(i * keySize, (i + 1) * keySize),
      values.subarray(i * valueSize, (i + 1) * valueSize),
    ];
}
