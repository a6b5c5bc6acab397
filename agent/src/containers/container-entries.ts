import { isCanary } from '@runtime-enforcer/api/policy/binding';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { splitByPolicy, type BoundContainer } from '../base/bound-container.ts';
import type { PolicyTable } from '../policies/policy-table.ts';
import { namedPolicy, type LocatedContainer, type LocatorParts } from './container-locator.ts';
import type { ContainerSlots } from './container-slots.ts';
import { REFUSED_POLICY_ID, slotsOf, type Slot, type SlotContent, type SlotPolicy } from './slot-entry.ts';
import { isOwn, type Binding, type Rule } from './container-state.ts';

/** Ended containers that are remembered for records still in the ring buffers. */
const ENDED_MAX = 1_024;

const NO_FIRST_PROCESS =
  'the runtime did not report its first process, so the start of the container cannot be distinguished from a later exec; ' +
  'restart the container, or remove allowedInScripts and unlistedCommands from its rules';
const NO_OVERLAY =
  'its root file system is not an overlay snapshot, so its files cannot be compared with the image; ' +
  'use the overlayfs snapshotter, or remove drift, imageFiles and libraries from its rules';

/** A container with its slot. It holds one reference to each of its rules. */
export interface Entry extends Binding {
  readonly container: BoundContainer;
  readonly slot: Slot | undefined;
}

/** Writes the bindings of containers to the kernel. All changes are synchronous. */
export function createContainerEntries(
  parts: Pick<LocatorParts, 'learning' | 'learnCommands' | 'log' | 'countFailure'> & {
    readonly slots: ContainerSlots;
    readonly table: PolicyTable;
  },
) {
  const { slots, table, learning, log, countFailure } = parts;
  const learned = { learn: true, ...(parts.learnCommands === true && { learnCommands: true }) };
  const entries = new Map<string, Entry>();
  const bySlot = new Map<string, BoundContainer>();
  const ended: string[] = [];
  const listeners: ((previous: BoundContainer) => void)[] = [];

  /** Undefined if the kernel need not know the container. */
  const contentOf = (found: LocatedContainer, { state, rules }: Binding): SlotContent | undefined => {
    const { cgroupId, mountNamespace, pid: initPid, labels } = found;
    const place = { cgroupId, mountNamespace, initPid };
    if (state === 'refused') return { ...place, policyId: REFUSED_POLICY_ID, learn: false };
    const [first, ...further] = rules.map(({ role, use: { policyId } }): SlotPolicy =>
      isOwn(role)
        ? { policyId, canary: isCanary(labels), byDefault: role === 'default' }
        : { policyId, allPods: role },
    );
    if (first === undefined) return state === 'learning' ? { ...place, policyId: 0, ...learned } : undefined;
    // A pod without the label is still learned, so that a stricter policy can follow.
    return {
      ...place,
      ...first,
      further,
      ...(learning && !labels.has(POLICY_LABEL) ? learned : { learn: false }),
    };
  };

  /** Records a container in an existing slot, and takes over the references to its rules. */
  const remember = (found: LocatedContainer, binding: Binding, slot: Slot | undefined): Entry => {
    const container = toBoundContainer(found, binding, slot);
    const entry: Entry = { ...binding, state: container.state, container, slot };
    entries.set(container.containerId, entry);
    // The inherited slot of a policy for all pods that no longer exists has no policy to attribute its records to.
    const isOrphan = slot?.allPods !== undefined && container.allPodsPolicies?.[0]?.slot !== slot.slot;
    if (slot !== undefined)
      for (const each of splitByPolicy(container).slice(isOrphan ? 1 : 0)) bySlot.set(slotKey(each), each);
    return entry;
  };

  /** A new slot takes effect before the old one is released. Throws if it cannot be written; nothing has changed then. */
  const write = (found: LocatedContainer, binding: Binding, { isDamaged = false } = {}): Entry => {
    const before = entries.get(found.containerId);
    const content = contentOf(found, binding);
    const kept = !isDamaged && content && before?.slot && isSameContent(before.slot, content);
    const slot = kept === true ? before.slot : content && slots.bind(content);
    const rules = binding.rules.map((rule) => ({ ...rule, use: table.retain(rule.use) }));
    const entry = remember(found, { ...binding, rules }, slot);
    if (before?.slot !== undefined && kept !== true)
      for (const listener of listeners) listener(before.container);
    if (before !== undefined) void forget(kept === true ? { ...before, slot: undefined } : before);
    return entry;
  };

  /** Releases the slot and rules of an entry that was removed from `entries`. Never rejects. */
  const forget = async ({ slot, rules }: Pick<Entry, 'slot' | 'rules'>): Promise<void> => {
    try {
      if (slot !== undefined) {
        ended.push(...slotsOf(slot).map(slotKey));
        while (ended.length > ENDED_MAX) bySlot.delete(ended.shift() ?? '');
        await slots.release(slot);
      }
      for (const { use } of rules) use.release();
    } catch (error) {
      countFailure('container_unbind');
      log.error({ err: error, slot: slot?.slot }, 'failed to remove a container from the BPF maps');
    }
  };

  const lookup = (slot: number, generation: number): BoundContainer | undefined =>
    bySlot.get(slotKey({ slot, generation }));

  const onReplaced = (listener: (typeof listeners)[number]): void => void listeners.push(listener);

  return { entries, remember, write, forget, lookup, onReplaced };
}

