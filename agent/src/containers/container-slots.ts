import { pairsOf, readU32, readU64, u32, u64, viewOf } from '../kernel/bytes.ts';
import type { CountFailure } from '../kernel/failures.ts';
import { CONTAINER_COUNTERS_LAYOUT, SCRATCHES_PER_CONTAINER } from '../kernel/gen/abi.ts';
import type { GracePeriod } from '../kernel/grace-period.ts';
import type { KernelMaps } from '../kernel/maps.ts';
import type { MapEntries, NativeMap } from '../kernel/native.ts';
import type { ProcessProbe } from '../kernel/load/process-probe.ts';
import {
  decodeSlots,
  encodeSlot,
  readSlot,
  REFUSED_POLICY_ID,
  slotsOf,
  type Slot,
  type SlotContent,
  type SlotIdentity,
} from './slot-entry.ts';

/** Slots reserved for refused containers, which must be denied even on a full node. */
const REFUSED_SLOTS_MAX = 64;
const REFUSED_SHARE = 16;

export class SlotsExhaustedError extends Error {
  override readonly name = 'SlotsExhaustedError';

  constructor(capacity: number) {
    super(`all ${capacity} container slots of this node are taken; move some pods to another node`);
  }
}

interface MapEntry {
  readonly map: NativeMap;
  readonly key: Uint8Array;
  readonly value: Uint8Array;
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
  /** Slots for containers that are not refused. Each policy of a container takes one. */
  readonly free: number;
}

