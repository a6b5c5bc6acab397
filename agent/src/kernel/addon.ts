import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { describeError } from '@runtime-enforcer/api/base/errors';
import type {
  KernelProgram,
  LoadOptions,
  MapEntries,
  Native,
  NativeLink,
  NativeMap,
  NativeObject,
  NativeProgram,
  ProgramInfo,
} from './native.ts';

const BUILT_ADDON = new URL('../../native/build/enforcer_native.node', import.meta.url);

/** A C++ object as JavaScript holds it: opaque, and checked by its type tag on every use. */
type Handle = object;

type MapDescription = { readonly handle: Handle } & Pick<
  NativeMap,
  'name' | 'type' | 'keySize' | 'valueSize' | 'valueBytes' | 'maxEntries' | 'flags' | 'id'
>;

type ProgramDescription = Omit<KernelProgram, 'info'> & ProgramInfo;

interface LinkDescription {
  readonly handle: Handle;
  readonly id: number;
  readonly programId: number;
}

interface ObjectDescription {
  readonly handle: Handle;
  readonly maps: readonly MapDescription[];
  readonly programs: readonly (ProgramDescription & { readonly handle: Handle })[];
}

type BindingLoadOptions = Omit<LoadOptions, 'reuseMaps'> & {
  readonly reuseMaps: Readonly<Record<string, Handle>>;
};

/** The functions that the addon exports (agent/native/src); native.ts describes what they do. */
interface Binding {
  load(objectPath: string, options: BindingLoadOptions): ObjectDescription;
  loadAsync(objectPath: string, options: BindingLoadOptions): Promise<ObjectDescription>;
  objectClose(object: Handle): void;
  programAttachPinned(program: Handle, path: string): Promise<void>;
  programAttach(program: Handle): LinkDescription;
  programInfo(program: Handle): ProgramDescription;
  programRun(program: Handle, first: number, second: number): number;
  programPin(program: Handle, path: string): void;
  pinnedProgramInfo(path: string): ProgramDescription;
  linkPin(link: Handle, path: string): void;
  linkClose(link: Handle): void;
  openPinnedLink(path: string): LinkDescription;
  createMap(
    type: number,
    keySize: number,
    valueSize: number,
    maxEntries: number,
    flags: number,
    name: string,
  ): MapDescription;
  openPinnedMap(path: string): MapDescription;
  mapLookup(map: Handle, key: Uint8Array): Uint8Array | undefined;
  mapHolds(map: Handle, key: Uint8Array, value: Uint8Array): boolean;
  mapUpdate(map: Handle, key: Uint8Array, value: Uint8Array, flags: number): void;
  mapDelete(map: Handle, key: Uint8Array): boolean;
  mapEntries(map: Handle): Promise<MapEntries>;
  mapUpdateMany(map: Handle, keys: Uint8Array, values: Uint8Array, count: number): Promise<number>;
  mapDeleteMany(map: Handle, keys: Uint8Array, count: number): Promise<number>;
  mapLookupMany(map: Handle, keys: Uint8Array, count: number): Promise<Uint8Array>;
  mapMmap(map: Handle): ArrayBuffer;
  mapMemoryBytes(map: Handle): number;
  mapPin(map: Handle, path: string): void;
  mapClose(map: Handle): void;
  startReader(
    maps: readonly Handle[],
    receiver: (buffer: number, data: Uint8Array, offsets: Uint32Array) => void,
    maxBatch: number,
  ): Handle;
  batchTaken(buffers: Handle): void;
  stopReader(buffers: Handle): Promise<void>;
  cgroupId(path: string): bigint;
  filesystemMagic(path: string): number;
  isMountPoint(path: string): boolean;
  tryLock(path: string): Handle | undefined;
  lockRelease(lock: Handle): void;
  executeItself(commandName: string): Promise<void>;
  mountBpfFs(path: string): void;
  raiseMemlockLimit(): void;
  trimHeap(): void;
  hasKernelBtf(): boolean;
  kernelHasFunction(name: string): boolean;
  possibleCpus(): number;
  waitForReaders(): Promise<void>;
}

const mapHandles = new WeakMap<NativeMap, Handle>();

/** Throws if the addon is missing or was built for another platform. */
export function loadNative(
  path = process.env['RUNTIME_ENFORCER_NATIVE'] ?? fileURLToPath(BUILT_ADDON),
): Native {
  const require = createRequire(import.meta.url);
  let binding: Binding;
  try {
    binding = require(path) as Binding;
  } catch (error) {
    const reason = describeError(error).split('\n', 1).join('');
    throw new Error(
      `cannot load the addon ${path}: ${reason}; build it with make -C agent/native, ` +
        'or set RUNTIME_ENFORCER_NATIVE to its path (it needs libbpf.so.1, package libbpf1)',
      { cause: error },
    );
  }
  return bindNative(binding);
}

