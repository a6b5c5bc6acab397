import type { SecureContextOptions } from 'node:tls';

/**
 * Why a request failed:
 * - `retryable`: a temporary failure, and the collector has certainly stored nothing.
 * - `unconfirmed`: a temporary failure, and the collector may have stored the records.
 * - `too large`: a smaller request can succeed.
 * - `refused`: a permanent failure.
 */
export interface ExportFailure {
  readonly kind: 'retryable' | 'unconfirmed' | 'too large' | 'refused';
  readonly error: unknown;
  /** The delay that the collector asks for. */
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
  /** An HTTP proxy. The transports ignore the environment. */
  readonly proxy: URL | undefined;
  readonly headers: Readonly<Record<string, string>>;
  readonly compression: 'gzip' | 'none';
  /** Covers connecting, sending and the whole response. */
  readonly timeoutMs: number;
}
