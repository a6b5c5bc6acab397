/** The error of every failed addon operation. */
export interface NativeError extends Error {
  /** The errno's name ('EPERM'), or 'LIBBPF_FORMAT' and the like where libbpf itself refuses. */
  readonly code: string;
  /** The function that failed: 'load', 'attach', 'updateMany'. */
  readonly operation: string;
  /** The last 64 KiB of the verifier's log, if a program was rejected. */
  readonly verifierLog?: string;
  /** updateMany: how many entries were written before the failure. */
  readonly written?: number;
}

/** `count` concatenated keys, and as many values. */
export interface MapEntries {
  readonly keys: Uint8Array;
  readonly values: Uint8Array;
  readonly count: number;
}

/**
 * A BPF map. A key or value of the wrong size is a RangeError. After `close()`, new operations fail with EBADF
 * and running ones complete.
 */
export interface NativeMap {
  /** The name in the object; of a pinned map the kernel's, which is cut at 15 bytes. */
  readonly name: string;
  readonly type: number;
  readonly keySize: number;
  readonly valueSize: number;
  /** Size of a value in this API. For a per-CPU map: the values of all possible CPUs, each padded to 8 bytes. */
  readonly valueBytes: number;
  readonly maxEntries: number;
  readonly flags: number;
  readonly id: number;
  lookup(key: Uint8Array): Uint8Array | undefined;
  /** Whether the key has this value. Cheaper than `lookup`, whose result is a new buffer. */
  holds(key: Uint8Array, value: Uint8Array): boolean;
  /** `flags`: the kernel's BPF_ANY (0, default), BPF_NOEXIST (1), BPF_EXIST (2). A full map is E2BIG. */
  update(key: Uint8Array, value: Uint8Array, flags?: number): void;
  /** False if the key was missing. */
  delete(key: Uint8Array): boolean;
  /** Reads the whole map on a worker thread. Not atomic. */
  entries(): Promise<MapEntries>;
  /** Writes `count` entries on a worker thread, in order. Resolves with `count`; a NativeError carries `written`. */
  updateMany(keys: Uint8Array, values: Uint8Array, count: number): Promise<number>;
  /** Deletes on a worker thread; a missing key is no error. Resolves with how many were there. */
  deleteMany(keys: Uint8Array, count: number): Promise<number>;
  /** One byte per key, read on a worker thread: 1 present, 0 absent. */
  lookupMany(keys: Uint8Array, count: number): Promise<Uint8Array>;
  /** Maps the values of a BPF_F_MMAPABLE array into this process. The buffer keeps the map alive. */
  mmap(): ArrayBuffer;
  /** Names the map in a BPF file system; EEXIST where the name is taken. */
  pin(path: string): void;
  /** Kernel memory in bytes. Kernels before 6.4 estimate it from the capacity, later ones count. */
  memoryBytes(): number;
  /** Closes the descriptor; the map remains while it is pinned or a program uses it. May be called again. */
  close(): void;
}

/** An attached program. It detaches when it is closed and unpinned, never by garbage collection. */
export interface NativeLink {
  readonly id: number;
  readonly programId: number;
  pin(path: string): void;
  close(): void;
}

/** Statistics of a program; run count and time only with kernel.bpf_stats_enabled. 0 where the kernel has none. */
export interface ProgramInfo {
  readonly runCount: bigint;
  readonly runTimeNs: bigint;
  /** How often the kernel skipped the program, because it was already running on that CPU (5.12+). */
  readonly recursionMisses: bigint;
}

export interface KernelProgram {
  readonly name: string;
  readonly id: number;
  /** SHA-1 prefix of the program's instructions, 16 hexadecimal digits. */
  readonly tag: string;
  /** 0 below kernel 5.16. */
  readonly verifiedInstructions: number;
  info(): ProgramInfo;
}

/** A program of a loaded object, usable until the object is closed. */
export interface NativeProgram extends KernelProgram {
  attach(): NativeLink;
  /** Attaches on a worker thread and pins the link. Removing the pin detaches the program. */
  attachPinned(path: string): Promise<void>;
  /** Runs a raw tracepoint program in this thread, with two 32-bit arguments. Returns its result. */
  run(first: number, second: number): number;
  pin(path: string): void;
}

