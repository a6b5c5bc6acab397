// Copies the bound containers and their allow-lists from the previous agent's BPF maps into new maps. This keeps
// running containers protected when the maps must be replaced, for example after a change of `--capacity`.

import { pairsOf, readU32, u32 } from '../bytes.ts';
import {
  BLOCK_KEY_LAYOUT,
  CONTAINER_EXTENSION_LAYOUT,
  CONTAINER_LAYOUT,
  ContainerFlag,
  INIT_VOLUMES_LAYOUT,
  POLICIES_PER_CONTAINER,
  LIST_ID_BYTES,
  SETTINGS_LAYOUT,
} from '../gen/abi.ts';
import { ALLOWED_TABLE_PREFIX } from './load-plan.ts';
import { type KernelMaps, entryText } from '../maps.ts';
import type { MapEntries, Native, NativeMap } from '../native.ts';
import { BLOCK_BYTES } from '../shell-tables.ts';
import { listPins, type PinDirectory } from './pins.ts';

/** The BPF maps that record which policies apply to each container, and what those policies allow. */
export type BindingMaps = Pick<
  KernelMaps,
  'settings' | 'cgroups' | 'mountNamespaces' | 'containers' | 'containerCounters' | 'policies' | 'allowed'
> &
  Partial<
    Pick<
      KernelMaps,
      'containerExtensions' | 'initVolumes' | 'monitorWindows' | 'patternHints' | 'shellTables'
    >
  >;

export interface CarriedOver {
  /** The number of containers whose policies were copied into the new maps. */
  readonly carried: number;
  /** The number of containers that were not copied, because they or their allow-lists do not fit into the new maps. */
  readonly left: number;
}

interface CarriedSlot {
  readonly slot: number;
  readonly policy: number;
  readonly content: Uint8Array;
  readonly extension: Uint8Array | undefined;
}

const U32_BYTES = 4;

/**
 * Opens the maps that the previous agent pinned, even if they have another capacity or ABI version. Throws if a
 * required map is missing or has an unknown layout. The maps are added to `opened`, which closes them.
 */
export async function openPinnedBindings(
  native: Pick<Native, 'openPinnedMap'>,
  pins: PinDirectory,
  opened: DisposableStack,
): Promise<BindingMaps> {
  const names = (await listPins(pins))?.maps ?? [];
  const open = (name: string): NativeMap => opened.use(native.openPinnedMap(pins.map(name)));
  const openSized = (name: string, keySize: number, valueBytesMin: number): NativeMap => {
    const map = open(name);
    if (map.keySize !== keySize || map.valueSize < valueBytesMin)
      throw new Error(`map ${name} of ABI ${pins.abi} has a layout that this agent does not know`);
    return map;
  };
  return {
    settings: openSized('settings', U32_BYTES, SETTINGS_LAYOUT.offsets.override + U32_BYTES),
    cgroups: openSized('cgroups', 8, U32_BYTES),
    mountNamespaces: openSized('mount_namespaces', U32_BYTES, U32_BYTES),
    containers: openSized('containers', U32_BYTES, CONTAINER_LAYOUT.offsets.init_pid + U32_BYTES),
    containerCounters: openSized('container_counters', U32_BYTES, 0),
    policies: openSized('policies', U32_BYTES, 8),
    ...(names.includes('container_extensions') && {
      containerExtensions: openSized('container_extensions', U32_BYTES, CONTAINER_EXTENSION_LAYOUT.size),
    }),
    ...(names.includes('init_volumes') && {
      initVolumes: openSized('init_volumes', U32_BYTES, INIT_VOLUMES_LAYOUT.size),
    }),
    ...(names.includes('monitor_windows') && {
      monitorWindows: openSized('monitor_windows', U32_BYTES, 8),
    }),
    ...(names.includes('pattern_hints') && { patternHints: open('pattern_hints') }),
    ...(names.includes('shell_tables') && {
      shellTables: openSized('shell_tables', BLOCK_KEY_LAYOUT.size, BLOCK_BYTES),
    }),
    allowed: names
      .filter((name) => name.startsWith(ALLOWED_TABLE_PREFIX))
      .map((name) => open(name))
      .map((map) => ({ keyBytes: map.keySize, map })),
  };
}

