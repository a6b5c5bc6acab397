import { setTimeout as delay } from 'node:timers/promises';

/** The pause is a tenth of the time so far, so that polling does not slow down what it waits for. */
const POLL_MS = { min: 25, max: 1_000 };
const DEFAULT_BUDGET_MS = 120_000;

/**
 * Polls until the result is defined, and returns it. Errors are retried.
 *
 * @param what describes the condition in the timeout error, whose cause is the last error
 */
export async function eventually<Result>(
  what: string | (() => string),
  poll: () => Promise<Result | undefined> | Result | undefined,
  budgetMs: number = DEFAULT_BUDGET_MS,
): Promise<Result> {
  const start = performance.now();
  const end = start + budgetMs;
  for (;;) {
    let failure: unknown;
    try {
      const result = await poll();
      if (result !== undefined) return result;
    } catch (cause) {
      failure = cause;
    }
    if (performance.now() > end) {
      const text = typeof what === 'string' ? what : what();
      throw new Error(`did not happen within ${budgetMs} ms: ${text}`, { cause: failure });
    }
    await delay(Math.min(Math.max((performance.now() - start) / 10, POLL_MS.min), POLL_MS.max));
  }
}
