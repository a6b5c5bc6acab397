// Reads the BPF map `seen`. The kernel sends an event for the first occurrence of an exec, and counts the repeats in
// this map. If the map evicts a counter, the next occurrence causes a new event.

import { forEachPaced } from '../base/pacer.ts';
import type { BootClock } from './boot-clock.ts';
import { viewOf } from './bytes.ts';
import type { ContainerLookup, SeenEntry } from './enforcer.ts';
import { seenEntryAt } from './exec-record.ts';
import { Mode, SEEN_KEY_LAYOUT, SEEN_VALUE_LAYOUT } from './gen/abi.ts';
import type { NativeMap } from './native.ts';

/**
 * The agent decodes only the exec counters that have changed since its previous read, and recognizes them by their
 * timestamps. It looks back this much further, because a preempted BPF program can store an old timestamp late, and
 * that change would otherwise be missed.
 */
const OVERLAP_NS = 1_000_000_000;
const HIGH_WORD = 2 ** 32;
const LAST_NS = SEEN_VALUE_LAYOUT.offsets.last_ns;

/** Returns a function that reads the changed counters of the `seen` map; see `KernelEnforcer.seen`. */
export function createSeenReading(
  map: Pick<NativeMap, 'entries'>,
  clock: BootClock,
): (lookup: ContainerLookup) => Promise<readonly SeenEntry[]> {
  let newestNs = 0;

  return async (lookup) => {
    const { keys, values, count } = await map.entries();
    const keyView = viewOf(keys);
    const valueView = viewOf(values);
    const sinceNs = newestNs - OVERLAP_NS;
    const changed: number[] = [];
    for (let index = 0; index < count; index++) {
      const at = index * SEEN_VALUE_LAYOUT.size + LAST_NS;
      // Read the timestamp as a number, which is many times faster than a bigint. After 104 days of uptime the number
      // is no longer exact, but it is off by microseconds at most.
      const lastNs = valueView.getUint32(at + 4, true) * HIGH_WORD + valueView.getUint32(at, true);
      if (lastNs >= sinceNs) changed.push(index);
      if (lastNs > newestNs) newestNs = lastNs;
    }
    const entries: SeenEntry[] = [];
    // Decode in slices, because thousands of counters may have changed, and decoding them at once would block the event
    // loop.
    await forEachPaced(changed, (index) => {
      const [key, value] = [index * SEEN_KEY_LAYOUT.size, index * SEEN_VALUE_LAYOUT.size];
      entries.push(seenEntryAt(keyView, key, valueView, value, clock, lookup));
    });
    return entries;
  };
}

/** Deletes the counters of learned execs, so that the kernel reports those execs again. Rejects with a NativeError. */
export async function forgetLearned(map: Pick<NativeMap, 'entries' | 'deleteMany'>): Promise<void> {
  const { keys, count } = await map.entries();
  const size = SEEN_KEY_LAYOUT.size;
  const learned = Buffer.alloc(count * size);
  let found = 0;
  for (let index = 0; index < count; index++) {
    const key = keys.subarray(index * size, (index + 1) * size);
    // Skip the counters of violations. They have the policy's mode in the low byte of `mode_and_reason`, whereas the
    // counters of learned execs have `MODE_NONE` there.
    if (key[SEEN_KEY_LAYOUT.offsets.mode_and_reason] !== Mode.MODE_NONE) continue;
    learned.set(key, found++ * size);
  }
  if (found > 0) await map.deleteMany(learned.subarray(0, found * size), found);
}
