/** The error that the C++ addon throws when a system call or a call of libbpf fails. */
export interface NativeError extends Error {
  /** The name of the errno, such as `EPERM`, or an error of libbpf itself, such as `LIBBPF_FORMAT`. */
  readonly code: string;
  /** The function that failed, such as `load`, `attach` or `updateMany`. */
  readonly operation: string;
  /** The last 64 KiB of the verifier's log, if a program was rejected. */
  readonly verifierLog?: string;
  /** The number of entries that `updateMany` wrote before it failed. */
  readonly written?: number;
}

/** Several entries of a BPF map. `keys` holds `count` keys back to back, and `values` holds their values. */
export interface MapEntries {
  readonly keys: Uint8Array;
  readonly values: Uint8Array;
  readonly count: number;
}

/**
 * A BPF map. Its methods throw a RangeError for a key or value of the wrong size. After `close()`, new operations fail
 * with EBADF, while running operations still complete.
 */
export interface NativeMap extends Disposable {
  /** The name of the map. For a map that was opened from a pin, the kernel has cut the name to 15 bytes. */
  readonly name: string;
  readonly type: number;
  readonly keySize: number;
  readonly valueSize: number;
  /**
   * The size of the values that the methods take and return. For a per-CPU map, such a value consists of the values of
   * all possible CPUs, each padded to 8 bytes.
   */
  readonly valueBytes: number;
  readonly maxEntries: number;
  readonly flags: number;
  readonly id: number;
  lookup(key: Uint8Array): Uint8Array | undefined;
  /** Whether the key has this value. Cheaper than `lookup`, whose result is a new buffer. */
  holds(key: Uint8Array, value: Uint8Array): boolean;
  /**
   * Writes one entry, and throws E2BIG if the map is full. `flags` is BPF_ANY (0, the default), BPF_NOEXIST (1) or
   * BPF_EXIST (2).
   */
  update(key: Uint8Array, value: Uint8Array, flags?: number): void;
  /** Deletes one entry. Returns false if the key was not in the map. */
  delete(key: Uint8Array): boolean;
  /** Reads the whole map on a worker thread. The result is not an atomic snapshot. */
  entries(): Promise<MapEntries>;
  /**
   * Writes `count` entries in order on a worker thread, and resolves with `count`. On failure, the `written` field of
   * the NativeError says how many entries were written.
   */
  updateMany(keys: Uint8Array, values: Uint8Array, count: number): Promise<number>;
  /** Deletes `count` keys on a worker thread, and resolves with how many of them existed. */
  deleteMany(keys: Uint8Array, count: number): Promise<number>;
  /** Looks up `count` keys on a worker thread. The result has one byte for each key: 1 if it exists, and 0 if not. */
  lookupMany(keys: Uint8Array, count: number): Promise<Uint8Array>;
  /** Maps the values of a BPF_F_MMAPABLE array into this process. The buffer keeps the map alive. */
  mmap(): ArrayBuffer;
  /** Pins the map at a path in the BPF file system. Throws EEXIST if the path exists. */
  pin(path: string): void;
  /** Returns the kernel memory that the map uses. Kernels before 6.4 only estimate it from the map's capacity. */
  memoryBytes(): number;
  /** Closes the descriptor. The map lives on while it is pinned or a program uses it. Closing twice is harmless. */
  close(): void;
}

/**
 * The attachment of a BPF program to a hook. The program stays attached until the link is both closed and unpinned.
 * Garbage collection never detaches it.
 */
export interface NativeLink extends Disposable {
  readonly id: number;
  readonly programId: number;
  pin(path: string): void;
  close(): void;
}

/**
 * The statistics of a BPF program. A value that the kernel does not provide is 0. `runCount` and `runTimeNs` need the
 * sysctl `kernel.bpf_stats_enabled`.
 */
export interface ProgramInfo {
  readonly runCount: bigint;
  readonly runTimeNs: bigint;
  /** How often the kernel skipped the program, because it was already running on that CPU (5.12+). */
  readonly recursionMisses: bigint;
}

export interface KernelProgram {
  readonly name: string;
  readonly id: number;
  /** The kernel's hash of the program's instructions, as 16 hexadecimal digits. */
  readonly tag: string;
  /** The number of instructions that the verifier processed. Kernels before 5.16 report 0. */
  readonly verifiedInstructions: number;
  info(): ProgramInfo;
}

/** A program of a loaded object, usable until the object is closed. */
export interface NativeProgram extends KernelProgram {
  attach(): NativeLink;
  /**
   * Attaches on a worker thread and pins the link. Removing the pin detaches the program.
   * @param cookie the number that identifies a return probe, which needs it. Other programs ignore it.
   */
  attachPinned(path: string, cookie?: number): Promise<void>;
  /** Runs a raw tracepoint program in this thread, with two 32-bit arguments. Returns its result. */
  run(first: number, second: number): number;
  pin(path: string): void;
}

