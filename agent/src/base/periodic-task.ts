import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';

/** A task that runs again and again with a pause in between. Two runs never overlap. */
export interface PeriodicTask {
  /**
   * Schedules a run after `delayMs`, which defaults to the interval. If an earlier run is scheduled, that one stays.
   */
  schedule(delayMs?: number): void;
  /** Stops the task and waits for the current run to end. A stopped task cannot be scheduled again. */
  stop(): Promise<void>;
}

export function createPeriodicTask(options: {
  /** The time from the end of one run to the start of the next, whether or not the run succeeded. */
  readonly intervalMs: number;
  /**
   * The work of one run. If it returns a number, the next run starts after that many milliseconds, and not
   * `intervalMs`.
   */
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
