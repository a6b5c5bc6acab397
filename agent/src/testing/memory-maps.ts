// The maps of the kernel program in memory, for tests that run without root. memory-maps.native.test.ts holds them
// against real ones.
import type { constants } from 'node:os';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { readU32 } from '../kernel/bytes.ts';
import {
  BLOCK_KEY_LAYOUT,
  CONTAINER_COUNTERS_LAYOUT,
  CONTAINER_EXTENSION_LAYOUT,
  CONTAINER_LAYOUT,
  INIT_VOLUMES_LAYOUT,
  PATTERN_HINT_BITS,
  SEEN_KEY_LAYOUT,
  SEEN_VALUE_LAYOUT,
  SETTINGS_LAYOUT,
} from '../kernel/gen/abi.ts';
import { allowedTableName, planLoad, type LoadFacts } from '../kernel/load/load-plan.ts';
import { createKernelMaps, type KernelMaps } from '../kernel/maps.ts';
import type { MapEntries, NativeMap } from '../kernel/native.ts';
import { BLOCK_BYTES } from '../kernel/shell-tables.ts';
import { EXAMPLE_FACTS } from './kernel-maps-example.ts';
import { MAP_TYPE } from './native-test-objects.ts';

const { hash: HASH, array: ARRAY } = MAP_TYPE;
/** Flags of an update. */
const BPF_NOEXIST = 1;
const BPF_EXIST = 2;

/** Only a running program gives these maps a meaning. Here they hold nothing. */
export const PROGRAM_MAPS = [
  'seen',
  'spare_scratches',
  'entering_marks',
  'learning_events',
  'violation_events',
  'marked_slots',
  'outcomes',
  'further_outcomes',
];

/** No program reads maps in memory, so a grace period is one turn of the event loop. */
export const NO_READERS = { waitForReaders: (): Promise<void> => nextTurn() };

type Definition = readonly [type: number, keySize: number, valueSize: number, maxEntries?: number];

/** Where `maxEntries` is missing, the load plan sets it. */
const DEFINITIONS: Readonly<Record<string, Definition>> = {
  settings: [ARRAY, 4, SETTINGS_LAYOUT.size, 1],
  cgroups: [HASH, 8, 4],
  mount_namespaces: [HASH, 4, 4],
  containers: [ARRAY, 4, CONTAINER_LAYOUT.size],
  container_counters: [ARRAY, 4, CONTAINER_COUNTERS_LAYOUT.size],
  container_extensions: [ARRAY, 4, CONTAINER_EXTENSION_LAYOUT.size],
  init_volumes: [HASH, 4, INIT_VOLUMES_LAYOUT.size],
  policies: [ARRAY, 4, 8],
  monitor_windows: [ARRAY, 4, 8],
  pattern_hints: [ARRAY, 4, 8 << PATTERN_HINT_BITS, 1],
  shell_tables: [HASH, BLOCK_KEY_LAYOUT.size, BLOCK_BYTES],
  slot_marks: [ARRAY, 4, 4],
};

/** How a type of map keeps its values. Methods return the name of an errno if they fail. */
interface Store {
  get(key: Uint8Array): Uint8Array | undefined;
  set(key: Uint8Array, value: Uint8Array): 'E2BIG' | undefined;
  delete(key: Uint8Array): boolean | 'EINVAL';
  entries(): MapEntries;
  snapshot?(): MapEntries;
  readonly memory?: ArrayBuffer;
}

const stores = new WeakMap<NativeMap, Store>();

/** Like `entries`, without a turn of the event loop. The result stays the same object until a hash map changes. */
export function entriesNow(map: NativeMap): MapEntries {
  const store = stores.get(map);
  if (store === undefined) throw new TypeError(`map ${map.name} is not from createMemoryMaps`);
  return store.snapshot?.() ?? store.entries();
}

/** `hasSeen`: the map `seen` holds entries, for a caller that plays the program. */
export function createMemoryMaps({
  capacity = 1024,
  facts = {},
  hasSeen = false,
}: { capacity?: number; facts?: Partial<LoadFacts>; hasSeen?: boolean } = {}): KernelMaps {
  const plan = planLoad({ ...EXAMPLE_FACTS, ...facts }, [], capacity);
  const definitions = new Map(Object.entries(DEFINITIONS));
  for (const name of PROGRAM_MAPS) definitions.set(name, [HASH, 4, 4, 0]);
  if (hasSeen) definitions.set('seen', [HASH, SEEN_KEY_LAYOUT.size, SEEN_VALUE_LAYOUT.size, capacity]);
  for (const keyBytes of plan.usableKeyBytes)
    definitions.set(allowedTableName(keyBytes), [HASH, keyBytes, 4]);
  const maps = new Map<string, NativeMap>();
  for (const [name, [type, keySize, valueSize, maxEntries = plan.maxEntries[name] ?? 0]] of definitions)
    maps.set(name, createMemoryMap({ name, type, keySize, valueSize, maxEntries }));
  return createKernelMaps(maps, plan);
}

