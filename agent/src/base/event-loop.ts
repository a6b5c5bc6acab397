// Gives requests of the container runtime priority over background work in the event loop.

import { setImmediate as turn } from 'node:timers/promises';

/** Keeps a continuous stream of urgent calls from starving background work. */
const MAX_WAIT_MS = 20;

let urgentCalls = 0;
/** Each resolves when its pause ends. */
const pauses = new Set<Promise<unknown>>();
let idle = Promise.withResolvers<undefined>();

/** Runs latency-sensitive work, such as an NRI request, with priority over callers of {@link nextTurn}. */
export async function urgently<T>(work: () => Promise<T>): Promise<T> {
  urgentCalls++;
  try {
    return await work();
  } finally {
    endUrgentCall();
  }
}

/**
 * Waits inside of {@link urgently} without slowing background work. Use it when the request waits for that very work,
 * which would otherwise pause for 20 ms after each of its slices.
 */
export async function withoutUrgency<T>(waiting: Promise<T>): Promise<T> {
  endUrgentCall();
  try {
    return await waiting;
  } finally {
    urgentCalls++;
  }
}

function endUrgentCall(): void {
  urgentCalls--;
  if (urgentCalls > 0) return;
  idle.resolve(undefined);
  idle = Promise.withResolvers();
}

/** Makes callers of {@link nextTurn} wait for `work`, which must not reject, but for at most `limitMs`. */
export function pauseBackground(limitMs: number, work: Promise<unknown>): void {
  const pause: Promise<unknown> = endsWithin(limitMs, work).then(() => pauses.delete(pause));
  pauses.add(pause);
}

/** Yields to the event loop. Waits for the end of a pause, and up to 20 ms for urgent work to finish. */
export async function nextTurn(): Promise<void> {
  await turn();
  if (pauses.size > 0) await Promise.all(pauses);
  if (urgentCalls <= 0) return;
  // Aborting a timer of `node:timers/promises` would create two errors with stack traces.
  const late = Promise.withResolvers<undefined>();
  const timer = setTimeout(late.resolve, MAX_WAIT_MS, undefined);
  await Promise.race([idle.promise, late.promise]);
  clearTimeout(timer);
  // The caller of `urgently` sends its reply first.
  await turn();
}

/** Waits for `work`, which must not reject, and returns false if `limitMs` pass first. */
export async function endsWithin(limitMs: number, work: Promise<unknown>): Promise<boolean> {
  const ended = Promise.withResolvers<boolean>();
  const timer = Number.isFinite(limitMs) ? setTimeout(ended.resolve, Math.max(0, limitMs), false) : undefined;
  void work.then(() => ended.resolve(true));
  const isInTime = await ended.promise;
  clearTimeout(timer);
  return isInTime;
}
