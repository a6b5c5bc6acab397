import { setTimeout as sleep } from 'node:timers/promises';

const INTERVAL_MS = 500;

export interface Attempt {
  /** Whether this is the last attempt, because no further attempt fits into the time limit. */
  readonly isLast: boolean;
  readonly waitedMs: number;
}

/** Calls `check` repeatedly, and at least once, until it returns a value. Returns undefined after `timeoutMs`. */
export async function poll<T>(
  timeoutMs: number,
  check: (attempt: Attempt) => Promise<T | undefined>,
  signal?: AbortSignal,
): Promise<T | undefined> {
  const start = performance.now();
  for (;;) {
    signal?.throwIfAborted();
    const waitedMs = performance.now() - start;
    const isLast = waitedMs + INTERVAL_MS > timeoutMs;
    const result = await check({ isLast, waitedMs });
    if (result !== undefined || isLast) return result;
    await sleep(INTERVAL_MS, undefined, { signal });
  }
}
