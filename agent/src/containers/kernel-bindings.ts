import type { ReportedBinding } from '@runtime-enforcer/rpc/reported';
import type { BoundContainer } from '../base/bound-container.ts';
import { pairsOf, readU32, readU64, u32 } from '../kernel/bytes.ts';
import type { KernelMaps } from '../kernel/maps.ts';
import type { Native } from '../kernel/native.ts';
import { readModeInForce } from '../policies/policy-words.ts';
import { presentCgroupId, type CgroupTree } from './cgroup-tree.ts';
import { readSlots, REFUSED_POLICY_ID } from './slot-entry.ts';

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
  maps: KernelMaps,
  hostMountNamespace: number,
): KernelReadings {
  return {
    bindings: () => readKernelBindings(maps, hostMountNamespace),
    presentCgroupId: ({ cgroupPath }) => presentCgroupId(native, tree, cgroupPath),
  };
}

/** Reads all bindings from the BPF maps, ordered by cgroup id and slot. Not atomic. Rejects with a NativeError. */
export async function readKernelBindings(
  maps: KernelMaps,
  hostMountNamespace: number,
): Promise<readonly ReportedBinding[]> {
  const [index, contents] = await Promise.all([maps.cgroups.entries(), maps.containers.entries()]);
  const slots = readSlots(contents, maps);
  const describe = ({ slot = 0, generation = 0, policyId = 0 }) => ({
    slot,
    generation,
    policyId,
    mode: modeOf(maps, policyId),
  });
  const bindings: ReportedBinding[] = [];
  const add = (cgroupId: bigint, slot: number, indexed: boolean): void => {
    const found = slots.get(slot);
    const { cgroupId: slotCgroupId = 0n, learn: learning = false, mountNamespace = 0 } = found ?? {};
    const isUnnamed = mountNamespace === 0 || mountNamespace === hostMountNamespace;
    const namespaceIndexed = isUnnamed || maps.mountNamespaces.holds(u32(mountNamespace), u32(slot));
    const further = (found?.further ?? []).map(describe);
    const place = { cgroupId, indexed, slotCgroupId, mountNamespace, namespaceIndexed };
    bindings.push({ ...place, ...describe({ ...found, slot }), learning, further });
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

/** A zero word means no allow-list. */
function modeOf(maps: KernelMaps, policyId: number): ReportedBinding['mode'] {
  if (policyId === REFUSED_POLICY_ID) return 'protect';
  return readModeInForce(maps, policyId) ?? 'unknown';
}
