import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createSecureServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { devNull, tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import {
  toStoredExceptions,
  withStoredExceptions,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import { createPlaceholderPair } from '@runtime-enforcer/certs/placeholder-pair';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from './connection.ts';
import type { KubeFlags } from './kube-flags.ts';
import { objectAt, POLICIES, toMode } from './objects.ts';

it('writes temporary exceptions with a field manager that Flux leaves alone', async () => {
  const managers: unknown[] = [];
  const server = createServer((request, response) => {
    const reply = (object: unknown) => response.end(JSON.stringify(object));
    if (request.method === 'GET') {
      reply({ metadata: { name: 'web', namespace: 'shop' }, spec: { mode: 'protect' } });
      return;
    }
    managers.push(new URLSearchParams(request.url?.split('?')[1]).get('fieldManager'));
    void json(request).then(reply);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const flags = { kubeconfig: devNull, server: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
  const connection = connect({ flags, note: () => undefined, interactive: false });
  try {
    const { update } = objectAt(connection, POLICIES, 'web');
    const stored = toStoredExceptions([{ mode: 'monitor', until: '2999-01-01T00:00:00Z', temporary: true }]);
    await update((object) => ({ ...object, metadata: withStoredExceptions(object.metadata, stored) }));
    await update(toMode('monitor'));
  } finally {
    await connection.close();
    server.close();
  }
  expect(managers).toEqual(['runtime-enforcer-exceptions', 'kubectl-runtime_enforcer']);
});

it('names an expired token of auth-provider oidc', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'runtime-enforcer-oidc-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const connectWithExpiry = (exp: number) => {
    const token = `e30.${Buffer.from(JSON.stringify({ exp })).toString('base64url')}.x`;
    const user = { 'auth-provider': { name: 'oidc', config: { 'id-token': token, 'refresh-token': 'a' } } };
    const kubeconfig = join(directory, 'config');
    writeFileSync(kubeconfig, JSON.stringify({ users: [{ name: 'a', user }] }));
    const flags = { kubeconfig, user: 'a', server: 'https://127.0.0.1:1' };
    return connect({ flags, note: () => undefined, interactive: false });
  };
  expect(() => connectWithExpiry(1_000)).toThrow('has expired, and only kubectl can refresh it');
  await connectWithExpiry(9_000_000_000).close();
});

describe('with a server that speaks HTTP/2', () => {
  const WATCH_BYTES = 8 * 2 ** 20;

  /** The server answers with the protocol's version and the impersonated groups, and `/watch` with a long text. */
  async function connectToServer(more: KubeFlags = {}) {
    const { certificate: cert, key } = await createPlaceholderPair(new Date());
    const server = createSecureServer(
      { cert, key, allowHTTP1: true, maxSessionMemory: 200 },
      (request, response) => {
        const { url, httpVersion, rawHeaders } = request;
        const groups = rawHeaders.filter((_, index) =>
          /^impersonate-group$/i.test(rawHeaders[index - 1] ?? ''),
        );
        if (url === '/list') {
          const isCompressed = request.headers['accept-encoding'] === 'gzip';
          const { initialWindowSize } = request.stream.session?.remoteSettings ?? {};
          const text = JSON.stringify({ isCompressed, initialWindowSize, name: 'jürgen' });
          if (isCompressed) response.setHeader('content-encoding', 'gzip');
          response.end(isCompressed ? gzipSync(text) : text);
          return;
        }
        response.end(url === '/watch' ? 'x'.repeat(WATCH_BYTES) : JSON.stringify({ httpVersion, groups }));
      },
    );
    const onConnection = vi.fn<() => void>();
    await once(server.on('secureConnection', onConnection).listen(0, '127.0.0.1'), 'listening');
    const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const flags = { kubeconfig: devNull, server: url, insecureSkipTlsVerify: true, ...more };
    const connection = connect({ flags, note: () => undefined, interactive: false });
    onTestFinished(async () => {
      vi.unstubAllEnvs();
      await connection.close();
      server.close();
    });
    return { client: connection.client, onConnection };
  }

  it('sends concurrent requests over one connection, also beside unread watches', async () => {
    const { client, onConnection } = await connectToServer();
    const watches = await Promise.all(
      Array.from({ length: 12 }, async () => await client.stream({ path: '/watch' })),
    );
    for (const watch of watches) watch.on('error', () => undefined);
    const answers = await Promise.all(
      Array.from({ length: 12 }, async () => await client.request({ path: '/' })),
    );
    expect(answers).toEqual(Array.from({ length: 12 }, () => ({ httpVersion: '2.0', groups: [] })));
    expect(onConnection).toHaveBeenCalledOnce();
  });

  it.each([false, true])(
    'with disableCompression: %s, reads a list with a window of 512 KiB',
    async (disableCompression) => {
      const { client } = await connectToServer({ disableCompression });
      expect(await client.request({ path: '/list' })).toEqual({
        isCompressed: !disableCompression,
        initialWindowSize: 512 * 1024,
        name: 'jürgen',
      });
    },
  );

  it('does not ask for compression of a stream, whose reader limits the size', async () => {
    const { client } = await connectToServer();
    expect(await json(await client.stream({ path: '/list' }))).toHaveProperty('isCompressed', false);
  });

  it('sends each impersonated group in a header of its own', async () => {
    const { client } = await connectToServer({ as: 'alice', asGroup: ['dev', 'ops'] });
    expect(await client.request({ path: '/' })).toHaveProperty('groups', ['dev', 'ops']);
  });

  it('uses HTTP/1.1 if DISABLE_HTTP2 is set', async () => {
    vi.stubEnv('DISABLE_HTTP2', 'true');
    const { client } = await connectToServer();
    expect(await client.request({ path: '/' })).toHaveProperty('httpVersion', '1.1');
  });
});
