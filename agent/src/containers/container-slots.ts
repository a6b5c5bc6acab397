import { pairsOf, readU32, readU64, u32, u64, viewOf } from '../kernel/bytes.ts';
import type { CountFailure } from '../kernel/failures.ts';
import {
  CONTAINER_COUNTERS_LAYOUT,
  CONTAINER_LAYOUT,
  ContainerFlag,
  SCRATCHES_PER_CONTAINER,
  CONTAINER_DEVICE_SHIFT,
} from '../kernel/gen/abi.ts';
import type { GracePeriod } from '../kernel/grace-period.ts';
import type { KernelMaps } from '../kernel/maps.ts';
import type { MapEntries } from '../kernel/native.ts';
import type { ProcessProbe } from '../kernel/load/process-probe.ts';

/** Policy id of refused containers. It is outside the `policies` map, so the program denies every exec. */
export const REFUSED_POLICY_ID = 0xffff_ffff;

/** Slots reserved for refused containers, which must be denied even on a full node. */
const REFUSED_SLOTS_MAX = 64;
const REFUSED_SHARE = 16;

export interface SlotContent {
  /** 0: not known. Then the container is found by its mount namespace only. */
  readonly cgroupId: bigint;
  /** Inode number; 0: not known, then it is not compared. */
  readonly mountNamespace: number;
  /** 0: no policy. */
  readonly policyId: number;
  readonly learn: boolean;
  /** Its pod asks for monitor mode. */
  readonly canary?: boolean;
  /** Its policy is the default of its namespace. */
  readonly byDefault?: boolean;
  /** First process in the host's pid namespace; 0: not known. */
  readonly initPid: number;
}

/** A container's entry in the `containers` map. */
export interface Slot extends SlotContent {
  readonly slot: number;
  readonly generation: number;
  /** Identifies the mount namespace also after its inode number is reused; 0: not known. */
  readonly namespaceSerial: number;
  /** The device of its root file system; 0: not known, or no overlay. */
  readonly rootDevice: number;
}

export class SlotsExhaustedError extends Error {
  override readonly name = 'SlotsExhaustedError';

  constructor(capacity: number) {
    super(`all ${capacity} container slots of this node are taken; move some pods to another node`);
  }
}

/** Manages the containers' entries in the BPF maps. */
export interface ContainerSlots {
  /** Reads the slots of the previous agent. The caller releases those that no container claims. */
  adopt(): Promise<readonly Slot[]>;
  /**
   * Binds a cgroup, atomically replacing any previous slot, which the caller then releases. Throws a {@link
   * SlotsExhaustedError}, a NativeError, or an Error if neither cgroup nor mount namespace is known.
   */
  bind(content: SlotContent): Slot;
  /** Removes the entries that still point to the slot. Resolves after a grace period. */
  release(slot: Slot): Promise<void>;
  /** Resolves when the releases in progress have ended. Call before closing the maps. */
  settled(): Promise<void>;
  /** Whether the slot's map entries are unchanged. */
  holds(slot: Slot): boolean;
  /** Removes entries that belong to no slot in use, and returns their number. */
  removeStrays(): Promise<number>;
  /** Slots for containers that are not refused. */
  readonly free: number;
}

const { offsets: OFFSETS, size: SIZE } = CONTAINER_LAYOUT;

