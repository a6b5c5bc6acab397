/**
 * Commands wait until the status of a policy confirms their change. Each change of a spec therefore earns one status
 * write that does not wait for the interval. The write is made when the rollout has ended, so it is not spent on a
 * status that still waits for a node. Violations earn none, so a storm cannot use these writes, nor use them up.
 */
import { createWorkQueue, type WorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';

const CONCURRENCY = 16;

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
  readonly #options: RolloutWriteOptions;
  readonly #queue: WorkQueue;

  constructor(options: RolloutWriteOptions) {
    this.#options = options;
    this.#queue = createWorkQueue({
      concurrency: CONCURRENCY,
      process: async (policy) => await this.#writeIfEnded(policy),
      onFailure: (policy, err) =>
        options.log.error({ err, policy }, 'scheduling a status update failed; will retry'),
    });
  }

  /** Nodes can report a change before the controller sees it, so the rollout may have ended already. */
  specChanged(policy: string): void {
    this.#earned.add(policy);
    this.#queue.add(policy);
  }

  nodesChanged(policy: string): void {
    if (this.#earned.has(policy)) this.#queue.add(policy);
  }

  forget(policy: string): void {
    this.#earned.delete(policy);
  }

  start(): void {
    this.#queue.start();
  }

  async stop(): Promise<void> {
    await this.#queue.stop();
  }

  async #writeIfEnded(policy: string): Promise<undefined> {
    if (!this.#earned.has(policy) || !this.#options.hasEnded(policy)) return;
    this.#earned.delete(policy);
    await this.#options.write(policy);
  }
}
