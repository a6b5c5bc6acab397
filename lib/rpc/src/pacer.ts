// Limits how long many small pieces of work may hold the event loop, so that the process still answers its calls.

import { setImmediate as nextLoopTurn } from 'node:timers/promises';

/** Resolves in the order of the calls. What the caller then does without waiting counts towards the slice. */
export type Pacer = () => Promise<void>;

/**
 * A slice begins with the first caller in a turn of the event loop. When it is used up, callers wait for the next turn.
 *
 * @param nextTurn waits for at least one turn of the event loop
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
    // The next caller need not wait if the loop has turned meanwhile.
    void nextLoopTurn().then(() => (sliceEndMs = undefined));
  };
  return () => (lastCaller = lastCaller.then(admit));
}
