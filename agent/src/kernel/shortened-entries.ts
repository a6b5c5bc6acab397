// Kubelet keeps the files of ConfigMap and Secret volumes in a dated directory that differs in each pod. The BPF
// program removes that directory from a path before the lookup, so allow-lists need entries without it. This file adds
// those entries to the allow-lists that an older agent left in the kernel.

import { withoutDatedDirectory } from '@runtime-enforcer/api/paths/dated-directory';
import { executablePathBytes, executablePathFromBytes } from '@runtime-enforcer/api/paths/executable-path';
import { readU32, u32 } from './bytes.ts';
import { AllowedFlag, LIST_ID_BYTES } from './gen/abi.ts';
import { type AllowedTable, entryText } from './maps.ts';
import type { MapEntries } from './native.ts';

const VALUE_BYTES = 4;
const DATED = Buffer.from('/..');
const SHORTENED = u32(AllowedFlag.ALLOWED_IF_SHORTENED);

/** Returns whether an allow-list entry is a path from which kubelet's dated volume directory was removed. */
export function isShortenedEntry({ values }: MapEntries, index: number): boolean {
  return readU32(values, index * VALUE_BYTES) === AllowedFlag.ALLOWED_IF_SHORTENED;
}

/**
 * For each path in the allow-list maps that contains kubelet's dated volume directory (`..2026_03_01_08_00_00.1`), adds
 * an entry without that directory. Call this before attaching the program. If a map is full, the function still adds
 * the other entries, and then rejects with a NativeError.
 */
export async function addShortenedEntries(tables: readonly AllowedTable[]): Promise<void> {
  const failures: unknown[] = [];
  for (const { map, keyBytes } of tables) {
    const { keys, count } = await map.entries();
    for (let index = 0; index < count; index++) {
      const key = Buffer.from(keys.buffer, keys.byteOffset + index * keyBytes, keyBytes);
      if (!key.includes(DATED, LIST_ID_BYTES)) continue;
      const short = withoutDate(key);
      const table = tables.find((each) => LIST_ID_BYTES + (short?.length ?? Infinity) <= each.keyBytes);
      if (short === undefined || table === undefined) continue;
      const shortKey = Buffer.alloc(table.keyBytes);
      key.copy(shortKey, 0, 0, LIST_ID_BYTES);
      shortKey.set(short, LIST_ID_BYTES);
      if (table.map.lookup(shortKey) !== undefined) continue;
      try {
        table.map.update(shortKey, SHORTENED);
      } catch (error) {
        failures.push(error);
      }
    }
  }
  if (failures.length > 0) throw failures[0];
}

function withoutDate(key: Buffer): Uint8Array | undefined {
  const path = executablePathFromBytes(entryText(key));
  const short = path.ok ? withoutDatedDirectory(path.value) : undefined;
  return short && executablePathBytes(short);
}