export interface LoadOptions {
  /** Exactly these are loaded, regardless of their section names. */
  readonly programs: readonly string[];
  /** Values of `const volatile` variables; an unknown name or a value that does not fit is an error. */
  readonly constants?: Readonly<Record<string, bigint | number | boolean>>;
  readonly maxEntries?: Readonly<Record<string, number>>;
  readonly keySizes?: Readonly<Record<string, number>>;
  /** Maps to use instead of new ones; type, sizes, capacity and flags must be what the object would make. */
  readonly reuseMaps?: Readonly<Record<string, NativeMap>>;
}

export interface NativeObject {
  readonly maps: ReadonlyMap<string, NativeMap>;
  readonly programs: ReadonlyMap<string, NativeProgram>;
  /** Closes the programs and maps; attached links stay. May be called again. */
  close(): void;
}

/** Records of one ring buffer, end to end: record i is data.subarray(offsets[i], offsets[i + 1]). */
export interface RecordBatch {
  readonly data: Uint8Array;
  /** Length: record count + 1. */
  readonly offsets: Uint32Array;
}

export interface RecordReader {
  /** Ends the thread; what it had taken is delivered before the promise resolves. May be called again. */
  stop(): Promise<void>;
}

export interface NewMap {
  readonly name: string;
  /** The kernel's enum bpf_map_type. */
  readonly type: number;
  readonly keySize: number;
  readonly valueSize: number;
  readonly maxEntries: number;
  readonly flags?: number;
}

export interface NativeLock {
  release(): void;
}

/** The addon. Everything throws a NativeError on failure, a TypeError on an argument of the wrong type. */
export interface Native {
  /** Opens and loads a BPF object file. Synchronous: meant for start-up. */
  load(objectPath: string, options: LoadOptions): NativeObject;
  /** The same on a worker thread. */
  loadAsync(objectPath: string, options: LoadOptions): Promise<NativeObject>;
  createMap(map: NewMap): NativeMap;
  openPinnedMap(path: string): NativeMap;
  openPinnedLink(path: string): NativeLink;
  /** Keeps no descriptor: `info()` opens the path at each call, and throws ENOENT if it is missing. */
  pinnedProgram(path: string): KernelProgram;
  /**
   * Reads the ring buffers in turn on a thread of its own and calls `onBatch` with the ring buffer's index and at most
   * `maxBatch` records (1 to 65,536). At most one batch comes in a turn of the loop; until it was taken, records
   * wait in the ring buffer. Keeps the process alive until `stop()`. A ring buffer must have one reader only.
   * If `onBatch` returns a promise, which must not reject, the next batch and `stop()` wait for it.
   */
  startReader(
    buffers: readonly NativeMap[],
    onBatch: (buffer: number, batch: RecordBatch) => unknown,
    options: { readonly maxBatch: number },
  ): RecordReader;
  /** The id by which the kernel program knows the cgroup. Blocks for one system call. */
  cgroupId(path: string): bigint;
  /** Resolves when every BPF program that ran at the call has ended. */
  waitForReaders(): Promise<void>;
  isMountPoint(path: string): boolean;
  /** Mounts a new BPF file system, which hides one that is there. EPERM without CAP_SYS_ADMIN. */
  mountBpfFs(path: string): void;
  /** The file system's magic number (statfs): 0xcafe4a11 BPF, 0x63677270 cgroup2, 0x27e0eb cgroup. */
  filesystemType(path: string): { readonly magic: number };
  /** Whether the kernel's BTF describes a function of that name. Parses the BTF at each call (some 10 ms). */
  kernelHasFunction(name: string): boolean;
  hasKernelBtf(): boolean;
  possibleCpus(): number;
  /** Executes this process's binary from a task with that name (up to 15 bytes), then kills the child. */
  executeItself(commandName: string): Promise<void>;
  /** Lifts RLIMIT_MEMLOCK, against which kernels before 5.11 count maps; EPERM without CAP_SYS_RESOURCE. */
  raiseMemlockLimit(): void;
  /** Returns the free pages of the C heap to the kernel. */
  trimHeap(): void;
  /** Creates and locks a file until `release()` or process exit. Undefined if it is already locked. */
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