function handleOfMap(map: NativeMap): Handle {
  const handle = mapHandles.get(map);
  if (handle === undefined) throw new TypeError('expected a map that the addon created');
  return handle;
}

function bindNative(binding: Binding): Native {
  return {
    load: (objectPath, options) => toObject(binding, binding.load(objectPath, withMapHandles(options))),
    loadAsync: async (objectPath, options) =>
      toObject(binding, await binding.loadAsync(objectPath, withMapHandles(options))),
    createMap: ({ name, type, keySize, valueSize, maxEntries, flags = 0 }) =>
      toMap(binding, binding.createMap(type, keySize, valueSize, maxEntries, flags, name)),
    openPinnedMap: (path) => toMap(binding, binding.openPinnedMap(path)),
    openPinnedLink: (path) => toLink(binding, binding.openPinnedLink(path)),
    pinnedProgram: (path) =>
      toKernelProgram(binding.pinnedProgramInfo(path), () => binding.pinnedProgramInfo(path)),
    startReader: (buffers, onBatch, { maxBatch }) => {
      const handle = binding.startReader(
        buffers.map(handleOfMap),
        (buffer, data, offsets) => {
          setImmediate(() => binding.batchTaken(handle));
          onBatch(buffer, { data, offsets });
        },
        maxBatch,
      );
      let stopped: Promise<void> | undefined;
      return { stop: () => (stopped ??= binding.stopReader(handle)) };
    },
    cgroupId: (path) => binding.cgroupId(path),
    waitForReaders: () => binding.waitForReaders(),
    isMountPoint: (path) => binding.isMountPoint(path),
    mountBpfFs: (path) => binding.mountBpfFs(path),
    filesystemType: (path) => ({ magic: binding.filesystemMagic(path) }),
    kernelHasFunction: (name) => binding.kernelHasFunction(name),
    hasKernelBtf: () => binding.hasKernelBtf(),
    possibleCpus: () => binding.possibleCpus(),
    executeItself: async (commandName) => binding.executeItself(commandName),
    trimHeap: () => binding.trimHeap(),
    raiseMemlockLimit: () => binding.raiseMemlockLimit(),
    tryLock: (path) => {
      const handle = binding.tryLock(path);
      return handle && { release: () => binding.lockRelease(handle) };
    },
  };
}

function withMapHandles(options: LoadOptions) {
  const reused = Object.entries(options.reuseMaps ?? {});
  return {
    ...options,
    reuseMaps: Object.fromEntries(reused.map(([name, map]) => [name, handleOfMap(map)])),
  };
}

function toMap(binding: Binding, { handle, ...description }: MapDescription): NativeMap {
  const map: NativeMap = {
    ...description,
    lookup: (key) => binding.mapLookup(handle, key),
    holds: (key, value) => binding.mapHolds(handle, key, value),
    update: (key, value, flags = 0) => binding.mapUpdate(handle, key, value, flags),
    delete: (key) => binding.mapDelete(handle, key),
    entries: async () => binding.mapEntries(handle),
    updateMany: async (keys, values, count) => binding.mapUpdateMany(handle, keys, values, count),
    deleteMany: async (keys, count) => binding.mapDeleteMany(handle, keys, count),
    lookupMany: async (keys, count) => binding.mapLookupMany(handle, keys, count),
    mmap: () => binding.mapMmap(handle),
    pin: (path) => binding.mapPin(handle, path),
    memoryBytes: () => binding.mapMemoryBytes(handle),
    close: () => binding.mapClose(handle),
  };
  mapHandles.set(map, handle);
  return map;
}

function toLink(binding: Binding, { handle, id, programId }: LinkDescription): NativeLink {
  return {
    id,
    programId,
    pin: (path) => binding.linkPin(handle, path),
    close: () => binding.linkClose(handle),
  };
}

function toKernelProgram(description: ProgramDescription, read: () => ProgramDescription): KernelProgram {
  const { name, id, tag, verifiedInstructions } = description;
  return { name, id, tag, verifiedInstructions, info: () => programInfo(read()) };
}

function programInfo({ runCount, runTimeNs, recursionMisses }: ProgramDescription): ProgramInfo {
  return { runCount, runTimeNs, recursionMisses };
}

function toObject(binding: Binding, description: ObjectDescription): NativeObject {
  const maps = new Map(description.maps.map((map) => [map.name, toMap(binding, map)]));
  const programs = new Map<string, NativeProgram>();
  for (const { handle, ...program } of description.programs) {
    programs.set(program.name, {
      ...toKernelProgram(program, () => binding.programInfo(handle)),
      attach: () => toLink(binding, binding.programAttach(handle)),
      attachPinned: (path) => binding.programAttachPinned(handle, path),
      run: (first, second) => binding.programRun(handle, first, second),
      pin: (path) => binding.programPin(handle, path),
    });
  }
  return {
    maps,
    programs,
    close: () => {
      for (const map of maps.values()) map.close();
      binding.objectClose(description.handle);
    },
  };
}
