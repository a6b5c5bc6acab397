import type { SecureContextOptions } from 'node:tls';

/**
 * Why a request failed:
 * - `retryable`: a temporary failure, after which the collector is assumed to have stored nothing.
 * - `unconfirmed`: a temporary failure, and the collector may have stored the records.
 * - `too large`: a smaller request can succeed.
 * - `refused`: a permanent failure.
 */
export interface ExportFailure {
  readonly kind: 'retryable' | 'unconfirmed' | 'too large' | 'refused';
  readonly error: unknown;
  /** The time that the collector asks the client to wait before a retry. */
  readonly retryAfterMs?: number | undefined;
}

export type TransportResult = { readonly kind: 'answered'; readonly body: Uint8Array } | ExportFailure;

/** A connection to a collector. */
export interface OtlpTransport {
  /** Sends an encoded ExportLogsServiceRequest, without retries. */
  send(request: Uint8Array): Promise<TransportResult>;
  close(): void;
}

export interface TransportOptions {
  /** Undefined for a plaintext connection. */
  readonly tls: SecureContextOptions | undefined;
  /** The HTTP proxy to use, if any. The transports do not read the proxy variables of the environment themselves. */
  readonly proxy: URL | undefined;
  readonly headers: Readonly<Record<string, string>>;
  readonly compression: 'gzip' | 'none';
  /** The time limit for one request, including connecting, sending and reading the whole response. */
  readonly timeoutMs: number;
}
