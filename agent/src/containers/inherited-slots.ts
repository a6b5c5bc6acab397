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
   * Whether the BPF maps hold containers from the previous agent that this agent has not taken over, although it knows
   * all policies by now. That happens, for example, if a container's policy was deleted while no agent was running.
   */
  hasOrphans(): boolean {
    return this.#unclaimed.size > 0 && this.#parts.table.isComplete();
  }

  /**
   * Takes over the entries that the previous agent wrote to the BPF maps for this container, if there are any. Normally
   * it returns `found` unchanged. If the previous agent rejected the container's start, it returns a copy with the
   * process ID and the mount namespace from those entries.
   */
  takeOver(found: ContainerFacts): ContainerFacts {
    const key = keyOf(found.cgroupId, found.pid);
    const slot = this.#unclaimed.get(key);
    if (slot === undefined) return found;
    // If the entry has no cgroup ID, it was matched to this container by process ID alone. Process IDs are reused, so
    // ignore the entry unless that process is still in the recorded mount namespace.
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
   * Removes from the BPF maps the containers that the previous agent left there and that have ended. Then it frees the
   * previous agent's policy IDs that no container uses any more. Returns the number of removed containers.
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

    // Collect the map entries whose policy IDs must not be freed. They include the entries of containers that wait for
    // a policy or for a retry, because the kernel may still enforce the previous agent's rules on those containers.
    const kept = [...this.#unclaimed.values()];
    for (const { slot, state, isPending } of this.#bindings.all()) {
      if (slot !== undefined && (isPending === true || state === 'waiting')) kept.push(slot);
    }
    // Before freeing policy IDs, wait for the execs that the kernel is checking right now. Such a check may have read a
    // policy ID from a map entry that was just removed.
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
   * Returns the `namespace/name` of the policy that a map entry of the previous agent enforces. The entry holds no
   * name, only a `role` that says why the policy applies. For the role `named`, the name comes from the pod's label.
   * For another role, such as `cluster`, it is the policy that has this role in the namespace now.
   */
  #policyInRole(found: ContainerFacts, role: PolicyRole): PolicyKey | undefined {
    if (role === 'named') return namedPolicy(found);
    const selected = this.#implicit.of(found.namespace)[IMPLICIT_ROLES[role]];
    return selected && toPolicyKey(selected.metadata);
  }
}

/**
 * Returns the key for matching a container with the map entry that the previous agent wrote for it. The key is the
 * cgroup ID. If the cgroup is unknown, the key is the ID of the first process, negated so that it cannot equal a cgroup
 * ID.
 */
function keyOf(cgroupId: bigint, pid: number): bigint {
  return cgroupId === 0n ? -BigInt(pid) : cgroupId;
}
