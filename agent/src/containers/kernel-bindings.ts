import type { ReportedBinding } from '@runtime-enforcer/rpc/reported';
import type { BoundContainer } from '../base/bound-container.ts';
import { pairsOf, readU32, readU64, usedIndexes, viewOf } from '../kernel/bytes.ts';
import type { KernelMaps } from '../kernel/maps.ts';
import type { MapEntries, Native } from '../kernel/native.ts';
import { decodePolicyWord } from '../policies/policy-words.ts';
import { presentCgroupId, type CgroupTree } from './cgroup-tree.ts';
import { decodeSlots, REFUSED_POLICY_ID, type Slot } from './slot-entry.ts';

type BindingMaps = Pick<
  KernelMaps,
  'cgroups' | 'mountNamespaces' | 'containers' | 'containerExtensions' | 'policies'
>;

/** Reads the current state of the kernel. */
export interface KernelReadings {
  /** Sorted by cgroup id and slot. */
  bindings(): Promise<readonly ReportedBinding[]>;
  /** The current id of a container's cgroup; 0 if it does not exist. */
  presentCgroupId(container: BoundContainer): bigint;
}

export function createKernelReadings(
  native: Pick<Native, 'cgroupId'>,
  tree: Pick<CgroupTree, 'root'>,
  maps: BindingMaps,
  hostMountNamespace: number,
): KernelReadings {
  return {
    bindings: () => readKernelBindings(maps, hostMountNamespace),
    presentCgroupId: ({ cgroupPath }) => presentCgroupId(native, tree, cgroupPath),
  };
}

/** Reads all bindings from the BPF maps, ordered by cgroup id and slot. Not atomic. Rejects with a NativeError. */
export async function readKernelBindings(
  maps: BindingMaps,
  hostMountNamespace: number,
): Promise<readonly ReportedBinding[]> {
  const [index, namespaces, contents, words] = await Promise.all([
    maps.cgroups.entries(),
    maps.mountNamespaces.entries(),
    maps.containers.entries(),
    maps.policies.entries(),
  ]);
  const slots = decodeSlots(contents, maps);
  const modes = modesOf(words);
  const modeOf = (policyId: number): ReportedBinding['mode'] =>
    policyId === REFUSED_POLICY_ID ? 'protect' : (modes.get(policyId) ?? 'unknown');
  const byNamespace = new Map(
    Array.from(pairsOf(namespaces), ([key, value]) => [readU32(key), readU32(value)]),
  );
  const bindings: ReportedBinding[] = [];
  const add = (cgroupId: bigint, number: number, indexed: boolean): void => {
    const { cgroupId: slotCgroupId, learn: learning, ...slot } = slots.get(number) ?? NO_SLOT;
    const { generation, mountNamespace, policyId } = slot;
    const isUnnamed = mountNamespace === 0 || mountNamespace === hostMountNamespace;
    const namespaceIndexed = isUnnamed || byNamespace.get(mountNamespace) === number;
    bindings.push({
      cgroupId,
      slot: number,
      indexed,
      slotCgroupId,
      generation,
      mountNamespace,
      policyId,
      learning,
      mode: modeOf(policyId),
      namespaceIndexed,
      further: (slot.further ?? []).map((each) => ({
        slot: each.slot,
        generation: each.generation,
        policyId: each.policyId,
        mode: modeOf(each.policyId),
      })),
    });
  };

  const named = new Map<number, bigint>();
  for (const [key, value] of pairsOf(index)) {
    named.set(readU32(value), readU64(key));
    add(readU64(key), readU32(value), true);
  }
  // The program tries the slot of the cgroup id's low bits before the index.
  for (const { slot, cgroupId } of slots.values()) {
    if (cgroupId !== 0n && named.get(slot) !== cgroupId) add(cgroupId, slot, false);
  }
  return bindings.sort((one, other) => Number(one.cgroupId - other.cgroupId) || one.slot - other.slot);
}

const NO_SLOT: Omit<Slot, 'rootDevice' | 'slot' | 'namespaceSerial'> = {
  generation: 0,
  cgroupId: 0n,
  mountNamespace: 0,
  policyId: 0,
  learn: false,
  initPid: 0,
};

/** By policy id. A zero word means no allow-list. */
function modesOf({ keys, values }: MapEntries): ReadonlyMap<number, 'monitor' | 'protect'> {
  const ids = viewOf(keys);
  const words = viewOf(values);
  const modes = new Map<number, 'monitor' | 'protect'>();
  for (const i of usedIndexes(values, 8))
    modes.set(ids.getUint32(i * 4, true), decodePolicyWord(words.getBigUint64(i * 8, true)).mode);
  return modes;
}
