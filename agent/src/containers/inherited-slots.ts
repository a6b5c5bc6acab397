// Manages the entries that the previous agent left in the `containers` BPF map. Each entry stays in force until this
// agent has found its container and taken the entry over, or until the container's processes have ended.

import { IMPLICIT_ROLES, type PolicyRole } from '@runtime-enforcer/api/policy/applied-policies';
import { toPolicyKey, type PolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { namedPolicy, type ContainerFacts } from '../base/bound-container.ts';
import type { BindingTable, BindingTableParts } from './binding-table.ts';
import type { BoundPolicy } from './binding-transition.ts';
import type { LocatorParts } from './container-locator.ts';
import { isFirstProcessOf } from './first-process.ts';
import { populatedCgroups } from './kubelet-discovery.ts';
import { releaseRules, type ImplicitPolicies } from './container-policies.ts';
import { REFUSED_POLICY_ID, slotsOf, type Slot, type WantedPolicySlot } from './slot-entry.ts';

type InheritedSlotsParts = BindingTableParts & LocatorParts;

export class InheritedSlots {
  readonly #parts: InheritedSlotsParts;
  readonly #bindings: BindingTable;
  readonly #implicit: ImplicitPolicies;
  /** The previous agent's map entries that no container has taken over yet, by {@link keyOf}. */
  readonly #unclaimed = new Map<bigint, Slot>();
  /** For each policy ID, the number of the previous agent's map entries that use it. */
  readonly #slotCounts = new Map<number, number>();
  #loading: Promise<void> | undefined;
  /** Whether all map entries and policy IDs of the previous agent have been taken over or released. */
  #isFinished = false;

  constructor(parts: InheritedSlotsParts, bindings: BindingTable, implicit: ImplicitPolicies) {
    this.#parts = parts;
    this.#bindings = bindings;
    this.#implicit = implicit;
  }

  /**
   * Reads the previous agent's entries from the BPF maps, unless that has already succeeded. It must have resolved
   * before any container is bound.
   */
  load(): Promise<void> {
    this.#loading ??= this.#adopt();
    return this.#loading;
  }

  /**
   * Whether entries of the previous agent are still unclaimed although all policies are known. That happens if a
   * container's policy was deleted while no agent ran.
   */
  hasOrphans(): boolean {
    return this.#unclaimed.size > 0 && this.#parts.table.isComplete();
  }

  /**
   * Takes over the map entries that the previous agent wrote for this container, if there are any. Returns the
   * container's facts, which for a refused container get the process and the mount namespace from those entries.
   */
  takeOver(found: ContainerFacts): ContainerFacts {
    const key = keyOf(found.cgroupId, found.pid);
    const slot = this.#unclaimed.get(key);
    if (slot === undefined) return found;
    // An entry without a cgroup was found only by its process ID, which may belong to another process by now.
    if (slot.cgroupId === 0n && !isFirstProcessOf(slot)) return found;
    this.#unclaimed.delete(key);
    const isRefused = slot.policyId === REFUSED_POLICY_ID;
    const facts = isRefused ? { ...found, pid: slot.initPid, mountNamespace: slot.mountNamespace } : found;
    const policies = slotsOf(slot).flatMap((each) => this.#inheritPolicy(found, each) ?? []);
    this.#bindings.apply(facts, { kind: 'inherited', slot, policies });
    releaseRules(policies);
    return facts;
  }

  /**
   * Releases the previous agent's unclaimed map entries whose containers have ended, and then the policy IDs that no
   * entry uses any more. Returns the number of those containers.
   */
  async releaseEnded(): Promise<number> {
    const { native, tree, slots, table } = this.#parts;
    if (this.#isFinished) return 0;
    await this.load();
    const cgroupIds = new Set(this.#unclaimed.keys().filter((key) => key > 0n));
    const populated = await populatedCgroups(native, tree, cgroupIds);
    const ended = Array.from(this.#unclaimed).filter(
      ([key, slot]) => !populated.has(key) && !isFirstProcessOf(slot),
    );
    await Promise.all(
      ended.map(async ([key, slot]) => {
        if (this.#unclaimed.delete(key)) await slots.release(slot);
      }),
    );

    // Do not free the policy IDs of containers that are waiting for a policy or for a retry. The kernel may still be
    // enforcing the previous agent's rules on them under those IDs.
    const kept = [...this.#unclaimed.values()];
    for (const { slot, state, isPending } of this.#bindings.all()) {
      if (slot !== undefined && (isPending === true || state === 'waiting')) kept.push(slot);
    }
    // Wait for the execs that are in progress. They can still reach a policy ID through a map entry that was just
    // released.
    await slots.settled();
    await table.dropInherited(new Set(kept.flatMap(slotsOf).map(({ policyId }) => policyId)));
    this.#isFinished = kept.length === 0;
    return ended.length;
  }

  async #adopt(): Promise<void> {
    try {
      for (const slot of await this.#parts.slots.adopt()) {
        this.#unclaimed.set(keyOf(slot.cgroupId, slot.initPid), slot);
        for (const { policyId } of slotsOf(slot))
          this.#slotCounts.set(policyId, (this.#slotCounts.get(policyId) ?? 0) + 1);
      }
    } catch (error) {
      this.#loading = undefined;
      throw error;
    }
  }

  #inheritPolicy(
    found: ContainerFacts,
    { role = 'named', policyId }: WantedPolicySlot,
  ): BoundPolicy | undefined {
    const key = this.#policyInRole(found, role);
    if (key === undefined || policyId === 0) return undefined;
    const rule = this.#parts.table.inherit(
      key,
      found.containerName,
      policyId,
      found,
      this.#slotCounts.get(policyId),
    );
    return rule === undefined ? { role, key } : { role, key, rule };
  }

  /**
   * Returns the key of the policy that a map entry of the previous agent enforces. An entry holds no policy name, only
   * a role such as `named` or `default`. So this takes the name from the pod's label, or from the policy that has that
   * role in the namespace now.
   */
  #policyInRole(found: ContainerFacts, role: PolicyRole): PolicyKey | undefined {
    if (role === 'named') return namedPolicy(found);
    const selected = this.#implicit.of(found.namespace)[IMPLICIT_ROLES[role]];
    return selected && toPolicyKey(selected.metadata);
  }
}

/**
 * Returns the key by which a container is matched with an entry of the previous agent: its cgroup ID. For a refused
 * container whose cgroup is unknown, the key is the negated ID of its first process.
 */
function keyOf(cgroupId: bigint, pid: number): bigint {
  return cgroupId === 0n ? -BigInt(pid) : cgroupId;
}
