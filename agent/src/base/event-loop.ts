// Gives requests of the container runtime priority over background work in the event loop.

import { setImmediate as turn } from 'node:timers/promises';

/**
 * The longest time for which background work waits for urgent work. Without this limit, a steady stream of urgent
 * requests could keep background work from ever running.
 */
const MAX_WAIT_MS = 20;

let urgentCalls = 0;
/** The pauses of background work that are in force. Each promise resolves when its pause ends. */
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
 * Awaits `waiting`, and does not count the caller as urgent in the meantime. Call it inside {@link urgently} if
 * `waiting` depends on background work. Background work pauses for up to 20 ms at each yield while an urgent call runs,
 * so the caller would otherwise slow down the work that it waits for.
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

/** Pauses all callers of {@link nextTurn} until `work` resolves, but for at most `limitMs`. `work` must not reject. */
export function pauseBackground(limitMs: number, work: Promise<unknown>): void {
  const pause: Promise<unknown> = endsWithin(limitMs, work).then(() => pauses.delete(pause));
  pauses.add(pause);
}

/**
 * Yields to the event loop, and is meant to be called between the steps of background work. It also waits while
 * background work is paused, and for up to 20 ms while urgent work is running.
 */
export async function nextTurn(): Promise<void> {
  await turn();
  if (pauses.size > 0) await Promise.all(pauses);
  if (urgentCalls <= 0) return;
  await endsWithin(MAX_WAIT_MS, idle.promise);
  // Yield once more, so that the urgent request can send its reply before the background work continues.
  await turn();
}

/** Waits for `work`, but for at most `limitMs`, and returns whether `work` resolved in time. `work` must not reject. */
export async function endsWithin(limitMs: number, work: Promise<unknown>): Promise<boolean> {
  // Use the global `setTimeout`. This timer is usually cancelled, and cancelling a timer of `node:timers/promises` is
  // costly, because it creates two errors with stack traces.
  const ended = Promise.withResolvers<boolean>();
  const timer = Number.isFinite(limitMs) ? setTimeout(ended.resolve, Math.max(0, limitMs), false) : undefined;
  void work.then(() => ended.resolve(true));
  const isInTime = await ended.promise;
  clearTimeout(timer);
  return isInTime;
}
