// The HTTP server of the liveness and readiness probes.

import { STATUS_CODES } from 'node:http';
import { createServer, type Socket } from 'node:net';
import {
  INTERNAL_ERROR,
  listen,
  REQUEST_TIMEOUT_MS,
  TEXT_TYPE,
  type EndpointAddress,
  type HttpEndpoint,
  type TextAnswer,
} from './http-endpoint.ts';

/** The size limit for a request, which equals Node's default limit for HTTP headers. */
const MAX_REQUEST_BYTES = 16 * 1024;
const REQUEST_LINE = /^([A-Z]+) ([^ ?]+)\S* HTTP\/1\.[01]\r\n/;

/** The functions that answer the probes. Each returns the reasons why its probe fails, or an empty list for success. */
export interface HealthChecks {
  /** Returns the problems that a restart can repair, which fail the liveness probe. */
  readonly live: () => readonly string[];
  /** Returns the problems that keep the program from working, which fail the readiness probe. */
  readonly ready: () => readonly string[];
}

/**
 * Creates the server for `/healthz` and `/readyz`. A failed probe gets the status 503, with the reasons as the body.
 *
 * The server uses plain sockets to avoid the objects and timers of `node:http`, so that probes cost an idle agent
 * little. That is enough: each probe opens its own connection, and only its first line matters.
 */
export function createHealthEndpoint(address: EndpointAddress, checks: HealthChecks): HttpEndpoint {
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    const close = (): void => {
      clearTimeout(deadline);
      sockets.delete(socket);
      socket.destroy();
    };
    const deadline = setTimeout(close, REQUEST_TIMEOUT_MS);
    let request = '';
    const read = (chunk: Buffer): void => {
      request += chunk.toString('latin1');
      if (request.length <= MAX_REQUEST_BYTES && !request.includes('\r\n\r\n')) return;
      socket.off('data', read).write(respond(request, checks), close);
    };
    sockets.add(socket.on('data', read).on('error', close).on('close', close));
  });

  return {
    start: () => listen(server, address),
    async stop() {
      for (const socket of sockets) socket.destroy();
      await server[Symbol.asyncDispose]();
    },
  };
}

function respond(request: string, checks: HealthChecks): string {
  const [, method, path] = request.length > MAX_REQUEST_BYTES ? [] : (REQUEST_LINE.exec(request) ?? []);
  const { status, text } = answer(method, path, checks);
  return (
    `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}\r\ncontent-type: ${TEXT_TYPE}\r\n` +
    `content-length: ${Buffer.byteLength(text)}\r\nconnection: close\r\n\r\n${method === 'HEAD' ? '' : text}`
  );
}

function answer(method: string | undefined, path: string | undefined, checks: HealthChecks): TextAnswer {
  if (method === undefined) return { status: 400, text: 'expected an HTTP/1 request of up to 16 KiB\n' };
  if ((path !== '/healthz' && path !== '/readyz') || (method !== 'GET' && method !== 'HEAD'))
    return { status: 404, text: 'not found; use /healthz or /readyz\n' };
  try {
    const problems = path === '/healthz' ? checks.live() : checks.ready();
    return problems.length === 0
      ? { status: 200, text: 'ok\n' }
      : { status: 503, text: `${problems.join('\n')}\n` };
  } catch {
    return INTERNAL_ERROR;
  }
}
