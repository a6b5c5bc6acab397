// Runs long computations in slices, between which the event loop answers the runtime or the API server. All computations
// of a process share each slice, and the one that has had least time goes first, so a short one never waits for a long one.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { toError } from '@runtime-enforcer/api/base/errors';
import type { Steps } from '@runtime-enforcer/api/base/steps';

const SLICE_MS = 2;

interface Computation {
  /** Returns true when the computation has ended. */
  readonly step: () => boolean;
  spentMs: number;
}

const computations = new Set<Computation>();
let isRunning = false;

/** If no other computation runs, the first slice is part of the call. Rejects with what a step throws. */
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
    // Also after the last computation, because its caller may start another one at once.
    await nextTurn();
    sliceEndMs = performance.now() + SLICE_MS;
  }
  isRunning = false;
}
