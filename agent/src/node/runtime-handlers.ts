// Decides for each container whether it may start. If the container's policy cannot be enforced, the agent "refuses"
// the container: it answers the runtime's CreateContainer or StartContainer call with an error. `NRI_FAILOPEN` and
// `POLICY_FAILOPEN` let such containers start instead. A policy that the pod's label does not name leads to a refusal
// only in protect mode or in temporary monitor mode, and never for a static pod or a pod on the host network. This file
// also unbinds the containers that have ended.

import { setTimeout as delay } from 'node:timers/promises';
import { ignoresRefusedStart } from '@runtime-enforcer/api/platform/container-runtime';
import type { PolicySelection, Selectable } from '@runtime-enforcer/api/policy/applied-policies';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { describeError } from '@runtime-enforcer/api/base/errors';
import {
  PolicyNotReadyError,
  type BindResult,
  type ContainerBinder,
  type ReconcileReport,
} from '../containers/container-binder.ts';
import { NotEnforceableError } from '../containers/sandboxed-runtime.ts';
import { DeadlineExceededError } from '../nri/deadline.ts';
import { ContainerRefusedError, type NriHandlers } from '../nri/handlers.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import {
  reportBinding,
  type ReportingParts,
  reportNotEnforceable,
  reportProblems,
} from './binding-reporter.ts';
import { type FailOpenSetting, type RefusalRuleParts, RefusalRules } from './refusal-rules.ts';
import {
  createRefusalMemory,
  describeRefusal,
  policyReason,
  type Refusal,
  type RefusalMemory,
  type Applied,
} from './refusals.ts';
import type { PolicySource } from './policy-source.ts';
import { shownName } from '../base/shown-name.ts';

/**
 * Describes why a policy cannot be enforced on a container. The agent keeps the container from starting if the policy
 * may do that (`isRefusable`), unless `NRI_FAILOPEN` or `POLICY_FAILOPEN` lets it start (`setting.isOpen`).
 */
interface Obstacle {
  readonly refusal: Refusal;
  readonly applied: Applied | undefined;
  readonly isRefusable: boolean;
  readonly setting: FailOpenSetting;
  readonly cause?: unknown;
}

/**
 * The pauses between the checks of whether a stopped container has ended. Some runtimes send StopContainer before the
 * last process has exited. If the container still runs after the last check, it is unbound later, by RemoveContainer or
 * by the periodic check in `container-watch.ts`.
 */
const ENDED_PAUSES_MS = [0, 50, 250, 1_000, 5_000];

export interface RuntimeHandlers extends NriHandlers {
  createContainer(pod: NriPodSandbox, container: NriContainer): void;
  /**
   * Call this after `createContainer` if the agent is so busy that it may not bind the container in time. Throws if the
   * container may not start without being bound. The error makes the creation fail, and the kubelet then tries again.
   */
  readonly checkLateCreation: (pod: NriPodSandbox, container: NriContainer) => void;
  /** Reports the result of binding running containers, as metrics, log lines and Events. */
  readonly report: (result: ReconcileReport) => void;
  /** Like `report`, but reports only what went wrong, such as a container whose policy is not loaded yet. */
  readonly reportProblems: (result: ReconcileReport) => void;
}

interface RuntimeHandlerParts extends ReportingParts, RefusalRuleParts {
  readonly binder: ContainerBinder;
  readonly policies: Pick<PolicySource, 'prepare' | 'existence' | 'unreadIn'>;
  /**
   * Fetches what the agent needs to bind a container that has already started: its policies and, if necessary, its pod
   * from the API server. It must not reject.
   */
  readonly prepareRunning?: (pod: NriPodSandbox, container: NriContainer) => Promise<void>;
  /**
   * The containers that this agent kept from starting while it was still taking the node over from the previous agent.
   * They are not reported again.
   */
  readonly refusalMemory?: RefusalMemory | undefined;
  readonly endedPausesMs?: readonly number[];
}

export function createRuntimeHandlers(parts: RuntimeHandlerParts): RuntimeHandlers {
  const { binder, events, log } = parts;
  const gate = new StartGate(parts);
  return {
    report: (result) => reportBinding(parts, result),
    reportProblems: (result) => reportProblems(parts, result),
    async synchronize(pods, containers, runtime) {
      log.info(
        { runtime: runtime.name, version: runtime.version },
        'synchronizing with the container runtime',
      );
      gate.ignoresRefusedStart = ignoresRefusedStart(runtime);
      reportBinding(parts, await binder.reconcile(pods, containers));
      await events.onReconciled();
    },
    createContainer: (pod, container) => gate.checkCreation(pod, container),
    checkLateCreation: (pod, container) => gate.checkLateCreation(pod, container),
    startContainer: (pod, container, deadline) => gate.bindOrRefuse(pod, container, deadline),
    stopContainer({ id }) {
      gate.forget(id);
      removeOnceEnded(parts, id).catch((err: unknown) => {
        log.warn({ err, containerId: id }, 'failed to check whether the container has ended');
      });
    },
    removeContainer(_pod, { id }) {
      gate.forget(id);
      return binder.unbind(id);
    },
  };
}

