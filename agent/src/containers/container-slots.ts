// Allocates the slots of containers in the BPF maps, and writes them in an order in which the program never sees half
// of a slot. A released slot is used again only after a grace period, when no program can still be reading it.

import type { ContainerFacts } from '../base/bound-container.ts';
import { pairsOf, readU32, readU64, u32, u64 } from '../kernel/bytes.ts';
import type { CountFailure } from '../kernel/failures.ts';
import { CONTAINER_COUNTERS_LAYOUT, SCRATCHES_PER_CONTAINER } from '../kernel/gen/abi.ts';
import type { GracePeriod } from '../kernel/grace-period.ts';
import { encodeInitVolumes, findInitMounts } from '../kernel/init-volumes.ts';
import type { KernelMaps } from '../kernel/maps.ts';
import { readMounts } from '../kernel/mount-info.ts';
import type { MapEntries, NativeMap } from '../kernel/native.ts';
import type { ProcessProbe } from '../kernel/load/process-probe.ts';
import { readSlots, encodeSlot, readSlot, REFUSED_POLICY_ID, slotsOf } from './slot-entry.ts';
import type { Slot, WantedSlot, SlotIdentity } from './slot-entry.ts';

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

interface ContainerSlotsParts {
  readonly maps: KernelMaps;
  /** Without it, mount namespaces are compared by their inode numbers. */
  readonly probe?: Pick<ProcessProbe, 'namespaceSerial' | 'rootDevice' | 'mountFacts'>;
  readonly grace: GracePeriod;
  readonly hostMountNamespace: number;
  readonly countFailure: CountFailure;
}

export class ContainerSlots {
  /** Slots for containers that are not refused. Each policy of a container takes one. */
  readonly capacity: number;

  readonly #parts: ContainerSlotsParts;
  readonly #maps: KernelMaps;
  /** Slot 0 stands for none, so the map has one entry more than there are slots. */
  readonly #mapSize: number;
  readonly #taken = new Set<number>();
  /** The latest generation of each slot that was ever used. */
  readonly #generations = new Map<number, number>();
  /** The releases that wait for their grace period. */
  readonly #releasing = new Set<Promise<void>>();
  /** The slots whose release has not begun or has failed, each with its `onReleased`. */
  readonly #unreleased = new Map<Slot, () => void>();
  /** A cache, because an idle agent compares the same entries again and again. */
  readonly #expectedEntries = new WeakMap<Slot, readonly MapEntry[]>();
  /** Where the search for a free slot continues. */
  #lastTried = 0;

