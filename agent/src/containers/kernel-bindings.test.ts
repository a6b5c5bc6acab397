import { beforeEach, expect, it } from 'vitest';
import type { KernelMaps } from '../kernel/maps.ts';
import { CONTAINER_LAYOUT } from '../kernel/gen/abi.ts';
import { createGracePeriod } from '../kernel/grace-period.ts';
import { EXAMPLE_FACTS } from '../testing/kernel-maps-example.ts';
import { createMemoryMaps, NO_READERS } from '../testing/memory-maps.ts';
import { createPolicyValues } from '../policies/policy-values.ts';
import { ContainerSlots } from './container-slots.ts';
import { readKernelBindings } from './kernel-bindings.ts';

const content = { cgroupId: 70_001n, mountNamespace: 9_001, policyId: 5, learn: false, initPid: 321 };

let maps: KernelMaps;
let slots: ContainerSlots;
beforeEach(() => {
  maps = createMemoryMaps();
  slots = new ContainerSlots({
    maps,
    grace: createGracePeriod(NO_READERS),
    hostMountNamespace: EXAMPLE_FACTS.hostMountNamespace,
    countFailure: (place) => expect.fail(place),
  });
});

const bindings = async () => await readKernelBindings(maps, EXAMPLE_FACTS.hostMountNamespace);

function key(bytes: 4 | 8, value: number | bigint): Buffer {
  const buffer = Buffer.alloc(bytes);
  if (bytes === 4) buffer.writeUInt32LE(Number(value));
  else buffer.writeBigUInt64LE(BigInt(value));
  return buffer;
}

it('reports every container in the BPF maps', async () => {
  createPolicyValues(maps).write(5, {
    list: 1,
    mode: 'monitor',
    enabled: [],
  });
  const learned = slots.bind({ ...content, cgroupId: 70_002n, mountNamespace: 0, policyId: 0, learn: true });
  const bound = slots.bind(content);
  expect(await bindings()).toEqual([
    {
      cgroupId: 70_001n,
      slot: bound.slot,
      indexed: true,
      slotCgroupId: 70_001n,
      generation: bound.generation,
      mountNamespace: 9_001,
      policyId: 5,
      learning: false,
      mode: 'monitor',
      namespaceIndexed: true,
      further: [],
    },
    {
      cgroupId: 70_002n,
      slot: learned.slot,
      indexed: true,
      slotCgroupId: 70_002n,
      generation: learned.generation,
      mountNamespace: 0,
      policyId: 0,
      learning: true,
      mode: 'unknown',
      namespaceIndexed: true,
      further: [],
    },
  ]);
  await slots.release(bound);
  await slots.release(learned);
  expect(await bindings()).toEqual([]);
});

it('reports a wrong index entry and an unindexed slot', async () => {
  const bound = slots.bind(content);
  const { cgroups, containers } = maps;
  cgroups.update(key(8, 70_001n), key(4, 777));
  expect(await bindings()).toEqual([
    expect.objectContaining({ slot: bound.slot, indexed: false, slotCgroupId: 70_001n }),
    expect.objectContaining({ cgroupId: 70_001n, slot: 777, indexed: true, slotCgroupId: 0n }),
  ]);
  cgroups.delete(key(8, 70_001n));
  const changed = Buffer.from(containers.lookup(key(4, bound.slot)) ?? []);
  changed.writeBigUInt64LE(70_009n, CONTAINER_LAYOUT.offsets.cgroup);
  containers.update(key(4, bound.slot), changed);
  expect(await bindings()).toEqual([
    expect.objectContaining({ cgroupId: 70_009n, slot: bound.slot, indexed: false }),
  ]);
});

it('reports a wrongly indexed mount namespace, and ignores that of the host', async () => {
  slots.bind(content);
  slots.bind({ ...content, cgroupId: 70_002n, mountNamespace: EXAMPLE_FACTS.hostMountNamespace });
  const indexed = async () => (await bindings()).map(({ namespaceIndexed }) => namespaceIndexed);
  expect(await indexed()).toEqual([true, true]);
  const { mountNamespaces } = maps;
  mountNamespaces.update(key(4, 9_001), key(4, 777));
  expect(await indexed()).toEqual([false, true]);
  mountNamespaces.delete(key(4, 9_001));
  expect(await indexed()).toEqual([false, true]);
});

it.each([
  ['monitor', 3_600_000],
  ['protect', -1_000],
])('reports %s mode for an opening that ends in %d ms', async (mode, leftMs) => {
  createPolicyValues(maps).write(5, {
    list: 1,
    mode: 'protect',
    enabled: [],
    openUntilMs: Date.now() + leftMs,
  });
  slots.bind(content);
  expect(await bindings()).toMatchObject([{ mode }]);
});
