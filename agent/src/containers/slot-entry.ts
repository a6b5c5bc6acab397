import { readU32, u32, usedIndexes, viewOf } from '../kernel/bytes.ts';
import {
  CONTAINER_DEVICE_SHIFT,
  CONTAINER_EXTENSION_LAYOUT,
  CONTAINER_LAYOUT,
  ContainerFlag,
  POLICIES_PER_CONTAINER,
  WRITABLE_MOUNTS_MAX,
} from '../kernel/gen/abi.ts';
import type { KernelMaps } from '../kernel/maps.ts';
import type { MapEntries } from '../kernel/native.ts';

/** Policy id of refused containers. It is outside the `policies` map, so the program denies every exec. */
export const REFUSED_POLICY_ID = 0xffff_ffff;

/** One policy of a container. */
export interface SlotPolicy {
  /** 0: no policy. */
  readonly policyId: number;
  /** Its pod asks for monitor mode. */
  readonly canary?: boolean;
  /** The policy is the default of its namespace. */
  readonly byDefault?: boolean;
  /** The policy applies to all pods, and is the namespace's own or the copy of a cluster policy. */
  readonly allPods?: 'namespace' | 'cluster';
}

export interface SlotContent extends SlotPolicy {
  /** 0: not known. Then the container is found by its mount namespace only. */
  readonly cgroupId: bigint;
  /** Inode number; 0: not known, then it is not compared. */
  readonly mountNamespace: number;
  readonly learn: boolean;
  /** Learning records the arguments of `PROGRAM -c TEXT`. */
  readonly learnCommands?: boolean;
  /** First process in the host's pid namespace; 0: not known. */
  readonly initPid: number;
  /** The policies that apply in addition. At most two. */
  readonly further?: readonly SlotPolicy[];
}

/** What the agent reads about a container's first process when it binds it. */
export interface SlotIdentity {
  /** Identifies the mount namespace also after its inode number is reused; 0: not known. */
  readonly namespaceSerial: number;
  /** The device of its root file system; 0: not known, or no overlay. */
  readonly rootDevice: number;
  /** See `findWritableMounts`. Absent: no volume counts as read-only. */
  readonly writableMounts?: readonly number[];
}

/** Records and counters name a policy of a container by these numbers. */
export interface PolicySlot extends SlotPolicy {
  readonly slot: number;
  readonly generation: number;
}

/** A container's entries in the `containers` and `container_extensions` maps. */
export interface Slot extends SlotContent, SlotIdentity, PolicySlot {
  readonly further?: readonly PolicySlot[];
}

interface EncodedSlot {
  readonly key: Uint8Array;
  readonly container: Uint8Array;
  readonly extension: Uint8Array;
}

type SlotMaps = Pick<KernelMaps, 'containers' | 'containerExtensions'>;

const { offsets: OFFSETS, size: SIZE } = CONTAINER_LAYOUT;
const EXTENSION = CONTAINER_EXTENSION_LAYOUT.offsets;

/** The slot of each policy of a container. */
export function slotsOf(slot: Slot): readonly PolicySlot[] {
  return [slot, ...(slot.further ?? [])];
}

/** The map entries of each policy of a container. */
export function encodeSlot(slot: Slot): readonly [EncodedSlot, ...EncodedSlot[]] {
  const { further = [], mountNamespace, initPid, namespaceSerial, rootDevice } = slot;
  const copy = { cgroupId: 0n, learn: false, mountNamespace, initPid, namespaceSerial, rootDevice };
  return [
    encodeOne(slot, further[0]),
    ...further.map((policy, index) => encodeOne({ ...copy, ...policy }, further[index + 1])),
  ];
}

function encodeOne(slot: Slot, next: PolicySlot | undefined): EncodedSlot {
  const container = Buffer.alloc(SIZE);
  container.writeBigUInt64LE(slot.cgroupId, OFFSETS.cgroup);
  container.writeUInt32LE(slot.mountNamespace, OFFSETS.mount_namespace);
  container.writeUInt32LE(slot.policyId, OFFSETS.policy);
  container.writeInt32LE(flagsOf(slot) | (next ? ContainerFlag.CONTAINER_HAS_NEXT : 0), OFFSETS.flags);
  container.writeUInt32LE(slot.generation, OFFSETS.generation);
  container.writeUInt32LE(slot.initPid, OFFSETS.init_pid);
  container.writeUInt32LE(slot.namespaceSerial, OFFSETS.namespace_serial);
  const extension = Buffer.alloc(CONTAINER_EXTENSION_LAYOUT.size);
  extension.writeUInt32LE(next?.slot ?? 0, EXTENSION.next_slot);
  for (const [index, id] of (slot.writableMounts ?? []).entries())
    extension.writeUInt32LE(id, EXTENSION.writable_mounts + index * 4);
  return { key: u32(slot.slot), container, extension };
}

