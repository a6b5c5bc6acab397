import { isCanary } from '@runtime-enforcer/api/policy/binding';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { BoundContainer } from '../base/bound-container.ts';
import type { PolicyTable } from '../policies/policy-table.ts';
import { namedPolicy, type LocatedContainer, type LocatorParts } from './container-locator.ts';
import type { ContainerSlots } from './container-slots.ts';
import { REFUSED_POLICY_ID, type Slot, type SlotContent } from './slot-entry.ts';
import type { Binding } from './container-state.ts';

/** Ended containers that are remembered for records still in the ring buffers. */
const ENDED_MAX = 1_024;

const NO_OVERLAY =
  'its root file system is not an overlay snapshot, so its files cannot be compared with the image; ' +
  'use the overlayfs snapshotter, or remove drift, imageFiles and libraries from its rules';

/** A container with its slot. It holds one reference to each of its rules. */
export interface Entry extends Binding {
  readonly container: BoundContainer;
  readonly slot: Slot | undefined;
}

export type ContainerEntries = ReturnType<typeof createContainerEntries>;

/** Writes the bindings of containers to the kernel. All changes are synchronous. */
export function createContainerEntries(
  parts: Pick<LocatorParts, 'learning' | 'log' | 'countFailure'> & {
    readonly slots: ContainerSlots;
    readonly table: PolicyTable;
  },
) {
  const { slots, table, learning, log, countFailure } = parts;
  const entries = new Map<string, Entry>();
  const bySlot = new Map<string, BoundContainer>();
  const ended: string[] = [];

  /** Undefined if the kernel need not know the container. */
  const contentOf = (found: LocatedContainer, { state, rules: [rule] }: Binding): SlotContent | undefined => {
    const { cgroupId, mountNamespace, pid: initPid, labels } = found;
    const place = { cgroupId, mountNamespace, initPid };
    if (state === 'refused') return { ...place, policyId: REFUSED_POLICY_ID, learn: false };
    if (rule === undefined) return state === 'learning' ? { ...place, policyId: 0, learn: true } : undefined;
    return {
      ...place,
      policyId: rule.use.policyId,
      // A pod without the label is still learned, so that a stricter policy can follow.
      learn: learning && !labels.has(POLICY_LABEL),
      canary: isCanary(labels),
      byDefault: rule.role === 'default',
    };
  };

  /** Records a container in an existing slot, and takes over the references to its rules. */
  const remember = (found: LocatedContainer, binding: Binding, slot: Slot | undefined): Entry => {
    const container = toBoundContainer(found, binding, slot);
    const entry: Entry = { ...binding, state: container.state, container, slot };
    entries.set(container.containerId, entry);
    if (slot !== undefined) bySlot.set(slotKey(slot), container);
    return entry;
  };

  /** A new slot takes effect before the old one is released. Throws if it cannot be written; nothing has changed then. */
  const write = (found: LocatedContainer, binding: Binding, { isDamaged = false } = {}): Entry => {
    const before = entries.get(found.containerId);
    const content = contentOf(found, binding);
    const kept = !isDamaged && content && before?.slot && isSameContent(before.slot, content);
    const slot = kept === true ? before.slot : content && slots.bind(content);
    const rules = binding.rules.map((rule) => ({ ...rule, use: table.again(rule.use) }));
    const entry = remember(found, { ...binding, rules }, slot);
    if (before !== undefined) void forget(kept === true ? { ...before, slot: undefined } : before);
    return entry;
  };

  /** Releases the slot and rules of an entry that was removed from `entries`. Never rejects. */
  const forget = async ({ slot, rules }: Pick<Entry, 'slot' | 'rules'>): Promise<void> => {
    try {
      if (slot !== undefined) {
        ended.push(slotKey(slot));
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

  return { entries, remember, write, forget, lookup };
}

/** Only the slot shows whether the root is an overlay, so the state of a container with rules is final only here. */
function toBoundContainer(found: LocatedContainer, binding: Binding, slot: Slot | undefined): BoundContainer {
  const { problem, alsoLearned: _alsoLearned, byDefault: _byDefault, policy: _policy, ...located } = found;
  const { rules, unenforced } = binding;
  const [own] = [...rules, ...unenforced];
  const policy = own?.policy ?? namedPolicy(found);
  const lacksOverlay = slot?.rootDevice === 0 && rules.some(({ use }) => use.checksImage);
  const isEnforced = rules.length > 0 && binding.state !== 'waiting';
  const state = isEnforced ? (lacksOverlay ? 'notEnforceable' : 'enforced') : binding.state;
  return {
    ...located,
    slot: slot?.slot ?? 0,
    generation: slot?.generation ?? 0,
    policyId: slot?.policyId ?? 0,
    state,
    listed: rules[0]?.use.listed ?? false,
    ...(policy !== undefined && { policy }),
    ...(own?.role === 'default' && { byDefault: true }),
    ...(state === 'notEnforceable' && { problem: lacksOverlay ? NO_OVERLAY : (problem ?? '') }),
    ...(rules.length > 0 && slot?.learn === true && { alsoLearned: true }),
  };
}

/** A container whose first process has ended keeps the mount namespace of its slot. */
function isSameContent(slot: Slot, content: SlotContent): boolean {
  return (
    slot.cgroupId === content.cgroupId &&
    (content.mountNamespace === 0 || slot.mountNamespace === content.mountNamespace) &&
    slot.learn === content.learn &&
    slot.policyId === content.policyId &&
    (slot.canary === true) === (content.canary === true) &&
    (slot.byDefault === true) === (content.byDefault === true)
  );
}

function slotKey({ slot, generation }: Pick<Slot, 'slot' | 'generation'>): string {
  return `${slot}:${generation}`;
}
