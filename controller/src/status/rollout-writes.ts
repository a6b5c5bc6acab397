/**
 * Commands wait until the status of a policy confirms their change. Each change of a spec therefore earns one status
 * write that does not wait for the interval. The write is made when the rollout has ended, so it is not spent on a
 * status that still waits for a node. A change of exceptions alone earns a second one, which shows during a slow rollout
 * that the other workloads stay confirmed. Violations earn none, so a storm cannot use these writes, nor use them up.
 */
import { createWorkQueue, type WorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';

const CONCURRENCY = 16;
/** Nodes normally report a change within this time. */
const FIRST_CHECK_MS = 1_000;

export interface RolloutWriteOptions {
  readonly log: Logger;
  /** Whether every ready agent has confirmed the policy, or has failed to load it. */
  readonly hasEnded: (policy: string) => boolean;
  /** Resolves when the status is written, or the write has failed. */
  readonly write: (policy: string) => Promise<void>;
}

export class RolloutWrites {
  /** The policies that have earned a write. */
  readonly #earned = new Set<string>();
  /** Those of them that have earned a second one. */
  readonly #earnedInterim = new Set<string>();
  readonly #options: RolloutWriteOptions;
  readonly #queue: WorkQueue;

  constructor(options: RolloutWriteOptions) {
    this.#options = options;
    this.#queue = createWorkQueue({
      concurrency: CONCURRENCY,
      process: async (policy) => await this.#writeIfEarned(policy),
      onFailure: (policy, err) =>
        options.log.error({ err, policy }, 'scheduling a status update failed; will retry'),
    });
  }

  /** Nodes can report a change before the controller sees it, so the rollout is checked without a report too. */
  specChanged(policy: string, changed: 'rules' | 'exceptions'): void {
    this.#earned.add(policy);
    if (changed === 'exceptions') this.#earnedInterim.add(policy);
    this.#queue.addAfter(policy, FIRST_CHECK_MS);
  }

  nodesChanged(policy: string): void {
    if (this.#earned.has(policy)) this.#queue.add(policy);
  }

  forget(policy: string): void {
    this.#earned.delete(policy);
    this.#earnedInterim.delete(policy);
  }

  start(): void {
    this.#queue.start();
  }

  async stop(): Promise<void> {
    await this.#queue.stop();
  }

  async #writeIfEarned(policy: string): Promise<undefined> {
    if (!this.#earned.has(policy)) return;
    if (this.#options.hasEnded(policy)) this.forget(policy);
    else if (!this.#earnedInterim.delete(policy)) return;
    await this.#options.write(policy);
  }
}
