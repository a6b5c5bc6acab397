import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';

/** A work queue with one key that requeues itself. Runs never overlap. */
export interface PeriodicTask {
  /** Starts the task, or advances its next run. The default delay is the interval. */
  schedule(delayMs?: number): void;
  /** Waits for the current run. A stopped task cannot be scheduled again. */
  stop(): Promise<void>;
}

export function createPeriodicTask(options: {
  /** From the end of a run, successful or not, to the start of the next. */
  readonly intervalMs: number;
  /** May return the delay of the next run, in place of the interval. */
  readonly run: (() => Promise<number> | number) | (() => Promise<void> | void);
  readonly onFailure: (error: unknown) => void;
}): PeriodicTask {
  const { intervalMs, run, onFailure } = options;
  const queue = createWorkQueue({
    async process() {
      const delayMs = await run();
      return typeof delayMs === 'number' ? delayMs : intervalMs;
    },
    backOff: { baseMs: intervalMs, maxMs: intervalMs, jitter: 0 },
    maxFailures: Number.POSITIVE_INFINITY,
    onFailure: (_key, error) => onFailure(error),
  });
  queue.start();
  return {
    schedule: (delayMs = intervalMs) => (delayMs === 0 ? queue.add('') : queue.addAfter('', delayMs)),
    stop: () => queue.stop(),
  };
}
