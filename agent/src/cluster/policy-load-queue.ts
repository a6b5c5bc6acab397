// Writes fetched policies to the policy table, and removes from the table those that are no longer fetched. A policy
// that gives up a role, such as that of the namespace's default, waits until its successor is loaded, so that the
// namespace's containers are never unchecked in between.

import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { createWorkQueue, type WorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { createBackgroundPacer } from '../base/pacer.ts';
import type { PolicyApplier } from '../node/policy-applier.ts';
import { type ListedPolicy, toStoredPolicy } from './listed-policy.ts';

/** A policy takes about 10 KiB while it is loading. */
const CONCURRENCY = 64;
/** A policy that takes longer to load does not delay others. */
const SLOW_MS = 250;

interface PolicyLoadQueueParts {
  /** The whole policy, if the agent has it. */
  readonly fetched: (key: string) => ListedPolicy | undefined;
  readonly applier: PolicyApplier;
  /** The rows of the policies that apply in a namespace without being named. Empty if the node has no pod of it. */
  readonly neededIn: (namespace: string) => readonly ListedPolicy[];
  /** The table has loaded or rejected the policy. */
  readonly onApplied: (key: string) => void;
  readonly onIdle: () => void;
  readonly log: Logger;
}

export class PolicyLoadQueue {
  /** By `namespace/name`. It runs from the start. */
  readonly queue: WorkQueue;

  readonly #parts: PolicyLoadQueueParts;
  /** The latest valid version of each policy in the table. */
  readonly #accepted = new Map<string, WorkloadPolicy>();
  /** The policies that the table has loaded or rejected. */
  readonly #applied = new Set<string>();
  /** The policies that keep their role until the policy that takes it over is applied. */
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

  /** The latest valid version of a policy in the table. */
  accepted(key: string): WorkloadPolicy | undefined {
    return this.#accepted.get(key);
  }

  /** Whether the policy is queued, or waits for its successor. */
  isPending(key: string): boolean {
    return this.queue.has(key) || this.#postponed.has(key);
  }

  /** Call when a successor may have been applied, or is no longer needed. */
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