/** An overlay's device has the major number 0 and a minor number of 20 bits. */
function flagsOf(slot: Slot): number {
  const { policyId, learn, learnCommands, canary, byDefault, allPods, writableMounts, rootDevice } = slot;
  if (policyId === REFUSED_POLICY_ID) return ContainerFlag.CONTAINER_REFUSED;
  return (
    (learn ? ContainerFlag.CONTAINER_LEARN : 0) |
    (learnCommands ? ContainerFlag.CONTAINER_LEARN_COMMANDS : 0) |
    (canary ? ContainerFlag.CONTAINER_CANARY : 0) |
    (byDefault ? ContainerFlag.CONTAINER_BY_DEFAULT : 0) |
    (allPods === 'namespace' ? ContainerFlag.CONTAINER_BY_NAMESPACE : 0) |
    (allPods === 'cluster' ? ContainerFlag.CONTAINER_BY_CLUSTER : 0) |
    (writableMounts ? ContainerFlag.CONTAINER_MOUNTS_CHECKED : 0) |
    (rootDevice << CONTAINER_DEVICE_SHIFT)
  );
}

export function readSlot(maps: SlotMaps, number: number): Slot | undefined {
  const value = maps.containers.lookup(u32(number));
  return value && decodeSlot(maps, viewOf(value), 0, number);
}

/** Decodes the entries of the `containers` map that were ever written, by slot number. */
export function decodeSlots({ keys, values }: MapEntries, maps: SlotMaps): ReadonlyMap<number, Slot> {
  const contents = viewOf(values);
  const slots = new Map<number, Slot>();
  for (const i of usedIndexes(values, SIZE)) {
    const number = readU32(keys, i * 4);
    slots.set(number, decodeSlot(maps, contents, i * SIZE, number));
  }
  return slots;
}

function decodeSlot(maps: SlotMaps, view: DataView, at: number, slot: number): Slot {
  const flags = view.getUint32(at + OFFSETS.flags, true);
  const further = readFurther(maps, slot, flags);
  const hasMounts = (flags & ContainerFlag.CONTAINER_MOUNTS_CHECKED) !== 0;
  return {
    ...decodePolicy(view, at, slot),
    cgroupId: view.getBigUint64(at + OFFSETS.cgroup, true),
    mountNamespace: view.getUint32(at + OFFSETS.mount_namespace, true),
    learn: (flags & ContainerFlag.CONTAINER_LEARN) !== 0,
    ...((flags & ContainerFlag.CONTAINER_LEARN_COMMANDS) !== 0 && { learnCommands: true }),
    rootDevice: flags >>> CONTAINER_DEVICE_SHIFT,
    initPid: view.getUint32(at + OFFSETS.init_pid, true),
    namespaceSerial: view.getUint32(at + OFFSETS.namespace_serial, true),
    ...(further.length > 0 && { further }),
    ...(hasMounts && { writableMounts: readExtension(maps, slot).writableMounts }),
  };
}

function decodePolicy(view: DataView, at: number, slot: number): PolicySlot {
  const flags = view.getUint32(at + OFFSETS.flags, true);
  return {
    slot,
    generation: view.getUint32(at + OFFSETS.generation, true),
    policyId: view.getUint32(at + OFFSETS.policy, true),
    ...((flags & ContainerFlag.CONTAINER_CANARY) !== 0 && { canary: true }),
    ...((flags & ContainerFlag.CONTAINER_BY_DEFAULT) !== 0 && { byDefault: true }),
    ...((flags & ContainerFlag.CONTAINER_BY_NAMESPACE) !== 0 && { allPods: 'namespace' }),
    ...((flags & ContainerFlag.CONTAINER_BY_CLUSTER) !== 0 && { allPods: 'cluster' }),
  };
}

/** Follows the links as the program does. */
function readFurther(maps: SlotMaps, first: number, firstFlags: number): readonly PolicySlot[] {
  const further: PolicySlot[] = [];
  let [slot, flags] = [first, firstFlags];
  while ((flags & ContainerFlag.CONTAINER_HAS_NEXT) !== 0 && further.length < POLICIES_PER_CONTAINER - 1) {
    slot = readExtension(maps, slot).next;
    const value = maps.containers.lookup(u32(slot)) ?? new Uint8Array(SIZE);
    further.push(decodePolicy(viewOf(value), 0, slot));
    flags = readU32(value, OFFSETS.flags);
  }
  return further;
}

function readExtension(maps: SlotMaps, slot: number): { next: number; writableMounts: readonly number[] } {
  const value = maps.containerExtensions.lookup(u32(slot)) ?? new Uint8Array(CONTAINER_EXTENSION_LAYOUT.size);
  const ids = Array.from({ length: WRITABLE_MOUNTS_MAX }, (_, index) =>
    readU32(value, EXTENSION.writable_mounts + index * 4),
  );
  return { next: readU32(value, EXTENSION.next_slot), writableMounts: ids.filter((id) => id !== 0) };
}
