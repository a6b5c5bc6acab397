// Allocates and writes the entries of containers in the BPF maps. A "slot" is one entry of the `containers` map, and a
// container has one slot for each enforced policy. The writes are ordered so that the eBPF program never sees a
// half-written slot. A released slot is used again only after a grace period, when no exec can still be reading it.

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

/**
 * The most entries of the `containers` map that are reserved for containers whose start the agent has rejected. The
 * runtime may start such a container anyway, and the kernel needs an entry to deny its execs even if the map is
 * otherwise full.
 */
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
  /**
   * Reads facts about a process from the kernel, such as the serial number of its mount namespace. If `probe` is
   * absent, mount namespaces are told apart only by their inode numbers, which the kernel reuses.
   */
  readonly probe?: Pick<ProcessProbe, 'namespaceSerial' | 'rootDevice' | 'mountFacts'>;
  readonly grace: GracePeriod;
  readonly hostMountNamespace: number;
  readonly countFailure: CountFailure;
}

export class ContainerSlots {
  /**
   * The number of entries in the `containers` map that ordinary containers may use. A container takes one entry for
   * each of its policies. The other entries are reserved for containers whose start the agent has rejected.
   */
  readonly capacity: number;

  readonly #parts: ContainerSlotsParts;
  readonly #maps: KernelMaps;
  /** The size of the `containers` map. Index 0 means "no entry", so one entry fewer than this can be used. */
  readonly #mapSize: number;
  readonly #taken = new Set<number>();
  /**
   * For each index that was ever used, its latest generation. The generation grows each time that the index is used
   * again.
   */
  readonly #generations = new Map<number, number>();
  /** The releases that are waiting until no exec can still be reading their map entries. */
  readonly #releasing = new Set<Promise<void>>();
  /**
   * The containers that must still be removed from the BPF maps, for example because an earlier attempt has failed.
   * Each value is the callback to call after the removal.
   */
  readonly #unreleased = new Map<Slot, () => void>();
  /**
   * Caches the encoded map entries of each container, because the agent compares them with the maps again and again.
   */
  readonly #expectedEntries = new WeakMap<Slot, readonly MapEntry[]>();
  /** The index at which the search for a free map entry continues. */
  #lastTried = 0;

