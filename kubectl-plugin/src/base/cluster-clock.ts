// This file estimates the time of the API server from the `Date` header of its responses. The plugin needs that time to
// compute when an exception ends. The nodes and the controller end the exception by their own clocks, which agree with
// the API server's clock far more often than the clock of the user's laptop does.

/** The `Date` header has a resolution of one second. */
const SECOND_MS = 1_000;

let offsetMs = 0;

/** Returns the API server's time in milliseconds since 1970. Before the first response, it returns the local time. */
export function clusterNowMs(): number {
  return Date.now() + offsetMs;
}

export function clusterNow(): Date {
  return new Date(clusterNowMs());
}

/**
 * Corrects the clock if a response contradicts it by more than a second.
 * @param serverMs the `Date` header of a response that has just arrived; NaN if it has none
 * @param elapsedMs the time since its request was sent
 */
export function observeServerTime(serverMs: number, elapsedMs: number): void {
  const fits = (nowMs: number) =>
    nowMs >= serverMs - SECOND_MS && nowMs <= serverMs + elapsedMs + 2 * SECOND_MS;
  if (Number.isNaN(serverMs) || fits(clusterNowMs())) return;
  offsetMs = fits(Date.now()) ? 0 : serverMs + SECOND_MS / 2 - Date.now();
}
