import { parsePolicyKey, toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { isCanary } from '@runtime-enforcer/api/policy/binding';
import type { EarlierBinding } from '../kernel/bound-cgroups.ts';
import type { ProcessProbe } from '../kernel/load/process-probe.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import type { PolicyTable } from '../policies/policy-table.ts';
import type { BoundContainer } from '../base/bound-container.ts';
import {
  PolicyNotReadyError,
  type BindResult,
  type ContainerBinder,
  type ReboundContainer,
  type ReconcileReport,
} from './container-binder.ts';
import { createContainerEntries, type Entry } from './container-entries.ts';
import {
  createContainerLocator,
  describeContainer,
  type LocatedContainer,
  type LocatorParts,
} from './container-locator.ts';
import { REFUSED_POLICY_ID, type ContainerSlots, type Slot } from './container-slots.ts';
import { isFirstProcessOf } from './container-process.ts';
import { createInheritedSlots } from './inherited-slots.ts';
import { createHandlerKinds, isProcessPresent, OwnKernelError, NotEnforceableError } from './own-kernel.ts';
import { choosePolicy, createNamespaceDefaults, type PolicyChoice } from './policy-choice.ts';
import { processesBelow, readRunningPrograms } from './running-programs.ts';

export interface KernelBinderParts extends LocatorParts {
  readonly slots: ContainerSlots;
  readonly table: PolicyTable;
  readonly probe?: Pick<ProcessProbe, 'executableState'>;
  /** Cgroups that the previous agent had bound. Their containers do not count as bound late. */
  readonly boundBefore?: ReadonlyMap<bigint, EarlierBinding>;
}

export function createKernelBinder(parts: KernelBinderParts): ContainerBinder {
  const { native, tree, slots, table, learning, boundBefore, log, countFailure } = parts;
  const { entries, isAlsoLearned, remember, replace, forget, lookup } = createContainerEntries(parts);
  const defaults = createNamespaceDefaults();
  const mayHavePolicy = ({ policy, namespace }: LocatedContainer): boolean =>
    policy !== undefined || defaults.of(namespace) !== undefined;
  const choose = (container: LocatedContainer): Promise<PolicyChoice> =>
    choosePolicy(table, defaults, container);
  const turns = new Map<string, Promise<unknown>>();
  const handlers = createHandlerKinds();
  const loggedHandlers = new Set<string>();
  const { locate, locateRefused } = createContainerLocator(parts, handlers, mayHavePolicy);
  const inherited = createInheritedSlots({
    native,
    tree,
    slots,
    table,
    isOwn: ({ slot, generation }) => lookup(slot, generation) !== undefined,
    release: (slot) => forget({ slot, use: undefined }),
  });

  /** Runs `action` after the earlier operations on the container. */
  const serialized = <T>(containerId: string, action: () => Promise<T>): Promise<T> => {
    const turn = (turns.get(containerId) ?? Promise.resolve()).then(action, action);
    turns.set(containerId, turn);
    const forget = (): void => {
      if (turns.get(containerId) === turn) turns.delete(containerId);
    };
    turn.then(forget, forget);
    return turn;
  };

  /** Moves a container to the state that its policy requires. */
  const applyChoice = ({ found, answer }: PolicyChoice): Entry => {
    if (answer.kind === 'enforced') return replace(found, 'enforced', answer.use);
    if (answer.kind === 'unrestricted')
      return replace(found, learning && found.policy === undefined ? 'learning' : 'unbound');
    wait(found);
    throw toNotReadyError(found, answer);
  };

  /**
   * Records a container that runs on a separate kernel. Rejects with `error` in `protect` mode, and with a
   * {@link PolicyNotReadyError} if the mode is unknown.
   */
  const applyOwnKernel = async (known: LocatedContainer, error: OwnKernelError): Promise<Entry> => {
    if (!loggedHandlers.has(error.handler))
      log.warn(
        { runtimeHandler: error.handler },
        `containers of a runtime handler are neither learned nor enforced: ${error.message}`,
      );
    loggedHandlers.add(error.handler);
    const { found, answer } = await choose(known);
    if (answer.kind === 'unrestricted') return replace(found, 'unbound');
    const entry = replace({ ...found, problem: error.message }, 'notEnforceable');
    if (answer.kind !== 'enforced') throw toNotReadyError(found, answer);
    answer.use.release();
    // The mode label of the pod does not count: nothing could protect it when the monitor window ends.
    if (answer.mode !== 'monitor') throw error;
    return entry;
  };

  /** An existing allow-list or refusal stays in force. */
  const wait = (found: LocatedContainer): void => {
    const held = entries.get(found.containerId);
    if (held?.use !== undefined || held?.container.state === 'refused') return;
    const isRefused = boundBefore?.get(found.cgroupId) === 'refused';
    replace(found, isRefused ? 'refused' : 'waiting');
  };

  /** Locates a running container. Returns undefined after recording one that cannot or need not be bound. */
  const locateRunning = async (known: LocatedContainer): Promise<LocatedContainer | undefined> => {
    try {
      const found = await locate(known, 'running');
      if (found === undefined) replace(known, 'unbound');
      return found;
    } catch (error) {
      if (!(error instanceof OwnKernelError)) throw error;
      // The container is already running and cannot be refused.
      await applyOwnKernel(known, error).catch(() => undefined);
      return undefined;
    }
  };

  /** Follows a change of policies. Returns the container if it is now bound to another rule. Never rejects. */
  const rebind = async (containerId: string): Promise<ReboundContainer | undefined> => {
    const { container, slot, use } = entries.get(containerId) ?? {};
    if (container === undefined) return undefined;
    try {
      const isLocated = container.cgroupId !== 0n || container.state === 'refused';
      const located = isLocated ? container : await locateRunning(container);
      if (located === undefined) return undefined;
      const { found, answer } = await choose(located);
      if (answer.kind === 'unrestricted' && container.state === 'learning') return undefined;
      if (answer.kind === 'enforced' && use?.stale === false && found.policy === container.policy) {
        answer.use.release();
        // A refusal does not wait for its turn.
        if (entries.get(containerId)?.slot === slot) remember(found, 'enforced', slot, use);
        return undefined;
      }
      const after = applyChoice({ found, answer });
      return after.use && { ...after.container, previousState: container.state };
    } catch (error) {
      if (error instanceof PolicyNotReadyError) return undefined;
      countFailure('container_unbind');
      log.error({ err: error, containerId }, 'failed to rebind a container');
      return undefined;
    }
  };

  const refuse = async (pod: NriPodSandbox, container: NriContainer): Promise<boolean> => {
    const located = await locateRefused(describeContainer(pod, container), container);
    // The process may have ended, and its pid may now belong to another container.
    const isReused = Array.from(entries.values()).some(
      ({ container: other }) =>
        other.mountNamespace === located.mountNamespace && other.containerId !== container.id,
    );
    const found = isReused ? { ...located, mountNamespace: 0 } : located;
    // No await between this check and the change: a concurrent bind may have succeeded.
    const held = entries.get(container.id);
    if (held?.container.state === 'enforced' || held?.container.state === 'refused') return true;
    if (held?.container.state === 'notEnforceable' && held.slot === undefined) return false;
    try {
      replace(found, 'refused');
      return true;
    } catch (error) {
      countFailure('container_refusal');
      log.error({ err: error, containerId: container.id }, 'failed to deny the execs of a refused container');
      replace(found, 'waiting');
      return false;
    }
  };

  /** Returns whether an inherited slot is still correct. If not, it stays in force until the next binding. */
  const takeOver = (found: LocatedContainer, slot: Slot): boolean => {
    const isSame = found.mountNamespace === 0 || slot.mountNamespace === found.mountNamespace;
    const fallback = slot.byDefault === true ? defaults.of(found.namespace) : undefined;
    const policy = slot.byDefault === true ? fallback && toPolicyKey(fallback.metadata) : found.policy;
    if (policy !== undefined && slot.policyId !== 0 && slot.policyId !== REFUSED_POLICY_ID) {
      const use = table.inherit(policy, found.containerName, slot.policyId);
      if (use !== undefined) {
        const { container } = remember(
          { ...found, policy, ...(fallback && { byDefault: true }) },
          'enforced',
          slot,
          use,
        );
        const hasSameFlags =
          (slot.canary ?? false) === isCanary(found.labels) && slot.learn === isAlsoLearned(container);
        // If the slot differs from the container, bind the same policy in a new slot.
        if (!isSame || !hasSameFlags) replace(container, 'enforced', table.again(use));
        return true;
      }
    }
    if (mayHavePolicy(found) && slot.policyId === REFUSED_POLICY_ID) {
      const { initPid: pid, mountNamespace } = slot;
      remember({ ...found, pid, mountNamespace }, 'refused', slot);
      return false;
    }
    const isLearned = found.policy === undefined && slot.learn && slot.policyId === 0;
    remember(found, isLearned ? 'learning' : 'waiting', slot);
    return isLearned && isSame && !mayHavePolicy(found);
  };

  const removeStrays = (): Promise<number> =>
    slots.removeStrays().catch((error: unknown) => {
      countFailure('container_unbind');
      log.error({ err: error }, 'failed to remove stale container entries from the BPF maps');
      return 0;
    });

  const hasEnded = async (containerId: string): Promise<boolean> => {
    const container = entries.get(containerId)?.container;
    if (container === undefined) return true;
    const { cgroupPath, state, pid, mountNamespace } = container;
    if (cgroupPath === '') {
      if (state === 'unbound') return true;
      if (state === 'notEnforceable') return pid !== 0 && !isProcessPresent(pid);
      return mountNamespace !== 0 && !(await isFirstProcessOf({ initPid: pid, mountNamespace }));
    }
    const { pids, incomplete } = await processesBelow(`${tree.root}${cgroupPath}`);
    // A process that has left its cgroup is still the container's.
    return pids.size === 0 && !incomplete && !(await isFirstProcessOf({ initPid: pid, mountNamespace }));
  };

  const reconcileOne = async (
    pod: NriPodSandbox,
    container: NriContainer,
  ): Promise<'kept' | 'late' | 'bound'> => {
    const known = describeContainer(pod, container);
    const before = entries.get(container.id);
    const isHeld = before?.slot !== undefined || before?.container.state === 'notEnforceable';
    if (isHeld && (before.container.byDefault === true || before.container.policy === known.policy)) {
      // Containers discovered without the runtime may lack an image.
      if (known.image !== before.container.image && known.image !== '')
        remember(
          { ...before.container, image: known.image },
          before.container.state,
          before.slot,
          before.use,
        );
      return 'kept';
    }
    await inherited.load();
    const refused = mayHavePolicy(known) ? await inherited.claimRefused(container.pid) : undefined;
    if (refused !== undefined) {
      const { mountNamespace } = refused;
      const entry = remember({ ...known, mountNamespace }, 'refused', refused);
      applyChoice(await choose(entry.container));
      return 'bound';
    }
    const found = await locateRunning(known);
    if (found === undefined) return 'bound';
    const slot = inherited.claim(found.cgroupId);
    if (slot !== undefined && takeOver(found, slot)) {
      // The pod's own policy may have got rules for the container in the meantime.
      if (slot.byDefault === true) await rebind(container.id);
      return 'kept';
    }
    const held = entries.get(container.id)?.container;
    const { container: bound } = applyChoice(await choose(held?.state === 'refused' ? held : found));
    if (before?.slot !== undefined) return 'bound';
    const isRunning = container.state === 'running' || container.state === 'paused';
    const wasFree =
      boundBefore?.has(found.cgroupId) !== true || (slot?.policyId === 0 && bound.byDefault === true);
    return isRunning && wasFree && bound.state !== 'unbound' ? 'late' : 'bound';
  };

  const bindRunning = async (
    pods: readonly NriPodSandbox[],
    containers: readonly NriContainer[],
  ): Promise<ReconcileReport> => {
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
        const result = await serialized(container.id, () => reconcileOne(pod, container));
        if (result === 'kept') kept++;
        const bound = entries.get(container.id)?.container;
        if (result === 'late' && bound !== undefined) boundLate.push(bound);
        if (result !== 'kept' && bound?.state === 'notEnforceable') notEnforceable.push(bound);
      } catch (error) {
        const known = entries.get(container.id)?.container;
        if (error instanceof PolicyNotReadyError && known !== undefined) {
          if (known.state === 'refused') kept++;
          else waiting.push({ container: known, error });
          continue;
        }
        failed.push({
          containerId: container.id,
          containerName: container.name,
          podName: pod?.name ?? '',
          namespace: pod?.namespace ?? '',
          error: error instanceof Error ? error : new Error(String(error)),
        });
      }
    }
    return { boundLate, kept, repaired: [], strays: 0, waiting, notEnforceable, failed, removed: 0 };
  };

  /** Binds a container again if its map entries have changed. */
  const repair = (containerId: string): BoundContainer | undefined => {
    const { container, slot, use } = entries.get(containerId) ?? {};
    if (container === undefined || slot === undefined || slots.holds(slot)) return undefined;
    return replace(container, container.state, use && table.again(use)).container;
  };

  const verify = async (): Promise<Pick<ReconcileReport, 'repaired' | 'strays' | 'removed'>> => {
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
    return { repaired, strays: await removeStrays(), removed };
  };

  const unbind = (containerId: string): Promise<void> =>
    serialized(containerId, async () => {
      const entry = entries.get(containerId);
      if (entry === undefined) return;
      entries.delete(containerId);
      await forget(entry);
    });

  return {
    defaults,
    bind: (pod, container) =>
      serialized(container.id, async (): Promise<BindResult> => {
        const known: LocatedContainer = { ...describeContainer(pod, container), boundAtStart: true };
        let found: LocatedContainer | undefined;
        try {
          found = await locate(known, 'starting');
        } catch (error) {
          if (!(error instanceof OwnKernelError)) throw error;
          // A missing process proves nothing about the handler: a tenant can have it killed before the start.
          if (error.program !== undefined) handlers.note(error.handler, true);
          const { container: uncheckable } = await applyOwnKernel(known, error);
          const state = uncheckable.state === 'notEnforceable' ? 'notEnforceable' : 'unbound';
          return { state, container: uncheckable };
        }
        if (found === undefined) return { state: 'unbound', container: replace(known, 'unbound').container };
        const choice = await choose(found);
        const { container: bound } = applyChoice(choice);
        if (
          bound.state === 'notEnforceable' &&
          choice.answer.kind === 'enforced' &&
          choice.answer.mode === 'protect'
        )
          throw new NotEnforceableError(bound.problem);
        if (bound.state === 'waiting' || bound.state === 'refused')
          throw new Error(`unexpected container state after binding: ${bound.state}`);
        return { state: bound.state, container: bound };
      }),
    ownKernel: (pod) => handlers.ownKernel(pod),
    refuse,
    hasEnded,
    unbind,
    async policyChanged(namespacedName) {
      const { namespace, name } = parsePolicyKey(namespacedName);
      const isDefault = defaults.of(namespace)?.metadata.name === name;
      const isConcerned = ({ container }: Entry): boolean => {
        if (container.namespace !== namespace) return false;
        if (isDefault || container.byDefault === true) return true;
        // Containers that need no binding were never located.
        return (
          container.policy === namespacedName && (container.cgroupId !== 0n || container.state === 'refused')
        );
      };
      const bound: ReboundContainer[] = [];
      for (const {
        container: { containerId },
      } of Array.from(entries.values()).filter(isConcerned)) {
        const container = await serialized(containerId, () => rebind(containerId));
        if (container !== undefined) bound.push(container);
      }
      return bound;
    },
    async reconcile(pods, containers) {
      const reported = new Map(containers.map((container) => [container.id, container]));
      let removed = 0;
      for (const containerId of Array.from(entries.keys())) {
        const container = reported.get(containerId);
        if (container !== undefined && isPresent(container)) continue;
        // Runtimes leave out containers whose state they do not know.
        if (container === undefined && !(await hasEnded(containerId).catch(() => false))) continue;
        removed++;
        await unbind(containerId);
      }
      const report = await bindRunning(pods, containers);
      const verified = await verify();
      return { ...report, ...verified, removed: removed + verified.removed };
    },
    bindRunning,
    verify,
    async running(container) {
      const { programs, incomplete } = await readRunningPrograms(
        `${tree.root}${container.cgroupPath}`,
        container.mountNamespace,
        () => countFailure('running_program_unreadable'),
        (pid) => parts.probe?.executableState(pid, entries.get(container.containerId)?.slot?.rootDevice ?? 0),
      );
      return { container, programs, incomplete };
    },
    *containers() {
      for (const { container } of entries.values()) yield container;
    },
    container: (containerId) => entries.get(containerId)?.container,
    lookup,
  };
}

function toNotReadyError(
  { policy = '' }: LocatedContainer,
  answer: { kind: 'unknown' } | { kind: 'failed' | 'invalid'; message: string },
): PolicyNotReadyError {
  const message = answer.kind === 'unknown' ? 'the policy does not exist' : answer.message;
  return new PolicyNotReadyError(policy, answer.kind, message);
}

/** A created container without a process is bound at StartContainer. */
function isPresent({ state, pid }: NriContainer): boolean {
  return state !== 'stopped' && !(state === 'created' && pid === 0);
}