export function createContainerSlots(parts: {
  readonly maps: Pick<
    KernelMaps,
    'containers' | 'containerCounters' | 'cgroups' | 'mountNamespaces' | 'spareScratches'
  >;
  /** Without it, mount namespaces are compared by their inode numbers. */
  readonly probe?: Pick<ProcessProbe, 'namespaceSerial' | 'rootDevice'>;
  readonly grace: GracePeriod;
  readonly hostMountNamespace: number;
  readonly countFailure: CountFailure;
}): ContainerSlots {
  const { maps, grace, hostMountNamespace } = parts;
  const capacity = maps.containers.maxEntries;
  const reserved = Math.min(REFUSED_SLOTS_MAX, Math.floor(capacity / REFUSED_SHARE));
  const taken = new Set<number>();
  const generations = new Map<number, number>();
  const releasing = new Set<Promise<void>>();
  let last = 0;

  /** The program tries the slot of the id's low bits first (bpf/cgroup.h); slot 0 stands for none. */
  const allocate = ({ cgroupId, policyId }: SlotContent): number => {
    if (policyId !== REFUSED_POLICY_ID && freeSlots() === 0)
      throw new SlotsExhaustedError(capacity - 1 - reserved);
    const likely = Number(cgroupId & BigInt(capacity - 1));
    if (likely !== 0 && !taken.has(likely)) return likely;
    for (let tried = 1; tried < capacity; tried++) {
      last = last >= capacity - 1 ? 1 : last + 1;
      if (!taken.has(last)) return last;
    }
    throw new SlotsExhaustedError(capacity - 1);
  };

  const contentOf = (slot: Slot, cgroupId: bigint): Uint8Array => {
    const view = new DataView(new ArrayBuffer(SIZE));
    view.setBigUint64(OFFSETS.cgroup, cgroupId, true);
    view.setUint32(OFFSETS.mount_namespace, slot.mountNamespace, true);
    view.setUint32(OFFSETS.policy, slot.policyId, true);
    view.setUint32(OFFSETS.flags, flagsOf(slot), true);
    view.setUint32(OFFSETS.generation, slot.generation, true);
    view.setUint32(OFFSETS.init_pid, slot.initPid, true);
    view.setUint32(OFFSETS.namespace_serial, slot.namespaceSerial, true);
    return new Uint8Array(view.buffer);
  };
  const write = (slot: Slot, cgroupId: bigint): void =>
    maps.containers.update(u32(slot.slot), contentOf(slot, cgroupId));

  const pointsTo = (map: KernelMaps['cgroups'], key: Uint8Array, slot: number): boolean => {
    const value = map.lookup(key);
    return value !== undefined && readU32(value) === slot;
  };

  /** An agent killed during a bind or release leaves inconsistent maps. `cgroups` is authoritative. */
  const repair = (
    slots: ReadonlyMap<number, Slot>,
    adopted: ReadonlyMap<number, Slot>,
    namespaces: MapEntries,
  ): void => {
    const named = new Set<number>();
    for (const slot of adopted.values()) {
      named.add(slot.mountNamespace);
      write(slot, slot.cgroupId);
      if (isOwnNamespace(slot.mountNamespace)) {
        maps.mountNamespaces.update(u32(slot.mountNamespace), u32(slot.slot));
      }
    }
    for (const slot of slots.values()) {
      if (!adopted.has(slot.slot) && slot.cgroupId !== 0n) write(slot, 0n);
    }
    for (const [key] of pairsOf(namespaces)) if (!named.has(readU32(key))) maps.mountNamespaces.delete(key);
  };

  return {
    get free() {
      return freeSlots();
    },
    async adopt() {
      const [contents, bound] = await Promise.all([maps.containers.entries(), maps.cgroups.entries()]);
      const slots = decodeSlots(contents);
      for (const { slot, generation } of slots.values())
        if (generation !== 0) generations.set(slot, generation);
      const adopted = new Map<number, Slot>();
      const namespaces = await maps.mountNamespaces.entries();
      for (let i = 0; i < namespaces.count; i++) {
        const found = slots.get(readU32(namespaces.values, i * 4));
        if (found?.policyId !== REFUSED_POLICY_ID || found.cgroupId !== 0n) continue;
        if (found.mountNamespace !== readU32(namespaces.keys, i * 4)) continue;
        taken.add(found.slot);
        adopted.set(found.slot, found);
      }
      for (let i = 0; i < bound.count; i++) {
        const found = slots.get(readU32(bound.values, i * 4));
        if (found === undefined) continue;
        taken.add(found.slot);
        const slot = { ...found, cgroupId: readU64(bound.keys, i * 8) };
        adopted.set(found.slot, { ...slot, ...identify(slot) });
      }
      repair(slots, adopted, namespaces);
      return [...adopted.values()];
    },
    holds(slot) {
      const value = maps.containers.lookup(u32(slot.slot));
      return (
        value !== undefined &&
        Buffer.compare(value, contentOf(slot, slot.cgroupId)) === 0 &&
        (slot.cgroupId === 0n
          ? pointsTo(maps.mountNamespaces, u32(slot.mountNamespace), slot.slot)
          : pointsTo(maps.cgroups, u64(slot.cgroupId), slot.slot))
      );
    },
    async removeStrays() {
      let removed = 0;
      for (const [cgroup, value] of pairsOf(await maps.cgroups.entries())) {
        const number = readU32(value);
        if (taken.has(number) || !pointsTo(maps.cgroups, cgroup, number)) continue;
        maps.cgroups.delete(cgroup);
        removed++;
      }
      return removed;
    },
    bind(content) {
      const hasCgroup = content.cgroupId !== 0n;
      if (!hasCgroup && !isOwnNamespace(content.mountNamespace))
        throw new Error('neither the cgroup nor the mount namespace of the container is known');
      const number = allocate(content);
      const generation = ((generations.get(number) ?? 0) + 1) >>> 0 || 1;
      const slot: Slot = { ...content, slot: number, generation, ...identify(content) };
      const cgroup = u64(content.cgroupId);
      const namespace = isOwnNamespace(content.mountNamespace) ? u32(content.mountNamespace) : undefined;
      const before = {
        cgroup: hasCgroup ? maps.cgroups.lookup(cgroup) : undefined,
        namespace: namespace && maps.mountNamespaces.lookup(namespace),
      };
      taken.add(number);
      generations.set(number, generation);
      try {
        maps.containerCounters.update(u32(number), new Uint8Array(CONTAINER_COUNTERS_LAYOUT.size));
        // Write the cgroup id last: the program uses the slot as soon as the id matches.
        write(slot, 0n);
        if (namespace !== undefined) maps.mountNamespaces.update(namespace, u32(number));
        if (hasCgroup) maps.cgroups.update(cgroup, u32(number));
        write(slot, content.cgroupId);
      } catch (error) {
        // Restore the previous binding.
        if (before.cgroup !== undefined) maps.cgroups.update(cgroup, before.cgroup);
        if (namespace !== undefined && before.namespace !== undefined) {
          maps.mountNamespaces.update(namespace, before.namespace);
        }
        this.release(slot).catch(() => parts.countFailure('container_unbind'));
        throw error;
      }
      return slot;
    },
    release(slot) {
      const released = remove(slot).finally(() => releasing.delete(released));
      releasing.add(released);
      return released;
    },
    async settled() {
      await Promise.allSettled(releasing);
    },
  };

  async function remove(slot: Slot): Promise<void> {
    // Keep the other fields for programs that have already found the slot.
    write(slot, 0n);
    const cgroup = u64(slot.cgroupId);
    if (pointsTo(maps.cgroups, cgroup, slot.slot)) maps.cgroups.delete(cgroup);
    const namespace = u32(slot.mountNamespace);
    if (isOwnNamespace(slot.mountNamespace) && pointsTo(maps.mountNamespaces, namespace, slot.slot))
      maps.mountNamespaces.delete(namespace);
    await grace.passed();
    for (let i = 0; i < SCRATCHES_PER_CONTAINER; i++)
      maps.spareScratches.delete(u32(slot.slot * SCRATCHES_PER_CONTAINER + i));
    taken.delete(slot.slot);
  }

  /** A bound container keeps both values: its first process may have changed its mount namespace or its root since. */
  function identify({
    cgroupId,
    initPid,
    mountNamespace,
  }: SlotContent): Pick<Slot, 'namespaceSerial' | 'rootDevice'> {
    const number = maps.cgroups.lookup(u64(cgroupId));
    const value = number && maps.containers.lookup(number);
    const bound = value && decodeSlot(viewOf(value), 0, 0);
    const isSame = bound?.mountNamespace === mountNamespace && bound.initPid === initPid;
    const { namespaceSerial = 0, rootDevice = 0 } = isSame ? bound : {};
    if (rootDevice !== 0) return { namespaceSerial, rootDevice };
    const current = parts.probe?.namespaceSerial(initPid, mountNamespace) ?? 0;
    if (current === 0 || (namespaceSerial !== 0 && namespaceSerial !== current))
      return { namespaceSerial, rootDevice };
    return { namespaceSerial: current, rootDevice: parts.probe?.rootDevice(initPid) ?? 0 };
  }

  function freeSlots(): number {
    return Math.max(0, capacity - 1 - reserved - taken.size);
  }

  function isOwnNamespace(namespace: number): boolean {
    return namespace !== 0 && namespace !== hostMountNamespace;
  }
}

