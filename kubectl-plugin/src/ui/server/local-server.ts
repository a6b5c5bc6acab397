// The HTTP server of the `ui` command. It listens only on the loopback interface, and answers an API request only if
// the request has the random token that the server generated at its start.
import { hash, randomBytes, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { Printer } from '../../base/line.ts';
import { reportError } from '../../base/error-text.ts';
import { PluginError, UsageError } from '../../base/plugin-error.ts';
import { clusterNow } from '../../base/cluster-clock.ts';

const HOST = '127.0.0.1';
const MAX_BODY_BYTES = 512 * 1024;
const HEADERS = {
  'content-security-policy': [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "img-src 'self'",
    "connect-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
  ].join('; '),
  'cache-control': 'no-store',
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
};

export interface PageFile {
  /** The media type of the file, such as `text/html`. */
  readonly type: string;
  readonly text: string;
}

export interface LocalServerOptions {
  readonly printer?: Printer;
  /** The port to listen on, or 0 to pick any free port. */
  readonly port: number;
  /** The static files by URL path. They are served without the token, so they must hold no data from the cluster. */
  readonly files: Readonly<Record<string, PageFile>>;
  /** The API handlers by method and path, such as `GET /api/view`. A handler returns JSON data, or a promise of it. */
  readonly handlers: Readonly<Record<string, (request: { query: string; body: unknown }) => unknown>>;
}

export interface LocalServer {
  readonly port: number;
  /** The URL of the page. The token is in the URL's fragment, which browsers do not send to servers. */
  readonly url: string;
  stop(): Promise<void>;
}

type Reply = PageFile & { readonly status: number };

/** Serves the page on the loopback interface. Throws a PluginError if the port is unavailable. */
export async function startLocalServer(options: LocalServerOptions): Promise<LocalServer> {
  const { port: wanted, files, handlers } = options;
  const token = randomBytes(32).toString('base64url');
  const server = createServer().listen(wanted, HOST);
  await once(server, 'listening').catch((cause: unknown) => {
    throw new PluginError(`cannot listen on ${HOST}:${wanted}`, 'choose another --port', { cause });
  });
  const { port } = server.address() as AddressInfo;
  const hosts = [HOST, 'localhost'].map((name) => new URL(`http://${name}:${port}`).host);

  async function reply(request: IncomingMessage): Promise<Reply> {
    const { method = '', url = '', headers } = request;
    const { host = '', origin = `http://${host}`, authorization = '' } = headers;
    // Refuse requests from other websites. A site could make its own host name resolve to 127.0.0.1 (DNS rebinding), or
    // send cross-origin requests from the user's browser.
    if (!hosts.includes(host) || origin !== `http://${host}`)
      return refusal(403, 'unexpected Host or Origin');
    const { pathname, search } = new URL(url, origin);
    const file = files[pathname];
    if (method === 'GET' && file !== undefined) return { status: 200, ...file };
    if (!isSameSecret(authorization, `Bearer ${token}`)) return refusal(401, 'missing or invalid token');
    const handler = handlers[`${method} ${pathname}`];
    if (handler === undefined) return refusal(404, 'not found');
    const body = method === 'POST' ? await readBody(request) : undefined;
    const data = await handler({ query: search, body });
    return { status: 200, type: 'application/json', text: JSON.stringify(data, toPrintable) };
  }

  server.on('request', (request, response) => {
    void reply(request)
      .catch((error: unknown) =>
        refusal(
          error instanceof UsageError ? 400 : 500,
          (options.printer ?? new Printer()).toPlainText(reportError(error).text),
        ),
      )
      .then(({ status, type, text }) =>
        response
          .writeHead(status, {
            ...HEADERS,
            date: clusterNow().toUTCString(),
            'content-type': `${type}; charset=utf-8`,
          })
          .end(text),
      );
  });
  return {
    port,
    url: `http://${HOST}:${port}/#token=${token}`,
    async stop() {
      server.close().closeAllConnections();
      await once(server, 'close');
    },
  };
}

async function readBody(request: IncomingMessage): Promise<unknown> {
  if (Number(request.headers['content-length'] ?? Number.POSITIVE_INFINITY) > MAX_BODY_BYTES)
    throw new UsageError(`expected a Content-Length of at most ${MAX_BODY_BYTES}`);
  return await json(request).catch(() => {
    throw new UsageError('the request is not JSON');
  });
}

/**
 * Escapes control characters and invisible characters, such as the right-to-left override, in every string value of a
 * JSON response. A tenant could use such characters to disguise a name.
 */
function toPrintable(_key: string, value: unknown): unknown {
  return typeof value === 'string' ? escapeUnprintable(value) : value;
}

function isSameSecret(one: string, other: string): boolean {
  return timingSafeEqual(hash('sha256', one, 'buffer'), hash('sha256', other, 'buffer'));
}

function refusal(status: number, text: string): Reply {
  return { status, type: 'text/plain', text };
}
