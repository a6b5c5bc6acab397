// Turns what the binder has done to running containers into counters, log lines and pod Events.

import type { UncheckedStart } from '@runtime-enforcer/api/resources/container-event';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { ownPolicy, type BoundContainer } from '../base/bound-container.ts';
import type { AgentCounters } from '../base/metrics.ts';
import type { LateContainer, ReconcileReport } from '../containers/container-binder.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';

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
  boundLate?(container: BoundContainer, unchecked?: UncheckedStart): void;
  notEnforceable?(container: BoundContainer): void;
  /** The container runs unchecked until its policy is loaded. */
  waiting?(container: BoundContainer, problem: string): void;
}

export interface ReportingParts {
  readonly events: RuntimeEvents;
  readonly notices?: ContainerNotices;
  readonly log: Logger;
  readonly counters: AgentCounters;
}

export function reportBinding(parts: ReportingParts, result: ReconcileReport): void {
  const { events, log, counters } = parts;
  const { boundLate, kept, repaired, strays, waiting, failed, removed } = result;
  counters.add('containers_bound_late', boundLate.filter(hasRunUnchecked).length);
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

/** A scan, or a policy that is loaded late, can bind a container between its creation and its first exec. */
export function hasRunUnchecked({ start }: LateContainer): boolean {
  return start?.hasExecuted !== false;
}

/** Undefined if each of the late policies is a trial, or is newer than the container. */
export function findUncheckedStart(
  { start, policies, latePolicies }: LateContainer,
  policyOf: (key: string) => WorkloadPolicy | undefined,
): UncheckedStart | undefined {
  if (start === undefined) return undefined;
  for (const { key, role } of policies) {
    const metadata = role !== 'trial' && latePolicies.includes(key) ? policyOf(key)?.metadata : undefined;
    // The API server rounds this time down to a second.
    if (metadata !== undefined && Date.parse(metadata.creationTimestamp ?? '') + 1_000 <= start.startedMs)
      return { policyName: metadata.name, fromMs: start.startedMs, untilMs: Date.now() };
  }
  return undefined;
}

/** Reports only the containers that are not bound as they should be. */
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
