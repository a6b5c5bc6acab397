import { pairsOf, readU32, readU64, u32, u64 } from '../kernel/bytes.ts';
import type { CountFailure } from '../kernel/failures.ts';
import { CONTAINER_COUNTERS_LAYOUT, SCRATCHES_PER_CONTAINER } from '../kernel/gen/abi.ts';
import type { GracePeriod } from '../kernel/grace-period.ts';
import type { KernelMaps } from '../kernel/maps.ts';
import type { NativeMap } from '../kernel/native.ts';
import type { ProcessProbe } from '../kernel/load/process-probe.ts';
import { readSlots, encodeSlot, readSlot, REFUSED_POLICY_ID, slotsOf } from './slot-entry.ts';
import type { Slot, SlotContent, SlotIdentity } from './slot-entry.ts';

/** Slots reserved for refused containers, which must be denied even on a full node. */
const REFUSED_SLOTS_MAX = 64;
const REFUSED_SHARE = 16;

export class SlotsExhaustedError extends Error {
  override readonly name = 'SlotsExhaustedError';

  constructor(capacity: number) {
    super(`all ${capacity} container slots of this node are taken; move some pods to another node`);
  }
}

type MapEntry = Readonly<{ map: NativeMap; key: Uint8Array; value: Uint8Array }>;

/** Manages the containers' entries in the BPF maps. */
export interface ContainerSlots {
  /** Reads the slots of the previous agent. The caller releases those that no container claims. */
  adopt(): Promise<readonly Slot[]>;
  /**
   * Binds a cgroup, atomically replacing any previous slot, which the caller then releases. Throws a {@link
   * SlotsExhaustedError}, a NativeError, or an Error if neither cgroup nor mount namespace is known.
   */
  bind(content: SlotContent): Slot;
  /**
   * Removes the entries that still point to the slot. After a grace period it calls `onReleased` and resolves. Throws a
   * NativeError at once if the slot may still be in force; {@link finishReleases} then tries again.
   */
  release(slot: Slot, onReleased?: () => void): Promise<void>;
  /** Repeats the releases that have failed, of one cgroup or of all. Throws like {@link release}. */
  finishReleases(cgroupId?: bigint): Promise<void>;
  /** Resolves when the releases in progress have ended. Call before closing the maps. */
  settled(): Promise<void>;
  /** Whether the slot's map entries are unchanged. */
  holds(slot: Slot): boolean;
  /** Removes entries that belong to no slot in use, and returns their number. */
  removeStrays(): Promise<number>;
  /** Slots for containers that are not refused. Each policy of a container takes one. */
  readonly free: number;
  readonly capacity: number;
}

