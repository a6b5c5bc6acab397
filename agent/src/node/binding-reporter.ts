// Reports the results of binding running containers, as metrics, log lines and Events on their pods.

import type { UncheckedStart } from '@runtime-enforcer/api/resources/container-event';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { ownPolicy, type BoundContainer } from '../base/bound-container.ts';
import type { AgentCounters } from '../base/metrics.ts';
import type { LateContainer, ReconcileReport } from '../containers/container-binder.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';

/**
 * The callbacks through which the rest of the agent learns what happened to containers. They must not throw, and only
 * `onReconciled` may reject.
 */
export interface RuntimeEvents {
  /**
   * Called when the agent has bound the containers that the runtime listed. The BPF maps are then up to date, so the
   * eBPF program can be activated.
   */
  onReconciled(): Promise<void>;
  onBoundLate(container: LateContainer): void;
  /** Called when a container could not be bound, and another attempt may succeed. */
  onPending?(): void;
}

/** Reports the states of containers as Events on their pods. The methods must not throw or block. */
export interface ContainerNotices {
  /**
   * Reports a container that the agent has refused. `startsUnchecked` is true if the runtime ignores the refusal, and
   * the agent cannot deny the container's execs either.
   */
  refused?(pod: NriPodSandbox, container: NriContainer, reason: string, startsUnchecked?: boolean): void;
  boundAfterRefusal?(pod: NriPodSandbox, container: NriContainer): void;
  /**
   * Reports a container that starts although its policy cannot be enforced. `NRI_FAILOPEN` or `POLICY_FAILOPEN` allows
   * that, and `chartValue` is the name of that variable in the Helm chart.
   */
  unenforced?(pod: NriPodSandbox, container: NriContainer, reason: string, chartValue?: string): void;
  boundLate?(container: BoundContainer, unchecked?: UncheckedStart): void;
  notEnforceable?(container: BoundContainer): void;
  /** Reports a container that runs unchecked until its policy is loaded. */
  waiting?(container: BoundContainer, problem: string): void;
}

export interface ReportingParts {
  readonly events: RuntimeEvents;
  readonly notices?: ContainerNotices;
  readonly log: Logger;
  readonly counters: AgentCounters;
}

export function reportBinding(parts: ReportingParts, result: ReconcileReport): void {
  const { events, log } = parts;
  const { boundLate, kept, repaired, strays, waiting, failed, removed } = result;
  reportProblems(parts, result);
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
}

/**
 * Logs and counts what went wrong when running containers were bound, such as a container whose policy is not loaded
 * yet. Containers that were bound successfully are not reported.
 */
export function reportProblems(parts: ReportingParts, result: ReconcileReport): void {
  const { notices = {}, log, counters } = parts;
  const { repaired, strays, waiting, notEnforceable, failed } = result;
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
  for (const container of notEnforceable) reportNotEnforceable(parts, container);
}

export function reportNotEnforceable(
  { events, notices = {}, log }: ReportingParts,
  container: BoundContainer,
): void {
  const { namespace, podName, containerName, containerId, problem } = container;
  log.warn(
    { namespace, podName, containerName, containerId, policy: ownPolicy(container), problem },
    'container is not enforceable',
  );
  notices.notEnforceable?.(container);
  if (container.isPending === true) events.onPending?.();
}
