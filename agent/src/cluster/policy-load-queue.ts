// Loads the policies from the API server into the kernel, and removes those that are deleted or no longer needed. If a
// policy for a whole namespace is being replaced by another, the old policy stays until the agent has tried to load the
// new one. Otherwise the namespace's containers would be unchecked in between.

import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { createWorkQueue, type WorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { createBackgroundPacer } from '../base/pacer.ts';
import type { PolicyApplier } from '../node/policy-applier.ts';
import { type ListedPolicy, toStoredPolicy } from './listed-policy.ts';

/**
 * How many policies the queue loads at once, which limits the memory that loading takes. A slow load stops counting,
 * and `restore` bypasses the queue.
 */
const CONCURRENCY = 64;
/**
 * A policy that takes longer than this to load no longer counts against {@link CONCURRENCY}, so it does not delay
 * others.
 */
const SLOW_MS = 250;

interface PolicyLoadQueueParts {
  /** Returns the whole policy, if the agent has fetched it. */
  readonly fetched: (key: string) => ListedPolicy | undefined;
  readonly applier: PolicyApplier;
  /**
   * Returns the policies that apply to a namespace's pods although no pod label names them, such as a cluster policy.
   * Returns an empty list unless this node has a pod in the namespace, or had one recently.
   */
  readonly neededIn: (namespace: string) => readonly ListedPolicy[];
  /** Called when the attempt to load a policy has ended, even if it failed, or when a policy was marked as invalid. */
  readonly onApplied: (key: string) => void;
  readonly onIdle: () => void;
  readonly log: Logger;
}

export class PolicyLoadQueue {
  /** The queue of policies to load or remove, by `namespace/name`. The constructor starts it. */
  readonly queue: WorkQueue;

  readonly #parts: PolicyLoadQueueParts;
  /** For each policy, by `namespace/name`, the latest valid version that the agent has passed to the kernel. */
  readonly #accepted = new Map<string, WorkloadPolicy>();
  /** The `namespace/name` of each policy that this queue has tried to load into the kernel or marked as invalid. */
  readonly #applied = new Set<string>();
  /**
   * The `namespace/name` of each policy whose update or removal is postponed. Such a policy used to apply to a whole
   * namespace, and another policy will replace it. It stays in the kernel until the agent has tried to load that
   * replacement, so that no container is unchecked in between.
   */
  readonly #postponed = new Set<string>();

  constructor(parts: PolicyLoadQueueParts) {
    this.#parts = parts;
    this.queue = createWorkQueue({
      concurrency: CONCURRENCY,
      slowMs: SLOW_MS,
      beforeProcess: createBackgroundPacer(),
      process: (key) => this.#load(key),
      onIdle: parts.onIdle,
      onFailure: (policy, err) => parts.log.error({ err, policy }, 'failed to reconcile the policy'),
    });
    this.queue.start();
  }

  /** Loads policies that the previous agent has stored. */
  async restore(policies: readonly WorkloadPolicy[]): Promise<void> {
    const { applier } = this.#parts;
    for (const policy of policies) {
      const key = toPolicyKey(policy.metadata);
      this.#accepted.set(key, policy);
      this.#applied.add(key);
    }
    await Promise.all(policies.map((policy) => applier.apply(policy, { stored: true })));
  }

  /** Returns the latest valid version of a policy that was passed to the kernel. */
  accepted(key: string): WorkloadPolicy | undefined {
    return this.#accepted.get(key);
  }

  /** Whether an attempt to load some version of the policy has ended, and the policy has not been removed since. */
  hasApplied(key: string): boolean {
    return this.#applied.has(key);
  }

  /** Whether a change of the policy is queued, or waits until the policy that replaces it is loaded. */
  isPending(key: string): boolean {
    return this.queue.has(key) || this.#postponed.has(key);
  }

  /**
   * Retries the postponed changes. For example, the removal of a namespace's default is postponed until the new default
   * is loaded. Call this when such a replacement may have been loaded, or may no longer be needed.
   */
  resumePostponed(): void {
    for (const key of this.#postponed) this.queue.add(key);
  }

  async #load(key: string): Promise<undefined> {
    const { fetched, applier, onApplied } = this.#parts;
    if (this.#awaitsSuccessor(key)) {
      this.#postponed.add(key);
      return;
    }
    this.#postponed.delete(key);
    const { generation, reading } = fetched(key) ?? {};
    if (reading === undefined) {
      this.#accepted.delete(key);
      this.#applied.delete(key);
      await applier.remove(key);
      return;
    }
    if (reading.ok) {
      this.#accepted.set(key, reading.policy);
      await applier.apply(reading.policy, { generation });
    } else {
      await applier.reject(key, reading.problem, { generation });
    }
    this.#applied.add(key);
    if (fetched(key) !== undefined) onApplied(key);
    this.resumePostponed();
  }

  #awaitsSuccessor(key: string): boolean {
    const accepted = this.#accepted.get(key);
    if (accepted === undefined) return false;
    const { namespace, uid, roles } = toStoredPolicy(accepted);
    const next = this.#parts.fetched(key);
    const vacated = roles.filter((role) => next?.uid !== uid || next?.roles.includes(role) !== true);
    if (vacated.length === 0) return false;
    const successors = this.#parts
      .neededIn(namespace)
      .filter((row) => vacated.some((role) => row.roles.includes(role)));
    return successors.some((row) => !this.#applied.has(toPolicyKey(row)));
  }
}
