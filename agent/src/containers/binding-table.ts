// The containers that the agent knows, each with its binding and its slot. `apply` is the only way to change one: it
// takes the next binding from `transition`, writes the new slot, and then releases the previous one. All changes are
// synchronous.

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
import { releaseRules } from './policy-choice.ts';
import {
  REFUSED_POLICY_ID,
  slotsOf,
  type Slot,
  type WantedPolicySlot,
  type WantedSlot,
} from './slot-entry.ts';

/** Slots of ended containers that are remembered for records still in the ring buffers. */
const ENDED_MAX = 1_024;
const ENDED_MS = 3_600_000;

/** A container with its slot. It holds one reference to each of its rules. */
export interface TrackedContainer extends ContainerBinding {
  readonly facts: ContainerFacts;
  readonly slot: Slot | undefined;
  /** What the rest of the agent sees of it. */
  readonly container: BoundContainer;
}

export interface BindingTableParts {
  readonly slots: ContainerSlots;
  readonly table: PolicyTable;
  /** Whether containers whose pod names no policy are learned. */
  readonly learning: boolean;
  /** The kernel adds the arguments of `PROGRAM -c TEXT` to the learning records. */
  readonly learnCommands?: boolean | undefined;
}

export class BindingTable {
  readonly #parts: BindingTableParts;
  /** By container id. */
  readonly #tracked = new Map<string, TrackedContainer>();
  /** By {@link slotKey}, each container as it was in that slot. */
  readonly #bySlot = new Map<string, BoundContainer>();
  /** The keys of `#bySlot` whose slots are released, oldest first, with the time on the monotonic clock. */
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

  /** Throws if a write fails. */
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
    if (vacated !== undefined)
      for (const listener of this.#replacementListeners) listener(previous.container);
    void this.#release(vacated, previous.policies);
    return tracked;
  }

  /** Forgets a container. If a write fails, the next comparison removes its slot. */
  async remove(containerId: string): Promise<void> {
    const tracked = this.#tracked.get(containerId);
    this.#tracked.delete(containerId);
    if (tracked !== undefined) await this.#release(tracked.slot, tracked.policies);
  }

  /** Returns the slot that the container has afterwards. */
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

  /** Undefined if the kernel need not know the container. */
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
    // A pod without the label is still learned, so that a stricter policy can follow.
    const learn = first === undefined || (learning && !labels.has(POLICY_LABEL));
    return { ...place, policyId: 0, ...first, further, learn, learnCommands: learn && learnCommands };
  }

  /** Throws if the namespace would leave too few slots for the others. */
  #checkShare(namespace: string, wanted: WantedSlot, current: Slot | undefined): void {
    const { capacity, free } = this.#parts.slots;
    const added = slotsOf(wanted).length - (current === undefined ? 0 : slotsOf(current).length);
    if (added <= 0 || wanted.policyId === REFUSED_POLICY_ID) return;
    const isForClusterPolicy = slotsOf(wanted).some(({ role }) => role === 'cluster');
    const room = { capacity, free: free - added, isForClusterPolicy };
    // While any number of slots would be within the share, the namespace's slots need not be counted.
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

  /** Stores the container, with references of its own to its rules. */
  #track(facts: ContainerFacts, binding: ContainerBinding, slot: Slot | undefined): TrackedContainer {
    const policies = binding.policies.map(({ role, key, rule }): BoundPolicy => {
      if (rule === undefined) return { role, key };
      return { role, key, rule: this.#parts.table.retain(rule) };
    });
    const container = toBoundContainer(facts, binding, slot);
    const tracked = { ...binding, policies, facts, slot, container };
    this.#tracked.set(facts.containerId, tracked);
    // An inherited slot whose policy no longer exists is left out, because its records belong to no policy.
    const hasSlotWithoutPolicy = slot?.policyId === 0 || binding.state === 'refused';
    const reporting = hasSlotWithoutPolicy ? [container] : container.policies;
    for (const each of reporting) if (each.slot !== 0) this.#bySlot.set(slotKey(each), container);
    return tracked;
  }

  /** Releases the slot, and then the rules that it refers to. Throws as {@link ContainerSlots.release} does. */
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
    // After a failed write, a role has two policies: the first still has the slot, and its successor has none.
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
  // A container whose first process has ended keeps the mount namespace of its slot.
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

function slotKey({ slot, generation }: Pick<Slot, 'slot' | 'generation'>): string {
  return `${slot}:${generation}`;
}