  constructor(parts: ContainerSlotsParts) {
    this.#parts = parts;
    this.#maps = parts.maps;
    this.#mapSize = parts.maps.containers.maxEntries;
    const reserved = Math.min(REFUSED_SLOTS_MAX, Math.floor(this.#mapSize / REFUSED_SHARE));
    this.capacity = this.#mapSize - 1 - reserved;
  }

  /** The part of `capacity` that is not taken. */
  get free(): number {
    return Math.max(0, this.capacity - this.#taken.size);
  }

  /** Reads the slots of the previous agent. The caller releases those that no container claims. */
  async adopt(): Promise<readonly Slot[]> {
    const maps = this.#maps;
    const [containers, cgroups, namespaces] = await Promise.all([
      maps.containers.entries(),
      maps.cgroups.entries(),
      maps.mountNamespaces.entries(),
    ]);
    const written = readSlots(containers, maps);
    for (const { slot, generation } of written.values()) this.#generations.set(slot, generation);
    const adopted = this.#findInForce(written, cgroups, namespaces);
    for (const { slot } of adopted.values().flatMap((each) => slotsOf(each))) this.#taken.add(slot);
    this.#repairMaps(written, adopted, namespaces);
    return [...adopted.values()];
  }

  /**
   * Binds a cgroup, atomically replacing any previous slot, which the caller then releases. Throws a {@link
   * SlotsExhaustedError}, a NativeError, or an Error if neither cgroup nor mount namespace is known.
   */
  bind(wanted: WantedSlot): Slot {
    if (wanted.cgroupId === 0n && !this.#isOwnNamespace(wanted.mountNamespace))
      throw new Error('neither the cgroup nor the mount namespace of the container is known');
    const { further = [], ...first } = wanted;
    if (wanted.policyId !== REFUSED_POLICY_ID && this.free <= further.length)
      throw new SlotsExhaustedError(this.capacity);
    let slot: Slot = { ...first, ...this.#identify(wanted), ...this.#allocate(wanted.cgroupId) };
    if (further.length > 0)
      slot = { ...slot, further: further.map((policy) => ({ ...policy, ...this.#allocate(0n) })) };

    const overwritten: MapEntry[] = [];
    try {
      for (const each of slotsOf(slot))
        this.#maps.containerCounters.update(u32(each.slot), new Uint8Array(CONTAINER_COUNTERS_LAYOUT.size));
      this.#writeFurther(slot);
      // Write the cgroup id last: the program uses the slot as soon as the id matches.
      this.#writeFirst(slot, 0n);
      for (const { map, key, value } of this.#indexesOf(slot)) {
        const previous = map.lookup(key);
        map.update(key, value);
        if (previous !== undefined) overwritten.push({ map, key, value: previous });
      }
      this.#writeFirst(slot, wanted.cgroupId);
    } catch (error) {
      this.#unreleased.set(slot, () => undefined);
      for (const { map, key, value } of overwritten) map.update(key, value);
      void this.finishReleases(slot.cgroupId);
      throw error;
    }
    return slot;
  }

  /**
   * Writes the container's mounts of the volumes that init containers fill. The entry belongs to its mount namespace, and
   * so stays when the container gets another slot, or when this agent knows less than the previous one. Throws a NativeError.
   */
  writeInitVolumes({
    pid,
    mountNamespace,
    podUid,
    initTimes,
  }: Pick<ContainerFacts, 'pid' | 'mountNamespace' | 'podUid' | 'initTimes'>): void {
    if (initTimes === undefined || !this.#isOwnNamespace(mountNamespace)) return;
    const mounts = findInitMounts(readMounts(pid) ?? [], podUid, initTimes);
    // Read last, to show that the process was still in the container's namespace.
    const serial = mounts.size === 0 ? 0 : (this.#parts.probe?.namespaceSerial(pid, mountNamespace) ?? 0);
    if (serial !== 0)
      this.#maps.initVolumes.update(u32(mountNamespace), encodeInitVolumes(serial, mounts, initTimes));
  }

  /**
   * Removes the entries that still point to the slot. After a grace period it calls `onReleased` and resolves. Throws a
   * NativeError at once if the slot may still be in force; {@link finishReleases} then tries again.
   */
  release(slot: Slot, onReleased: () => void = () => undefined): Promise<void> {
    this.#unreleased.set(slot, onReleased);
    return this.finishReleases(slot.cgroupId);
  }

  /** Repeats the releases that have failed, of one cgroup or of all. Throws like {@link release}. */
  finishReleases(cgroupId?: bigint): Promise<void> {
    const started: Promise<void>[] = [];
    for (const [slot, onReleased] of this.#unreleased) {
      if (cgroupId !== undefined && slot.cgroupId !== cgroupId) continue;
      // Keep the other fields for programs that have already found the slot.
      this.#writeFirst(slot, 0n);
      for (const { map, key, value } of this.#indexesOf(slot)) if (map.holds(key, value)) map.delete(key);
      this.#unreleased.delete(slot);
      const retryLater = (): void => {
        this.#parts.countFailure('container_unbind');
        this.#unreleased.set(slot, onReleased);
      };
      const released = this.#freeAfterGracePeriod(slot)
        .then(onReleased, retryLater)
        .finally(() => this.#releasing.delete(released));
      this.#releasing.add(released);
      started.push(released);
    }
    return Promise.all(started).then(() => undefined);
  }

  /** Resolves when the releases in progress have ended. Call before closing the maps. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.#releasing);
  }

  /** Whether the slot's map entries are unchanged. */
  holds(slot: Slot): boolean {
    const entries = this.#expectedEntries.get(slot) ?? this.#entriesOf(slot);
    this.#expectedEntries.set(slot, entries);
    return entries.every(({ map, key, value }) => map.holds(key, value));
  }

  /** Whether the slot is no longer in force, and has not been used again. New maps begin with the same generations. */
  isReleased(slot: Pick<Slot, 'slot' | 'generation' | 'initPid' | 'mountNamespace'>): boolean {
    const found = readSlot(this.#maps, slot.slot);
    const isSame =
      found?.generation === slot.generation &&
      found.initPid === slot.initPid &&
      found.mountNamespace === slot.mountNamespace;
    return isSame && found.cgroupId === 0n;
  }

  /** Removes entries that belong to no slot in use, and returns their number. */
  async removeStrays(): Promise<number> {
    const { cgroups } = this.#maps;
    await this.finishReleases();
    let removed = 0;
    for (const [key, value] of pairsOf(await cgroups.entries())) {
      const isStray = !this.#taken.has(readU32(value)) && cgroups.holds(key, value);
      if (isStray && cgroups.delete(key)) removed++;
    }
    return removed;
  }

  /** The slots that an index points to, by number. Only a refused container can do without a cgroup. */
  #findInForce(
    written: ReadonlyMap<number, Slot>,
    cgroups: MapEntries,
    namespaces: MapEntries,
  ): ReadonlyMap<number, Slot> {
    const inForce = new Map<number, Slot>();
    for (const [key, value] of pairsOf(namespaces)) {
      const found = written.get(readU32(value));
      if (found?.policyId !== REFUSED_POLICY_ID || found.cgroupId !== 0n) continue;
      if (found.mountNamespace === readU32(key)) inForce.set(found.slot, found);
    }
    for (const [key, value] of pairsOf(cgroups)) {
      const found = written.get(readU32(value));
      if (found === undefined) continue;
      const slot = { ...found, cgroupId: readU64(key) };
      inForce.set(slot.slot, { ...slot, ...this.#identify(slot) });
    }
    return inForce;
  }

  /** An agent that is killed during a bind or a release leaves inconsistent maps. `cgroups` is authoritative. */
  #repairMaps(
    written: ReadonlyMap<number, Slot>,
    adopted: ReadonlyMap<number, Slot>,
    namespaces: MapEntries,
  ): void {
    for (const slot of adopted.values()) {
      this.#writeFurther(slot);
      this.#writeFirst(slot, slot.cgroupId);
      for (const { map, key, value } of this.#indexesOf(slot))
        if (!map.holds(key, value)) map.update(key, value);
    }
    for (const slot of written.values())
      if (!adopted.has(slot.slot) && slot.cgroupId !== 0n) this.#writeFirst(slot, 0n);
    const usedNamespaces = new Set(adopted.values().map(({ mountNamespace }) => mountNamespace));
    for (const [key] of pairsOf(namespaces)) {
      if (usedNamespaces.has(readU32(key))) continue;
      this.#maps.mountNamespaces.delete(key);
      this.#maps.initVolumes.delete(key);
    }
  }

  #allocate(cgroupId: bigint): Pick<Slot, 'slot' | 'generation'> {
    const slot = this.#findFree(cgroupId);
    // The generation has 32 bits, and skips 0.
    const generation = ((this.#generations.get(slot) ?? 0) + 1) >>> 0 || 1;
    this.#taken.add(slot);
    this.#generations.set(slot, generation);
    return { slot, generation };
  }

  /** Prefers the slot of the cgroup id's low bits, which the program tries first (bpf/cgroup.h). */
  #findFree(cgroupId: bigint): number {
    const lastSlot = this.#mapSize - 1;
    const preferred = Number(cgroupId & BigInt(lastSlot));
    if (preferred !== 0 && !this.#taken.has(preferred)) return preferred;
    for (let tried = 0; tried < lastSlot; tried++) {
      this.#lastTried = this.#lastTried >= lastSlot ? 1 : this.#lastTried + 1;
      if (!this.#taken.has(this.#lastTried)) return this.#lastTried;
    }
    throw new SlotsExhaustedError(lastSlot);
  }

  /** Writes the first slot, which the program finds. */
  #writeFirst(slot: Slot, cgroupId: bigint): void {
    const [{ key, container }] = encodeSlot({ ...slot, cgroupId });
    this.#maps.containers.update(key, container);
  }

  /** Writes everything that the first slot refers to. */
  #writeFurther(slot: Slot): void {
    const [first, ...further] = encodeSlot(slot);
    for (const { key, container, extension } of further) {
      this.#maps.containerExtensions.update(key, extension);
      this.#maps.containers.update(key, container);
    }
    this.#maps.containerExtensions.update(first.key, first.extension);
  }

  #isOwnNamespace(mountNamespace: number): boolean {
    return mountNamespace !== 0 && mountNamespace !== this.#parts.hostMountNamespace;
  }

  /** The entries that lead the program to a slot, in the order in which they are written. */
  #indexesOf({ slot, cgroupId, mountNamespace }: Slot): readonly MapEntry[] {
    const indexes: MapEntry[] = [];
    if (this.#isOwnNamespace(mountNamespace))
      indexes.push({ map: this.#maps.mountNamespaces, key: u32(mountNamespace), value: u32(slot) });
    if (cgroupId !== 0n) indexes.push({ map: this.#maps.cgroups, key: u64(cgroupId), value: u32(slot) });
    return indexes;
  }

  /** The entries by which the program finds and checks a container. */
  #entriesOf(slot: Slot): readonly MapEntry[] {
    const entries: MapEntry[] = [];
    for (const { key, container, extension } of encodeSlot(slot)) {
      entries.push(
        { map: this.#maps.containers, key, value: container },
        { map: this.#maps.containerExtensions, key, value: extension },
      );
    }
    // The index of the mount namespace counts only for a container without a cgroup.
    const index = this.#indexesOf(slot).at(-1);
    if (index !== undefined) entries.push(index);
    return entries;
  }

  async #freeAfterGracePeriod(slot: Slot): Promise<void> {
    const maps = this.#maps;
    await this.#parts.grace.passed();
    for (let i = 0; i < SCRATCHES_PER_CONTAINER; i++) {
      const id = slot.slot * SCRATCHES_PER_CONTAINER + i;
      // A second buffer has the complement of the first one's id.
      for (const each of [id, ~id >>> 0]) maps.spareScratches.delete(u32(each));
    }
    // A container that was bound again keeps the entries of its mount namespace.
    const namespace = u32(slot.mountNamespace);
    if (maps.mountNamespaces.lookup(namespace) === undefined)
      for (const map of [maps.enteringMarks, maps.initVolumes]) map.delete(namespace);
    for (const each of slotsOf(slot)) this.#taken.delete(each.slot);
  }

  /** Reads from the container's first process what its current slot does not hold yet. */
  #identify(wanted: WantedSlot): SlotIdentity {
    const { probe } = this.#parts;
    const { initPid, mountNamespace } = wanted;
    const known = this.#identityInKernel(wanted);
    if (known.writableMounts !== undefined) return known;
    const rootDevice = known.rootDevice || (probe?.rootDevice(initPid) ?? 0);
    const mounts = rootDevice === 0 ? undefined : probe?.mountFacts(initPid, rootDevice);
    // Read last, to show that the process was still in the container's namespace.
    const namespaceSerial = probe?.namespaceSerial(initPid, mountNamespace) ?? 0;
    const isOtherNamespace = known.namespaceSerial !== 0 && known.namespaceSerial !== namespaceSerial;
    if (namespaceSerial === 0 || isOtherNamespace) return known;
    return { namespaceSerial, rootDevice, ...mounts };
  }

  /** A bound container keeps what is known: its first process may have changed its mount namespace or its root since. */
  #identityInKernel({ cgroupId, initPid, mountNamespace }: WantedSlot): SlotIdentity {
    const index = this.#maps.cgroups.lookup(u64(cgroupId));
    const bound = index && readSlot(this.#maps, readU32(index));
    if (bound?.mountNamespace !== mountNamespace || bound.initPid !== initPid)
      return { namespaceSerial: 0, rootDevice: 0 };
    const { namespaceSerial, rootDevice, hasFixedDirectories, writableMounts } = bound;
    let identity: SlotIdentity = { namespaceSerial, rootDevice };
    if (hasFixedDirectories) identity = { ...identity, hasFixedDirectories };
    if (writableMounts !== undefined) identity = { ...identity, writableMounts };
    return identity;
  }
}
