// Serves the API in memory over HTTP on loopback. A real API server would need hours for the objects of a year.
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import type { ApiRequest } from '@runtime-enforcer/kube/api-client';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import type { MemoryApi } from '@runtime-enforcer/kube/testing/memory-api';

const JSON_HEADERS = { 'content-type': 'application/json' };

/** Writes a kubeconfig for the server. Returns a function that stops the server. */
export async function serveApi(api: MemoryApi, kubeconfig: string): Promise<() => void> {
  const server = createServer({ keepAliveTimeout: 0 }, (message, response) => {
    answer(api, message, response).catch((error: unknown) => {
      const { code, reason, serverMessage } =
        error instanceof ApiError ? error : { code: 500, reason: '', serverMessage: String(error) };
      response
        .writeHead(code, JSON_HEADERS)
        .end(JSON.stringify({ kind: 'Status', code, reason, message: serverMessage }));
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const cluster = {
    server: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    'insecure-skip-tls-verify': true,
  };
  const name = 'memory';
  const config = {
    apiVersion: 'v1',
    kind: 'Config',
    'current-context': name,
    clusters: [{ name, cluster }],
    users: [{ name, user: {} }],
    contexts: [{ name, context: { cluster: name, user: name } }],
  };
  await writeFile(kubeconfig, JSON.stringify(config));
  return () => server.close().closeAllConnections();
}

async function answer(api: MemoryApi, message: IncomingMessage, response: ServerResponse): Promise<void> {
  const { method = 'GET', headers } = message;
  const url = new URL(message.url ?? '', 'http://api');
  const body = method === 'GET' ? '' : await text(message);
  const request = {
    method,
    path: url.pathname,
    query: Object.fromEntries(
      Array.from(url.searchParams, ([name, value]) => [name, value === 'true' || value]),
    ),
    as: /as=(\w+)/.exec(headers.accept ?? '')?.[1],
    body: body === '' ? undefined : (JSON.parse(body) as unknown),
    patchType: method === 'PATCH' ? headers['content-type'] : undefined,
  } as ApiRequest;
  if (!url.searchParams.has('watch')) {
    const result = await api.client.request(request);
    response.writeHead(200, JSON_HEADERS).end(JSON.stringify(result));
    return;
  }
  const events = await api.client.stream(request);
  response.writeHead(200, JSON_HEADERS).flushHeaders();
  response.once('close', () => events.destroy());
  events.pipe(response);
}
