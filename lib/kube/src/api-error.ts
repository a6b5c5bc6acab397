import { isJsonObject } from './kube-object.ts';

const MAX_MESSAGE_CHARACTERS = 2_000;

/** An error response of the API server (a `Status`). */
export class ApiError extends Error {
  /** The HTTP status code of the response, or the code in the ERROR event of a watch. */
  readonly code: number;
  /** The `reason` of the Status, such as `AlreadyExists`; empty if the response was not a Status. */
  readonly reason: string;
  /**
   * The time that the server asks the client to wait before a retry, from the header `Retry-After` or else from the
   * Status's `details.retryAfterSeconds`.
   */
  readonly retryAfterMs: number | undefined;
  /** The `message` of the Status, truncated to 2,000 characters. */
  readonly serverMessage: string;
  /** The `reason` of each item in the Status's `details.causes`, such as `ResourceVersionTooLarge`. */
  readonly causes: readonly string[];

  constructor(what: string, code: number, status: unknown, retryAfterMs?: number) {
    const fields = isJsonObject(status) ? status : {};
    const serverMessage = typeof fields['message'] === 'string' ? fields['message'] : '';
    const shown = serverMessage.slice(0, MAX_MESSAGE_CHARACTERS);
    super(`${what}: the API server answered ${code}${shown === '' ? '' : `: ${shown}`}`);
    this.name = 'ApiError';
    this.serverMessage = shown;
    this.code = code;
    this.reason = typeof fields['reason'] === 'string' ? fields['reason'] : '';
    const details = isJsonObject(fields['details']) ? fields['details'] : {};
    this.causes = Array.isArray(details['causes']) ? details['causes'].flatMap(causeReason) : [];
    const seconds = details['retryAfterSeconds'];
    this.retryAfterMs =
      retryAfterMs ?? (typeof seconds === 'number' && seconds > 0 ? seconds * 1_000 : undefined);
  }
}

/** Thrown if the API server is unreachable or too slow, or the connection breaks before the response is complete. */
export class ConnectionError extends Error {
  constructor(what: string, cause: unknown) {
    super(`${what}: no answer from the API server (${reasonOf(cause)})`, { cause });
    this.name = 'ConnectionError';
  }
}

/** The cause of a ConnectionError if OpenSSL refuses the client's certificate or key, such as a short RSA key. */
export class ClientCertificateError extends Error {
  constructor(cause: unknown) {
    super(`the client certificate or its key cannot be used: ${reasonOf(cause)}`, { cause });
    this.name = 'ClientCertificateError';
  }
}

/**
 * The cause of a ConnectionError if the response is a redirect, for example to the login page of a proxy. The client
 * follows no redirect, so that its credentials reach only the configured server.
 */
export class RedirectError extends Error {
  constructor(code: number, location: string | string[] | undefined) {
    // The query is left out, because that of a login page can hold a secret.
    const target = typeof location === 'string' ? ` to ${location.replace(/[?#].*/s, '')}` : '';
    super(`the server answered with a redirect (${code})${target}`);
    this.name = 'RedirectError';
  }
}

/**
 * Returns whether the server rejected a resource version because it is too old (compacted) or unknown to that server.
 * The caller must then list the objects again.
 */
export function isGone(error: unknown): boolean {
  if (!(error instanceof ApiError)) return false;
  return error.code === 410 || error.reason === 'Expired' || error.causes.includes('ResourceVersionTooLarge');
}

/** Returns whether a write failed because another client changed the object after it was read. */
export function isConflict(error: unknown): boolean {
  return error instanceof ApiError && error.code === 409 && error.reason !== 'AlreadyExists';
}

export function isAlreadyExists(error: unknown): boolean {
  return error instanceof ApiError && error.code === 409 && error.reason === 'AlreadyExists';
}

export function isNotFound(error: unknown): boolean {
  return error instanceof ApiError && error.code === 404;
}

/** A handler for `.catch()` that turns 404 Not Found into undefined, and rethrows every other error. */
export function ignoreNotFound(error: unknown): undefined {
  if (!isNotFound(error)) throw error;
}

/**
 * A handler for `.catch()` after a write. It ignores the error if another client has changed or deleted the object
 * since it was read, and rethrows every other error.
 */
export function ignoreOutdated(error: unknown): undefined {
  if (!isNotFound(error) && !isConflict(error)) throw error;
}

/**
 * A handler for `.catch()` after an optional read. It turns 403 Forbidden and 404 Not Found into undefined, and
 * rethrows every other error.
 */
export function ignoreUnreadable(error: unknown): undefined {
  const isForbidden = error instanceof ApiError && error.code === 403;
  if (!isForbidden && !isNotFound(error)) throw error;
}

/**
 * A handler for `.catch()` after a read whose result serves only a warning. It turns every error response of the API
 * server into undefined, and rethrows other errors.
 */
export function ignoreApiError(error: unknown): undefined {
  if (!(error instanceof ApiError)) throw error;
}

export function isRefusedConnection(error: unknown): boolean {
  return (
    error instanceof ConnectionError &&
    (error.cause as NodeJS.ErrnoException | undefined)?.code === 'ECONNREFUSED'
  );
}

/**
 * Converts a `Retry-After` header, which holds seconds or a date, to the milliseconds to wait from now. Returns
 * undefined if the header is missing or invalid.
 */
export function retryAfterMs(header: string | string[] | undefined, nowMs: number): number | undefined {
  if (typeof header !== 'string') return undefined;
  if (/^[0-9]{1,9}$/.test(header)) return Number(header) * 1_000;
  const date = header.endsWith(' GMT') ? Date.parse(header) : Number.NaN;
  return Number.isNaN(date) ? undefined : Math.max(0, date - nowMs);
}

function causeReason(cause: unknown): string[] {
  return isJsonObject(cause) && typeof cause['reason'] === 'string' ? [cause['reason']] : [];
}

function reasonOf(cause: unknown): string {
  if (!(cause instanceof Error)) return String(cause);
  const { code } = cause as NodeJS.ErrnoException;
  return cause.message === '' ? (code ?? cause.name) : cause.message;
}
