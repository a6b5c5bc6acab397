// Builds and splits the keys of the BPF map `seen`, in which the kernel counts the repeats of each reported exec.

import type { RecordKey } from './enforcer.ts';
import { SEEN_KEY_LAYOUT } from './gen/abi.ts';

/**
 * Builds the string form of a key of the BPF map `seen`, in which the kernel counts the repeats of each reported exec.
 * The violation log stores these strings on disk, so the next agent must be able to read the same format.
 * @param slot the container's index in the BPF map `containers`
 * @param generation tells apart the containers that have used this slot one after another
 * @param list the ID of the allow-list
 * @param hash the kernel's hash that identifies the exec, which is based on the program's path
 */
export function recordKey(
  slot: number,
  generation: number,
  list: number,
  modeAndReason: number,
  hash: bigint,
) {
  return `${slot}.${generation}.${list}.${modeAndReason}.${hash.toString(16)}` as RecordKey;
}

/**
 * Returns the part of a key of the `seen` map that identifies the exec: its mode, its reason, and the hash of its path,
 * its caller and any recorded arguments. This part does not depend on the container's map entry or its allow-list. The
 * hash changes when the BPF program is loaded anew, because each load has a new seed.
 */
export function execOfKey(key: RecordKey): string {
  return key.split('.').slice(-2).join('.');
}

/**
 * Returns the part of a key of the `seen` map that identifies the container's map entry and its allow-list. This part
 * changes when the container is bound again or gets another allow-list.
 */
export function rulesOfKey(key: RecordKey): string {
  return key.split('.').slice(0, -2).join('.');
}

/** Encodes a key that {@link recordKey} returned as a `struct seen_key`. */
export function toSeenKey(key: RecordKey): Uint8Array {
  const [slot, generation, list, modeAndReason, hash] = key.split('.');
  const { offsets, size } = SEEN_KEY_LAYOUT;
  const bytes = Buffer.alloc(size);
  bytes.writeBigUInt64LE(BigInt(`0x${hash}`), offsets.path_hash);
  bytes.writeUInt32LE(Number(slot), offsets.slot);
  bytes.writeUInt32LE(Number(generation), offsets.generation);
  bytes.writeUInt32LE(Number(list), offsets.list);
  bytes.writeUInt32LE(Number(modeAndReason), offsets.mode_and_reason);
  return bytes;
}