/**
 * Copies the bound containers and their allow-lists into new maps, including those of deleted policies. A container is
 * left out if it or one of its allow-lists does not fit. During the copy, no agent may change the old maps, and the new
 * maps must not be in effect yet. Rejects with a NativeError.
 */
export async function carryOverBindings(from: BindingMaps, to: BindingMaps): Promise<CarriedOver> {
  const [cgroups, containers, words, counters, namespaces] = await Promise.all([
    from.cgroups.entries(),
    from.containers.entries(),
    from.policies.entries(),
    from.containerCounters.entries(),
    from.mountNamespaces.entries(),
  ]);
  const contentBySlot = valuesByNumber(containers);
  const wordById = valuesByNumber(words);
  const countersBySlot = valuesByNumber(counters);
  /** Follows the chain of a container's entries in the `containers` map, which has one entry for each policy. */
  const slotsFrom = (slot: number, left = POLICIES_PER_CONTAINER): readonly CarriedSlot[] => {
    const content = contentBySlot.get(slot);
    if (content === undefined || left === 0) return [];
    const extension = from.containerExtensions?.lookup(u32(slot));
    const hasNext =
      (readU32(content, CONTAINER_LAYOUT.offsets.flags) & ContainerFlag.CONTAINER_HAS_NEXT) !== 0;
    const next = hasNext && extension ? slotsFrom(readU32(extension), left - 1) : [];
    return [{ slot, content, extension, policy: readU32(content, CONTAINER_LAYOUT.offsets.policy) }, ...next];
  };
  // Collect the containers from both `cgroups` and `namespaces`. If the agent rejected a container's start and did not
  // find its cgroup, the container appears only in `namespaces`.
  const bound = [...new Set([...numbersIn(cgroups), ...numbersIn(namespaces)])]
    .map((slot) => slotsFrom(slot))
    .filter((slots) => slots.length > 0);

  const listOf = (policy: number): number => readU32(wordById.get(policy) ?? new Uint8Array(U32_BYTES));
  const { left } = await carryOverLists(from, to, new Set(bound.flat().map(({ policy }) => listOf(policy))));
  const fitting = bound.filter((slots) =>
    slots.every(({ policy, slot }) => slot < to.containers.maxEntries && !left.has(listOf(policy))),
  );

  // Give the copied policies new IDs, counting from 1. An ID is an index into the `policies` map, and the new map may
  // be smaller than the old one. The kernel treats an ID outside the map as a missing policy, which allows nothing.
  const ids = new Map([[0, 0]]);
  for (const { slot, content, extension, policy } of fitting.flat()) {
    const word = wordById.get(policy);
    if (word !== undefined && !ids.has(policy)) {
      ids.set(policy, ids.size);
      to.policies.update(u32(ids.get(policy) ?? 0), resized(word, to.policies));
      const windowEnd = from.monitorWindows?.lookup(u32(policy));
      if (windowEnd !== undefined) to.monitorWindows?.update(u32(ids.get(policy) ?? 0), windowEnd);
    }
    const value = resized(content, to.containers);
    value.set(u32(ids.get(policy) ?? policy), CONTAINER_LAYOUT.offsets.policy);
    to.containers.update(u32(slot), value);
    to.containerExtensions?.update(u32(slot), resized(extension, to.containerExtensions));
    to.containerCounters.update(u32(slot), resized(countersBySlot.get(slot), to.containerCounters));
  }
  const slots = new Set(fitting.flat().map(({ slot }) => slot));
  for (const [key, slot] of pairsOf(namespaces)) {
    if (!slots.has(readU32(slot))) continue;
    to.mountNamespaces.update(key, slot);
    // Without its entry in `init_volumes`, a container could no longer run the files that `initFiles: Allow` allows.
    const volumes = from.initVolumes?.lookup(key);
    if (volumes !== undefined) to.initVolumes?.update(key, resized(volumes, to.initVolumes));
  }
  for (const [key, slot] of pairsOf(cgroups)) if (slots.has(readU32(slot))) to.cgroups.update(key, slot);
  // Copy the map `pattern_hints` unchanged. It refers only to allow-list IDs, and those are the same in the new maps.
  // Only the policy IDs were renumbered above.
  const hints = from.patternHints?.lookup(u32(0));
  if (hints !== undefined) to.patternHints?.update(u32(0), hints);
  const settings = from.settings.lookup(u32(0));
  if (settings !== undefined) to.settings.update(u32(0), resized(settings, to.settings));
  return { carried: fitting.length, left: bound.length - fitting.length };
}

