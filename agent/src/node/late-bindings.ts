// Decides which containers the metric `containers_bound_late` counts. A container is bound late if it ran unchecked
// although a policy should have applied from its start. The metric raises an alert, so three ordinary cases are not
// counted: a container that has no policy, a running container to which a new policy begins to apply, and the
// container of a DaemonSet that started shortly before the first agent of a new node.

import { setNewest } from '@runtime-enforcer/api/base/bounded-map';
import type { UncheckedStart } from '@runtime-enforcer/api/resources/container-event';
import { parsePolicyKey, type PolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { NEW_NODE_WAIT_MS } from '@runtime-enforcer/api/status/nodes/agent-placement';
import type { AgentCounters } from '../base/metrics.ts';
import type { LateContainer } from '../containers/container-binder.ts';
import type { ContainerNotices } from './binding-reporter.ts';
import type { PolicySource } from './policy-source.ts';

const UNCOUNTED_MAX = 4_096;

interface LateBindingParts {
  readonly policies: Pick<PolicySource, 'policy' | 'complete' | 'widenedAtMs'>;
  readonly notices?: ContainerNotices | undefined;
  readonly counters: AgentCounters;
  /** When this process started, in milliseconds since 1970. It is set only if the node has had no agent before. */
  readonly firstAgentAtMs?: number | undefined;
  /**
   * Compares the programs that a container already runs with its policies. It is called for each container that is
   * passed to `onFoundRunning` or `onPolicyLoaded`, even if the metric `containers_bound_late` does not count that
   * container.
   */
  readonly check: (container: LateContainer) => void;
}

export class LateBindings {
  readonly #parts: LateBindingParts;
  /** Whether the policies of the pods that ran at the agent's start have been loaded. */
  #hasFirstPolicies: boolean;
  /**
   * The IDs of the containers that were found running without a policy while the agent was still loading its first
   * policies. They have not been counted as bound late. If one of those policies turns out to apply to such a
   * container, it is counted then.
   */
  readonly #uncounted = new Map<string, true>();

  constructor(parts: LateBindingParts) {
    this.#parts = parts;
    this.#hasFirstPolicies = parts.policies.complete === undefined;
    void parts.policies.complete?.then(() => (this.#hasFirstPolicies = true));
  }

  /** Reports a container that was already running when the agent first bound it. */
  onFoundRunning(container: LateContainer): void {
    const isCounted = container.latePolicies.length > 0;
    if (!isCounted && !this.#hasFirstPolicies && container.wasLateOrInherited !== true)
      setNewest(this.#uncounted, container.containerId, true, UNCOUNTED_MAX);
    this.#report(container, { isCounted });
  }

  /**
   * Reports a running container that the agent has bound after loading a policy. The container can count as bound late
   * if its pod's label names that policy. Another policy, such as a cluster policy, counts only if it should have
   * covered the container from its start (see {@link #hasStartedTooEarly}).
   */
  onPolicyLoaded(container: LateContainer): void {
    const { containerId, policies, latePolicies, wasLateOrInherited = false } = container;
    const isNamed = policies.some(({ key, role }) => role === 'named' && latePolicies.includes(key));
    const hasWaited = isNamed || this.#hasStartedTooEarly(container);
    const isFirstReport = !wasLateOrInherited || (hasWaited && this.#uncounted.delete(containerId));
    this.#report(container, { isCounted: hasWaited && isFirstReport });
  }

  #report(container: LateContainer, { isCounted }: { readonly isCounted: boolean }): void {
    const { notices, counters, check } = this.#parts;
    // Report nothing if the container was bound between its creation and its first exec, because nothing ran unchecked
    // then.
    if (container.start?.hasExecuted !== false) {
      if (isCounted && !this.#isPartOfScaleUp(container)) counters.add('containers_bound_late');
      notices?.boundLate?.(container, this.#findUncheckedStart(container));
    }
    check(container);
  }

  /**
   * Whether a container belongs to a DaemonSet, and ran unchecked only while its node joined the cluster. Such pods do
   * not wait for the agent of a new node, so every scale-up would raise the alert. The agent may not read its node, so
   * the time counts from the container's start instead of the node's readiness.
   */
  #isPartOfScaleUp({ workload, start }: LateContainer): boolean {
    const { firstAgentAtMs } = this.#parts;
    if (firstAgentAtMs === undefined || start === undefined || workload.kind !== 'DaemonSet') return false;
    return Date.now() - Math.min(start.startedMs, firstAgentAtMs) < NEW_NODE_WAIT_MS;
  }

  /**
   * Whether a container started after one of its policies was created, but before the agent had that policy. The result
   * is false if a later change, such as an edit, may be the reason why the policy covers the container.
   */
  #hasStartedTooEarly(container: LateContainer): boolean {
    const { policies } = this.#parts;
    const { start } = container;
    if (start === undefined) return false;
    return this.#listOlderPolicies(container).some(
      (key) => (policies.widenedAtMs?.(key) ?? Infinity) <= start.startedMs,
    );
  }

  /**
   * Returns the period in which a container ran unchecked, from its start until now, and the name of the policy that
   * should have checked it. Returns undefined if there is no such policy.
   */
  #findUncheckedStart(container: LateContainer): UncheckedStart | undefined {
    const [key] = this.#listOlderPolicies(container);
    if (key === undefined || container.start === undefined) return undefined;
    return { policyName: parsePolicyKey(key).name, fromMs: container.start.startedMs, untilMs: Date.now() };
  }

  /**
   * Lists the policies that have only now been bound to a container, although they existed before it started. A trial
   * is left out.
   */
  #listOlderPolicies({ start, policies, latePolicies }: LateContainer): PolicyKey[] {
    const older: PolicyKey[] = [];
    for (const { key, role } of policies) {
      if (start === undefined || role === 'trial' || !latePolicies.includes(key)) continue;
      const createdAt = this.#parts.policies.policy(key)?.metadata.creationTimestamp ?? '';
      // The API server rounds a policy's creation time down to a second. Add that second, to be sure that the policy is
      // older than the container.
      if (Date.parse(createdAt) + 1_000 <= start.startedMs) older.push(key);
    }
    return older;
  }
}