  constructor(parts: ContainerSlotsParts) {
    this.#parts = parts;
    this.#maps = parts.maps;
    this.#mapSize = parts.maps.containers.maxEntries;
    const reserved = Math.min(REFUSED_SLOTS_MAX, Math.floor(this.#mapSize / REFUSED_SHARE));
    this.capacity = this.#mapSize - 1 - reserved;
  }

  /**
   * The number of free entries in the `containers` map, not counting those reserved for containers whose start the
   * agent has rejected.
   */
  get free(): number {
    return Math.max(0, this.capacity - this.#taken.size);
  }

  /**
   * Returns the containers that the previous agent left in the BPF maps, and repairs any that it wrote only partly. The
   * caller must call `release` for each of them that no longer exists.
   */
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
   * Writes the map entries of a container. They atomically replace any previous entries of its cgroup, which the caller
   * must then release. Throws a {@link SlotsExhaustedError} if the map is full, a NativeError if a write fails, and an
   * Error if neither the cgroup nor the mount namespace is known.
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
      // Write the container's entry with the cgroup ID 0 first, and set the real ID last. The eBPF program uses an
      // entry as soon as its cgroup ID matches a process, so it would otherwise see a half-written container.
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
   * Tells the kernel which of a container's mounts are volumes that init containers fill, for `initFiles: Allow`. The
   * data is stored by mount namespace, so it survives when the container is bound again. If this agent knows no such
   * volumes, it keeps what the previous agent wrote. Throws a NativeError if the write fails.
   */
  writeInitVolumes({
    pid,
    mountNamespace,
    podUid,
    initTimes,
  }: Pick<ContainerFacts, 'pid' | 'mountNamespace' | 'podUid' | 'initTimes'>): void {
    if (initTimes === undefined || !this.#isOwnNamespace(mountNamespace)) return;
    const mounts = findInitMounts(readMounts(pid) ?? [], podUid, initTimes);
    // Read the serial number after the mounts. It is 0 if the process is no longer in the container's mount namespace.
    // The mounts may then belong to another namespace, and are not written.
    const serial = mounts.size === 0 ? 0 : (this.#parts.probe?.namespaceSerial(pid, mountNamespace) ?? 0);
    if (serial !== 0)
      this.#maps.initVolumes.update(u32(mountNamespace), encodeInitVolumes(serial, mounts, initTimes));
  }

  /**
   * Releases a container's map entries, so that the eBPF program no longer finds them. When no exec can still be
   * reading them, it calls `onReleased` and resolves. If a write fails, it throws a NativeError at once. The entries
   * may then still be in force, and {@link finishReleases} tries again.
   */
  release(slot: Slot, onReleased: () => void = () => undefined): Promise<void> {
    this.#unreleased.set(slot, onReleased);
    return this.finishReleases(slot.cgroupId);
  }

  /**
   * Removes from the BPF maps the containers that were passed to `release` and are still there, for example after a
   * failed write. If `cgroupId` is given, only that cgroup's entries are removed. Throws a NativeError if a write
   * fails.
   */
  finishReleases(cgroupId?: bigint): Promise<void> {
    const started: Promise<void>[] = [];
    for (const [slot, onReleased] of this.#unreleased) {
      if (cgroupId !== undefined && slot.cgroupId !== cgroupId) continue;
      // Disable the entry by setting its cgroup ID to 0. Keep its other fields, because the eBPF program may be reading
      // them right now for an exec.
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

  /**
   * Whether the BPF maps still hold the entries that the agent wrote for this container's policies, and the entry in
   * the `cgroups` map. The entry in the map of mount namespaces is checked only if the container's cgroup is unknown.
   */
  holds(slot: Slot): boolean {
    const entries = this.#expectedEntries.getOrInsertComputed(slot, () => this.#entriesOf(slot));
    return entries.every(({ map, key, value }) => map.holds(key, value));
  }

  /**
   * Whether a container's entry in the `containers` map has been disabled, and no other container has reused it.
   * Comparing `generation` alone would not prove that, because it restarts when the maps are created anew. So the first
   * process and the mount namespace are compared too.
   */
  isReleased(slot: Pick<Slot, 'slot' | 'generation' | 'initPid' | 'mountNamespace'>): boolean {
    const found = readSlot(this.#maps, slot.slot);
    const isSame =
      found?.generation === slot.generation &&
      found.initPid === slot.initPid &&
      found.mountNamespace === slot.mountNamespace;
    return isSame && found.cgroupId === 0n;
  }

  /** Removes the entries of the `cgroups` map that point to an unused index, and returns their number. */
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

  /**
   * Returns the entries of the `containers` map that the eBPF program can find, by index. Normally the `cgroups` map
   * points to such an entry. If the agent rejected a container's start and did not find its cgroup, the map of mount
   * namespaces points to the entry instead.
   */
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

  /**
   * Repairs the inconsistent maps that an agent leaves if it is killed in the middle of a write. Where the maps
   * disagree, the `cgroups` map is taken to be right.
   */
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
    // The generation wraps around after 32 bits, and skips the value 0.
    const generation = ((this.#generations.get(slot) ?? 0) + 1) >>> 0 || 1;
    this.#taken.add(slot);
    this.#generations.set(slot, generation);
    return { slot, generation };
  }

  /**
   * Returns a free index of the `containers` map. It prefers the index that equals the low bits of the cgroup ID,
   * because the eBPF program tries that index first (bpf/cgroup.h).
   */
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

  /**
   * Writes the entry of a container's first policy. The eBPF program finds that entry, and follows it to the others.
   */
  #writeFirst(slot: Slot, cgroupId: bigint): void {
    const [{ key, container }] = encodeSlot({ ...slot, cgroupId });
    this.#maps.containers.update(key, container);
  }

  /** Writes the entries of a container's further policies, and the links that lead to them from the first entry. */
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

  /**
   * Returns the entries by which the eBPF program looks a container up: one in the map of mount namespaces, and one in
   * the map of cgroups. They must be written in this order. An entry is left out if its key is unknown, or is the
   * host's mount namespace.
   */
  #indexesOf({ slot, cgroupId, mountNamespace }: Slot): readonly MapEntry[] {
    const indexes: MapEntry[] = [];
    if (this.#isOwnNamespace(mountNamespace))
      indexes.push({ map: this.#maps.mountNamespaces, key: u32(mountNamespace), value: u32(slot) });
    if (cgroupId !== 0n) indexes.push({ map: this.#maps.cgroups, key: u64(cgroupId), value: u32(slot) });
    return indexes;
  }

  /** Returns the encoded map entries through which the eBPF program finds and checks a container. */
  #entriesOf(slot: Slot): readonly MapEntry[] {
    const entries: MapEntry[] = [];
    for (const { key, container, extension } of encodeSlot(slot)) {
      entries.push(
        { map: this.#maps.containers, key, value: container },
        { map: this.#maps.containerExtensions, key, value: extension },
      );
    }
    // Add the entry by which the eBPF program looks the container up. That is the entry in the `cgroups` map. If the
    // container's cgroup is unknown, it is the entry in the map of mount namespaces.
    const index = this.#indexesOf(slot).at(-1);
    if (index !== undefined) entries.push(index);
    return entries;
  }

  async #freeAfterGracePeriod(slot: Slot): Promise<void> {
    const maps = this.#maps;
    await this.#parts.grace.passed();
    for (let i = 0; i < SCRATCHES_PER_CONTAINER; i++) {
      const id = slot.slot * SCRATCHES_PER_CONTAINER + i;
      // Delete the spare path buffers that the eBPF program may have allocated for this container. They come in pairs,
      // with the keys `id` and `~id`.
      for (const each of [id, ~id >>> 0]) maps.spareScratches.delete(u32(each));
    }
    // Delete the data that is stored for the container's mount namespace, unless `mountNamespaces` still lists that
    // namespace. It is still listed if the container was bound again, and the container then still needs the data.
    const namespace = u32(slot.mountNamespace);
    if (maps.mountNamespaces.lookup(namespace) === undefined)
      for (const map of [maps.enteringMarks, maps.initVolumes]) map.delete(namespace);
    for (const each of slotsOf(slot)) this.#taken.delete(each.slot);
  }

  /**
   * Returns what the eBPF program must know about a container's file systems, such as the device of its root. Values
   * that are already in the BPF maps are kept. The others are read from the container's first process.
   */
  #identify(wanted: WantedSlot): SlotIdentity {
    const { probe } = this.#parts;
    const { initPid, mountNamespace } = wanted;
    const known = this.#identityInKernel(wanted);
    if (known.writableMounts !== undefined) return known;
    const rootDevice = known.rootDevice || (probe?.rootDevice(initPid) ?? 0);
    const mounts = rootDevice === 0 ? undefined : probe?.mountFacts(initPid, rootDevice);
    // Read the serial number last. It is 0 if the process is no longer in the container's mount namespace. The values
    // read above may then describe another namespace, and are discarded.
    const namespaceSerial = probe?.namespaceSerial(initPid, mountNamespace) ?? 0;
    const isOtherNamespace = known.namespaceSerial !== 0 && known.namespaceSerial !== namespaceSerial;
    if (namespaceSerial === 0 || isOtherNamespace) return known;
    return { namespaceSerial, rootDevice, ...mounts };
  }

  /**
   * Returns what the BPF maps already hold about a container's file systems, such as the device of its root. These
   * values are more reliable than a new read of /proc, because the container's first process may have changed its mount
   * namespace or its root directory since it started.
   */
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
