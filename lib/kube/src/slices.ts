// Runs long computations in time slices of about 2 ms, so that the event loop can serve the container runtime and the
// API server in between. All computations of a process share each slice. The computation that has used the least time
// so far runs next, so a short computation can overtake a long one. A computation is paused only where it yields.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { toError } from '@runtime-enforcer/api/base/errors';
import type { Steps } from '@runtime-enforcer/api/base/steps';

const SLICE_MS = 2;

interface Computation {
  /** Runs the next step, and returns true if the computation has ended. */
  readonly step: () => boolean;
  spentMs: number;
}

const computations = new Set<Computation>();
let isRunning = false;

/**
 * Runs a generator to its end, and pauses it regularly so that it does not block the event loop. Resolves with the
 * generator's return value, or rejects with its error. If no other generator is running, this one usually starts
 * synchronously, inside this call.
 */
export function runInSlices<Result>(steps: Steps<Result>): Promise<Result> {
  const { promise, resolve, reject } = Promise.withResolvers<Result>();
  const step = (): boolean => {
    try {
      const next = steps.next();
      if (next.done === true) resolve(next.value);
      return next.done === true;
    } catch (error) {
      reject(toError(error));
      return true;
    }
  };
  computations.add({ step, spentMs: 0 });
  if (!isRunning) void runAll();
  return promise;
}

async function runAll(): Promise<void> {
  isRunning = true;
  let sliceEndMs = performance.now() + SLICE_MS;
  while (computations.size > 0) {
    const next = computations.values().reduce((one, other) => (other.spentMs < one.spentMs ? other : one));
    const startMs = performance.now();
    if (next.step()) computations.delete(next);
    const nowMs = performance.now();
    next.spentMs += nowMs - startMs;
    if (nowMs < sliceEndMs) continue;
    // Yield to the event loop even if no computation is left. Otherwise a caller that starts one computation after
    // another would get a new slice each time, and block the loop.
    await nextTurn();
    sliceEndMs = performance.now() + SLICE_MS;
  }
  isRunning = false;
}
