import { REFUSAL_MARK } from '@runtime-enforcer/api/resources/container-event';
import { setTimeout as delay } from 'node:timers/promises';
import {
  isStaticPod,
  type PolicySelection,
  type Selectable,
} from '@runtime-enforcer/api/policy/applied-policies';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { describeError } from '@runtime-enforcer/api/base/errors';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { ownPolicy, type BoundContainer } from '../base/bound-container.ts';
import {
  PolicyNotReadyError,
  type BindResult,
  type ContainerBinder,
  type LateContainer,
  type ReconcileReport,
} from '../containers/container-binder.ts';
import { NotEnforceableError } from '../containers/sandboxed-runtime.ts';
import type { AgentCounters } from '../base/metrics.ts';
import { DeadlineExceededError } from '../nri/deadline.ts';
import { ContainerRefusedError, type NriHandlers } from '../nri/handlers.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import { createRefusalMemory, policyReason, policyRefusal, type Refusal, type Applied } from './refusals.ts';
import type { PolicySource } from './policy-source.ts';
import { shownName } from '../base/shown-name.ts';

/** Callbacks must not throw or reject. */
export interface RuntimeEvents {
  /** The BPF maps match the runtime's containers, so the program can be activated. */
  onReconciled(): Promise<void>;
  onBoundLate(container: LateContainer): void;
  /** A container could not be bound, and another attempt may succeed. */
  onPending?(): void;
  /** Called before the container is unbound. */
  onRemove(container: BoundContainer): void;
}

/** Reports container states as pod Events. Must not throw or block. */
export interface ContainerNotices {
  refused?(pod: NriPodSandbox, container: NriContainer, reason: string): void;
  boundAfterRefusal?(pod: NriPodSandbox, container: NriContainer): void;
  /** The container starts unbound because of fail-open. */
  unenforced?(pod: NriPodSandbox, container: NriContainer, reason: string, chartValue?: string): void;
  boundLate?(container: BoundContainer): void;
  notEnforceable?(container: BoundContainer): void;
  /** The container runs unchecked until its policy is loaded. */
  waiting?(container: BoundContainer, problem: string): void;
}

/** A failure to enforce a policy, and what follows from it. */
interface Obstacle {
  readonly refusal: Refusal;
  readonly applied: Applied | undefined;
  readonly isRefusable: boolean;
  readonly setting: { readonly isOpen: boolean; readonly variable: string; readonly chartValue: string };
  readonly cause?: unknown;
}

/** Some runtimes send StopContainer before the last process has exited. RemoveContainer is the fallback. */
const ENDED_PAUSES_MS = [0, 50, 250, 1_000, 5_000];

export interface RuntimeHandlers extends NriHandlers {
  createContainer(pod: NriPodSandbox, container: NriContainer): void;
  /** Updates counters, logs and Events with the result of a reconciliation. */
  readonly report: (result: ReconcileReport) => void;
  /** Like `report`, but only for the containers that are not bound as they should be. */
  readonly reportProblems: (result: ReconcileReport) => void;
  /** Unbinds a container that has ended. */
  readonly remove: (containerId: string) => Promise<void>;
}