/** Lets containers start, or refuses them with a {@link ContainerRefusedError}. */
class StartGate {
  /** Whether the connected runtime starts a container although the agent has refused its start. */
  ignoresRefusedStart = false;
  readonly #parts: RuntimeHandlerParts;
  readonly #refusals: RefusalMemory;
  readonly #rules: RefusalRules;
  /**
   * The IDs of the containers that were allowed to start because the agent ran out of time, and are still to be bound.
   */
  readonly #startedUnbound = new Set<string>();

  constructor(parts: RuntimeHandlerParts) {
    this.#parts = parts;
    this.#refusals = parts.refusalMemory ?? createRefusalMemory();
    this.#rules = new RefusalRules(parts);
  }

  /**
   * Throws at a container's creation if it is already clear that the container may not start, for example because its
   * policy does not exist.
   */
  checkCreation(pod: NriPodSandbox, container: NriContainer): void {
    const { select, binder, failOpen } = this.#parts;
    const { isExempt, applied } = select(pod, container);
    if (isExempt) return;
    const setting = this.#rules.failOpenSetting(pod);
    const refusal = setting.isOpen ? undefined : this.#rules.namedPolicyRefusal(pod);
    if (refusal !== undefined) throw this.#refuse(pod, container, { refusal, setting });

    const unread = this.#rules.unreadProtection(pod, container);
    if (unread !== undefined && !failOpen) {
      const reason = `namespace ${shownName(pod.namespace)} has policy ${shownName(unread.name)} in mode protect, but the API server has not returned it`;
      throw this.#refuse(pod, container, {
        refusal: { kind: 'not known', reason },
        setting: this.#rules.nriSetting,
      });
    }

    const protecting = applied.find(({ mode, isRefusable }) => mode === 'protect' && isRefusable);
    if (protecting === undefined || failOpen) return;
    const error = binder.sandboxError(pod);
    if (error === undefined) return;
    throw this.#refuse(pod, container, {
      refusal: refusalOf(pod, error, protecting),
      setting: this.#rules.failOpenSetting(pod, protecting),
    });
  }

  /**
   * Called if the agent is not ready to bind containers when this container is created. Throws if the container may not
   * start without being bound. It is better to fail the creation than the start: the kubelet always retries a failed
   * creation, whereas a failed start ends a pod with `restartPolicy: Never`.
   */
  checkLateCreation(pod: NriPodSandbox, container: NriContainer): void {
    const setting = this.#rules.settingWhenLate(pod, container);
    if (setting === undefined || setting.isOpen) return;
    const reason =
      'the agent is still loading the policies or binding the running containers of this node, so the kubelet must try again';
    throw this.#refuse(pod, container, { refusal: { kind: 'late', reason }, setting });
  }

  /**
   * Call this when a container has ended. If the container started unbound and the agent was still going to bind it,
   * that binding is cancelled.
   */
  forget(containerId: string): void {
    this.#startedUnbound.delete(containerId);
  }

  async bindOrRefuse(pod: NriPodSandbox, container: NriContainer, deadline: AbortSignal): Promise<void> {
    const { select, notices, log } = this.#parts;
    const started = new AbortController();
    try {
      deadline.throwIfAborted();
      const { state, container: bound } = await Promise.race([
        this.#bind(pod, container, started.signal),
        rejectionOf(deadline),
      ]);
      if (state === 'notEnforceable') reportNotEnforceable(this.#parts, bound);
      const wasRefused = this.#refusals.forget(pod, container);
      if (wasRefused && state === 'enforced') notices?.boundAfterRefusal?.(pod, container);
      log.debug({ ...namesOf(pod, container), state }, 'container bound');
    } catch (error) {
      if (error instanceof DeadlineExceededError) {
        await this.#decideAtDeadline(pod, container, error, started);
        return;
      }
      const selection = select(pod, container);
      const obstacle = this.#strictestObstacle(pod, selection, error);
      if (!obstacle.isRefusable) {
        this.#reportUnbindable(pod, container, { obstacle, selection, error });
      } else if (obstacle.setting.isOpen) {
        this.#reportFailedOpen(pod, container, obstacle);
      } else {
        const isDenied = await this.#denyExecs(pod, container, obstacle.refusal.reason);
        throw this.#refuse(pod, container, obstacle, this.ignoresRefusedStart && !isDenied);
      }
    }
  }

  async #bind(pod: NriPodSandbox, container: NriContainer, started: AbortSignal): Promise<BindResult> {
    await this.#parts.policies.prepare(pod);
    started.throwIfAborted();
    return await this.#parts.binder.bind(pod, container, started);
  }

  /**
   * Called when the time for the reply to StartContainer runs out before the container is bound. Throws if the
   * container may not start without being bound. Otherwise it lets the container start, and binds it afterwards.
   */
  async #decideAtDeadline(
    pod: NriPodSandbox,
    container: NriContainer,
    cause: DeadlineExceededError,
    started: AbortController,
  ): Promise<void> {
    const { log } = this.#parts;
    const refusal: Refusal = { kind: 'late', reason: cause.message };
    const setting = this.#rules.settingWhenLate(pod, container);
    if (setting?.isOpen === false) {
      const isDenied = await this.#denyExecs(pod, container, refusal.reason);
      throw this.#refuse(pod, container, { refusal, setting, cause }, this.ignoresRefusedStart && !isDenied);
    }
    // The container now starts unbound, so cancel the `#bind` call that is still running. That call would wrongly
    // record the container as bound before its first exec.
    started.abort(cause);
    if (setting === undefined) {
      log.info(
        namesOf(pod, container),
        'the container starts before it is bound, because the agent was too slow and no policy may refuse the container',
      );
    } else {
      this.#reportFailedOpen(pod, container, { refusal, setting });
    }
    this.#bindAfterStart(pod, { ...container, state: 'running' }).catch((err: unknown) =>
      log.error({ ...namesOf(pod, container), err }, 'failed to bind the container after its start'),
    );
  }

  async #bindAfterStart(pod: NriPodSandbox, container: NriContainer): Promise<void> {
    const { binder, prepareRunning } = this.#parts;
    this.#startedUnbound.add(container.id);
    await prepareRunning?.(pod, container);
    if (this.#startedUnbound.delete(container.id))
      reportBinding(this.#parts, await binder.bindRunning([pod], [container]));
  }

  /**
   * Returns the error that decides whether a container starts, when several of its policies cannot be enforced. It
   * prefers, in this order:
   * 1. An error that keeps the container from starting.
   * 2. An error that would keep it from starting, but that `NRI_FAILOPEN` or `POLICY_FAILOPEN` overrides.
   * 3. The first error.
   */
  #strictestObstacle(pod: NriPodSandbox, selection: PolicySelection<Selectable>, error: unknown): Obstacle {
    const causes: readonly unknown[] = error instanceof AggregateError ? error.errors : [];
    const obstacles = causes.map((cause) => this.#toObstacle(pod, selection, cause));
    const refusable = obstacles.filter(({ isRefusable }) => isRefusable);
    const strictest = refusable.find(({ setting }) => !setting.isOpen) ?? refusable[0] ?? obstacles[0];
    return strictest ?? this.#toObstacle(pod, selection, error);
  }

  #toObstacle(pod: NriPodSandbox, selection: PolicySelection<Selectable>, cause: unknown): Obstacle {
    const applied = findFailedPolicy(pod, selection, cause);
    const { isRefusable } = applied ?? selection;
    const refusal = refusalOf(pod, cause, applied);
    return { refusal, applied, isRefusable, setting: this.#rules.failOpenSetting(pod, applied), cause };
  }

  /**
   * Reports a container that could not be bound. The container starts anyway, because none of the policies that could
   * not be enforced may keep it from starting.
   */
  #reportUnbindable(
    pod: NriPodSandbox,
    container: NriContainer,
    failure: { obstacle: Obstacle; selection: PolicySelection<Selectable>; error: unknown },
  ): void {
    const { binder, notices, counters, log } = this.#parts;
    const { obstacle, selection, error } = failure;
    const known = binder.container(container.id);
    counters.add('containers_unbindable');
    if (known?.state === 'notEnforceable') reportNotEnforceable(this.#parts, known);
    if (known?.state === 'waiting') notices?.waiting?.(known, obstacle.refusal.reason);
    const role = (obstacle.applied ?? selection.applied[0])?.role;
    const to = role === 'default' ? "its namespace's default" : 'a policy for all pods';
    const purpose = role === undefined ? 'for learning' : `to ${to}; it starts anyway`;
    log.warn({ ...namesOf(pod, container), err: error }, `failed to bind the container ${purpose}`);
  }

  #reportFailedOpen(
    pod: NriPodSandbox,
    container: NriContainer,
    { refusal, setting }: Pick<Obstacle, 'refusal' | 'setting'>,
  ): void {
    const { binder, notices, counters, log } = this.#parts;
    const { variable, chartValue } = setting;
    const known = binder.container(container.id);
    counters.add('containers_failed_open');
    notices?.unenforced?.(pod, container, refusal.reason, chartValue);
    if (known?.state === 'notEnforceable') reportNotEnforceable(this.#parts, known);
    log.warn(
      { ...namesOf(pod, container), reason: refusal.reason },
      `container starts without enforcement because of ${variable}=true (${chartValue}=true in the chart)`,
    );
  }

  /**
   * Tries to make the kernel deny all execs of a container that must not start. Answering StartContainer with an error
   * is not enough, because CRI-O starts the container anyway. Returns whether the execs are denied.
   */
  async #denyExecs(pod: NriPodSandbox, container: NriContainer, reason: string): Promise<boolean> {
    const { binder, notices, counters, log } = this.#parts;
    const isDenied = await binder.refuse(pod, container);
    removeOnceEnded(this.#parts, container.id).then(
      (hasEnded) => {
        const known = binder.container(container.id);
        if (hasEnded || isDenied || known === undefined) return;
        counters.add('containers_unchecked');
        notices?.waiting?.(known, reason);
        log.error({ ...namesOf(pod, container), reason }, 'a refused container runs unchecked');
      },
      (err: unknown) =>
        log.warn({ ...namesOf(pod, container), err }, 'failed to check whether the container has ended'),
    );
    return isDenied;
  }

  /**
   * Returns the error with which the agent keeps a container from starting. It also logs and counts the problem, unless
   * the container's previous attempt failed for the same kind of reason. A container that the runtime starts unchecked
   * always gets an Event, because the previous Event may say that the container was prevented from starting.
   */
  #refuse(
    pod: NriPodSandbox,
    container: NriContainer,
    { refusal, setting, cause }: Pick<Obstacle, 'refusal' | 'setting' | 'cause'>,
    startsUnchecked = false,
  ): ContainerRefusedError {
    const { notices, counters, log } = this.#parts;
    const { reason } = refusal;
    const isNew = this.#refusals.isNew(pod, container, refusal);
    if (isNew || startsUnchecked) notices?.refused?.(pod, container, reason, startsUnchecked);
    if (isNew) {
      counters.add('containers_refused');
      log.error({ ...namesOf(pod, container), reason }, 'container refused');
    }
    return new ContainerRefusedError(
      `${describeRefusal(pod, container, reason)}; ` +
        `${setting.variable}=true in the agent's environment lets such containers start unenforced`,
      { cause },
    );
  }
}

