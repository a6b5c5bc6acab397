// Lets the reports of all agents take turns, in short slices of the event loop.
//
// The event loop runs no timer while 1,024 or more sockets stay ready. If each report were processed when its socket is
// read, a storm could last for one turn of the loop, in which the lease expires and no webhook answers.

import { setImmediate as nextLoopTurn } from 'node:timers/promises';

/** About the time to compute one status of a large cluster, so that reports and statuses share the event loop. */
const SLICE_MS = 50;

let lastTurn = Promise.resolve();
let sliceEndMs = 0;

/** Resolves in the order of the calls. What the caller does at once counts towards the slice. */
export function takeReportTurn(): Promise<void> {
  lastTurn = lastTurn.then(async () => {
    if (performance.now() < sliceEndMs) return;
    await nextLoopTurn();
    sliceEndMs = performance.now() + SLICE_MS;
  });
  return lastTurn;
}
