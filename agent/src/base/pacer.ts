// Keeps long loops from blocking the event loop, because the container runtime may be waiting for a reply of the agent.

import { createPacer, type Pacer } from '@runtime-enforcer/rpc/pacer';
import { nextTurn } from './event-loop.ts';

const SLICE_MS = 4;
const LOOP_SLICE_MS = 2;

/** Visits the items in order, and yields to the event loop every 2 ms. An asynchronous visit is awaited. */
export async function forEachPaced<T>(
  items: Iterable<T>,
  visit: (item: T) => void | Promise<void>,
): Promise<void> {
  let sliceEnd = performance.now() + LOOP_SLICE_MS;
  for (const item of items) {
    const visiting = visit(item);
    if (visiting !== undefined) await visiting;
    if (performance.now() < sliceEnd) continue;
    await nextTurn();
    sliceEnd = performance.now() + LOOP_SLICE_MS;
  }
}

/**
 * Creates a pacer that several background tasks can share. The pacer yields to the event loop every 4 ms, and then lets
 * requests of the container runtime go first.
 */
export function createBackgroundPacer(): Pacer {
  return createPacer(SLICE_MS, nextTurn);
}
