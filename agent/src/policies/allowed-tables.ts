// Writes allow-lists into the BPF maps, and removes them again. Each path goes into the smallest `allowed_*` map whose
// keys are long enough, and the compiled shell commands go into `shell_tables`. The system calls are batched, and run
// outside the event loop.

import type { PathPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { countBlocks, type ShellTable } from '@runtime-enforcer/api/shell/shell-table';
import { viewOf } from '../kernel/bytes.ts';
import { AllowedFlag, BLOCK_KEY_LAYOUT, LIST_ID_BYTES } from '../kernel/gen/abi.ts';
import type { AllowedTable, KernelMaps } from '../kernel/maps.ts';
import { isNativeError, type MapEntries } from '../kernel/native.ts';
import { toBlockEntries } from '../kernel/shell-tables.ts';
import { BatchedWrites } from './batched-writes.ts';
import type { PathInterner } from './path-interner.ts';
import { toPatternEntries } from './pattern-entries.ts';

/** Encoding a pattern takes about as long as encoding this many paths. */
const PATTERN_WEIGHT = 8;
/**
 * The value that is stored with an ordinary path in the BPF maps of allowed paths. A path in
 * {@link ListPaths.shortened} has the value `ALLOWED_IF_SHORTENED` instead. Earlier agent versions wrote 0x01010101 for
 * ordinary paths.
 */
const ORDINARY = 0;

export class TableFullError extends Error {
  override readonly name = 'TableFullError';
  readonly keyBytes: number;

  constructor(keyBytes: number, capacity: number) {
    super(
      `the table for ${describeContent(keyBytes)} is full (it holds ${capacity}); ` +
        'start the agent with a higher --capacity',
    );
    this.keyBytes = keyBytes;
  }
}

/** Describes for an error message what the map with this key size holds, such as "paths of up to 28 bytes". */
export function describeContent(keyBytes: number): string {
  return keyBytes === BLOCK_KEY_LAYOUT.size
    ? 'shell commands'
    : `paths of up to ${keyBytes - LIST_ID_BYTES} bytes`;
}

/** The content of an allow-list. Each path is stored as the number that the {@link PathInterner} gave it. */
export interface ListPaths {
  readonly paths: Uint32Array;
  /**
   * Paths that match only files below the kubelet's dated directory on a read-only mount, as in a ConfigMap volume. For
   * example, `/health/ping.sh` here matches `/health/..2026_03_01_08_00_00.1/ping.sh`, because the BPF program removes
   * that directory from the path.
   */
  readonly shortened: Uint32Array;
  /** The paths with wildcards, in sorted order. */
  readonly patterns: readonly PathPattern[];
  readonly shellTable?: ShellTable | undefined;
}

export interface ListEntries extends ListPaths {
  readonly id: number;
}

export interface AllowedTables {
  /**
   * Writes the entries of an allow-list, and checks that they are in the maps. On failure, removes what was written and
   * rejects, usually with a {@link TableFullError} or a NativeError.
   */
  add(list: ListEntries): Promise<void>;
  /**
   * Deletes an allow-list from the BPF maps. If that fails, it rejects with a NativeError. The entries that then remain
   * allow nothing, because no policy refers to their allow-list ID.
   */
  remove(list: ListEntries): Promise<void>;
  /** Writes the patterns of a loaded allow-list again. Rejects like `add`, but does not remove what was written. */
  restorePatterns(list: ListEntries): Promise<void>;
  /**
   * Returns how many entries an allow-list needs in each BPF map, so that the caller can check whether the list fits.
   * Paths are spread over several maps by their length, and each map has another key size. The result therefore uses
   * that size in bytes to identify a map, as `capacity` does.
   */
  entriesOf(list: ListPaths): ReadonlyMap<number, number>;
  capacity(keyBytes: number): number;
  readonly pathBytesMax: number;
}

interface TableKeys extends MapEntries {
  readonly table: AllowedTable;
}

export function createAllowedTables(
  maps: Pick<KernelMaps, 'allowed' | 'shellTables'>,
  paths: PathInterner,
): AllowedTables {
  const tables = maps.allowed;
  const blocks: AllowedTable = { keyBytes: BLOCK_KEY_LAYOUT.size, map: maps.shellTables };
  const additions = new BatchedWrites({ write: addAll, undo: removeAll, weightOf });
  const removals = new BatchedWrites({ write: removeAll, weightOf });
  const sizes = new WeakMap<ListPaths, ReadonlyMap<number, number>>();

  function toKeys(lists: readonly ListEntries[]): TableKeys[] {
    const perTable = keysByTable(tables, paths, lists);
    const shellTables = new Map<number, ShellTable>();
    for (const { id, shellTable } of lists) if (shellTable !== undefined) shellTables.set(id, shellTable);
    if (shellTables.size > 0) perTable.push({ table: blocks, ...toBlockEntries(shellTables) });
    return perTable;
  }

  async function addAll(lists: readonly ListEntries[]): Promise<void> {
    await Promise.all(
      toKeys(lists).map(async ({ table, keys, values, count }) => {
        try {
          await table.map.updateMany(keys, values, count);
        } catch (error) {
          if (isNativeError(error) && error.code === 'E2BIG') {
            throw new TableFullError(table.keyBytes, table.map.maxEntries);
          }
          throw error;
        }
        const found = await table.map.lookupMany(keys, count);
        const missing = found.indexOf(0);
        if (missing >= 0)
          throw new Error(`an entry of map ${table.map.name} is missing after it was written`);
      }),
    );
  }

  async function removeAll(lists: readonly ListEntries[]): Promise<void> {
    await Promise.all(toKeys(lists).map(({ table, keys, count }) => table.map.deleteMany(keys, count)));
  }

  return {
    add: (list) => additions.add(list),
    remove: (list) => removals.add(list),
    restorePatterns: ({ id, patterns }) =>
      addAll([{ id, patterns, paths: new Uint32Array(), shortened: new Uint32Array() }]),
    entriesOf(list) {
      const known = sizes.get(list);
      if (known !== undefined) return known;
      const counts = new Map<number, number>();
      for (const bytes of entryLengths(list, paths)) {
        const keyBytes = tables.find((table) => bytes + LIST_ID_BYTES <= table.keyBytes)?.keyBytes ?? 0;
        counts.set(keyBytes, (counts.get(keyBytes) ?? 0) + 1);
      }
      if (list.shellTable !== undefined) counts.set(blocks.keyBytes, countBlocks(list.shellTable));
      sizes.set(list, counts);
      return counts;
    },
    capacity: (keyBytes) =>
      [blocks, ...tables].find((table) => table.keyBytes === keyBytes)?.map.maxEntries ?? 0,
    pathBytesMax: Math.max(...tables.map(({ keyBytes }) => keyBytes)) - LIST_ID_BYTES,
  };
}

function entryLengths(list: ListPaths, paths: PathInterner): number[] {
  const lengths = toPatternEntries(list.patterns).map(({ text }) => text.length);
  for (const path of list.paths) lengths.push(paths.byteLength(path));
  for (const path of list.shortened) lengths.push(paths.byteLength(path));
  return lengths;
}

/**
 * Encodes allow-lists as map keys and values, grouped by the smallest map that can hold each path. Throws a RangeError
 * if a path is too long for every map.
 */
function keysByTable(
  tables: readonly AllowedTable[],
  paths: PathInterner,
  lists: readonly ListEntries[],
): TableKeys[] {
  const perTable = tables.map((table) => ({
    table,
    ids: [] as number[],
    texts: [] as string[],
    values: [] as number[],
  }));
  /** Adds an entry to the smallest map that can hold it. Each character of `text` stands for one byte. */
  const append = (id: number, text: string, value: number): void => {
    for (let i = 0, into; (into = perTable[i]) !== undefined; i++) {
      if (text.length + LIST_ID_BYTES > into.table.keyBytes) continue;
      into.ids.push(id);
      into.texts.push(text);
      into.values.push(value);
      return;
    }
    throw new RangeError(`a path of ${text.length} bytes fits into no table`);
  };
  for (const { id, paths: ordinary, shortened, patterns } of lists) {
    ordinary.forEach((path) => append(id, paths.latin1(path), ORDINARY));
    shortened.forEach((path) => append(id, paths.latin1(path), AllowedFlag.ALLOWED_IF_SHORTENED));
    for (const { text, value } of toPatternEntries(patterns)) append(id, text, value);
  }
  return perTable
    .filter(({ ids }) => ids.length > 0)
    .map(({ table, ids, texts, values }) => {
      const keys = Buffer.alloc(table.keyBytes * ids.length);
      const view = viewOf(keys);
      texts.forEach((text, i) => {
        view.setUint32(i * table.keyBytes, ids[i] ?? 0, true);
        keys.write(text, i * table.keyBytes + LIST_ID_BYTES, 'latin1');
      });
      return { table, keys, values: new Uint8Array(new Uint32Array(values).buffer), count: ids.length };
    });
}

function weightOf({ paths, shortened, patterns }: ListPaths): number {
  return paths.length + shortened.length + patterns.length * PATTERN_WEIGHT;
}