interface ListEntry {
  readonly table: number;
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/**
 * Copies the allow-lists with the `wanted` IDs from the old BPF maps to the new ones, the smallest first. An allow-list
 * is copied completely or not at all. Returns the IDs of the allow-lists that did not fit.
 */
async function carryOverLists(
  from: BindingMaps,
  to: BindingMaps,
  wanted: ReadonlySet<number>,
): Promise<{ readonly left: ReadonlySet<number> }> {
  const pathTables = to.allowed.toSorted((a, b) => a.keyBytes - b.keyBytes);
  const tables = [...pathTables];
  if (to.shellTables !== undefined) tables.push({ keyBytes: BLOCK_KEY_LAYOUT.size, map: to.shellTables });
  const lists = new Map<number, ListEntry[]>();
  const left = new Set<number>();
  const add = (table: number, key: Uint8Array, value: Uint8Array): void => {
    const list = readU32(key);
    if (!wanted.has(list)) return;
    if (table < 0) left.add(list);
    else lists.getOrInsert(list, []).push({ table, key, value });
  };
  for (const { map } of from.allowed) {
    for (const [key, value] of pairsOf(await map.entries())) {
      const bytes = LIST_ID_BYTES + entryText(key).length;
      const table = pathTables.findIndex(({ keyBytes }) => bytes <= keyBytes);
      add(table, key.subarray(0, bytes), value);
    }
  }
  if (from.shellTables !== undefined) {
    const table = tables.findIndex(({ map }) => map === to.shellTables);
    for (const [key, value] of pairsOf(await from.shellTables.entries())) add(table, key, value);
  }

  const kept = tables.map((): ListEntry[] => []);
  for (const [list, entries] of Array.from(lists).sort(([, a], [, b]) => a.length - b.length)) {
    const counts = tables.map((_, table) => entries.filter((entry) => entry.table === table).length);
    const fits = tables.every(({ map }, table) => {
      const used = kept[table]?.length ?? 0;
      return used + (counts[table] ?? 0) <= map.maxEntries;
    });
    if (!fits) left.add(list);
    if (left.has(list)) continue;
    for (const entry of entries) kept[entry.table]?.push(entry);
  }
  await Promise.all(
    tables.map(async ({ keyBytes, map }, table) => {
      const entries = kept[table] ?? [];
      if (entries.length === 0) return;
      const keys = new Uint8Array(entries.length * keyBytes);
      const values = new Uint8Array(entries.length * map.valueSize);
      for (const [index, { key, value }] of entries.entries()) {
        keys.set(key, index * keyBytes);
        values.set(value.subarray(0, map.valueSize), index * map.valueSize);
      }
      await map.updateMany(keys, values, entries.length);
    }),
  );
  return { left };
}

function numbersIn(entries: MapEntries): readonly number[] {
  return Array.from(pairsOf(entries), ([, value]) => readU32(value));
}

function valuesByNumber(entries: MapEntries): ReadonlyMap<number, Uint8Array> {
  return new Map(Array.from(pairsOf(entries), ([key, value]) => [readU32(key), value]));
}

/** Pads or cuts a value to the value size of a map. Later ABI versions add fields at the end, where 0 means unknown. */
function resized(value: Uint8Array | undefined, { valueSize }: NativeMap): Uint8Array {
  const copy = new Uint8Array(valueSize);
  copy.set((value ?? new Uint8Array()).subarray(0, valueSize));
  return copy;
}