/** A plain object, as the addon's maps are, so that a test can replace single methods. */
function createMemoryMap(
  definition: Pick<NativeMap, 'name' | 'type' | 'keySize' | 'valueSize' | 'maxEntries'>,
): NativeMap {
  const { name, type, keySize, valueSize, maxEntries } = definition;
  const store = type === ARRAY ? createArrayStore(valueSize, maxEntries) : createHashStore(maxEntries);
  const failure = (operation: string, code: keyof typeof constants.errno): Error =>
    Object.assign(new Error(`${operation} of map ${name}: ${code}`), { operation, code });
  const sized = (bytes: Uint8Array, size: number): Uint8Array => {
    if (bytes.length !== size) throw new RangeError(`map ${name}: ${bytes.length} bytes, expected ${size}`);
    return bytes;
  };
  const split = (bytes: Uint8Array, size: number, count: number): Uint8Array[] =>
    Array.from({ length: count }, (_, i) => sized(bytes.subarray(i * size, (i + 1) * size), size));
  const lookup = (key: Uint8Array): Uint8Array | undefined => store.get(sized(key, keySize))?.slice();
  const remove = (key: Uint8Array): boolean => {
    const result = store.delete(sized(key, keySize));
    if (result === 'EINVAL') throw failure('delete', result);
    return result;
  };

  const map: NativeMap = {
    ...definition,
    valueBytes: valueSize,
    flags: 0,
    id: 0,
    lookup,
    holds: (key, value) => Buffer.from(sized(value, valueSize)).equals(lookup(key) ?? new Uint8Array()),
    update(key, value, flags) {
      const isPresent = lookup(key) !== undefined;
      if (flags === BPF_NOEXIST && isPresent) throw failure('update', 'EEXIST');
      if (flags === BPF_EXIST && !isPresent && type === HASH) throw failure('update', 'ENOENT');
      const code = store.set(key, sized(value, valueSize));
      if (code !== undefined) throw failure('update', code);
    },
    delete: remove,
    async entries() {
      await nextTurn();
      return store.entries();
    },
    async updateMany(keys, values, count) {
      await nextTurn();
      const allValues = split(values, valueSize, count);
      for (const [written, key] of split(keys, keySize, count).entries()) {
        const code = store.set(key, allValues[written] ?? new Uint8Array());
        if (code !== undefined) throw Object.assign(failure('updateMany', code), { written });
      }
      return count;
    },
    async deleteMany(keys, count) {
      await nextTurn();
      return split(keys, keySize, count).filter(remove).length;
    },
    async lookupMany(keys, count) {
      await nextTurn();
      return Uint8Array.from(split(keys, keySize, count), (key) => (store.get(key) === undefined ? 0 : 1));
    },
    mmap() {
      if (store.memory === undefined) throw failure('mmap', 'EINVAL');
      return store.memory;
    },
    pin() {
      throw failure('pin', 'ENOTSUP');
    },
    memoryBytes: () => maxEntries * (keySize + valueSize),
    close: () => undefined,
    [Symbol.dispose]: () => undefined,
  };
  stores.set(map, store);
  return map;
}

function createArrayStore(valueSize: number, maxEntries: number): Store {
  const values = new Uint8Array(valueSize * maxEntries);
  const get = (key: Uint8Array): Uint8Array | undefined => {
    const index = readU32(key);
    return index < maxEntries ? values.subarray(index * valueSize, (index + 1) * valueSize) : undefined;
  };
  return {
    memory: values.buffer,
    get,
    set(key, value) {
      const place = get(key);
      place?.set(value);
      return place === undefined ? 'E2BIG' : undefined;
    },
    delete: () => 'EINVAL',
    entries: () => ({
      keys: new Uint8Array(Uint32Array.from({ length: maxEntries }, (_, index) => index).buffer),
      values: values.slice(),
      count: maxEntries,
    }),
  };
}

function createHashStore(maxEntries: number): Store {
  const values = new Map<string, Uint8Array>();
  const toText = (key: Uint8Array): string => Buffer.from(key).toString('latin1');
  const entries = (): MapEntries => ({
    keys: new Uint8Array(Buffer.from([...values.keys()].join(''), 'latin1')),
    values: new Uint8Array(Buffer.concat([...values.values()])),
    count: values.size,
  });
  let snapshot: MapEntries | undefined;
  return {
    get: (key) => values.get(toText(key)),
    set(key, value) {
      const text = toText(key);
      if (values.size >= maxEntries && !values.has(text)) return 'E2BIG';
      values.set(text, new Uint8Array(value));
      snapshot = undefined;
      return undefined;
    },
    delete(key) {
      snapshot = undefined;
      return values.delete(toText(key));
    },
    entries,
    snapshot: () => (snapshot ??= entries()),
  };
}
