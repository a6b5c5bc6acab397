/** Share of the request timeout available for a reply. A runtime may drop a late plugin and start the container. */
const BUDGET_SHARE = 0.75;

/**
 * Share of the request timeout for all parts of Synchronize. The runtime needs some of the rest to encode them. A late reply
 * leaves every new container unchecked, and an early one only makes container events wait.
 */
const SYNCHRONIZE_SHARE = 0.4;

/** Share of the budget reserved for cleanup after an abort. */
const CLEAN_UP_SHARE = 0.15;

/** Runtimes before NRI 0.8 use this timeout and do not send it in Configure. */
export const DEFAULT_REQUEST_TIMEOUT_MS = 2_000;

const MAX_REQUEST_TIMEOUT_MS = 600_000;

export function acceptRequestTimeout(configuredMs: number): number {
  return configuredMs > 0 ? Math.min(configuredMs, MAX_REQUEST_TIMEOUT_MS) : DEFAULT_REQUEST_TIMEOUT_MS;
}

/** Milliseconds available for a reply, at least 1. */
export function answerBudget(requestTimeoutMs: number, callTimeoutMs: number | undefined): number {
  return Math.max(
    1,
    Math.floor(BUDGET_SHARE * Math.min(requestTimeoutMs, callTimeoutMs ?? requestTimeoutMs)),
  );
}

/** Milliseconds available for the reply to the last part of Synchronize, `elapsedMs` after its first part. */
export function synchronizeBudget(
  requestTimeoutMs: number,
  callTimeoutMs: number | undefined,
  elapsedMs: number,
): number {
  const leftMs = Math.floor(SYNCHRONIZE_SHARE * requestTimeoutMs - elapsedMs);
  return Math.min(Math.max(1, leftMs), answerBudget(requestTimeoutMs, callTimeoutMs));
}

export function cleanUpTime(budgetMs: number): number {
  return Math.floor(budgetMs * CLEAN_UP_SHARE);
}

export class DeadlineExceededError extends Error {
  override readonly name = 'DeadlineExceededError';
}

/**
 * Runs `work` and rejects with a {@link DeadlineExceededError} after at most `budgetMs`. The signal aborts `cleanUpMs`
 * earlier. The work may use that time to clean up, but its result is ignored.
 */
export async function withDeadline<T>(
  budgetMs: number,
  expiredMessage: string,
  work: (deadline: AbortSignal) => Promise<T>,
  cleanUpMs = 0,
): Promise<T> {
  const controller = new AbortController();
  const { promise: expired, reject } = Promise.withResolvers<never>();
  const timer = setTimeout(() => {
    const error = new DeadlineExceededError(expiredMessage);
    controller.abort(error);
    reject(error);
  }, budgetMs - cleanUpMs);
  const working = (async () => await work(controller.signal))();
  try {
    return await Promise.race([working, expired]);
  } catch (error) {
    if (controller.signal.aborted && cleanUpMs > 0) {
      await new Promise<void>((resolve) => {
        const timeout = setTimeout(resolve, cleanUpMs);
        const end = (): void => {
          clearTimeout(timeout);
          resolve();
        };
        working.then(end, end);
      });
    }
    throw error;
  } finally {
    clearTimeout(timer);
  }
}
