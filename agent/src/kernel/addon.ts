// Loads the C++ addon, and wraps its handles in the objects that native.ts describes.

import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { describeError } from '@runtime-enforcer/api/base/errors';
import type {
  KernelProgram,
  LoadOptions,
  MapDefinition,
  MapEntries,
  Native,
  NativeLink,
  NativeMap,
  NativeObject,
  NativeProgram,
  ProgramInfo,
} from './native.ts';

const BUILT_ADDON = new URL('../../native/build/enforcer_native.node', import.meta.url);

/** An opaque reference to a C++ object. The addon checks the object's type on every use. */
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

type AddonLoadOptions = Omit<LoadOptions, 'reuseMaps'> & {
  readonly reuseMaps: Readonly<Record<string, Handle>>;
};

/** The functions that the addon exports (agent/native/src); native.ts describes what they do. */
interface Addon {
  load(objectPath: string, options: AddonLoadOptions): ObjectDescription;
  loadAsync(objectPath: string, options: AddonLoadOptions): Promise<ObjectDescription>;
  readMapDefinitions(objectPath: string, options: AddonLoadOptions): MapDefinition[];
  objectClose(object: Handle): void;
  programAttachPinned(program: Handle, path: string, cookie?: number): Promise<void>;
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

/** Loads the C++ addon. Throws if the addon is missing or was built for another platform. */
export function loadNative(
  path = process.env['RUNTIME_ENFORCER_NATIVE'] ?? fileURLToPath(BUILT_ADDON),
): Native {
  const require = createRequire(import.meta.url);
  let addon: Addon;
  try {
    addon = require(path) as Addon;
  } catch (error) {
    const reason = describeError(error).split('\n', 1).join('');
    throw new Error(
      `cannot load the addon ${path}: ${reason}; build it with make -C agent/native, ` +
        'or set RUNTIME_ENFORCER_NATIVE to its path (it needs libbpf.so.1, package libbpf1)',
      { cause: error },
    );
  }
  return bindNative(addon);
}

function handleOfMap(map: NativeMap): Handle {
  const handle = mapHandles.get(map);
  if (handle === undefined) throw new TypeError('expected a map that the addon created');
  return handle;
}

function bindNative(addon: Addon): Native {
  return {
    load: (objectPath, options) => toObject(addon, addon.load(objectPath, withMapHandles(options))),
    loadAsync: async (objectPath, options) =>
      toObject(addon, await addon.loadAsync(objectPath, withMapHandles(options))),
    readMapDefinitions: (objectPath, options) =>
      addon.readMapDefinitions(objectPath, withMapHandles(options)),
    createMap: ({ name, type, keySize, valueSize, maxEntries, flags = 0 }) =>
      toMap(addon, addon.createMap(type, keySize, valueSize, maxEntries, flags, name)),
    openPinnedMap: (path) => toMap(addon, addon.openPinnedMap(path)),
    openPinnedLink: (path) => toLink(addon, addon.openPinnedLink(path)),
    pinnedProgram: (path) =>
      toKernelProgram(addon.pinnedProgramInfo(path), () => addon.pinnedProgramInfo(path)),
    startReader: (buffers, onBatch, { maxBatch }) => {
      let handling: unknown;
      const handle = addon.startReader(
        buffers.map(handleOfMap),
        (buffer, data, offsets) => {
          setImmediate(() => void Promise.resolve(handling).then(() => addon.batchTaken(handle)));
          handling = onBatch(buffer, { data, offsets });
        },
        maxBatch,
      );
      let stopped: Promise<void> | undefined;
      const stop = async (): Promise<void> => {
        await addon.stopReader(handle);
        await handling;
      };
      return { stop: () => (stopped ??= stop()) };
    },
    cgroupId: (path) => addon.cgroupId(path),
    waitForReaders: () => addon.waitForReaders(),
    isMountPoint: (path) => addon.isMountPoint(path),
    mountBpfFs: (path) => addon.mountBpfFs(path),
    filesystemType: (path) => ({ magic: addon.filesystemMagic(path) }),
    kernelHasFunction: (name) => addon.kernelHasFunction(name),
    hasKernelBtf: () => addon.hasKernelBtf(),
    possibleCpus: () => addon.possibleCpus(),
    executeItself: async (commandName) => addon.executeItself(commandName),
    trimHeap: () => addon.trimHeap(),
    raiseMemlockLimit: () => addon.raiseMemlockLimit(),
    tryLock: (path) => {
      const handle = addon.tryLock(path);
      return handle && { release: () => addon.lockRelease(handle) };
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

function closedBy(close: () => void) {
  return { close, [Symbol.dispose]: close };
}

function toMap(addon: Addon, { handle, ...description }: MapDescription): NativeMap {
  const map: NativeMap = {
    ...description,
    lookup: (key) => addon.mapLookup(handle, key),
    holds: (key, value) => addon.mapHolds(handle, key, value),
    update: (key, value, flags = 0) => addon.mapUpdate(handle, key, value, flags),
    delete: (key) => addon.mapDelete(handle, key),
    entries: async () => addon.mapEntries(handle),
    updateMany: async (keys, values, count) => addon.mapUpdateMany(handle, keys, values, count),
    deleteMany: async (keys, count) => addon.mapDeleteMany(handle, keys, count),
    lookupMany: async (keys, count) => addon.mapLookupMany(handle, keys, count),
    mmap: () => addon.mapMmap(handle),
    pin: (path) => addon.mapPin(handle, path),
    memoryBytes: () => addon.mapMemoryBytes(handle),
    ...closedBy(() => addon.mapClose(handle)),
  };
  mapHandles.set(map, handle);
  return map;
}

function toLink(addon: Addon, { handle, id, programId }: LinkDescription): NativeLink {
  return {
    id,
    programId,
    pin: (path) => addon.linkPin(handle, path),
    ...closedBy(() => addon.linkClose(handle)),
  };
}

function toKernelProgram(description: ProgramDescription, read: () => ProgramDescription): KernelProgram {
  const { name, id, tag, verifiedInstructions } = description;
  return { name, id, tag, verifiedInstructions, info: () => programInfo(read()) };
}

function programInfo({ runCount, runTimeNs, recursionMisses }: ProgramDescription): ProgramInfo {
  return { runCount, runTimeNs, recursionMisses };
}

function toObject(addon: Addon, description: ObjectDescription): NativeObject {
  const maps = new Map(description.maps.map((map) => [map.name, toMap(addon, map)]));
  const programs = new Map<string, NativeProgram>();
  for (const { handle, ...program } of description.programs) {
    programs.set(program.name, {
      ...toKernelProgram(program, () => addon.programInfo(handle)),
      attach: () => toLink(addon, addon.programAttach(handle)),
      attachPinned: (path, cookie) => addon.programAttachPinned(handle, path, cookie),
      run: (first, second) => addon.programRun(handle, first, second),
      pin: (path) => addon.programPin(handle, path),
    });
  }
  return {
    maps,
    programs,
    ...closedBy(() => {
      for (const map of maps.values()) map.close();
      addon.objectClose(description.handle);
    }),
  };
}
