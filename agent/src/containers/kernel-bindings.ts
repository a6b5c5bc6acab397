import type { ReportedBinding } from '@runtime-enforcer/rpc/reported';
import type { BoundContainer } from '../base/bound-container.ts';
import { pairsOf, readU32, readU64, u32 } from '../kernel/bytes.ts';
import type { KernelMaps } from '../kernel/maps.ts';
import type { Native } from '../kernel/native.ts';
import { readModeInForce } from '../policies/policy-values.ts';
import { presentCgroupId, type CgroupTree } from './cgroup-tree.ts';
import { readSlots, REFUSED_POLICY_ID } from './slot-entry.ts';

/** Reads what the kernel really holds for the containers, as opposed to what the agent has recorded. */
export interface KernelReadings {
  /** Returns the containers in the BPF maps, sorted by cgroup ID and then by the index of their map entry. */
  bindings(): Promise<readonly ReportedBinding[]>;
  /**
   * Returns the ID of the cgroup that exists at the container's cgroup path right now, or 0 if that path does not
   * exist.
   */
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

/**
 * Reads all containers and their policies from the BPF maps, sorted by cgroup ID and then by the index of their map
 * entry. The result is not an atomic snapshot. Rejects with a NativeError if a map cannot be read.
 */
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
  // Also list the entries of the `containers` map that the `cgroups` map does not point to. The eBPF program may still
  // use them, because it first tries the index that equals the low bits of the cgroup ID, and only then the `cgroups`
  // map.
  for (const { slot, cgroupId } of slots.values()) {
    if (cgroupId !== 0n && named.get(slot) !== cgroupId) add(cgroupId, slot, false);
  }
  return bindings.sort((one, other) => Number(one.cgroupId - other.cgroupId) || one.slot - other.slot);
}

/**
 * Returns the mode that is stored for a policy ID, or `unknown` if the `policies` map has no rules under that ID. The
 * result is `monitor` while the policy is in temporary monitor mode. It ignores the node's override, and a pod's label
 * that asks for monitor mode.
 */
function modeOf(maps: KernelMaps, policyId: number): ReportedBinding['mode'] {
  if (policyId === REFUSED_POLICY_ID) return 'protect';
  return readModeInForce(maps, policyId) ?? 'unknown';
}
