import { randomBytes } from 'node:crypto';
import { ALLOWED_KEY_BYTES, KEY_BYTES_MAX_BEFORE_5_11, LIST_ID_BYTES, PATH_BYTES_MAX } from '../gen/abi.ts';

/** In paths of up to 28 bytes. */
export const DEFAULT_CAPACITY = 65_536;
const MAX_CAPACITY = 16_777_216;
/** Smallest capacity of any table. */
const TABLE_ENTRIES_MIN = 64;
/** Divisor of the capacity by key size: long paths are rare. */
const SHARES: ReadonlyMap<number, number> = new Map([
  [32, 1],
  [48, 2],
  [64, 2],
  [128, 4],
  [256, 16],
  [512, 32],
]);
const SHARE_OF_LONGEST = 64;
/** Each container of a workload takes one id for each of its policies, and shares it with its replicas. */
const PATHS_PER_POLICY_ID = 4;
/** For each so many paths, `shell_tables` holds one block of a table. */
const PATHS_PER_BLOCK = 128;
/** Containers of one node, those that just ended included. A power of two, which the program relies on. */
const CONTAINERS_MAX = 4_096;

/** The errors with which the program can deny. */
export type DenialError = 'EPERM' | 'EACCES';

export interface LoadFacts {
  /** Inode number of the host's mount namespace. */
  readonly hostMountNamespace: number;
  /** Inode number of the agent's pid namespace, in which processes are numbered in records. */
  readonly pidNamespace: number;
  /** With v1 the program reads the hierarchy of the memory controller. */
  readonly cgroupVersion: 1 | 2;
  /** Whether keys may have more than 512 bytes (5.11 and later). */
  readonly largeKeys: boolean;
  /** Whether the kernel has bpf_rdonly_cast (6.2 and later). */
  readonly typedCast: boolean;
}

export interface LoadPlan {
  readonly programs: readonly string[];
  /** All constants but the seed, which differs at each load. */
  readonly constants: Readonly<Record<string, number | boolean>>;
  readonly maxEntries: Readonly<Record<string, number>>;
  readonly keySizes: Readonly<Record<string, number>>;
  /** Key sizes of the tables that can hold a path here. */
  readonly usableKeyBytes: readonly number[];
  readonly pathBytesMax: number;
}

/** Decides sizes and constants. `capacity`: paths of up to 28 bytes. */
export function planLoad(
  facts: LoadFacts,
  programs: readonly string[],
  capacity: number,
  denialError: DenialError = 'EPERM',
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
    // The program references every table, so unsupported ones get a key size that loads.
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
    },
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

/** A secret seed prevents tenants from constructing paths that share a counter. */
export function randomHashSeed(): bigint {
  return randomBytes(8).readBigUInt64LE();
}
