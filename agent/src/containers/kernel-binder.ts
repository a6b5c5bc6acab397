import { parsePolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { ProcessProbe } from '../kernel/load/process-probe.ts';
import type { ContainerBinder, ReboundContainer } from './container-binder.ts';
import { createContainerChanges, type ChangeParts } from './container-changes.ts';
import type { Entry } from './container-entries.ts';
import { describeContainer, namedPolicy } from './container-locator.ts';
import { isFirstProcessOf } from './container-process.ts';
import { isOwn, UNBOUND, type Rule } from './container-state.ts';
import { isProcessPresent } from './sandboxed-runtime.ts';
import { createRunningContainers, isPresent } from './running-containers.ts';
import { processesBelow, readRunningPrograms } from './running-programs.ts';

export interface KernelBinderParts extends ChangeParts {
  readonly probe?: Pick<ProcessProbe, 'executableState'>;
}

export function createKernelBinder(parts: KernelBinderParts): ContainerBinder {
  const { tree, log, countFailure } = parts;
  const changes = createContainerChanges(parts);
  const { entries, implicit, serialized } = changes;
  const { bindRunning, verify } = createRunningContainers(parts, changes);

  /** Follows a change of policies. Returns the container if it is now bound to another rule. Never rejects. */
  const rebind = async (containerId: string): Promise<ReboundContainer | undefined> => {
    const before = entries.get(containerId);
    if (before === undefined) return undefined;
    const { container, state: previousState } = before;
    try {
      const after = await (isLocated(before)
        ? changes.choose(container)
        : changes.bind(container, 'running'));
      if (after.rules.length === 0 || after.slot === before.slot) return undefined;
      const latePolicies = after.rules.filter((rule) => isLate(rule, before)).map(({ policy }) => policy);
      return { ...after.container, previousState, latePolicies };
    } catch (error) {
      countFailure('container_unbind');
      log.error({ err: error, containerId }, 'failed to rebind a container');
      return undefined;
    }
  };

  const hasEnded = async (containerId: string): Promise<boolean> => {
    const container = entries.get(containerId)?.container;
    if (container === undefined) return true;
    const { cgroupPath, state, pid, mountNamespace } = container;
    if (cgroupPath === '') {
      if (state === 'unbound') return true;
      if (state === 'notEnforceable') return pid !== 0 && !isProcessPresent(pid);
      return mountNamespace !== 0 && !isFirstProcessOf({ initPid: pid, mountNamespace });
    }
    // A process that has left its cgroup is still the container's.
    if (isFirstProcessOf({ initPid: pid, mountNamespace })) return false;
    const { pids, incomplete } = await processesBelow(`${tree.root}${cgroupPath}`);
    return pids.size === 0 && !incomplete;
  };

  const unbind = (containerId: string): Promise<void> =>
    serialized(containerId, async () => {
      const entry = entries.get(containerId);
      if (entry === undefined) return;
      entries.delete(containerId);
      await changes.forget(entry);
    });

  return {
    implicit,
    bind: (pod, container) =>
      serialized(container.id, async () => {
        const known = { ...describeContainer(pod, container), boundAtStart: true } as const;
        const { state, container: bound, errors } = await changes.bind(known, 'starting');
        if (errors.length > 1) throw new AggregateError(errors, errors[0]?.message);
        if (errors[0] !== undefined) throw errors[0];
        if (state === 'waiting' || state === 'refused')
          throw new Error(`unexpected container state after binding: ${state}`);
        return { state, container: bound };
      }),
    sandboxError: (pod) => changes.handlers.sandboxError(pod),
    async refuse(pod, container) {
      const located = await changes.locateRefused(describeContainer(pod, container), container);
      // The process may have ended, and its pid may now belong to another container.
      const isReused = Array.from(entries.values()).some(
        ({ container: other }) =>
          other.mountNamespace === located.mountNamespace && other.containerId !== container.id,
      );
      const found = isReused ? { ...located, mountNamespace: 0 } : located;
      try {
        return changes.apply(found, { kind: 'refused' }).slot !== undefined;
      } catch (err) {
        countFailure('container_refusal');
        log.error({ err, containerId: container.id }, 'failed to deny the execs of a refused container');
        const held = entries.get(container.id);
        changes.remember(found, { ...(held ?? UNBOUND), state: 'waiting' }, held?.slot);
        return false;
      }
    },
    hasEnded,
    unbind,
    async policyChanged(key) {
      const { namespace } = parsePolicyKey(key);
      const isImplicit = implicit.keys(namespace).some((each) => each === key);
      const isConcerned = (entry: Entry): boolean =>
        entry.container.namespace === namespace &&
        (isImplicit ||
          [...entry.rules, ...entry.unenforced].some(
            ({ role, policy }) => role !== 'named' && policy === key,
          ) ||
          (namedPolicy(entry.container) === key && (isLocated(entry) || entry.container.byDefault === true)));
      const bound: ReboundContainer[] = [];
      for (const [containerId] of Array.from(entries).filter(([, entry]) => isConcerned(entry))) {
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
      const { rootDevice = 0, writableMounts } = entries.get(container.containerId)?.slot ?? {};
      const { programs, incomplete } = await readRunningPrograms(
        `${tree.root}${container.cgroupPath}`,
        container.mountNamespace,
        () => countFailure('running_program_unreadable'),
        { stateOf: (pid) => parts.probe?.executableState(pid, rootDevice), writableMounts },
      );
      return { container, programs, incomplete };
    },
    *containers() {
      for (const { container } of entries.values()) yield container;
    },
    container: (containerId) => entries.get(containerId)?.container,
    lookup: changes.lookup,
    onReplaced: changes.onReplaced,
  };
}

/** Whether the programs that already run must be checked against the rule. */
function isLate({ role, policy }: Rule, { state, rules }: Entry): boolean {
  if (state === 'refused' || rules.some((held) => held.policy === policy)) return false;
  if (!isOwn(role) || state === 'waiting') return true;
  return role === 'default' && !rules.some((held) => isOwn(held.role));
}

/** A container that needed no binding was never located. A refused one may be known by its mount namespace only. */
function isLocated({ container, state }: Entry): boolean {
  return container.cgroupId !== 0n || state === 'refused';
}
