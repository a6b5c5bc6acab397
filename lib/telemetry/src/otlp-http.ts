import http, { type IncomingMessage } from 'node:http';
import https from 'node:https';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import type { ExportFailure, OtlpTransport, TransportOptions, TransportResult } from './otlp-transport.ts';

const MAX_RESPONSE_BYTES = 4 * 1024 * 1024;

/**
 * The kind of failure that each HTTP error status means. Any other error status is a permanent failure. 502 and 504 are
 * `unconfirmed`, because a gateway can send them after it has forwarded the request.
 */
const FAILURES: Readonly<Record<number, ExportFailure['kind']>> = {
  413: 'too large',
  429: 'retryable',
  502: 'unconfirmed',
  503: 'retryable',
  504: 'unconfirmed',
};

/** Creates a transport that sends OTLP over HTTP, with protobuf bodies. */
export function createHttpTransport(url: URL, options: TransportOptions): OtlpTransport {
  const { tls, proxy, compression, timeoutMs } = options;
  const protocol = tls === undefined ? http : https;
  const proxyEnv = proxy && { HTTPS_PROXY: proxy.href, HTTP_PROXY: proxy.href };
  // Without `rejectUnauthorized`, NODE_TLS_REJECT_UNAUTHORIZED=0 would turn off the check of the collector.
  const agent = new protocol.Agent({ keepAlive: true, proxyEnv, ...tls, rejectUnauthorized: true });
  const headers: Record<string, string> = {
    'user-agent': 'runtime-enforcer',
    ...options.headers,
    'content-type': 'application/x-protobuf',
  };
  if (compression === 'gzip') headers['content-encoding'] = 'gzip';
  return {
    async send(encoded) {
      const body = compression === 'gzip' ? await promisify(gzip)(encoded) : encoded;
      const { promise, resolve } = Promise.withResolvers<TransportResult>();
      const signal = AbortSignal.timeout(timeoutMs);
      const request = protocol.request(url, { method: 'POST', agent, headers, signal });
      let hasConnected = false;
      request.on('socket', (socket) => {
        // A reused socket, or a socket that comes from a proxy tunnel, is already connected and emits no further event.
        if (request.reusedSocket || ('authorized' in socket && socket.authorized === true))
          hasConnected = true;
        else socket.once(tls === undefined ? 'connect' : 'secureConnect', () => (hasConnected = true));
      });
      request.on('response', (response) => resolve(readResponse(response)));
      request.on('error', (error) => resolve({ kind: hasConnected ? 'unconfirmed' : 'retryable', error }));
      request.end(body);
      return await promise;
    },
    close: () => agent.destroy(),
  };
}

async function readResponse(response: IncomingMessage): Promise<TransportResult> {
  const { statusCode = 0, headers } = response;
  if (statusCode < 200 || statusCode > 299) {
    response.destroy();
    return {
      kind: FAILURES[statusCode] ?? 'refused',
      error: new Error(`the collector answered with HTTP status ${statusCode}`),
      retryAfterMs: parseRetryAfterMs(headers['retry-after'] ?? ''),
    };
  }
  const chunks: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const chunk of response as AsyncIterable<Buffer>) {
      bytes += chunk.length;
      if (bytes > MAX_RESPONSE_BYTES) break;
      chunks.push(chunk);
    }
  } catch {
    // Ignore a broken body, because the success status has already confirmed the request.
  }
  return { kind: 'answered', body: Buffer.concat(chunks) };
}

/** Converts a `Retry-After` header, which holds seconds or a date, to milliseconds from now, if that is positive. */
function parseRetryAfterMs(header: string): number | undefined {
  const ms = /^\d+$/.test(header) ? Number(header) * 1_000 : Date.parse(header) - Date.now();
  return ms > 0 ? ms : undefined;
}
