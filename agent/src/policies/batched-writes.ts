// Combines concurrent writes of allow-lists into batches, to save system calls. If a batch fails and can be undone, its
// allow-lists are retried one at a time, so that one oversized allow-list cannot make the others fail.

import { toError } from '@runtime-enforcer/api/base/errors';

/**
 * The maximum size of a batch, in paths, unless a single allow-list is larger. Larger batches need fewer system calls,
 * but make other writers wait longer.
 */
const BATCH_WEIGHT_MAX = 8_192;
/** The number of batches in progress at once. With two, the kernel processes one batch while the next is prepared. */
const BATCHES_MAX = 2;

interface BatchedWritesOptions<List> {
  readonly write: (lists: readonly List[]) => Promise<void>;
  /** Removes what a failed `write` left behind. If `undo` is absent, a failed batch is rejected without retries. */
  readonly undo?: (lists: readonly List[]) => Promise<void>;
  /** Returns how much an allow-list adds to the size of a batch, in paths. */
  readonly weightOf: (list: List) => number;
}

interface Job<List> {
  readonly list: List;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

export class BatchedWrites<List> {
  readonly #options: BatchedWritesOptions<List>;
  readonly #waiting: Job<List>[] = [];
  /** The writes whose batch has failed. They are retried one at a time, when no batch is running any more. */
  readonly #retries: Job<List>[] = [];
  #runningBatches = 0;
  #isRetrying = false;
  #isScheduled = false;

  constructor(options: BatchedWritesOptions<List>) {
    this.#options = options;
  }

  /** Resolves when the allow-list is written. Rejects with the error of `write`. */
  add(list: List): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<undefined>();
    this.#waiting.push({ list, resolve: () => resolve(undefined), reject });
    if (!this.#isScheduled) {
      this.#isScheduled = true;
      setImmediate(() => {
        this.#isScheduled = false;
        this.#startNext();
      });
    }
    return promise;
  }

  #startNext(): void {
    if (this.#isRetrying) return;
    if (this.#retries.length > 0) {
      if (this.#runningBatches > 0) return;
      this.#isRetrying = true;
      void this.#runRetries().finally(() => {
        this.#isRetrying = false;
        this.#startNext();
      });
      return;
    }
    while (this.#runningBatches < BATCHES_MAX && this.#waiting.length > 0) {
      this.#runningBatches++;
      void this.#runBatch(this.#takeBatch()).finally(() => {
        this.#runningBatches--;
        this.#startNext();
      });
    }
  }

  /**
   * Takes the oldest writes out of the queue and returns them as one batch. The batch holds as many writes as fit into
   * `BATCH_WEIGHT_MAX`, but always at least one.
   */
  #takeBatch(): Job<List>[] {
    let weight = 0;
    let count = 0;
    for (const { list } of this.#waiting) {
      weight += this.#options.weightOf(list);
      if (count > 0 && weight > BATCH_WEIGHT_MAX) break;
      count++;
    }
    return this.#waiting.splice(0, count);
  }

  async #runBatch(batch: readonly Job<List>[]): Promise<void> {
    const { write, undo } = this.#options;
    try {
      await write(batch.map(({ list }) => list));
      for (const { resolve } of batch) resolve();
    } catch (error) {
      if (undo === undefined) for (const { reject } of batch) reject(toError(error));
      else this.#retries.push(...batch);
    }
  }

  /**
   * Removes what the failed batches have written, and then writes their allow-lists one at a time. If the removal fails
   * too, that error is ignored: no policy refers to the entries that remain, and the agent deletes them at its next
   * start.
   */
  async #runRetries(): Promise<void> {
    const { write, undo } = this.#options;
    const jobs = this.#retries.splice(0);
    await undo?.(jobs.map(({ list }) => list)).catch(() => undefined);
    for (const { list, resolve, reject } of jobs) {
      try {
        await write([list]);
        resolve();
      } catch (error) {
        await undo?.([list]).catch(() => undefined);
        reject(toError(error));
      }
    }
  }
}
