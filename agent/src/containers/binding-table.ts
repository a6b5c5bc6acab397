// Holds the containers that the agent knows, each with its state, its policies and its entries in the BPF maps. Only
// `apply` and `remove` change a container. `apply` gets the next state from `transition`, writes the new map entries,
// and then releases the previous ones. The writes are synchronous, but released entries are freed later.

import { isCanary } from '@runtime-enforcer/api/policy/binding';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import {
  isOwnRole,
  type BoundContainer,
  type ContainerFacts,
  type ContainerPolicy,
} from '../base/bound-container.ts';
import { isWithinShare } from '../base/fair-share.ts';
import type { PolicyTable } from '../policies/policy-table.ts';
import {
  transition,
  UNBOUND,
  type BoundPolicy,
  type ContainerBinding,
  type ContainerEvent,
} from './binding-transition.ts';
import type { ContainerSlots } from './container-slots.ts';
import { releaseRules } from './container-policies.ts';
import {
  REFUSED_POLICY_ID,
  slotsOf,
  type Slot,
  type WantedPolicySlot,
  type WantedSlot,
  slotKey,
} from './slot-entry.ts';

/**
 * How many released map entries are remembered, and for how long. The kernel's ring buffers can still hold records from
 * a container that has ended, and those records name the container only by its map entry.
 */
const ENDED_MAX = 1_024;
const ENDED_MS = 3_600_000;

/**
 * A container together with its entries in the BPF maps. It holds one reference to the rules of each of its policies,
 * which keeps those rules in the kernel.
 */
export interface TrackedContainer extends ContainerBinding {
  readonly facts: ContainerFacts;
  readonly slot: Slot | undefined;
  /** The container in the form that the rest of the agent sees. */
  readonly container: BoundContainer;
}

export interface BindingTableParts {
  readonly slots: ContainerSlots;
  readonly table: PolicyTable;
  /** Whether containers whose pod names no policy are learned. */
  readonly learning: boolean;
  /** Whether learning also records the arguments of an exec such as `sh -c COMMAND`. */
  readonly learnCommands?: boolean | undefined;
}

export class BindingTable {
  readonly #parts: BindingTableParts;
  /** The known containers, by container ID. */
  readonly #tracked = new Map<string, TrackedContainer>();
  /**
   * The container of each current or recently released entry of the `containers` map, by {@link slotKey}. The kernel's
   * records name only the entry, so this map traces them to their container.
   */
  readonly #bySlot = new Map<string, BoundContainer>();
  /**
   * The keys of `#bySlot` whose map entries were released, oldest first, each with `performance.now()` at its release.
   */
  readonly #endedSlots = new Map<string, number>();
  readonly #replacementListeners: ((previous: BoundContainer) => void)[] = [];

  constructor(parts: BindingTableParts) {
    this.#parts = parts;
  }

  get(containerId: string): TrackedContainer | undefined {
    return this.#tracked.get(containerId);
  }

  all(): IteratorObject<TrackedContainer, undefined> {
    return this.#tracked.values();
  }

  lookup(slot: number, generation: number): BoundContainer | undefined {
    return this.#bySlot.get(slotKey({ slot, generation }));
  }

  onReplaced(listener: (previous: BoundContainer) => void): void {
    this.#replacementListeners.push(listener);
  }

  /**
   * Changes a container's state after an event, such as the choice of its policies, and writes the new state to the BPF
   * maps. Throws if a write fails, if the `containers` map is full, or if the namespace would take too much of that
   * map.
   */
  apply(facts: ContainerFacts, event: ContainerEvent): TrackedContainer {
    const previous = this.#tracked.get(facts.containerId);
    const wanted = transition(previous ?? UNBOUND, event);
    if (wanted === previous && event.kind === 'refused') return previous;

    let slot = previous?.slot;
    if (event.kind === 'inherited') slot = event.slot;
    else if (event.kind !== 'failed') slot = this.#write(facts, wanted, slot);
    const tracked = this.#track(facts, transition(wanted, { kind: 'written', slot }), slot);
    if (previous === undefined) return tracked;

    const vacated = previous.slot === slot ? undefined : previous.slot;
    if (vacated !== undefined) this.#notifyReplaced(previous);
    void this.#release(vacated, previous.policies);
    return tracked;
  }

