// Maintains the BPF map `pattern_hints`. The map tells the BPF program after which directories an allow-list has
// patterns with wildcards. All allow-lists share the map, and several can need the same index, so this file tracks
// which values are needed at each index.

import type { PathPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { usedIndexes } from '../kernel/bytes.ts';
import type { NativeMap } from '../kernel/native.ts';
import { SEVERAL_SHAPES, toHints } from './pattern-entries.ts';

export interface PatternHints {
  add(listId: number, patterns: readonly PathPattern[]): void;
  remove(listId: number, patterns: readonly PathPattern[]): void;
  /**
   * Starts writing to the `pattern_hints` map, and replaces what the previous agent left there. Until this call, `add`
   * and `remove` only collect values in memory. Call `add` for all inherited allow-lists first, or their patterns would
   * stop matching.
   */
  takeOver(): void;
}

export function createPatternHints(map: Pick<NativeMap, 'mmap'>): PatternHints {
  /**
   * For each index of the `pattern_hints` map, the values that the loaded allow-lists need there. The index is a hash,
   * so several values can collide.
   */
  const users = new Map<number, readonly bigint[]>();
  let hints: BigUint64Array | undefined;

  const set = (index: number, values: readonly bigint[]): void => {
    if (values.length === 0) users.delete(index);
    else users.set(index, values);
    if (hints) Atomics.store(hints, index, values.length > 1 ? SEVERAL_SHAPES : (values[0] ?? 0n));
  };

  return {
    add(listId, patterns) {
      for (const { index, value } of toHints(listId, patterns))
        set(index, [...(users.get(index) ?? []), value]);
    },
    remove(listId, patterns) {
      for (const { index, value } of toHints(listId, patterns)) {
        const values = users.get(index) ?? [];
        if (values.includes(value)) set(index, values.toSpliced(values.indexOf(value), 1));
      }
    },
    takeOver() {
      hints = new BigUint64Array(map.mmap());
      for (const index of usedIndexes(new Uint8Array(hints.buffer), hints.BYTES_PER_ELEMENT))
        if (!users.has(index)) set(index, []);
      for (const [index, values] of users) set(index, values);
    },
  };
}
