import { LIST_ID_BYTES } from './gen/abi.ts';
import type { MapDefinition, NativeMap, NativeObject } from './native.ts';
import { allowedTableName, type LoadPlan } from './load/load-plan.ts';

/**
 * One of the BPF maps `allowed_32`, `allowed_48` and so on, which hold the paths of all allow-lists. The number is the
 * map's key size in bytes, and each path is stored in the smallest map into which it fits.
 */
export interface AllowedTable {
  readonly keyBytes: number;
  readonly map: NativeMap;
}

/**
 * Returns the path or pattern in the key of an allow-list entry, without the list ID and the trailing zeros. A pattern
 * can contain zeros in the middle.
 */
export function entryText(key: Uint8Array): Buffer {
  let end = key.length;
  while (end > LIST_ID_BYTES && key[end - 1] === 0) end--;
  return Buffer.from(key.buffer, key.byteOffset + LIST_ID_BYTES, end - LIST_ID_BYTES);
}

/**
 * The BPF maps through which the agent and the BPF program exchange data. They are defined in bpf/maps.h, except for
 * `spare_scratches` in bpf/scratch.h and `entering_marks` in bpf/entering.h.
 */
export interface KernelMaps {
  readonly settings: NativeMap;
  readonly cgroups: NativeMap;
  readonly mountNamespaces: NativeMap;
  readonly containers: NativeMap;
  readonly containerCounters: NativeMap;
  readonly containerExtensions: NativeMap;
  readonly initVolumes: NativeMap;
  readonly policies: NativeMap;
  readonly monitorWindows: NativeMap;
  readonly patternHints: NativeMap;
  readonly shellTables: NativeMap;
  readonly seen: NativeMap;
  readonly learningEvents: NativeMap;
  readonly violationEvents: NativeMap;
  readonly slotMarks: NativeMap;
  readonly markedSlots: NativeMap;
  readonly outcomes: NativeMap;
  readonly furtherOutcomes: NativeMap;
  readonly spareScratches: NativeMap;
  readonly enteringMarks: NativeMap;
  /** The allow-list maps that this kernel supports, in ascending order of key size. */
  readonly allowed: readonly AllowedTable[];
}

/** The maps that are not pinned, because they only hold the BPF program's temporary path buffers. */
const PRIVATE_MAPS: ReadonlySet<string> = new Set(['scratches', 'blank_scratch']);

/**
 * The names of the maps that were added without a new `ABI_VERSION`, so that an older agent may not have pinned them.
 * If one of them is missing, it is created empty, and the other pinned maps are kept.
 */
export const OPTIONAL_MAPS: ReadonlySet<string> = new Set([
  'spare_scratches',
  'monitor_windows',
  'pattern_hints',
  'shell_tables',
  'container_extensions',
  'slot_marks',
  'marked_slots',
  'entering_marks',
  'further_outcomes',
  'init_volumes',
  'notes',
  'probe_tests',
]);

/** Returns whether a map is pinned, and therefore outlives the agent. */
export function isSharedMap(name: string): boolean {
  return !PRIVATE_MAPS.has(name);
}

export function createSharedMaps(object: NativeObject): Map<string, NativeMap> {
  return new Map([...object.maps].filter(([name]) => isSharedMap(name)));
}

/** Converts BPF maps that are keyed by name into a {@link KernelMaps} object. Throws if a map is missing. */
export function createKernelMaps(maps: ReadonlyMap<string, NativeMap>, plan: LoadPlan): KernelMaps {
  const map = (name: string): NativeMap => {
    const found = maps.get(name);
    if (found === undefined)
      throw new Error(`the kernel object has no map '${name}'; build it again: make -C bpf`);
    return found;
  };
  return {
    settings: map('settings'),
    cgroups: map('cgroups'),
    mountNamespaces: map('mount_namespaces'),
    containers: map('containers'),
    containerCounters: map('container_counters'),
    containerExtensions: map('container_extensions'),
    initVolumes: map('init_volumes'),
    policies: map('policies'),
    monitorWindows: map('monitor_windows'),
    patternHints: map('pattern_hints'),
    shellTables: map('shell_tables'),
    seen: map('seen'),
    learningEvents: map('learning_events'),
    violationEvents: map('violation_events'),
    slotMarks: map('slot_marks'),
    markedSlots: map('marked_slots'),
    outcomes: map('outcomes'),
    furtherOutcomes: map('further_outcomes'),
    spareScratches: map('spare_scratches'),
    enteringMarks: map('entering_marks'),
    allowed: plan.usableKeyBytes.map((keyBytes) => ({ keyBytes, map: map(allowedTableName(keyBytes)) })),
  };
}

/** Returns whether a pinned map has the type, sizes and flags that this agent needs, and so can be reused. */
export function isSameDefinition(pinned: NativeMap, wanted: MapDefinition): boolean {
  return (
    pinned.type === wanted.type &&
    pinned.keySize === wanted.keySize &&
    pinned.valueSize === wanted.valueSize &&
    pinned.maxEntries === wanted.maxEntries &&
    pinned.flags === wanted.flags
  );
}
