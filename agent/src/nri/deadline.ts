/** Share of the request timeout available for a reply. A runtime may drop a late plugin and start the container. */
const BUDGET_SHARE = 0.75;

/**
 * Share of the request timeout for all parts of Synchronize. The runtime needs some of the rest to encode them. A late reply
 * leaves every new container unchecked, and an early one only makes container events wait.
 */
const SYNCHRONIZE_SHARE = 0.4;

/** Share of the budget in which a handler that has run out of time decides what happens to its container. */
const DECISION_SHARE = 0.15;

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

export function decisionTime(budgetMs: number): number {
  return Math.floor(budgetMs * DECISION_SHARE);
}

export class DeadlineExceededError extends Error {
  override readonly name = 'DeadlineExceededError';
}

/**
 * Runs `work` and rejects with a {@link DeadlineExceededError} if it has not ended after `budgetMs`. The signal aborts
 * `reserveMs` earlier, so that the work can still choose its own result.
 */
export async function withDeadline<T>(
  budgetMs: number,
  expiredMessage: string,
  work: (deadline: AbortSignal) => Promise<T>,
  reserveMs = 0,
): Promise<T> {
  const controller = new AbortController();
  const { promise: expired, reject } = Promise.withResolvers<never>();
  let timer = setTimeout(() => {
    const error = new DeadlineExceededError(expiredMessage);
    controller.abort(error);
    if (reserveMs === 0) reject(error);
    else timer = setTimeout(reject, reserveMs, error);
  }, budgetMs - reserveMs);
  try {
    return await Promise.race([work(controller.signal), expired]);
  } finally {
    clearTimeout(timer);
  }
}
