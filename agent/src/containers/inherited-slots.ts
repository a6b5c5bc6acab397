// The slots that the previous agent bound. Each stays in force until its container claims it, or until its processes
// have ended.

import { IMPLICIT_ROLES, type PolicyRole } from '@runtime-enforcer/api/policy/applied-policies';
import { toPolicyKey, type PolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { namedPolicy, type ContainerFacts } from '../base/bound-container.ts';
import type { BindingTable, BindingTableParts } from './binding-table.ts';
import type { BoundPolicy } from './binding-transition.ts';
import type { LocatorParts } from './container-locator.ts';
import { isFirstProcessOf } from './first-process.ts';
import { populatedCgroups } from './kubelet-discovery.ts';
import { releaseRules, type ImplicitPolicies } from './policy-choice.ts';
import { REFUSED_POLICY_ID, slotsOf, type Slot, type WantedPolicySlot } from './slot-entry.ts';

type InheritedSlotsParts = BindingTableParts & LocatorParts;

export class InheritedSlots {
  readonly #parts: InheritedSlotsParts;
  readonly #bindings: BindingTable;
  readonly #implicit: ImplicitPolicies;
  /** By {@link keyOf}. */
  readonly #unclaimed = new Map<bigint, Slot>();
  /** By policy ID, the number of slots that the previous agent left with it. */
  readonly #slotCounts = new Map<number, number>();
  #loading: Promise<void> | undefined;
  /** Nothing is left of the previous agent's slots and policy IDs. */
  #isFinished = false;

  constructor(parts: InheritedSlotsParts, bindings: BindingTable, implicit: ImplicitPolicies) {
    this.#parts = parts;
    this.#bindings = bindings;
    this.#implicit = implicit;
  }

  /** Reads the BPF maps until that has succeeded once. Must have resolved before a slot is bound or taken over. */
  load(): Promise<void> {
    this.#loading ??= this.#adopt();
    return this.#loading;
  }

  /** Whether a container may have a slot although no policy applies to it: its policy was deleted while no agent ran. */
  hasOrphans(): boolean {
    return this.#unclaimed.size > 0 && this.#parts.table.isComplete();
  }

  /** Records the container in the slot that the previous agent gave it, if any. Returns the container as it is then. */
  takeOver(found: ContainerFacts): ContainerFacts {
    const key = keyOf(found.cgroupId, found.pid);
    const slot = this.#unclaimed.get(key);
    if (slot === undefined) return found;
    // The pid may belong to another process by now.
    if (slot.cgroupId === 0n && !isFirstProcessOf(slot)) return found;
    this.#unclaimed.delete(key);
    const isRefused = slot.policyId === REFUSED_POLICY_ID;
    const facts = isRefused ? { ...found, pid: slot.initPid, mountNamespace: slot.mountNamespace } : found;
    const policies = slotsOf(slot).flatMap((each) => this.#inheritPolicy(found, each) ?? []);
    this.#bindings.apply(facts, { kind: 'inherited', slot, policies });
    releaseRules(policies);
    return facts;
  }

  /** Releases the unclaimed slots that have no process left, and the policy IDs that no slot uses. Returns the number of slots. */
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

    // A container that still waits for its rules may be using inherited policy IDs.
    const kept = [...this.#unclaimed.values()];
    for (const { slot, state, isPending } of this.#bindings.all()) {
      if (slot !== undefined && (isPending === true || state === 'waiting')) kept.push(slot);
    }
    // An exec in flight still reads the word of the slot that its container has just left.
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

  /** The maps hold no names: the pod's label or the slot's role identifies the policy. */
  #policyInRole(found: ContainerFacts, role: PolicyRole): PolicyKey | undefined {
    if (role === 'named') return namedPolicy(found);
    const selected = this.#implicit.of(found.namespace)[IMPLICIT_ROLES[role]];
    return selected && toPolicyKey(selected.metadata);
  }
}

/** The cgroup id. A refused container whose cgroup is unknown has the negated pid of its first process instead. */
function keyOf(cgroupId: bigint, pid: number): bigint {
  return cgroupId === 0n ? -BigInt(pid) : cgroupId;
}