export function createContainerSlots(parts: {
  readonly maps: KernelMaps;
  /** Without it, mount namespaces are compared by their inode numbers. */
  readonly probe?: Pick<ProcessProbe, 'namespaceSerial' | 'rootDevice' | 'mountFacts'>;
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
  const unreleased = new Map<Slot, () => void>();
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

  const isOwnNamespace = (namespace: number): boolean => namespace !== 0 && namespace !== hostMountNamespace;
  const freeSlots = (): number => Math.max(0, capacity - 1 - reserved - taken.size);

  /** The entries that lead the program to a slot. That of the mount namespace is written first. */
  const indexesOf = ({ slot, cgroupId, mountNamespace }: Slot): readonly MapEntry[] => [
    ...(isOwnNamespace(mountNamespace)
      ? [{ map: maps.mountNamespaces, key: u32(mountNamespace), value: u32(slot) }]
      : []),
    ...(cgroupId === 0n ? [] : [{ map: maps.cgroups, key: u64(cgroupId), value: u32(slot) }]),
  ];

  /** The entries by which the program finds and checks a container. */
  const entriesOf = (slot: Slot): readonly MapEntry[] => [
    ...encodeSlot(slot).flatMap(({ key, container, extension }) => [
      { map: maps.containers, key, value: container },
      { map: maps.containerExtensions, key, value: extension },
    ]),
    ...indexesOf(slot).slice(-1),
  ];

  return {
    capacity: capacity - 1 - reserved,
    get free() {
      return freeSlots();
    },
    async adopt() {
      const [contents, cgroups, namespaces] = await Promise.all([
        maps.containers.entries(),
        maps.cgroups.entries(),
        maps.mountNamespaces.entries(),
      ]);
      const slots = readSlots(contents, maps);
      for (const { slot, generation } of slots.values()) generations.set(slot, generation);
      const adopted = new Map<number, Slot>();
      for (const [key, value] of pairsOf(namespaces)) {
        const found = slots.get(readU32(value));
        if (found?.policyId !== REFUSED_POLICY_ID || found.cgroupId !== 0n) continue;
        if (found.mountNamespace === readU32(key)) adopted.set(found.slot, found);
      }
      for (const [key, value] of pairsOf(cgroups)) {
        const found = slots.get(readU32(value));
        const slot = found && { ...found, cgroupId: readU64(key) };
        if (slot !== undefined) adopted.set(slot.slot, { ...slot, ...identify(slot) });
      }
      for (const { slot } of adopted.values().flatMap((each) => slotsOf(each))) taken.add(slot);
      // An agent killed during a bind or release leaves inconsistent maps. `cgroups` is authoritative.
      for (const slot of adopted.values()) {
        writeFurther(slot);
        write(slot, slot.cgroupId);
        for (const { map, key, value } of indexesOf(slot)) if (!map.holds(key, value)) map.update(key, value);
      }
      for (const slot of slots.values()) if (!adopted.has(slot.slot) && slot.cgroupId !== 0n) write(slot, 0n);
      const named = new Set(adopted.values().map(({ mountNamespace }) => mountNamespace));
      for (const [key] of pairsOf(namespaces)) if (!named.has(readU32(key))) maps.mountNamespaces.delete(key);
      return [...adopted.values()];
    },
    holds(slot) {
      const entries = expected.get(slot) ?? entriesOf(slot);
      expected.set(slot, entries);
      return entries.every(({ map, key, value }) => map.holds(key, value));
    },
    async removeStrays() {
      await finishReleases();
      let removed = 0;
      for (const [key, value] of pairsOf(await maps.cgroups.entries()))
        if (!taken.has(readU32(value)) && maps.cgroups.holds(key, value) && maps.cgroups.delete(key))
          removed++;
      return removed;
    },
    bind(content) {
      if (content.cgroupId === 0n && !isOwnNamespace(content.mountNamespace))
        throw new Error('neither the cgroup nor the mount namespace of the container is known');
      const { further = [], ...first } = content;
      if (content.policyId !== REFUSED_POLICY_ID && freeSlots() <= further.length)
        throw new SlotsExhaustedError(capacity - 1 - reserved);
      const slot: Slot = {
        ...first,
        ...identify(content),
        ...allocate(content.cgroupId),
        ...(further.length > 0 && { further: further.map((policy) => ({ ...policy, ...allocate(0n) })) }),
      };
      const previous: MapEntry[] = [];
      try {
        for (const each of slotsOf(slot))
          maps.containerCounters.update(u32(each.slot), new Uint8Array(CONTAINER_COUNTERS_LAYOUT.size));
        writeFurther(slot);
        // Write the cgroup id last: the program uses the slot as soon as the id matches.
        write(slot, 0n);
        for (const { map, key, value } of indexesOf(slot)) {
          const replaced = map.lookup(key);
          map.update(key, value);
          if (replaced !== undefined) previous.push({ map, key, value: replaced });
        }
        write(slot, content.cgroupId);
      } catch (error) {
        unreleased.set(slot, () => undefined);
        for (const { map, key, value } of previous) map.update(key, value);
        void finishReleases(slot.cgroupId);
        throw error;
      }
      return slot;
    },
    release(slot, onReleased = () => undefined) {
      unreleased.set(slot, onReleased);
      return finishReleases(slot.cgroupId);
    },
    finishReleases,
    async settled() {
      await Promise.allSettled(releasing);
    },
  };

  function finishReleases(cgroupId?: bigint): Promise<void> {
    const started: Promise<void>[] = [];
    for (const [slot, onReleased] of unreleased) {
      if (cgroupId !== undefined && slot.cgroupId !== cgroupId) continue;
      // Keep the other fields for programs that have already found the slot.
      write(slot, 0n);
      for (const { map, key, value } of indexesOf(slot)) if (map.holds(key, value)) map.delete(key);
      unreleased.delete(slot);
      const retryLater = (): void => {
        parts.countFailure('container_unbind');
        unreleased.set(slot, onReleased);
      };
      const released = free(slot)
        .then(onReleased, retryLater)
        .finally(() => releasing.delete(released));
      releasing.add(released);
      started.push(released);
    }
    return Promise.all(started).then(() => undefined);
  }

  async function free(slot: Slot): Promise<void> {
    await grace.passed();
    for (let i = 0; i < SCRATCHES_PER_CONTAINER; i++) {
      const id = slot.slot * SCRATCHES_PER_CONTAINER + i;
      // A second buffer has the complement of the first one's id.
      for (const each of [id, ~id >>> 0]) maps.spareScratches.delete(u32(each));
    }
    // A container that was bound again keeps its marks.
    const namespace = u32(slot.mountNamespace);
    if (maps.mountNamespaces.lookup(namespace) === undefined) maps.enteringMarks.delete(namespace);
    for (const each of slotsOf(slot)) taken.delete(each.slot);
  }

  /** A bound container keeps what is known: its first process may have changed its mount namespace or its root since. */
  function identify({ cgroupId, initPid, mountNamespace }: SlotContent): SlotIdentity {
    const number = maps.cgroups.lookup(u64(cgroupId));
    const bound = number && readSlot(maps, readU32(number));
    const isSame = bound?.mountNamespace === mountNamespace && bound.initPid === initPid;
    const { namespaceSerial = 0, rootDevice = 0, writableMounts, hasFixedDirectories } = isSame ? bound : {};
    const known = { namespaceSerial, rootDevice, ...(hasFixedDirectories && { hasFixedDirectories }) };
    if (writableMounts !== undefined) return { ...known, writableMounts };
    const device = rootDevice || (parts.probe?.rootDevice(initPid) ?? 0);
    const mounts = device === 0 ? undefined : parts.probe?.mountFacts(initPid, device);
    // Read last, to show that the process was still in the container's namespace.
    const current = parts.probe?.namespaceSerial(initPid, mountNamespace) ?? 0;
    if (current === 0 || (namespaceSerial !== 0 && namespaceSerial !== current)) return known;
    return { namespaceSerial: current, rootDevice: device, ...mounts };
  }
}