/** Only the slot shows whether the root is an overlay, so the state of a container with rules is final only here. */
function toBoundContainer(found: LocatedContainer, binding: Binding, slot: Slot | undefined): BoundContainer {
  const {
    problem,
    alsoLearned: _learned,
    byDefault: _default,
    policy: _own,
    allPodsPolicies: _all,
    ...located
  } = found;
  const { rules, unenforced } = binding;
  const own = [...rules, ...unenforced].find(({ role }) => isOwn(role));
  const policy = own?.policy ?? namedPolicy(found);
  const allPodsPolicies = rules.flatMap(({ role, policy, use: { policyId, listed } }) => {
    const place = slot && slotsOf(slot).find(({ allPods }) => allPods === role);
    return place ? [{ policy, policyId, listed, slot: place.slot, generation: place.generation }] : [];
  });
  const obstacle = rules.map((rule) => findObstacle(rule, slot)).find((each) => each !== undefined);
  const isEnforced = rules.length > 0 && binding.state !== 'waiting';
  const state = isEnforced ? (obstacle === undefined ? 'enforced' : 'notEnforceable') : binding.state;
  return {
    ...located,
    slot: slot?.slot ?? 0,
    generation: slot?.generation ?? 0,
    policyId: slot?.policyId ?? 0,
    state,
    listed: rules.some(({ role, use }) => isOwn(role) && use.listed),
    ...(allPodsPolicies.length > 0 && { allPodsPolicies }),
    ...(policy !== undefined && { policy }),
    ...(own?.role === 'default' && { byDefault: true }),
    ...(state === 'notEnforceable' && { problem: obstacle ?? problem ?? '' }),
    ...(rules.length > 0 && slot?.learn === true && { alsoLearned: true }),
  };
}

/** Why the kernel cannot apply the rule to this container, if it cannot. */
export function findObstacle({ use }: Rule, slot: Slot | undefined): string | undefined {
  if (use.hasConditions && slot?.initPid === 0) return NO_FIRST_PROCESS;
  return use.checksImage && slot?.rootDevice === 0 ? NO_OVERLAY : undefined;
}

/** A container whose first process has ended keeps the mount namespace of its slot. */
function isSameContent(slot: Slot, content: SlotContent): boolean {
  const policiesOf = (first: SlotContent): string =>
    [first, ...(first.further ?? [])]
      .map(({ policyId, canary = false, byDefault = false, allPods }) => [
        policyId,
        canary,
        byDefault,
        allPods,
      ])
      .join(' ');
  return (
    slot.cgroupId === content.cgroupId &&
    (content.mountNamespace === 0 || slot.mountNamespace === content.mountNamespace) &&
    slot.learn === content.learn &&
    (slot.learnCommands === true) === (content.learnCommands === true) &&
    policiesOf(slot) === policiesOf(content)
  );
}

function slotKey({ slot, generation }: Pick<Slot, 'slot' | 'generation'>): string {
  return `${slot}:${generation}`;
}
