import { toError } from '@runtime-enforcer/api/base/errors';
import type { PolicyRole } from '@runtime-enforcer/api/policy/applied-policies';
import { toPolicyKey, type PolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { BoundContainer } from '../base/bound-container.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import { forEachPaced } from '../base/pacer.ts';
import {
  PolicyNotReadyError,
  type ContainerBinder,
  type LateContainer,
  type ReconcileReport,
} from './container-binder.ts';
import type { Change, ChangeParts, ContainerChanges } from './container-changes.ts';
import type { Entry } from './container-entries.ts';
import { describeContainer, namedPolicy, type LocatedContainer } from './container-locator.ts';
import { REFUSED_POLICY_ID, slotsOf, type Slot, type SlotPolicy } from './slot-entry.ts';
import { isSameLevel, UNBOUND, type Rule } from './container-state.ts';
import { createInheritedSlots } from './inherited-slots.ts';

type Outcome = 'kept' | 'late' | 'bound';

/** Binds containers that already run, takes over those of the previous agent, and repairs the BPF maps. */
export function createRunningContainers(
  parts: ChangeParts,
  changes: ContainerChanges,
): Pick<ContainerBinder, 'bindRunning' | 'verify'> {
  const { slots, table, boundBefore, log, countFailure } = parts;
  const { entries, implicit, remember, serialized } = changes;
  const inherited = createInheritedSlots({
    ...parts,
    isOwn: ({ slot, generation }) => changes.lookup(slot, generation) !== undefined,
    release: (slot) => changes.forget({ slot, rules: [] }),
  });

  /** The maps hold no names: the pod's label or the slot's flags identify the policy. */
  const inheritRule = (found: LocatedContainer, slot: SlotPolicy): Rule | undefined => {
    const { namespaceDefault, namespaceWide, clusterWide } = implicit.of(found.namespace);
    const role = roleOf(slot);
    const selected = {
      named: undefined,
      default: namespaceDefault,
      namespace: namespaceWide,
      cluster: clusterWide,
    }[role];
    const policy = role === 'named' ? namedPolicy(found) : selected && toPolicyKey(selected.metadata);
    if (policy === undefined || slot.policyId === 0) return undefined;
    const use = table.inherit(policy, found.containerName, slot.policyId);
    return use && { role, policy, use };
  };

  /** Records an inherited slot as it is. It stays in force until the container needs another. */
  const takeOver = (found: LocatedContainer, slot: Slot): Entry => {
    if (slot.policyId === REFUSED_POLICY_ID) {
      const { initPid: pid, mountNamespace } = slot;
      return remember({ ...found, pid, mountNamespace }, { ...UNBOUND, state: 'refused' }, slot);
    }
    const rules = slotsOf(slot).flatMap((each) => inheritRule(found, each) ?? []);
    if (rules.length > 0) return remember(found, { ...UNBOUND, state: 'enforced', rules }, slot);
    return remember(found, { ...UNBOUND, state: slot.policyId === 0 ? 'learning' : 'waiting' }, slot);
  };

  const reconcileOne = async (pod: NriPodSandbox, container: NriContainer): Promise<[Outcome, Change]> => {
    const known = describeContainer(pod, container);
    const before = entries.get(container.id);
    const isHeld = before?.slot !== undefined || before?.state === 'notEnforceable';
    if (isHeld && before.state !== 'waiting' && namedPolicy(before.container) === known.policy) {
      // Containers discovered without the runtime may lack an image.
      if (known.image !== before.container.image && known.image !== '')
        remember({ ...before.container, image: known.image }, before, before.slot);
      return ['kept', { ...before, errors: [] }];
    }
    await inherited.load();
    const refused = changes.mayHavePolicy(known) ? inherited.claimRefused(container.pid) : undefined;
    if (refused !== undefined) return ['bound', await changes.choose(takeOver(known, refused).container)];
    const found = await changes.locate(known, 'running');
    if ('errors' in found) return ['bound', found];
    const slot = inherited.claim(found.cgroupId);
    const held = slot === undefined ? entries.get(container.id) : takeOver(found, slot);
    const after = await changes.choose(held?.state === 'refused' ? held.container : found);
    const isKept = slot !== undefined && (after.slot === slot || (held?.rules.length ?? 0) > 0);
    const isRunning = container.state === 'running' || container.state === 'paused';
    if (before?.slot !== undefined || !isRunning || after.slot === undefined)
      return [isKept ? 'kept' : 'bound', after];
    if (!isKept && boundBefore?.has(found.cgroupId) !== true) return ['late', after];
    const latePolicies = slot === undefined ? [] : addedSince(slot, after.rules);
    if (latePolicies.length === 0) return [isKept ? 'kept' : 'bound', after];
    const late: LateContainer = { ...after.container, latePolicies };
    return ['late', { ...after, container: late }];
  };

  const isDamaged = (entry: Entry | undefined): boolean =>
    entry?.slot !== undefined && !slots.holds(entry.slot);

  /** Binds a container again if its map entries have changed. */
  const repair = (containerId: string): BoundContainer | undefined => {
    const entry = entries.get(containerId);
    if (entry === undefined || !isDamaged(entry)) return undefined;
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
          // A waiting container is checked by its other policies from now on.
          if (outcome === 'late' && state !== 'refused') boundLate.push(bound);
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
      const damaged: string[] = [];
      const fail = (containerId: string, err: unknown): void => {
        countFailure('container_unbind');
        log.error({ err, containerId }, 'failed to rebind a container');
      };
      await forEachPaced(Array.from(entries.keys()), (containerId) => {
        try {
          if (isDamaged(entries.get(containerId))) damaged.push(containerId);
        } catch (error) {
          fail(containerId, error);
        }
      });
      await forEachPaced(damaged, async (containerId) => {
        try {
          const container = await serialized(containerId, () => Promise.resolve(repair(containerId)));
          if (container !== undefined) repaired.push(container);
        } catch (error) {
          fail(containerId, error);
        }
      });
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

function roleOf({ allPods, byDefault }: SlotPolicy): PolicyRole {
  return allPods ?? (byDefault === true ? 'default' : 'named');
}

/** The policies of the namespace that began to apply while no agent was running. */
function addedSince(slot: Slot, rules: readonly Rule[]): readonly PolicyKey[] {
  if (slot.policyId === REFUSED_POLICY_ID) return [];
  const enforced = slotsOf(slot)
    .filter(({ policyId }) => policyId !== 0)
    .map(roleOf);
  return rules
    .filter(({ role }) => role !== 'named' && !enforced.some((each) => isSameLevel(each, role)))
    .map(({ policy }) => policy);
}

/** A created container without a process is bound at StartContainer. */
export function isPresent({ state, pid }: NriContainer): boolean {
  return state !== 'stopped' && !(state === 'created' && pid === 0);
}