export interface LoadOptions {
  /** The names of the programs to load. No other program of the object file is loaded, whatever its section name. */
  readonly programs: readonly string[];
  /**
   * The values for the program's `const volatile` variables. An unknown name, or a value that does not fit, is an
   * error.
   */
  readonly constants?: Readonly<Record<string, bigint | number | boolean>>;
  /** The names of the maps that are not created. No loaded program may use them. */
  readonly omittedMaps?: readonly string[];
  readonly maxEntries?: Readonly<Record<string, number>>;
  readonly keySizes?: Readonly<Record<string, number>>;
  /** Existing maps to use instead of new ones. Their type, sizes, capacity and flags must match the object file. */
  readonly reuseMaps?: Readonly<Record<string, NativeMap>>;
}

export interface NativeObject extends Disposable {
  readonly maps: ReadonlyMap<string, NativeMap>;
  readonly programs: ReadonlyMap<string, NativeProgram>;
  /** Closes the programs and maps. Programs that are attached stay attached. Closing twice is harmless. */
  close(): void;
}

/** Records from one ring buffer, stored back to back. Record `i` is `data.subarray(offsets[i], offsets[i + 1])`. */
export interface RecordBatch {
  readonly data: Uint8Array;
  /** The start of each record in `data`, followed by the end of the last record. */
  readonly offsets: Uint32Array;
}

export interface RecordReader {
  /**
   * Stops the reading thread, and resolves after the records that it has already read are delivered. Stopping twice is
   * harmless.
   */
  stop(): Promise<void>;
}

export interface NewMap {
  readonly name: string;
  /** A value of the kernel's `enum bpf_map_type`. */
  readonly type: number;
  readonly keySize: number;
  readonly valueSize: number;
  readonly maxEntries: number;
  readonly flags?: number;
}

export type MapDefinition = Required<NewMap>;

export interface NativeLock {
  release(): void;
}

/**
 * The functions of the C++ addon, which wraps libbpf and some system calls. They throw a NativeError on failure, and a
 * TypeError for an argument of the wrong type.
 */
export interface Native {
  /** Loads a BPF object file into the kernel. The call blocks, so use it only while the agent starts. */
  load(objectPath: string, options: LoadOptions): NativeObject;
  /** Loads a BPF object file into the kernel on a worker thread. */
  loadAsync(objectPath: string, options: LoadOptions): Promise<NativeObject>;
  /**
   * Returns the definitions of the maps that `load` would create. That is far cheaper than a load without programs,
   * for which libbpf still relocates the object's functions.
   */
  readMapDefinitions(objectPath: string, options: LoadOptions): readonly MapDefinition[];
  createMap(map: NewMap): NativeMap;
  openPinnedMap(path: string): NativeMap;
  openPinnedLink(path: string): NativeLink;
  /**
   * Returns the program that is pinned at `path`, without keeping it open. Each call of `info()` opens the path again,
   * and throws ENOENT if the pin has been removed.
   */
  pinnedProgram(path: string): KernelProgram;
  /**
   * Starts a thread that reads the ring buffers, and calls `onBatch` with a buffer's index and at most `maxBatch`
   * records (1 to 65,536). A ring buffer must have only one reader. The reader keeps the process alive until `stop()`.
   * At most one batch is delivered in each iteration of the event loop, while further records wait in the ring buffer.
   * If `onBatch` returns a promise, that promise must not reject, and the next batch and `stop()` wait for it.
   * If the thread can no longer wait for records, it ends, and the process gets an uncaught exception.
   */
  startReader(
    buffers: readonly NativeMap[],
    onBatch: (buffer: number, batch: RecordBatch) => unknown,
    options: { readonly maxBatch: number },
  ): RecordReader;
  /** Returns the ID by which the BPF program knows the cgroup at `path`. Blocks for two or three system calls. */
  cgroupId(path: string): bigint;
  /**
   * Resolves when every BPF program that is running now has finished. If the kernel offers no way to wait for that, it
   * resolves after two seconds.
   */
  waitForReaders(): Promise<void>;
  isMountPoint(path: string): boolean;
  /** Mounts a new BPF file system at `path`, hiding any that is already there. Throws EPERM without CAP_SYS_ADMIN. */
  mountBpfFs(path: string): void;
  /** Returns the `statfs` magic number of the file system at `path`, such as 0xcafe4a11 for the BPF file system. */
  filesystemType(path: string): { readonly magic: number };
  /** Whether the kernel's BTF describes a function of that name. Parses the BTF at each call (some 10 ms). */
  kernelHasFunction(name: string): boolean;
  hasKernelBtf(): boolean;
  possibleCpus(): number;
  /**
   * Makes a test exec: starts a child process named `commandName` (up to 15 bytes) that calls `mmap` and `mprotect`
   * and executes this process's binary, and then kills the child.
   */
  executeItself(commandName: string): Promise<void>;
  /** Removes RLIMIT_MEMLOCK, which limits BPF maps before Linux 5.11. Throws EPERM without CAP_SYS_RESOURCE. */
  raiseMemlockLimit(): void;
  /** Returns the free pages of the C heap to the kernel. */
  trimHeap(): void;
  /**
   * Creates a file and locks it until `release()` or the end of the process. Returns undefined if it is already locked.
   */
  tryLock(path: string): NativeLock | undefined;
}

export function isNativeError(error: unknown): error is NativeError {
  return (
    error instanceof Error &&
    'operation' in error &&
    typeof error.operation === 'string' &&
    'code' in error &&
    typeof error.code === 'string'
  );
}
