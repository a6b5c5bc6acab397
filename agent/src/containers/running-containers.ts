import { toError } from '@runtime-enforcer/api/base/errors';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { BoundContainer } from '../base/bound-container.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import { PolicyNotReadyError, type ContainerBinder, type ReconcileReport } from './container-binder.ts';
import type { Change, ChangeParts, ContainerChanges } from './container-changes.ts';
import type { Entry } from './container-entries.ts';
import { describeContainer, namedPolicy, type LocatedContainer } from './container-locator.ts';
import { REFUSED_POLICY_ID, type Slot } from './slot-entry.ts';
import { UNBOUND, type Rule } from './container-state.ts';
import { createInheritedSlots } from './inherited-slots.ts';

type Outcome = 'kept' | 'late' | 'bound';

/** Binds containers that already run, takes over those of the previous agent, and repairs the BPF maps. */
export function createRunningContainers(
  parts: ChangeParts,
  changes: ContainerChanges,
): Pick<ContainerBinder, 'bindRunning' | 'verify'> {
  const { slots, table, boundBefore, log, countFailure } = parts;
  const { entries, defaults, remember, serialized } = changes;
  const inherited = createInheritedSlots({
    ...parts,
    isOwn: ({ slot, generation }) => changes.lookup(slot, generation) !== undefined,
    release: (slot) => changes.forget({ slot, rules: [] }),
  });

  /** The maps hold no names: the pod's label or the slot's flags identify the policy. */
  const inheritRule = (found: LocatedContainer, { byDefault, policyId }: Slot): Rule | undefined => {
    const fallback = defaults.of(found.namespace);
    const policy = byDefault === true ? fallback && toPolicyKey(fallback.metadata) : namedPolicy(found);
    if (policy === undefined || policyId === 0) return undefined;
    const use = table.inherit(policy, found.containerName, policyId);
    return use && { role: byDefault === true ? 'default' : 'named', policy, use };
  };

  /** Records an inherited slot as it is. It stays in force until the container needs another. */
  const takeOver = (found: LocatedContainer, slot: Slot): Entry => {
    if (slot.policyId === REFUSED_POLICY_ID) {
      const { initPid: pid, mountNamespace } = slot;
      return remember({ ...found, pid, mountNamespace }, { ...UNBOUND, state: 'refused' }, slot);
    }
    const rule = inheritRule(found, slot);
    if (rule !== undefined) return remember(found, { ...UNBOUND, state: 'enforced', rules: [rule] }, slot);
    return remember(found, { ...UNBOUND, state: slot.policyId === 0 ? 'learning' : 'waiting' }, slot);
  };

  const reconcileOne = async (pod: NriPodSandbox, container: NriContainer): Promise<[Outcome, Change]> => {
    const known = describeContainer(pod, container);
    const before = entries.get(container.id);
    const isHeld = before?.slot !== undefined || before?.state === 'notEnforceable';
    if (isHeld && (before.container.byDefault === true || before.container.policy === known.policy)) {
      // Containers discovered without the runtime may lack an image.
      if (known.image !== before.container.image && known.image !== '')
        remember({ ...before.container, image: known.image }, before, before.slot);
      return ['kept', { ...before, errors: [] }];
    }
    await inherited.load();
    const refused = changes.mayHavePolicy(known) ? await inherited.claimRefused(container.pid) : undefined;
    if (refused !== undefined) return ['bound', await changes.choose(takeOver(known, refused).container)];
    const found = await changes.locate(known, 'running');
    if ('errors' in found) return ['bound', found];
    const slot = inherited.claim(found.cgroupId);
    const held = slot === undefined ? entries.get(container.id) : takeOver(found, slot);
    const after = await changes.choose(held?.state === 'refused' ? held.container : found);
    if (slot !== undefined && (after.slot === slot || held?.rules.length === 1)) return ['kept', after];
    const isRunning = container.state === 'running' || container.state === 'paused';
    const wasFree =
      boundBefore?.has(found.cgroupId) !== true ||
      (slot?.policyId === 0 && after.container.byDefault === true);
    const isLate = before?.slot === undefined && isRunning && wasFree && after.state !== 'unbound';
    return [isLate ? 'late' : 'bound', after];
  };

  /** Binds a container again if its map entries have changed. */
  const repair = (containerId: string): BoundContainer | undefined => {
    const entry = entries.get(containerId);
    if (entry?.slot === undefined || slots.holds(entry.slot)) return undefined;
    return changes.write(entry.container, entry, { isDamaged: true }).container;
  };

  return {
    async bindRunning(pods, containers) {
      const podsById = new Map(pods.map((pod) => [pod.id, pod]));
      const boundLate: BoundContainer[] = [];
      const waiting: ReconcileReport['waiting'][number][] = [];
      const notEnforceable: BoundContainer[] = [];
      const failed: ReconcileReport['failed'][number][] = [];
      let kept = 0;
      for (const container of containers.filter(isPresent)) {
        const pod = podsById.get(container.podSandboxId);
        try {
          if (pod === undefined) throw new Error('the runtime did not report the pod of the container');
          const [outcome, change] = await serialized(container.id, () => reconcileOne(pod, container));
          const { state, container: bound } = change;
          const error = change.errors.find((each) => each instanceof PolicyNotReadyError);
          if (state === 'waiting' && error !== undefined) waiting.push({ container: bound, error });
          else if (outcome === 'kept' || state === 'refused') kept++;
          else if (outcome === 'late') boundLate.push(bound);
          if (outcome !== 'kept' && state === 'notEnforceable') notEnforceable.push(bound);
        } catch (error) {
          failed.push({
            containerId: container.id,
            containerName: container.name,
            podName: pod?.name ?? '',
            namespace: pod?.namespace ?? '',
            error: toError(error),
          });
        }
      }
      return { boundLate, kept, repaired: [], strays: 0, waiting, notEnforceable, failed, removed: 0 };
    },
    async verify() {
      const repaired: BoundContainer[] = [];
      for (const containerId of Array.from(entries.keys())) {
        try {
          const container = await serialized(containerId, () => Promise.resolve(repair(containerId)));
          if (container !== undefined) repaired.push(container);
        } catch (error) {
          countFailure('container_unbind');
          log.error({ err: error, containerId }, 'failed to rebind a container');
        }
      }
      const removed = await inherited.releaseEnded();
      const strays = await slots.removeStrays().catch((error: unknown) => {
        countFailure('container_unbind');
        log.error({ err: error }, 'failed to remove stale container entries from the BPF maps');
        return 0;
      });
      return { repaired, strays, removed };
    },
  };
}

/** A created container without a process is bound at StartContainer. */
export function isPresent({ state, pid }: NriContainer): boolean {
  return state !== 'stopped' && !(state === 'created' && pid === 0);
}