/** Creates the NRI handlers, which bind each container or refuse it. */
export function createRuntimeHandlers(parts: {
  binder: ContainerBinder;
  events: RuntimeEvents;
  notices?: ContainerNotices;
  policies: Pick<PolicySource, 'prepare' | 'existence' | 'unreadIn'>;
  select: (pod: NriPodSandbox, container: NriContainer) => PolicySelection<Selectable>;
  failOpen: boolean;
  /** Overrides `failOpen` for a pod whose policy does not exist. */
  policyFailOpen?: boolean | undefined;
  endedPausesMs?: readonly number[];
  log: Logger;
  counters: AgentCounters;
}): RuntimeHandlers {
  const { binder, events, notices = {}, policies, failOpen, policyFailOpen, log, counters } = parts;
  const { select, endedPausesMs = ENDED_PAUSES_MS } = parts;
  const policyExistence = (key: string) => policies.existence(key);
  const refusals = createRefusalMemory();

  const nriSetting = { isOpen: failOpen, variable: 'NRI_FAILOPEN', chartValue: 'nriFailopen' };
  /** The setting that decides whether a container may start without a policy. A label excuses only the policy it names. */
  const failOpenSetting = (pod: NriPodSandbox, applied?: Applied) => {
    const isByLabel = policyFailOpen !== undefined && (applied?.role ?? 'named') === 'named';
    const kind = isByLabel ? policyRefusal(pod, policyExistence)?.kind : undefined;
    return kind === 'unknown' || kind === 'invalid'
      ? { isOpen: policyFailOpen === true, variable: 'POLICY_FAILOPEN', chartValue: 'policyFailopen' }
      : nriSetting;
  };

  const reportNotEnforceable = (container: BoundContainer): void => {
    const { namespace, podName, containerName, containerId, problem } = container;
    log.warn(
      { namespace, podName, containerName, containerId, policy: ownPolicy(container), problem },
      'container is not enforceable',
    );
    notices.notEnforceable?.(container);
    if (container.isPending === true) events.onPending?.();
  };

  const reportProblems = ({ repaired, strays, waiting, notEnforceable, failed }: ReconcileReport): void => {
    counters.add('containers_unbindable', failed.length);
    counters.add('containers_repaired', repaired.length);
    counters.add('strays_removed', strays);
    for (const { namespace, podName, containerName, state } of repaired)
      log.error({ namespace, podName, containerName, state }, 'repaired container entries in BPF maps');
    if (strays > 0) log.error({ strays }, 'removed stale container entries from BPF maps');
    for (const { error, ...container } of failed)
      log.error({ ...container, err: error }, 'container not bound');
    for (const { container, error } of waiting) {
      const { namespace, podName, containerName } = container;
      log.error(
        { namespace, podName, containerName, policy: error.policy, problem: error.message },
        'container runs unchecked until its policy is loaded',
      );
      notices.waiting?.(container, error.message);
    }
    for (const container of notEnforceable) reportNotEnforceable(container);
  };

  const report = (result: ReconcileReport): void => {
    const { boundLate, kept, repaired, strays, waiting, failed, removed } = result;
    counters.add('containers_bound_late', boundLate.length);
    reportProblems(result);
    for (const container of boundLate) events.onBoundLate(container);
    log.info(
      {
        boundLate: boundLate.length,
        kept,
        repaired: repaired.length,
        strays,
        waiting: waiting.length,
        failed: failed.length,
        gone: removed,
      },
      'containers of the runtime are bound',
    );
  };

  /** Reports a refusal once across retries, and returns the error for the runtime. */
  const refuse = (
    pod: NriPodSandbox,
    container: NriContainer,
    { refusal, setting, cause }: Pick<Obstacle, 'refusal' | 'setting' | 'cause'>,
  ): ContainerRefusedError => {
    const { reason } = refusal;
    if (refusals.isNew(pod, container, refusal)) {
      counters.add('containers_refused');
      notices.refused?.(pod, container, reason);
      log.error({ ...namesOf(pod, container), reason }, 'container refused');
    }
    return new ContainerRefusedError(
      `container ${shownName(pod.name)}/${shownName(container.name)} ${REFUSAL_MARK}: ` +
        `${reason}; ${setting.variable}=true in the agent's environment lets such containers start unenforced`,
      { cause },
    );
  };

  /** The strictest of the failures. One that names no policy concerns all of them. */
  const judge = (pod: NriPodSandbox, selection: PolicySelection<Selectable>, error: unknown): Obstacle => {
    const judgeOne = (cause: unknown): Obstacle => {
      const key =
        cause instanceof PolicyNotReadyError || cause instanceof NotEnforceableError
          ? cause.policy
          : undefined;
      const applied =
        key === undefined
          ? selection.applied.findLast(({ isRefusable }) => isRefusable)
          : selection.applied.find(
              ({ policy }) => key === toPolicyKey({ ...pod, name: policy.metadata.name }),
            );
      const { isRefusable } = applied ?? selection;
      const refusal = refusalOf(pod, cause, applied);
      return { refusal, applied, isRefusable, setting: failOpenSetting(pod, applied), cause };
    };
    const obstacles = error instanceof AggregateError ? error.errors.map(judgeOne) : [];
    const refusable = obstacles.filter(({ isRefusable }) => isRefusable);
    return (
      refusable.find(({ setting }) => !setting.isOpen) ?? refusable[0] ?? obstacles[0] ?? judgeOne(error)
    );
  };

  const bind = async (pod: NriPodSandbox, container: NriContainer): Promise<BindResult> => {
    await policies.prepare(pod);
    return await binder.bind(pod, container);
  };

  const remove = async (containerId: string): Promise<void> => {
    const known = binder.container(containerId);
    if (known !== undefined) events.onRemove(known);
    await binder.unbind(containerId);
  };

  /**
   * An ended container may not be removed until its pod is, and meanwhile the kernel can reuse its mount namespace
   * number.
   */
  const removeOnceEnded = async (containerId: string): Promise<boolean> => {
    for (const pauseMs of endedPausesMs) {
      await delay(pauseMs, undefined, { ref: false });
      if (binder.container(containerId) === undefined) return true;
      if (await binder.hasEnded(containerId)) {
        await remove(containerId);
        return true;
      }
    }
    return false;
  };

  /** Denies all execs of the container, because CRI-O ignores errors of StartContainer. */
  const deny = async (pod: NriPodSandbox, container: NriContainer, reason: string): Promise<void> => {
    const isDenied = await binder.refuse(pod, container);
    removeOnceEnded(container.id).then(
      (hasEnded) => {
        const known = binder.container(container.id);
        if (hasEnded || isDenied || known === undefined) return;
        counters.add('containers_unchecked');
        notices.waiting?.(known, reason);
        log.error({ ...namesOf(pod, container), reason }, 'a refused container runs unchecked');
      },
      (err: unknown) =>
        log.warn({ ...namesOf(pod, container), err }, 'failed to check whether the container has ended'),
    );
  };

  return {
    report,
    reportProblems,
    remove,
    async synchronize(pods, containers, runtime) {
      log.info(
        { runtime: runtime.name, version: runtime.version },
        'synchronizing with the container runtime',
      );
      report(await binder.reconcile(pods, containers));
      await events.onReconciled();
    },
    createContainer(pod, container) {
      const { isExempt, applied } = select(pod, container);
      if (isExempt) return;
      const setting = failOpenSetting(pod);
      const refusal = setting.isOpen ? undefined : policyRefusal(pod, policyExistence);
      if (refusal !== undefined) throw refuse(pod, container, { refusal, setting });
      const unread = policies.unreadIn(pod.namespace).find(({ protects }) => protects);
      if (unread !== undefined && !failOpen && !isEssential(pod, container)) {
        const reason = `namespace ${shownName(pod.namespace)} has policy ${shownName(unread.name)} in mode protect, but the API server has not returned it`;
        throw refuse(pod, container, { refusal: { kind: 'not known', reason }, setting: nriSetting });
      }
      const protecting = applied.find(({ mode, isRefusable }) => mode === 'protect' && isRefusable);
      const error = protecting && !failOpen ? binder.sandboxError(pod) : undefined;
      if (error !== undefined)
        throw refuse(pod, container, {
          refusal: refusalOf(pod, error, protecting),
          setting: failOpenSetting(pod, protecting),
        });
    },
    async startContainer(pod, container, deadline) {
      try {
        deadline.throwIfAborted();
        const { state, container: bound } = await Promise.race([bind(pod, container), rejectionOf(deadline)]);
        if (state === 'notEnforceable') reportNotEnforceable(bound);
        if (refusals.forget(pod, container) && state === 'enforced')
          notices.boundAfterRefusal?.(pod, container);
        log.debug({ ...namesOf(pod, container), state }, 'container bound');
      } catch (error) {
        const selection = select(pod, container);
        const obstacle = judge(pod, selection, error);
        const { reason } = obstacle.refusal;
        const known = binder.container(container.id);
        if (!obstacle.isRefusable) {
          counters.add('containers_unbindable');
          if (known?.state === 'notEnforceable') reportNotEnforceable(known);
          if (known?.state === 'waiting') notices.waiting?.(known, reason);
          const role = (obstacle.applied ?? selection.applied[0])?.role;
          const to = role === 'default' ? "its namespace's default" : 'a policy for all pods';
          const purpose = role === undefined ? 'for learning' : `to ${to}; it starts anyway`;
          log.warn({ ...namesOf(pod, container), err: error }, `failed to bind the container ${purpose}`);
          return;
        }
        const { isOpen, variable, chartValue } = obstacle.setting;
        if (isOpen && deadline.aborted) throw error;
        if (isOpen) {
          counters.add('containers_failed_open');
          notices.unenforced?.(pod, container, reason, chartValue);
          if (known?.state === 'notEnforceable') reportNotEnforceable(known);
          log.warn(
            { ...namesOf(pod, container), reason },
            `container starts without enforcement because of ${variable}=true (${chartValue}=true in the chart)`,
          );
          return;
        }
        await deny(pod, container, reason);
        throw refuse(pod, container, obstacle);
      }
    },
    stopContainer({ id }) {
      removeOnceEnded(id).catch((err: unknown) => {
        log.warn({ err, containerId: id }, 'failed to check whether the container has ended');
      });
    },
    async removeContainer(_pod, { id }) {
      await remove(id);
    },
  };
}

/** A node needs these pods to come up. */
function isEssential(pod: NriPodSandbox, container: NriContainer): boolean {
  return isStaticPod(pod.annotations) || pod.hostNetwork === true || container.hostNetwork === true;
}

function refusalOf(pod: NriPodSandbox, error: unknown, applied: Applied | undefined): Refusal {
  if (error instanceof NotEnforceableError) {
    return { kind: 'not enforceable', reason: policyReason(pod, 'not enforceable', error.message, applied) };
  }
  if (error instanceof DeadlineExceededError) return { kind: 'late', reason: error.message };
  if (!(error instanceof PolicyNotReadyError)) return { kind: 'unbindable', reason: describeError(error) };
  return { kind: error.problem, reason: policyReason(pod, error.problem, error.message, applied) };
}

/** Rejects with the reason when the signal aborts. */
function rejectionOf(signal: AbortSignal): Promise<never> {
  const { promise, reject } = Promise.withResolvers<never>();
  signal.addEventListener('abort', () => reject(signal.reason as Error), { once: true });
  return promise;
}

function namesOf({ namespace, name: podName }: NriPodSandbox, container: NriContainer) {
  return { namespace, podName, containerName: container.name, containerId: container.id };
}
