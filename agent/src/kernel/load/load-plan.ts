import { randomBytes } from 'node:crypto';
import { ALLOWED_KEY_BYTES, KEY_BYTES_MAX_BEFORE_5_11, LIST_ID_BYTES, PATH_BYTES_MAX } from '../gen/abi.ts';
import { hasReturnProbes, PROBE_MAPS } from './return-probes.ts';

/** The default of `--capacity`: the number of entries in the map for the shortest paths, of up to 28 bytes. */
export const DEFAULT_CAPACITY = 65_536;
const MAX_CAPACITY = 16_777_216;
/** The minimum number of entries of an allow-list map, and the lowest accepted `--capacity`. */
const TABLE_ENTRIES_MIN = 64;
/**
 * For each key size in bytes, the divisor that gives the size of that allow-list map. For example, the map with
 * 128-byte keys gets a quarter of `--capacity`, because long paths are rare.
 */
const SHARES: ReadonlyMap<number, number> = new Map([
  [32, 1],
  [48, 2],
  [64, 2],
  [128, 4],
  [256, 16],
  [512, 32],
]);
const SHARE_OF_LONGEST = 64;
/**
 * The size of the `policies` map is `--capacity` divided by this number, but at least `CONTAINERS_MAX`. A container
 * needs one entry of that map for each of its policies, and replicas of the container share those entries.
 */
const PATHS_PER_POLICY_ID = 4;
/**
 * The size of the `shell_tables` map, which holds the compiled shell commands, is `--capacity` divided by this number,
 * but at least `TABLE_ENTRIES_MIN`.
 */
const PATHS_PER_BLOCK = 128;
/**
 * The number of entries of the `containers` map. A container needs one entry for each of its policies, and keeps them
 * for a moment after it has ended. The BPF program needs this number to be a power of two.
 */
const CONTAINERS_MAX = 4_096;

/** The error code that a denied exec returns. With `auto`, Node.js gets `EACCES`, and every other caller `EPERM`. */
export type DenialError = 'auto' | 'EPERM' | 'EACCES';

export interface LoadFacts {
  /** The inode number of the host's mount namespace. */
  readonly hostMountNamespace: number;
  /** The inode number of the agent's PID namespace. Events report process IDs as seen from this namespace. */
  readonly pidNamespace: number;
  /** The node's cgroup version. With version 1, the BPF program uses the hierarchy of the memory controller. */
  readonly cgroupVersion: 1 | 2;
  /** Whether the keys of a BPF map may be longer than 512 bytes, which needs Linux 5.11. */
  readonly largeKeys: boolean;
  /** Whether the kernel has the function `bpf_rdonly_cast`, which was added in Linux 6.2. */
  readonly typedCast: boolean;
}

export interface LoadPlan {
  readonly programs: readonly string[];
  /** The values of the BPF program's constants, except for the random ones, which are chosen anew at each load. */
  readonly constants: Readonly<Record<string, number | boolean>>;
  readonly omittedMaps: readonly string[];
  readonly maxEntries: Readonly<Record<string, number>>;
  readonly keySizes: Readonly<Record<string, number>>;
  /** The key sizes of the allow-list maps that this kernel supports. */
  readonly usableKeyBytes: readonly number[];
  readonly pathBytesMax: number;
}

/**
 * Computes the map sizes and the constants with which the BPF program is loaded.
 * @param capacity the number of entries in the map for the shortest paths, from which the other sizes are derived
 */
export function planLoad(
  facts: LoadFacts,
  programs: readonly string[],
  capacity: number,
  denialError: DenialError = 'auto',
): LoadPlan {
  if (!Number.isInteger(capacity) || capacity < TABLE_ENTRIES_MIN || capacity > MAX_CAPACITY) {
    throw new RangeError(
      `capacity ${capacity}: expected a whole number of paths from ${TABLE_ENTRIES_MIN} to ${MAX_CAPACITY}`,
    );
  }

  const policies = Math.max(CONTAINERS_MAX, Math.ceil(capacity / PATHS_PER_POLICY_ID));
  const maxEntries: Record<string, number> = {
    containers: CONTAINERS_MAX,
    container_counters: CONTAINERS_MAX,
    container_extensions: CONTAINERS_MAX,
    slot_marks: CONTAINERS_MAX,
    cgroups: CONTAINERS_MAX,
    mount_namespaces: CONTAINERS_MAX,
    init_volumes: CONTAINERS_MAX,
    policies,
    monitor_windows: policies,
    shell_tables: Math.max(TABLE_ENTRIES_MIN, Math.floor(capacity / PATHS_PER_BLOCK)),
  };
  const keySizes: Record<string, number> = {};
  const usableKeyBytes = ALLOWED_KEY_BYTES.filter(
    (bytes) => facts.largeKeys || bytes <= KEY_BYTES_MAX_BEFORE_5_11,
  );
  for (const bytes of ALLOWED_KEY_BYTES) {
    const usable = usableKeyBytes.includes(bytes);
    const share = Math.floor(capacity / (SHARES.get(bytes) ?? SHARE_OF_LONGEST));
    maxEntries[allowedTableName(bytes)] = usable ? Math.max(TABLE_ENTRIES_MIN, share) : 1;
    // The BPF program refers to every allow-list map, so a map whose keys are too long for this kernel must still
    // exist. Give it a key size that the kernel accepts.
    if (!usable) keySizes[allowedTableName(bytes)] = KEY_BYTES_MAX_BEFORE_5_11;
  }
  const pathBytesMax = Math.min(PATH_BYTES_MAX, Math.max(...usableKeyBytes) - LIST_ID_BYTES);
  return {
    programs,
    constants: {
      host_mount_namespace: facts.hostMountNamespace,
      node_pid_namespace: facts.pidNamespace,
      cgroup_version: facts.cgroupVersion,
      path_bytes_max: pathBytesMax,
      has_typed_cast: facts.typedCast,
      slot_mask: CONTAINERS_MAX - 1,
      denies_with_eacces: denialError === 'EACCES',
      denies_node_with_eacces: denialError === 'auto',
    },
    omittedMaps: hasReturnProbes(programs) ? [] : PROBE_MAPS,
    maxEntries,
    keySizes,
    usableKeyBytes,
    pathBytesMax,
  };
}

export const ALLOWED_TABLE_PREFIX = 'allowed_';

export function allowedTableName(keyBytes: number): string {
  return `${ALLOWED_TABLE_PREFIX}${keyBytes}`;
}

/** Returns a secret seed for hashing paths, which makes it hard to construct two paths that share a counter. */
export function randomHashSeed(): bigint {
  return randomBytes(8).readBigUInt64LE();
}
