import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { KernelMaps } from '../kernel/maps.ts';
import { carryOverBindings } from '../kernel/load/carry-over.ts';
import { u32 } from '../kernel/bytes.ts';
import { CONTAINER_EXTENSION_LAYOUT, CONTAINER_LAYOUT, ContainerFlag } from '../kernel/gen/abi.ts';
import { createGracePeriod } from '../kernel/grace-period.ts';
import { EXAMPLE_FACTS } from '../testing/kernel-maps-example.ts';
import { createMemoryMaps, NO_READERS } from '../testing/memory-maps.ts';
import { ContainerSlots, SlotsExhaustedError } from './container-slots.ts';
import { REFUSED_POLICY_ID } from './slot-entry.ts';
import { containerOf, slotOfNamespace } from '../testing/kernel-answer-example.ts';

const content = { cgroupId: 70_001n, mountNamespace: 9_001, policyId: 5, learn: false, initPid: 321 };
const THREE_POLICIES = {
  ...content,
  further: [
    { policyId: 6, role: 'namespace' },
    { policyId: 7, role: 'cluster' },
  ],
} as const;

describe('container slots', () => {
  let maps: KernelMaps;
  let slots: ContainerSlots;
  const failures: string[] = [];
  const make = () =>
    new ContainerSlots({
      maps,
      grace: createGracePeriod(NO_READERS),
      hostMountNamespace: EXAMPLE_FACTS.hostMountNamespace,
      countFailure: (place) => failures.push(place),
    });

  beforeEach(() => {
    maps = createMemoryMaps();
    slots = make();
  });
  afterEach(() => {
    expect(failures.splice(0)).toEqual([]);
  });

  it('can be awaited until a release no longer needs the maps', async () => {
    const { free } = slots;
    const released = slots.release(slots.bind(content));
    await slots.settled();
    expect(slots.free).toBe(free);
    await expect(released).resolves.toBeUndefined();
  });

  it('uses the slot that the program tries first, and indexes the mount namespace', () => {
    const slot = slots.bind(content);
    expect(slot.slot).toBe(70_001 & 4_095);
    expect(containerOf(maps, 70_001n)).toEqual({
      cgroup: 70_001n,
      mountNamespace: 9_001,
      policy: 5,
      flags: 0,
      generation: slot.generation,
      initPid: 321,
      slot: slot.slot,
    });
    expect(slotOfNamespace(maps, 9_001)).toBe(slot.slot);
    expect(containerOf(maps, 70_002n)).toBeUndefined();
  });

  it('uses another slot if the preferred one is taken or is 0', () => {
    const first = slots.bind(content);
    const second = slots.bind({ ...content, cgroupId: 70_001n + 4_096n, mountNamespace: 9_002, policyId: 6 });
    const third = slots.bind({ ...content, cgroupId: 4_096n, mountNamespace: 9_003, policyId: 7 });
    expect(new Set([first.slot, second.slot, third.slot, 0]).size).toBe(4);
    expect(containerOf(maps, 70_001n)?.policy).toBe(5);
    expect(containerOf(maps, 70_001n + 4_096n)?.policy).toBe(6);
    expect(containerOf(maps, 4_096n)?.policy).toBe(7);
  });

  it('detects changed map entries and removes stale ones', async () => {
    const slot = slots.bind(content);
    const other = slots.bind({ ...content, cgroupId: 70_002n, mountNamespace: 9_002 });
    expect([slots.holds(slot), slots.holds(other)]).toEqual([true, true]);
    expect(await slots.removeStrays()).toBe(0);
    const cgroup = Buffer.alloc(8);
    cgroup.writeBigUInt64LE(70_001n);
    maps.cgroups.delete(cgroup);
    expect([slots.holds(slot), slots.holds(other)]).toEqual([false, true]);
    const number = Buffer.alloc(4);
    number.writeUInt32LE(other.slot);
    const changed = Buffer.from(maps.containers.lookup(number) ?? []);
    changed.writeUInt32LE(9, CONTAINER_LAYOUT.offsets.policy);
    maps.containers.update(number, changed);
    expect(slots.holds(other)).toBe(false);
    cgroup.writeBigUInt64LE(70_003n);
    number.writeUInt32LE(777);
    maps.cgroups.update(cgroup, number);
    expect(await slots.removeStrays()).toBe(1);
    expect(maps.cgroups.lookup(cgroup)).toBeUndefined();
  });

  it('rebinds a container without a gap', async () => {
    const first = slots.bind(content);
    const second = slots.bind({ ...content, policyId: 6 });
    expect(containerOf(maps, 70_001n)).toBeDefined();
    await slots.release(first);
    expect(containerOf(maps, 70_001n)).toMatchObject({ policy: 6, slot: second.slot });
    expect(slotOfNamespace(maps, 9_001)).toBe(second.slot);
    const third = slots.bind({ ...content, policyId: 7 });
    await slots.release(second);
    expect(third.slot).toBe(first.slot);
    expect(third.generation).not.toBe(first.generation);
    expect(containerOf(maps, 70_001n)?.policy).toBe(7);
  });

  it('removes a container from all maps, and reuses its slot with zeroed totals', async () => {
    const slot = slots.bind(content);
    const key = Buffer.alloc(4);
    key.writeUInt32LE(slot.slot);
    maps.containerCounters.update(key, new Uint8Array(16).fill(1));
    await slots.release(slot);
    expect(containerOf(maps, 70_001n)).toBeUndefined();
    expect(slotOfNamespace(maps, 9_001)).toBeUndefined();
    expect((await maps.cgroups.entries()).count).toBe(0);
    expect(slots.bind(content).slot).toBe(slot.slot);
    expect(maps.containerCounters.lookup(key)).toEqual(new Uint8Array(16));
  });

  it('indexes neither the host mount namespace nor an unknown one', () => {
    slots.bind({ ...content, mountNamespace: EXAMPLE_FACTS.hostMountNamespace });
    slots.bind({ ...content, cgroupId: 2n, mountNamespace: 0 });
    expect(slotOfNamespace(maps, EXAMPLE_FACTS.hostMountNamespace)).toBeUndefined();
    expect(slotOfNamespace(maps, 0)).toBeUndefined();
  });

  it('throws when all slots are taken', () => {
    const all = slots.free;
    for (let i = 1; i <= all; i++)
      slots.bind({ ...content, cgroupId: BigInt(i), mountNamespace: 10_000 + i });
    expect(slots.free).toBe(0);
    expect(() => slots.bind(content)).toThrow(SlotsExhaustedError);
    expect(containerOf(maps, 17n)?.mountNamespace).toBe(10_017);
  });

  it('reserves slots for refused containers', () => {
    const all = slots.free;
    for (let i = 1; i <= all; i++) slots.bind({ ...content, cgroupId: BigInt(i), mountNamespace: 0 });
    expect(() => slots.bind(content)).toThrow(SlotsExhaustedError);
    const refused = { ...content, policyId: REFUSED_POLICY_ID };
    for (let i = 1; i <= 32; i++) slots.bind({ ...refused, cgroupId: BigInt(all + i), mountNamespace: 0 });
    expect(containerOf(maps, BigInt(all + 32))?.flags).toBe(ContainerFlag.CONTAINER_REFUSED);
    expect(slots.free).toBe(0);
  });

  it('binds nothing that the program could not find', () => {
    const { hostMountNamespace } = EXAMPLE_FACTS;
    for (const mountNamespace of [0, hostMountNamespace])
      expect(() => slots.bind({ ...content, cgroupId: 0n, mountNamespace })).toThrow(
        'neither the cgroup nor',
      );
  });

  it('keeps the previous binding if rebinding fails', async () => {
    const bound = slots.bind(content);
    const { cgroups } = maps;
    let updates = 0;
    const failing = new ContainerSlots({
      maps: {
        ...maps,
        cgroups: {
          ...cgroups,
          update(key, value) {
            // The first is the one that binds; what follows puts things back.
            if (updates++ === 0) throw new Error('no room');
            cgroups.update(key, value);
          },
        },
      },
      grace: createGracePeriod(NO_READERS),
      hostMountNamespace: EXAMPLE_FACTS.hostMountNamespace,
      countFailure: (place) => failures.push(place),
    });
    await failing.adopt();
    expect(() => failing.bind({ ...content, policyId: 6 })).toThrow('no room');
    await failing.settled();
    expect(containerOf(maps, 70_001n)).toMatchObject({ slot: bound.slot, policy: 5 });
    expect(slotOfNamespace(maps, 9_001)).toBe(bound.slot);
  });

  it('gives each policy of a container a slot, and frees them together', async () => {
    const { free } = slots;
    const slot = slots.bind(THREE_POLICIES);
    expect(new Set([slot, ...(slot.further ?? [])].map((each) => each.slot)).size).toBe(3);
    expect([slots.free, slots.holds(slot)]).toEqual([free - 3, true]);
    maps.containerExtensions.update(u32(slot.slot), new Uint8Array(CONTAINER_EXTENSION_LAYOUT.size));
    expect(slots.holds(slot)).toBe(false);
    await slots.release(slot);
    expect(slots.free).toBe(free);
  });

  it('takes no slot for a container whose policies do not all fit', () => {
    for (let id = 1n; slots.free > 2; id++) slots.bind({ ...content, cgroupId: id, mountNamespace: 0 });
    expect(() => slots.bind(THREE_POLICIES)).toThrow(SlotsExhaustedError);
    expect(slots.free).toBe(2);
  });

  describe('of the previous agent', () => {
    it('include the further policies, which stay reserved', async () => {
      const bound = slots.bind(THREE_POLICIES);
      const next = make();
      expect(await next.adopt()).toEqual([bound]);
      expect(next.free).toBe(slots.free);
    });

    it('are read as they were bound', async () => {
      const bound = [
        slots.bind(content),
        slots.bind({ ...content, cgroupId: 4_096n, mountNamespace: 0, learn: true }),
      ];
      const adopted = await make().adopt();
      expect(adopted.toSorted((a, b) => a.slot - b.slot)).toEqual(bound.toSorted((a, b) => a.slot - b.slot));
    });

    it('stay reserved, and their generations continue', async () => {
      const bound = slots.bind(content);
      const next = make();
      const [adopted] = await next.adopt();
      const other = next.bind({ ...content, cgroupId: 70_001n + 4_096n, mountNamespace: 9_002 });
      expect(other.slot).not.toBe(bound.slot);
      if (adopted !== undefined) await next.release(adopted);
      expect(next.bind(content)).toMatchObject({ slot: bound.slot, generation: bound.generation + 1 });
    });

    it('are carried over into maps of another capacity, refused ones too', async () => {
      slots.bind({ ...content, policyId: 0, learn: true });
      slots.bind({ ...content, cgroupId: 70_002n, mountNamespace: 9_002, policyId: REFUSED_POLICY_ID });
      slots.bind({ ...content, cgroupId: 0n, mountNamespace: 9_003, policyId: REFUSED_POLICY_ID });
      const before = await make().adopt();
      const old = maps;
      maps = createMemoryMaps({ capacity: 32_768 });
      expect(await carryOverBindings(old, maps)).toEqual({ carried: 3, left: 0 });
      const after = await make().adopt();
      expect(after).toHaveLength(3);
      expect(after).toEqual(expect.arrayContaining([...before]));
    });

    it('keep the volumes of their init containers in maps of another capacity', async () => {
      slots.bind(content);
      const volumes = new Uint8Array(maps.initVolumes.valueSize).fill(7);
      for (const namespace of [9_001, 8_888]) maps.initVolumes.update(u32(namespace), volumes);
      const next = createMemoryMaps({ capacity: 2_048 });
      await carryOverBindings(maps, next);
      expect(next.initVolumes.holds(u32(9_001), volumes)).toBe(true);
      expect(next.initVolumes.lookup(u32(8_888))).toBeUndefined();
    });

    it('are repaired if it was killed between two writes', async () => {
      const first = slots.bind(content);
      const second = slots.bind({ ...content, policyId: 6 });
      // Killed before the old slot was released: the program would still find it first.
      expect(containerOf(maps, 70_001n)?.slot).toBe(first.slot);
      const leftover = Buffer.alloc(4);
      leftover.writeUInt32LE(8_888);
      maps.mountNamespaces.update(leftover, leftover);
      const adopted = await make().adopt();
      expect(adopted.map(({ slot }) => slot)).toEqual([second.slot]);
      expect(containerOf(maps, 70_001n)).toMatchObject({ slot: second.slot, policy: 6 });
      expect(slotOfNamespace(maps, 8_888)).toBeUndefined();
      expect(slotOfNamespace(maps, 9_001)).toBe(second.slot);
    });
  });

  it('knows the layout of a slot', () => {
    expect(maps.containers.valueSize).toBe(CONTAINER_LAYOUT.size);
  });
});