/**
 * Unbinds a container as soon as its last process has ended. It checks several times, and returns false if the
 * container is still running at the last check. Waiting for RemoveContainer would be too late, because the runtime may
 * keep an ended container until its pod is removed. Meanwhile the kernel can reuse the number of the container's mount
 * namespace, and another container could be mistaken for this one.
 */
async function removeOnceEnded(parts: RuntimeHandlerParts, containerId: string): Promise<boolean> {
  const { binder, endedPausesMs = ENDED_PAUSES_MS } = parts;
  for (const pauseMs of endedPausesMs) {
    await delay(pauseMs, undefined, { ref: false });
    if (binder.container(containerId) === undefined) return true;
    if (await binder.hasEnded(containerId)) {
      await binder.unbind(containerId);
      return true;
    }
  }
  return false;
}

/**
 * Returns the policy that could not be enforced, according to the error `cause`. An error that names no policy affects
 * all of the container's policies. The result is then the last policy that may keep the container from starting.
 */
function findFailedPolicy(
  pod: NriPodSandbox,
  { applied }: PolicySelection<Selectable>,
  cause: unknown,
): Applied | undefined {
  const key =
    cause instanceof PolicyNotReadyError || cause instanceof NotEnforceableError ? cause.policy : undefined;
  if (key === undefined) return applied.findLast(({ isRefusable }) => isRefusable);
  return applied.find(
    ({ policy }) => key === toPolicyKey({ namespace: pod.namespace, name: policy.metadata.name }),
  );
}

function refusalOf(pod: NriPodSandbox, error: unknown, applied: Applied | undefined): Refusal {
  if (error instanceof NotEnforceableError) {
    return { kind: 'not enforceable', reason: policyReason(pod, 'not enforceable', error.message, applied) };
  }
  if (!(error instanceof PolicyNotReadyError)) return { kind: 'unbindable', reason: describeError(error) };
  return { kind: error.problem, reason: policyReason(pod, error.problem, error.message, applied) };
}

/** Returns a promise that rejects with the signal's reason when the signal aborts. */
function rejectionOf(signal: AbortSignal): Promise<never> {
  const { promise, reject } = Promise.withResolvers<never>();
  signal.addEventListener('abort', () => reject(signal.reason as Error), { once: true });
  return promise;
}

function namesOf({ namespace, name: podName }: NriPodSandbox, container: NriContainer) {
  return { namespace, podName, containerName: container.name, containerId: container.id };
}
