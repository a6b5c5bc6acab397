import { isCanary } from '@runtime-enforcer/api/policy/binding';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { PolicyUse } from '../policies/policy-table.ts';
import type { BoundContainer, ContainerState } from '../base/bound-container.ts';
import type { LocatedContainer, LocatorParts } from './container-locator.ts';
import { REFUSED_POLICY_ID, type ContainerSlots, type Slot } from './container-slots.ts';

/** Ended containers that are remembered for records still in the ring buffers. */
const ENDED_MAX = 1_024;

const NO_OVERLAY =
  'its root file system is not an overlay snapshot, so its files cannot be compared with the image; ' +
  'use the overlayfs snapshotter, or remove drift, imageFiles and libraries from its rules';

/** A container with its slot, and its reference to a rule. */
export interface Entry {
  readonly container: BoundContainer;
  readonly slot: Slot | undefined;
  readonly use: PolicyUse | undefined;
}

/** The binder's containers. All changes are synchronous. */
export function createContainerEntries({
  slots,
  learning,
  log,
  countFailure,
}: Pick<LocatorParts, 'learning' | 'log' | 'countFailure'> & { readonly slots: ContainerSlots }) {
  const entries = new Map<string, Entry>();
  const bySlot = new Map<string, BoundContainer>();
  const ended: string[] = [];

  /** Containers that only the default binds are still learned, so that a stricter policy can follow. */
  const isAlsoLearned = ({ byDefault, labels }: LocatedContainer): boolean =>
    learning && byDefault === true && !labels.has(POLICY_LABEL);

  /** Records a container in an existing slot. With `use`, the state follows from the rule and the slot. */
  const remember = (
    found: LocatedContainer,
    given: ContainerState,
    slot: Slot | undefined,
    use?: PolicyUse,
  ): Entry => {
    const { problem, alsoLearned: _alsoLearned, ...located } = found;
    const lacksOverlay = use?.checksImage === true && slot?.rootDevice === 0;
    const state = use === undefined ? given : lacksOverlay ? 'notEnforceable' : 'enforced';
    const container: BoundContainer = {
      ...located,
      slot: slot?.slot ?? 0,
      generation: slot?.generation ?? 0,
      policyId: slot?.policyId ?? 0,
      state,
      listed: use?.listed ?? false,
      ...(state === 'notEnforceable' && { problem: lacksOverlay ? NO_OVERLAY : (problem ?? '') }),
      ...(use !== undefined && slot?.learn === true && { alsoLearned: true }),
    };
    const entry: Entry = { container, slot, use };
    entries.set(container.containerId, entry);
    if (slot !== undefined) bySlot.set(slotKey(slot.slot, slot.generation), container);
    return entry;
  };

  /** Binds a container in a new slot, which takes effect before the old one is released. */
  const replace = (found: LocatedContainer, state: ContainerState, use?: PolicyUse): Entry => {
    const before = entries.get(found.containerId);
    const needsSlot = use !== undefined || state === 'learning' || state === 'refused';
    let slot: Slot | undefined;
    try {
      slot = needsSlot
        ? slots.bind({
            cgroupId: found.cgroupId,
            mountNamespace: found.mountNamespace,
            policyId: state === 'refused' ? REFUSED_POLICY_ID : (use?.policyId ?? 0),
            learn: state === 'learning' || isAlsoLearned(found),
            canary: isCanary(found.labels),
            byDefault: found.byDefault === true,
            initPid: found.pid,
          })
        : undefined;
    } catch (error) {
      use?.release();
      throw error;
    }
    const entry = remember(found, state, slot, use);
    if (before !== undefined) void forget(before);
    return entry;
  };

  /** Releases the slot and rule of an entry that was removed from `entries`. Never rejects. */
  const forget = ({ slot, use }: Pick<Entry, 'slot' | 'use'>): Promise<void> => {
    if (slot === undefined) {
      use?.release();
      return Promise.resolve();
    }
    ended.push(slotKey(slot.slot, slot.generation));
    while (ended.length > ENDED_MAX) bySlot.delete(ended.shift() ?? '');
    return slots.release(slot).then(
      () => use?.release(),
      (error: unknown) => {
        countFailure('container_unbind');
        log.error({ err: error, slot: slot.slot }, 'failed to remove a container from the BPF maps');
      },
    );
  };

  const lookup = (slot: number, generation: number): BoundContainer | undefined =>
    bySlot.get(slotKey(slot, generation));

  return { entries, isAlsoLearned, remember, replace, forget, lookup };
}

function slotKey(slot: number, generation: number): string {
  return `${slot}:${generation}`;
}
