// The HTTP server for `/metrics`, with optional TLS and authorization.

import {
  createServer as createHttpServer,
  type IncomingMessage,
  type Server,
  type ServerResponse,
} from 'node:http';
import { createServer as createHttpsServer, type Server as HttpsServer } from 'node:https';
import type { AddressInfo, Server as NetServer } from 'node:net';
import type { CertificateStore } from '@runtime-enforcer/certs/certificate-store';
import { once } from 'node:events';

const MAX_CONNECTIONS = 32;
export const REQUEST_TIMEOUT_MS = 10_000;
const MIN_VERSION = 'TLSv1.2';
export const TEXT_TYPE = 'text/plain; charset=utf-8';
export const INTERNAL_ERROR: TextAnswer = { status: 500, text: 'internal server error\n' };

/** An address to listen on. With the port 0, the system picks a free port. */
export interface EndpointAddress {
  readonly host: string;
  readonly port: number;
}

/** An HTTP response with a text body. */
export interface TextAnswer {
  readonly status: number;
  readonly contentType?: string;
  readonly text: string;
}

/** The result of checking a client's token. `unknown` (not authenticated) leads to 401, and `forbidden` to 403. */
export type Access = 'granted' | 'unknown' | 'forbidden';

const REFUSED: Readonly<Record<Exclude<Access, 'granted'>, TextAnswer>> = {
  unknown: { status: 401, text: 'a bearer token of the cluster is needed\n' },
  forbidden: { status: 403, text: 'the token is not authorized for this path\n' },
};

export interface HttpEndpoint {
  /** Starts listening, and returns the port. Rejects if the port cannot be bound. */
  start(): Promise<number>;
  /** Closes the port and the established connections, and waits for TLS handshakes in progress to end. */
  stop(): Promise<void>;
}

export interface EndpointOptions {
  readonly address: EndpointAddress;
  /** A source of metrics in Prometheus' text format, such as a registry of the Prometheus client library. */
  readonly metrics: { text(): Promise<string>; readonly contentType: string };
  /**
   * Checks the `Authorization` header. If the check throws, the client gets 500. Without it, every client has access.
   */
  readonly authorize?: (authorization: string | undefined) => Promise<Access>;
  readonly certificates?: CertificateStore | undefined;
  /** Called with the error if the server cannot switch to a renewed certificate. */
  readonly onRefused?: (error: unknown) => void;
}

/**
 * Creates the server for `/metrics`, which answers GET and HEAD requests from a small number of clients. If
 * `certificates` is given, the server uses TLS and switches to a renewed certificate without a restart. If the new
 * certificate is invalid, the previous one stays in use.
 */
export function createMetricsEndpoint(options: EndpointOptions): HttpEndpoint {
  const { address, metrics, authorize, certificates, onRefused } = options;
  let server: Server | HttpsServer | undefined;
  let endChanges: (() => void) | undefined;

  const answerTo = async ({ method, url, headers }: IncomingMessage): Promise<TextAnswer> => {
    try {
      const access = (await authorize?.(headers.authorization)) ?? 'granted';
      if (access !== 'granted') return REFUSED[access];
      const isRead = method === 'GET' || method === 'HEAD';
      if (!isRead || url?.split('?', 1)[0] !== '/metrics')
        return { status: 404, text: 'not found; use /metrics\n' };
      return { status: 200, contentType: metrics.contentType, text: await metrics.text() };
    } catch {
      return INTERNAL_ERROR;
    }
  };
  const handle = (request: IncomingMessage, response: ServerResponse): void => {
    void answerTo(request).then(({ status, text, contentType = TEXT_TYPE }) => {
      response.writeHead(status, { 'content-type': contentType }).end(text);
    });
  };
  const create = (): Server | HttpsServer => {
    const limits = { requestTimeout: REQUEST_TIMEOUT_MS };
    if (certificates === undefined) return createHttpServer(limits, handle);
    const context = (): { cert: string; key: string; minVersion: typeof MIN_VERSION } => {
      const { certificate, key } = certificates.current();
      return { cert: certificate, key, minVersion: MIN_VERSION };
    };
    const secure = createHttpsServer(
      { ...limits, ...context(), handshakeTimeout: REQUEST_TIMEOUT_MS },
      handle,
    );
    endChanges = certificates.onChange(() => {
      try {
        secure.setSecureContext(context());
        secure.closeIdleConnections();
      } catch (error) {
        onRefused?.(error);
      }
    });
    return secure;
  };

  return {
    async start() {
      server = create();
      return await listen(server, address);
    },
    async stop() {
      endChanges?.();
      if (server?.listening !== true) return;
      const closed = Promise.withResolvers<undefined>();
      server.close(() => closed.resolve(undefined));
      server.closeAllConnections();
      await closed.promise;
    },
  };
}

/** Makes a server listen with a limit on its connections, and returns the port. Rejects if it cannot be bound. */
export async function listen(server: NetServer, address: EndpointAddress): Promise<number> {
  server.maxConnections = MAX_CONNECTIONS;
  await once(server.listen(address.port, address.host), 'listening');
  server.on('error', () => undefined);
  return (server.address() as AddressInfo).port;
}
