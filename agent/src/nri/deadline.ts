// The container runtime waits only a limited time for each reply of a plugin, which is called the request timeout. This
// file computes how much of that time the agent allows itself.

/**
 * The share of the runtime's request timeout within which the agent replies. The rest is a margin, because a runtime
 * may disconnect a plugin that replies late, and then start the container unchecked.
 */
const BUDGET_SHARE = 0.75;

/**
 * The fraction of the runtime's request timeout within which the agent answers Synchronize, the call that lists all
 * containers. It is smaller than `BUDGET_SHARE`, because the runtime needs part of the timeout to encode the list. If
 * the agent replies too early, later container events merely have to wait. If it replies too late, new containers start
 * unchecked.
 */
const SYNCHRONIZE_SHARE = 0.4;

/**
 * The fraction of the time for the reply to StartContainer that the agent keeps in reserve. If only this much time is
 * left and the container is not bound yet, the agent stops waiting, and decides whether the container may start anyway.
 */
const DECISION_SHARE = 0.15;

/** NRI's default request timeout. The agent assumes it for older runtimes, which do not send theirs in Configure. */
export const DEFAULT_REQUEST_TIMEOUT_MS = 2_000;

const MAX_REQUEST_TIMEOUT_MS = 600_000;

export function acceptRequestTimeout(configuredMs: number): number {
  return configuredMs > 0 ? Math.min(configuredMs, MAX_REQUEST_TIMEOUT_MS) : DEFAULT_REQUEST_TIMEOUT_MS;
}

/** Returns the number of milliseconds within which the agent must reply to a call. The result is at least 1. */
export function answerBudget(requestTimeoutMs: number, callTimeoutMs: number | undefined): number {
  return Math.max(
    1,
    Math.floor(BUDGET_SHARE * Math.min(requestTimeoutMs, callTimeoutMs ?? requestTimeoutMs)),
  );
}

/**
 * Returns the number of milliseconds that remain for the reply to the last part of Synchronize.
 * @param elapsedMs the time since the first part arrived
 */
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
 * Runs `work`, and rejects with a {@link DeadlineExceededError} if it has not ended after `budgetMs`. The signal that
 * `work` receives aborts `reserveMs` before that, so that `work` can still end with a result of its own.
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