export function createContainerSlots(parts: {
  readonly maps: Pick<
    KernelMaps,
    | 'containers'
    | 'containerExtensions'
    | 'containerCounters'
    | 'cgroups'
    | 'mountNamespaces'
    | 'spareScratches'
  >;
  /** Without it, mount namespaces are compared by their inode numbers. */
  readonly probe?: Pick<ProcessProbe, 'namespaceSerial' | 'rootDevice' | 'writableMounts'>;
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
  /** An idle agent compares the same entries again and again. */
  const expected = new WeakMap<Slot, readonly MapEntry[]>();
  let last = 0;

  /** The program tries the slot of the id's low bits first (bpf/cgroup.h); slot 0 stands for none. */
  const findFree = (cgroupId: bigint): number => {
    const likely = Number(cgroupId & BigInt(capacity - 1));
    if (likely !== 0 && !taken.has(likely)) return likely;
    for (let tried = 1; tried < capacity; tried++) {
      last = last >= capacity - 1 ? 1 : last + 1;
      if (!taken.has(last)) return last;
    }
    throw new SlotsExhaustedError(capacity - 1);
  };
  const allocate = (cgroupId: bigint): Pick<Slot, 'slot' | 'generation'> => {
    const slot = findFree(cgroupId);
    const generation = ((generations.get(slot) ?? 0) + 1) >>> 0 || 1;
    taken.add(slot);
    generations.set(slot, generation);
    return { slot, generation };
  };

  /** Writes the first slot, which the program finds. */
  const write = (slot: Slot, cgroupId: bigint): void => {
    const [{ key, container }] = encodeSlot({ ...slot, cgroupId });
    maps.containers.update(key, container);
  };
  /** Writes everything that the first slot refers to. */
  const writeFurther = (slot: Slot): void => {
    const [first, ...further] = encodeSlot(slot);
    for (const { key, container, extension } of further) {
      maps.containerExtensions.update(key, extension);
      maps.containers.update(key, container);
    }
    maps.containerExtensions.update(first.key, first.extension);
  };

  const pointsTo = (map: KernelMaps['cgroups'], key: Uint8Array, slot: number): boolean =>
    map.holds(key, u32(slot));

  /** The entries by which the program finds and checks a container. */
  const entriesOf = (slot: Slot): readonly MapEntry[] => [
    ...encodeSlot(slot).flatMap(({ key, container, extension }) => [
      { map: maps.containers, key, value: container },
      { map: maps.containerExtensions, key, value: extension },
    ]),
    slot.cgroupId === 0n
      ? { map: maps.mountNamespaces, key: u32(slot.mountNamespace), value: u32(slot.slot) }
      : { map: maps.cgroups, key: u64(slot.cgroupId), value: u32(slot.slot) },
  ];

  /** An agent killed during a bind or release leaves inconsistent maps. `cgroups` is authoritative. */
  const repair = (
    slots: ReadonlyMap<number, Slot>,
    adopted: ReadonlyMap<number, Slot>,
    namespaces: MapEntries,
  ): void => {
    const named = new Set<number>();
    for (const slot of adopted.values()) {
      named.add(slot.mountNamespace);
      writeFurther(slot);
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
      const slots = decodeSlots(contents, maps);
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
        for (const { slot } of slotsOf(found)) taken.add(slot);
        const slot = { ...found, cgroupId: readU64(bound.keys, i * 8) };
        adopted.set(found.slot, { ...slot, ...identify(slot) });
      }
      repair(slots, adopted, namespaces);
      return [...adopted.values()];
    },
    holds(slot) {
      const entries = expected.get(slot) ?? entriesOf(slot);
      expected.set(slot, entries);
      return entries.every(({ map, key, value }) => map.holds(key, value));
    },
    async removeStrays() {
      let removed = 0;
      const { keys, values, count } = await maps.cgroups.entries();
      const numbers = viewOf(values);
      for (let i = 0; i < count; i++) {
        const number = numbers.getUint32(i * 4, true);
        if (taken.has(number)) continue;
        const cgroup = keys.subarray(i * 8, (i + 1) * 8);
        if (!pointsTo(maps.cgroups, cgroup, number)) continue;
        maps.cgroups.delete(cgroup);
        removed++;
      }
      return removed;
    },
    bind(content) {
      const hasCgroup = content.cgroupId !== 0n;
      if (!hasCgroup && !isOwnNamespace(content.mountNamespace))
        throw new Error('neither the cgroup nor the mount namespace of the container is known');
      const { further = [], ...first } = content;
      if (content.policyId !== REFUSED_POLICY_ID && freeSlots() <= further.length)
        throw new SlotsExhaustedError(capacity - 1 - reserved);
      const identity = identify(content);
      const cgroup = u64(content.cgroupId);
      const namespace = isOwnNamespace(content.mountNamespace) ? u32(content.mountNamespace) : undefined;
      const before = {
        cgroup: hasCgroup ? maps.cgroups.lookup(cgroup) : undefined,
        namespace: namespace && maps.mountNamespaces.lookup(namespace),
      };
      const slot: Slot = {
        ...first,
        ...identity,
        ...allocate(content.cgroupId),
        ...(further.length > 0 && { further: further.map((policy) => ({ ...policy, ...allocate(0n) })) }),
      };
      try {
        for (const each of slotsOf(slot))
          maps.containerCounters.update(u32(each.slot), new Uint8Array(CONTAINER_COUNTERS_LAYOUT.size));
        writeFurther(slot);
        // Write the cgroup id last: the program uses the slot as soon as the id matches.
        write(slot, 0n);
        if (namespace !== undefined) maps.mountNamespaces.update(namespace, u32(slot.slot));
        if (hasCgroup) maps.cgroups.update(cgroup, u32(slot.slot));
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
    for (let i = 0; i < SCRATCHES_PER_CONTAINER; i++) {
      const id = slot.slot * SCRATCHES_PER_CONTAINER + i;
      // A second buffer has the complement of the first one's id.
      for (const each of [id, ~id >>> 0]) maps.spareScratches.delete(u32(each));
    }
    for (const each of slotsOf(slot)) taken.delete(each.slot);
  }

  /** A bound container keeps what is known: its first process may have changed its mount namespace or its root since. */
  function identify({ cgroupId, initPid, mountNamespace, policyId }: SlotContent): SlotIdentity {
    const number = maps.cgroups.lookup(u64(cgroupId));
    const bound = number && readSlot(maps, readU32(number));
    const isSame = bound?.mountNamespace === mountNamespace && bound.initPid === initPid;
    const { namespaceSerial = 0, rootDevice = 0, writableMounts } = isSame ? bound : {};
    if (writableMounts !== undefined) return { namespaceSerial, rootDevice, writableMounts };
    const device = rootDevice || (parts.probe?.rootDevice(initPid) ?? 0);
    const mounts = device === 0 || policyId === 0 ? undefined : parts.probe?.writableMounts(initPid);
    // Read last, to show that the process was still in the container's namespace.
    const current = parts.probe?.namespaceSerial(initPid, mountNamespace) ?? 0;
    if (current === 0 || (namespaceSerial !== 0 && namespaceSerial !== current))
      return { namespaceSerial, rootDevice };
    return { namespaceSerial: current, rootDevice: device, ...(mounts && { writableMounts: mounts }) };
  }

  function freeSlots(): number {
    return Math.max(0, capacity - 1 - reserved - taken.size);
  }

  function isOwnNamespace(namespace: number): boolean {
    return namespace !== 0 && namespace !== hostMountNamespace;
  }
}
