// Sends one batch of log records to a collector, over gRPC or HTTP, and classifies the outcome.

import type { SecureContextOptions } from 'node:tls';
import { ProtobufLogsSerializer } from '@opentelemetry/otlp-transformer';
import type { ReadableLogRecord } from '@opentelemetry/sdk-logs';
import { createGrpcTransport } from './otlp-grpc.ts';
import { createHttpTransport } from './otlp-http.ts';
import { LOGS_PATH, type OtlpOptions } from './otlp-options.ts';
import type { ExportFailure, OtlpTransport } from './otlp-transport.ts';
import type { TlsMaterial, TlsSource } from './tls-source.ts';

/** The address of an OpenTelemetry Collector, with the settings and certificates for sending to it. */
export interface OtlpTarget extends OtlpOptions {
  /**
   * The certificates for the connection. Without them, an `https://` endpoint is verified with the authorities that
   * Node.js trusts by default, and any other endpoint gets no TLS.
   */
  readonly tls?: TlsSource;
}

/**
 * The outcome of sending one batch. A collector can accept a batch and still drop some of its records. In that case,
 * `rejected` is their number, and `message` is the collector's reason.
 */
export type ExportOutcome =
  | { readonly kind: 'accepted'; readonly rejected: number; readonly message: string }
  | ExportFailure;

export interface OtlpExporter {
  /** Sends one batch, without retries. Never rejects. Wait for the result before you call it again. */
  send(records: ReadableLogRecord[]): Promise<ExportOutcome>;
  stop(): void;
}

/**
 * The oldest TLS version that the exporter accepts. It is 1.2 because many load balancers lack TLS 1.3. The bundled
 * collector itself requires 1.3.
 */
const MIN_VERSION = 'TLSv1.2';
const MAX_PORT = 65_535;
const MAX_MESSAGE_CHARACTERS = 500;

/**
 * Returns whether the connection to the collector uses TLS.
 *
 * @throws Error if the endpoint is invalid for its protocol
 */
export function usesTls({ protocol, endpoint, tls }: OtlpTarget): boolean {
  return protocol === 'grpc'
    ? grpcAddress(endpoint).isSecure || tls !== undefined
    : httpUrl(endpoint).protocol === 'https:';
}

/**
 * Creates an exporter that encodes records with the OpenTelemetry SDK, and sends them itself. The SDK's own exporters
 * are not used, because they report a partial success as a full success. The SDK's HTTP exporter also hides the status
 * code, and repeats requests that the collector may already have stored.
 *
 * @param timeoutMs the time limit for one attempt to send
 * @throws Error if the endpoint is invalid for its protocol
 */
export function createOtlpExporter(target: OtlpTarget, timeoutMs: number): OtlpExporter {
  const isSecure = usesTls(target);
  let transport: OtlpTransport | undefined;
  let usedMaterial: TlsMaterial | undefined;
  const disconnect = (): void => {
    transport?.close();
    transport = undefined;
  };
  return {
    async send(records) {
      try {
        const request = ProtobufLogsSerializer.serializeRequest(records);
        if (request === undefined) throw new Error('the records cannot be encoded');
        const material = target.tls?.current();
        if (material !== usedMaterial) disconnect();
        usedMaterial = material;
        if (target.tls !== undefined && material === undefined)
          return { kind: 'retryable', error: new Error('the certificate files are invalid') };
        transport ??= createTransport(target, isSecure ? contextOptions(material) : undefined, timeoutMs);
        const result = await transport.send(request);
        if (result.kind === 'answered') return parseResponse(result.body);
        // After a failure, reconnect. A new connection resolves the host name again, and so can reach another replica.
        disconnect();
        return result;
      } catch (error) {
        return { kind: 'refused', error };
      }
    },
    stop: disconnect,
  };
}

function createTransport(
  target: OtlpTarget,
  tls: SecureContextOptions | undefined,
  timeoutMs: number,
): OtlpTransport {
  const { protocol, endpoint, proxy, headers = {}, compression = 'none' } = target;
  const options = {
    tls,
    proxy: proxy === undefined ? undefined : new URL(proxy),
    headers,
    compression,
    timeoutMs,
  };
  if (protocol === 'grpc') return createGrpcTransport(grpcAddress(endpoint).address, options);
  const url = httpUrl(endpoint);
  if (url.pathname === '/' && !target.isExactUrl) url.pathname = LOGS_PATH;
  return createHttpTransport(url, options);
}

function parseResponse(body: Uint8Array): ExportOutcome {
  try {
    const { rejectedLogRecords = 0, errorMessage = '' } =
      ProtobufLogsSerializer.deserializeResponse(body).partialSuccess ?? {};
    const message = errorMessage.slice(0, MAX_MESSAGE_CHARACTERS);
    return { kind: 'accepted', rejected: Math.max(rejectedLogRecords, 0), message };
  } catch {
    // The response had a success status, so the batch counts as accepted even if the body cannot be decoded.
    return { kind: 'accepted', rejected: 0, message: '' };
  }
}

function contextOptions({ authorities, certificate, key }: TlsMaterial = {}): SecureContextOptions {
  // Allow the configured authority to be an intermediate one instead of a root.
  const trust = authorities === undefined ? {} : { ca: authorities, allowPartialTrustChain: true };
  return { minVersion: MIN_VERSION, ...trust, cert: certificate, key };
}

function grpcAddress(endpoint: string): { readonly address: string; readonly isSecure: boolean } {
  const [, scheme, host, given] =
    /^(?:(https?):\/\/)?(\[[0-9a-fA-F:.]+\]|[^\s:/[\]]+)(?::([0-9]{1,5}))?\/?$/.exec(endpoint) ?? [];
  const port = Number(given ?? { http: 80, https: 443 }[scheme ?? '']);
  if (host === undefined || !(port >= 1 && port <= MAX_PORT)) {
    throw new Error(
      `the OTLP endpoint ${JSON.stringify(endpoint)} is invalid for grpc: expected HOST:PORT, such as collector:4317, or a URL without a path`,
    );
  }
  return { address: `${host}:${port}`, isSecure: scheme === 'https' };
}

function httpUrl(endpoint: string): URL {
  const url = URL.parse(endpoint);
  if (url?.protocol !== 'http:' && url?.protocol !== 'https:') {
    throw new Error(
      `the OTLP endpoint ${JSON.stringify(endpoint)} is invalid for http/protobuf: expected a URL such as ` +
        'https://collector:4318',
    );
  }
  return url;
}
