// Limits how long many small pieces of work may hold the event loop, so that the process still answers its calls.

import { setImmediate as nextLoopTurn } from 'node:timers/promises';

/**
 * Resolves when the caller may do its next piece of work, in the order of the calls. The work that the caller then does
 * synchronously counts towards the current time slice.
 */
export type Pacer = () => Promise<void>;

/**
 * Creates a {@link Pacer} that lets callers work for `sliceMs` in each iteration of the event loop. The time starts
 * with the first caller in an iteration. When the time is used up, further callers wait for the next iteration.
 *
 * @param nextTurn waits for at least one iteration of the event loop
 */
export function createPacer(sliceMs: number, nextTurn: () => Promise<void> = nextLoopTurn): Pacer {
  let lastCaller = Promise.resolve();
  let sliceEndMs: number | undefined;

  const admit = async (): Promise<void> => {
    if (sliceEndMs !== undefined) {
      if (performance.now() < sliceEndMs) return;
      await nextTurn();
    }
    sliceEndMs = performance.now() + sliceMs;
    // Reset the time limit in the next iteration of the event loop. Other work has had its chance to run by then, so a
    // caller that comes later can start at once.
    void nextLoopTurn().then(() => (sliceEndMs = undefined));
  };
  return () => (lastCaller = lastCaller.then(admit));
}
