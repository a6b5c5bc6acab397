import { isCanary } from '@runtime-enforcer/api/policy/binding';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { isOwnRole, type BoundContainer, type ContainerFacts } from '../base/bound-container.ts';
import { isWithinShare } from '../base/fair-share.ts';
import type { PolicyTable } from '../policies/policy-table.ts';
import { transition, UNBOUND, type ContainerBinding, type ContainerEvent } from './binding-transition.ts';
import type { ContainerSlots } from './container-slots.ts';
import { REFUSED_POLICY_ID, slotsOf, type Slot, type SlotContent } from './slot-entry.ts';

/** Slots of ended containers that are remembered for records still in the ring buffers. */
const ENDED_MAX = 1_024;

/** A container with its slot. It holds one reference to each of its rules. */
export interface Entry extends ContainerBinding {
  readonly facts: ContainerFacts;
  readonly slot: Slot | undefined;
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

export type BindingTable = ReturnType<typeof createBindingTable>;

/** Holds the binding of each container, and writes it to the kernel. All changes are synchronous. */
export function createBindingTable({ slots, table, learning, learnCommands = false }: BindingTableParts) {
  const entries = new Map<string, Entry>();
  const bySlot = new Map<string, BoundContainer>();
  const ended: string[] = [];
  const listeners: ((previous: BoundContainer) => void)[] = [];

  /** Undefined if the kernel need not know the container. */
  const contentOf = (
    facts: ContainerFacts,
    { state, policies }: ContainerBinding,
  ): SlotContent | undefined => {
    const { cgroupId, mountNamespace, pid: initPid, labels } = facts;
    const place = { cgroupId, mountNamespace, initPid };
    if (state === 'refused') return { ...place, policyId: REFUSED_POLICY_ID, learn: false };
    const [first, ...further] = policies.flatMap(({ role, use }) =>
      use ? [{ policyId: use.policyId, role, canary: isOwnRole(role) && isCanary(labels) }] : [],
    );
    if (first === undefined && state !== 'learning') return undefined;
    // A pod without the label is still learned, so that a stricter policy can follow.
    const learn = first === undefined || (learning && !labels.has(POLICY_LABEL));
    return { ...place, policyId: 0, ...first, further, learn, learnCommands: learn && learnCommands };
  };

  /** Throws if the container's namespace would leave too few slots for the others. */
  const checkShare = (
    { namespace }: ContainerFacts,
    content: SlotContent,
    before: Slot | undefined,
  ): void => {
    const more = slotsOf(content).length - (before ? slotsOf(before).length : 0);
    const { capacity } = slots;
    const isForClusterPolicy = slotsOf(content).some(({ role }) => role === 'cluster');
    const use = { capacity, free: slots.free - more, isForClusterPolicy };
    if (more <= 0 || content.policyId === REFUSED_POLICY_ID || isWithinShare({ ...use, held: capacity }))
      return;
    let held = more;
    for (const { facts, slot } of entries.values())
      if (slot && facts.namespace === namespace) held += slotsOf(slot).length;
    if (isWithinShare({ ...use, held })) return;
    throw new Error(
      `its namespace would take ${held} of the ${capacity} container slots of this node, and leave too few for ` +
        'other namespaces; move some pods to another node',
    );
  };

  const write = (
    facts: ContainerFacts,
    next: ContainerBinding,
    before: Slot | undefined,
  ): Slot | undefined => {
    void slots.finishReleases(facts.cgroupId);
    const content = contentOf(facts, next);
    if (content === undefined) return undefined;
    if (before !== undefined && isSameContent(before, content) && slots.holds(before)) return before;
    checkShare(facts, content, before);
    return slots.bind(content);
  };

  /** Releases the slot, and then the rules that it refers to. Throws as {@link ContainerSlots.release} does. */
  const release = ({ slot, policies }: Pick<Entry, 'slot' | 'policies'>): Promise<void> => {
    const releaseRules = (): void => policies.forEach(({ use }) => use?.release());
    if (slot === undefined) {
      releaseRules();
      return Promise.resolve();
    }
    ended.push(...slotsOf(slot).map(slotKey));
    while (ended.length > ENDED_MAX) bySlot.delete(ended.shift() ?? '');
    return slots.release(slot, releaseRules);
  };

  /** The only way to change a container. A new slot takes effect before the old one is released. Throws if a write fails. */
  const apply = (facts: ContainerFacts, event: ContainerEvent): Entry => {
    const before = entries.get(facts.containerId);
    const next = transition(before ?? UNBOUND, event);
    if (next === before && event.kind === 'refused') return before;
    let slot = event.kind === 'inherited' ? event.slot : before?.slot;
    if (event.kind !== 'inherited' && event.kind !== 'failed') slot = write(facts, next, slot);
    const binding = transition(next, { kind: 'written', slot });
    const policies = binding.policies.map(({ role, key, use }) => ({
      role,
      key,
      ...(use && { use: table.retain(use) }),
    }));
    const container = toBoundContainer(facts, binding, slot);
    const entry = { ...binding, policies, facts, slot, container };
    entries.set(facts.containerId, entry);
    // An inherited slot of a policy that no longer exists has nothing to attribute its records to.
    const named = slot?.policyId === 0 || binding.state === 'refused' ? [container] : container.policies;
    for (const each of named) if (each.slot !== 0) bySlot.set(slotKey(each), container);
    const left = before?.slot === slot ? undefined : before?.slot;
    if (before !== undefined && left !== undefined)
      for (const listener of listeners) listener(before.container);
    void release({ slot: left, policies: before?.policies ?? [] });
    return entry;
  };

  return {
    entries: entries as ReadonlyMap<string, Entry>,
    apply,
    /** Forgets a container. If a write fails, the next comparison removes its slot. */
    async remove(containerId: string): Promise<void> {
      const entry = entries.get(containerId);
      entries.delete(containerId);
      if (entry !== undefined) await release(entry);
    },
    lookup: (slot: number, generation: number) => bySlot.get(slotKey({ slot, generation })),
    onReplaced: (listener: (typeof listeners)[number]): void => void listeners.push(listener),
  };
}

function toBoundContainer(
  facts: ContainerFacts,
  binding: ContainerBinding,
  first: Slot | undefined,
): BoundContainer {
  const { state, problem, isPending } = binding;
  const taken = first === undefined || state === 'refused' ? [] : slotsOf(first);
  const policies = binding.policies.map(({ role, key, use }) => {
    // A successor that could not be written follows the policy that still has the slot.
    const isFirst = binding.policies.find((each) => each.role === role)?.key === key;
    const found = taken.find((each) => isFirst && each.policyId !== 0 && (each.role ?? 'named') === role);
    const { slot = 0, generation = 0, policyId = 0 } = found ?? {};
    return { role, key, slot, generation, policyId, listed: use?.listed === true };
  });
  const { slot = 0, generation = 0, policyId = 0, learn = false } = first ?? {};
  const notes = { ...(problem !== undefined && { problem }), ...(isPending && { isPending }) };
  return { ...facts, slot, generation, policyId, state, policies, isLearned: learn, ...notes };
}

/** A container whose first process has ended keeps the mount namespace of its slot. */
function isSameContent(slot: Slot, content: SlotContent): boolean {
  const describe = (first: SlotContent): string => {
    const policies = slotsOf(first).map(({ policyId, canary = false, role = 'named' }) => [
      policyId,
      canary,
      role,
    ]);
    return [first.cgroupId, first.learn, first.learnCommands === true, ...policies].join(' ');
  };
  return [0, slot.mountNamespace].includes(content.mountNamespace) && describe(slot) === describe(content);
}

function slotKey({ slot, generation }: Pick<Slot, 'slot' | 'generation'>): string {
  return `${slot}:${generation}`;
}