  /**
   * Forgets a container and removes it from the BPF maps. If the removal fails, the agent retries it at its next
   * periodic check of the maps.
   */
  async remove(containerId: string): Promise<void> {
    const tracked = this.#tracked.get(containerId);
    if (tracked === undefined) return;
    this.#notifyReplaced(tracked);
    this.#tracked.delete(containerId);
    await this.#release(tracked.slot, tracked.policies);
  }

  #notifyReplaced({ container }: TrackedContainer): void {
    for (const listener of this.#replacementListeners) listener(container);
  }

  /**
   * Writes the container's entries to the BPF maps, unless they are already right. Returns the entries that are in
   * force.
   */
  #write(facts: ContainerFacts, binding: ContainerBinding, current: Slot | undefined): Slot | undefined {
    const { slots } = this.#parts;
    void slots.finishReleases(facts.cgroupId);
    const wanted = this.#wantedSlot(facts, binding);
    if (wanted === undefined) return undefined;
    slots.writeInitVolumes(facts);
    if (current !== undefined && isAsWanted(current, wanted) && slots.holds(current)) return current;
    this.#checkShare(facts.namespace, wanted, current);
    return slots.bind(wanted);
  }

  /** Returns what the BPF maps should hold for a container, or undefined if the kernel need not know the container. */
  #wantedSlot(facts: ContainerFacts, { state, policies }: ContainerBinding): WantedSlot | undefined {
    const { learning, learnCommands = false } = this.#parts;
    const { cgroupId, mountNamespace, pid: initPid, labels } = facts;
    const place = { cgroupId, mountNamespace, initPid };
    if (state === 'refused') return { ...place, policyId: REFUSED_POLICY_ID, learn: false };
    const enforced: WantedPolicySlot[] = [];
    for (const { role, rule } of policies) {
      if (rule !== undefined)
        enforced.push({ policyId: rule.policyId, role, canary: isOwnRole(role) && isCanary(labels) });
    }
    const [first, ...further] = enforced;
    if (first === undefined && state !== 'learning') return undefined;
    // A container is learned if it has no policy. If its pod has no policy label, it is also learned while another
    // policy, such as a cluster policy, applies. The resulting proposal lets the workload get a stricter policy later.
    const learn = first === undefined || (learning && !labels.has(POLICY_LABEL));
    return { ...place, policyId: 0, ...first, further, learn, learnCommands: learn && learnCommands };
  }

  /**
   * Throws if the namespace would take so many entries of the `containers` map that too few remain for other
   * namespaces.
   */
  #checkShare(namespace: string, wanted: WantedSlot, current: Slot | undefined): void {
    const { capacity, free } = this.#parts.slots;
    const added = slotsOf(wanted).length - (current === undefined ? 0 : slotsOf(current).length);
    if (added <= 0 || wanted.policyId === REFUSED_POLICY_ID) return;
    const isForClusterPolicy = slotsOf(wanted).some(({ role }) => role === 'cluster');
    const room = { capacity, free: free - added, isForClusterPolicy };
    // To compute `held`, the number of map entries that the namespace uses, the code below visits every container. Skip
    // that work if the check passes even with the largest possible value of `held`.
    if (isWithinShare({ ...room, held: capacity })) return;
    let held = added;
    for (const { facts, slot } of this.#tracked.values())
      if (slot !== undefined && facts.namespace === namespace) held += slotsOf(slot).length;
    if (isWithinShare({ ...room, held })) return;
    throw new Error(
      `its namespace would take ${held} of the ${capacity} container slots of this node, and leave too few for ` +
        'other namespaces; move some pods to another node',
    );
  }

  /**
   * Stores the container, and takes a reference to the rules of each of its policies so that they stay in the kernel.
   */
  #track(facts: ContainerFacts, binding: ContainerBinding, slot: Slot | undefined): TrackedContainer {
    const policies = binding.policies.map(({ role, key, rule }): BoundPolicy => {
      if (rule === undefined) return { role, key };
      return { role, key, rule: this.#parts.table.retain(rule) };
    });
    const container = toBoundContainer(facts, binding, slot);
    const tracked = { ...binding, policies, facts, slot, container };
    this.#tracked.set(facts.containerId, tracked);
    // The kernel reports an exec with the index and the generation of a map entry, so remember which container each
    // entry belongs to. An entry from the previous agent is left out if the agent cannot name its policy, because its
    // violations could not be assigned to any policy.
    const hasSlotWithoutPolicy = slot?.policyId === 0 || binding.state === 'refused';
    const reporting = hasSlotWithoutPolicy ? [container] : container.policies;
    for (const each of reporting) if (each.slot !== 0) this.#bySlot.set(slotKey(each), container);
    return tracked;
  }

  /**
   * Removes a container's entries from the BPF maps. Afterwards it drops the container's references to the rules of its
   * policies, so that unused rules can be unloaded. Throws if the entries cannot be removed.
   */
  #release(slot: Slot | undefined, policies: readonly BoundPolicy[]): Promise<void> {
    if (slot === undefined) {
      releaseRules(policies);
      return Promise.resolve();
    }
    const nowMs = performance.now();
    for (const each of slotsOf(slot)) this.#endedSlots.set(slotKey(each), nowMs);
    for (const [key, endedAtMs] of this.#endedSlots) {
      if (this.#endedSlots.size <= ENDED_MAX && nowMs - endedAtMs < ENDED_MS) break;
      this.#endedSlots.delete(key);
      this.#bySlot.delete(key);
    }
    return this.#parts.slots.release(slot, () => releaseRules(policies));
  }
}