/** Decodes the `containers` map, by slot number. */
export function decodeSlots({ keys, values, count }: MapEntries): ReadonlyMap<number, Slot> {
  const numbers = viewOf(keys);
  const contents = viewOf(values);
  const slots = new Map<number, Slot>();
  for (let i = 0; i < count; i++) {
    const number = numbers.getUint32(i * 4, true);
    slots.set(number, decodeSlot(contents, i * SIZE, number));
  }
  return slots;
}

function decodeSlot(view: DataView, at: number, slot: number): Slot {
  const flags = view.getUint32(at + OFFSETS.flags, true);
  return {
    slot,
    generation: view.getUint32(at + OFFSETS.generation, true),
    cgroupId: view.getBigUint64(at + OFFSETS.cgroup, true),
    mountNamespace: view.getUint32(at + OFFSETS.mount_namespace, true),
    policyId: view.getUint32(at + OFFSETS.policy, true),
    learn: (flags & ContainerFlag.CONTAINER_LEARN) !== 0,
    ...((flags & ContainerFlag.CONTAINER_CANARY) !== 0 && { canary: true }),
    ...((flags & ContainerFlag.CONTAINER_BY_DEFAULT) !== 0 && { byDefault: true }),
    rootDevice: flags >>> CONTAINER_DEVICE_SHIFT,
    initPid: view.getUint32(at + OFFSETS.init_pid, true),
    namespaceSerial: view.getUint32(at + OFFSETS.namespace_serial, true),
  };
}

/** An overlay's device has the major number 0 and a minor number of 20 bits. */
function flagsOf({ learn, canary = false, byDefault = false, rootDevice, policyId }: Slot): number {
  if (policyId === REFUSED_POLICY_ID) return ContainerFlag.CONTAINER_REFUSED;
  return (
    (learn ? ContainerFlag.CONTAINER_LEARN : 0) |
    (canary ? ContainerFlag.CONTAINER_CANARY : 0) |
    (byDefault ? ContainerFlag.CONTAINER_BY_DEFAULT : 0) |
    (rootDevice << CONTAINER_DEVICE_SHIFT)
  );
}