function toBoundContainer(
  facts: ContainerFacts,
  binding: ContainerBinding,
  first: Slot | undefined,
): BoundContainer {
  const { state, problem, isPending } = binding;
  const policySlots = first === undefined || state === 'refused' ? [] : slotsOf(first);
  const policies = binding.policies.map(({ role, key, rule }): ContainerPolicy => {
    // Map entries are matched to policies by `role`, which says why a policy applies. After a failed write, two
    // policies can have the same role, such as an old and a new `binding.allPods` policy. The entry then belongs to the
    // old policy, which comes first in the list.
    const isFirstOfRole = binding.policies.find((each) => each.role === role)?.key === key;
    const slotOfRole = policySlots.find((each) => each.policyId !== 0 && (each.role ?? 'named') === role);
    const { slot = 0, generation = 0, policyId = 0 } = (isFirstOfRole ? slotOfRole : undefined) ?? {};
    return { role, key, slot, generation, policyId, listed: rule?.listed === true };
  });
  const { slot = 0, generation = 0, policyId = 0, learn = false } = first ?? {};
  let container: BoundContainer = { ...facts, slot, generation, policyId, state, policies, isLearned: learn };
  if (problem !== undefined) container = { ...container, problem };
  if (isPending) container = { ...container, isPending };
  return container;
}

function isAsWanted(slot: Slot, wanted: WantedSlot): boolean {
  // `wanted.mountNamespace` is 0 if the container's first process has ended. Do not treat that as a difference, or the
  // map entry would be rewritten and lose the mount namespace that it holds.
  if (wanted.mountNamespace !== 0 && wanted.mountNamespace !== slot.mountNamespace) return false;
  return toComparableText(slot) === toComparableText(wanted);
}

function toComparableText(slot: WantedSlot): string {
  const policies = slotsOf(slot).map(({ policyId, canary = false, role = 'named' }) => [
    policyId,
    canary,
    role,
  ]);
  return [slot.cgroupId, slot.learn, slot.learnCommands === true, ...policies].join(' ');
}
