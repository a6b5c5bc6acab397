import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CoreV1Api, HttpMethod, KubeConfig, RequestContext } from '@kubernetes/client-node';
import { createServer } from 'node:https';
import { once } from 'node:events';
import { createAuthority, issueCertificate } from '@runtime-enforcer/certs/authority';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createApiClient } from './api-client.ts';
import {
  ApiError,
  ConnectionError,
  isAlreadyExists,
  isConflict,
  isGone,
  isNotFound,
  retryAfterMs,
} from './api-error.ts';
import { type FakeRequest, fakeStatus, startFakeApiServer } from './testing/fake-api-server.ts';
import { MAX_CONNECTIONS, createPooledConfig } from './pooled-config.ts';
import { createTokenFileUser } from './token-file.ts';
import { waitFor } from './testing/wait-for.ts';

async function fake(answer: (request: FakeRequest) => void, user?: Readonly<Record<string, unknown>>) {
  const server = await startFakeApiServer(answer, user);
  onTestFinished(async () => await server.stop());
  return server;
}

describe('apiClient', () => {
  it('leaves out managedFields if it is asked to, but not text that looks like them', async () => {
    const managedFields = [{ manager: 'a', fieldsV1: { 'k:{"name":"]"}': {} } }];
    const kept = { name: 'web', annotations: { note: `,"managedFields":[]` } };
    const items = [{ metadata: { ...kept, managedFields } }, { metadata: { ...kept, managedFields } }];
    const { client } = await fake(({ reply }) => reply(200, { items }));
    expect(await client.request({ path: '/' })).toEqual({ items });
    expect(await client.request({ path: '/', skipsManagedFields: true })).toEqual({
      items: [{ metadata: kept }, { metadata: kept }],
    });
  });

  it('sends JSON and reads it', async () => {
    const server = await fake(({ method, url, body, headers, reply }) =>
      reply(200, {
        method,
        path: url.pathname,
        query: url.search,
        body,
        type: headers['content-type'],
        from: headers['user-agent'],
      }),
    );
    expect(
      await server.client.request({
        method: 'PATCH',
        path: '/api/v1/pods',
        query: { a: 'b c', none: undefined },
        body: { x: 1 },
        patchType: 'application/merge-patch+json',
      }),
    ).toEqual({
      method: 'PATCH',
      path: '/api/v1/pods',
      query: '?a=b+c',
      body: '{"x":1}',
      type: 'application/merge-patch+json',
      from: 'runtime-enforcer',
    });
  });

  it('shares connections between requests', async () => {
    const server = await fake(({ reply }) => reply(200, {}));
    for (let index = 0; index < 50; index++) await server.client.request({ path: '/x' });
    // A request in the same turn as the previous response opens a second connection.
    expect(server.connections()).toBeLessThanOrEqual(2);
  });

  it.each([
    [404, 'NotFound', isNotFound],
    [409, 'Conflict', isConflict],
    [409, 'AlreadyExists', isAlreadyExists],
    [410, 'Expired', isGone],
  ])('identifies the error %d %s', async (code, reason, is) => {
    const server = await fake(({ reply }) => reply(code, fakeStatus(code, reason, 'things "x" bad')));
    const error: unknown = await server.client
      .request({ path: '/api/v1/things/x' })
      .catch((caught: unknown) => caught);
    expect(error).toBeInstanceOf(ApiError);
    expect(error).toMatchObject({ code, reason });
    expect(String(error)).toContain(`GET /api/v1/things/x: the API server answered ${code}: things "x" bad`);
    expect([isNotFound, isConflict, isAlreadyExists, isGone].filter((each) => each(error))).toEqual([is]);
  });

  it('keeps an error response that is not a Status readable', async () => {
    const server = await fake(({ response }) => response.writeHead(502).end('<html>bad gateway</html>'));
    const answer = server.client.request({ path: '/x' });
    await expect(answer).rejects.toThrow('502: <html>bad gateway</html>');
    await expect(answer).rejects.toMatchObject({ code: 502, serverMessage: '<html>bad gateway</html>' });
  });

  it('an answer that does not end is a ConnectionError at the deadline', async () => {
    const server = await fake(({ response }) => response.writeHead(200).write('{'));
    const error: unknown = await server.client
      .request({ path: '/x', timeoutMs: 50 })
      .catch((caught: unknown) => caught);
    expect(error).toBeInstanceOf(ConnectionError);
    expect(String(error)).toContain('GET /x: no answer from the API server');
  });

  it('reads a refused token again from its file, once', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'token-'));
    onTestFinished(async () => await rm(directory, { recursive: true }));
    const path = join(directory, 'token');
    await writeFile(path, 'old\n');
    const seen: (string | undefined)[] = [];
    let good = 'Bearer old';
    const server = await fake(
      ({ headers, reply }) => {
        seen.push(headers.authorization);
        reply(headers.authorization === good ? 200 : 401, {});
      },
      { ...createTokenFileUser('agent', path) },
    );
    await server.client.request({ path: '/1' });
    good = 'Bearer new';
    await writeFile(path, 'new\n');
    await server.client.request({ path: '/2' });
    good = 'Bearer unknown';
    await expect(server.client.request({ path: '/3' })).rejects.toThrow('401');
    expect(seen).toEqual(['Bearer old', 'Bearer old', 'Bearer new', 'Bearer new', 'Bearer new']);
  });

  it('sends nothing if beforeSend throws', async () => {
    const server = await fake(({ reply }) => reply(200, {}));
    const refusal = new Error('not any more');
    const request = server.client.request({
      method: 'POST',
      path: '/api/v1/things',
      beforeSend: () => {
        throw refusal;
      },
    });
    await expect(request).rejects.toBe(refusal);
    expect(server.requests).toEqual([]);
  });

  it('calls beforeSend only when a connection is available', async () => {
    const held: FakeRequest[] = [];
    const server = await fake((request) => void held.push(request));
    const others = Array.from(
      { length: MAX_CONNECTIONS },
      async () => await server.client.request({ path: '/' }),
    );
    await waitFor(() => expect(held).toHaveLength(MAX_CONNECTIONS));
    let asked = 0;
    const waiting = server.client.request({
      method: 'POST',
      path: '/late',
      beforeSend: () => {
        asked++;
        throw new Error('not any more');
      },
    });
    const refused = expect(waiting).rejects.toThrow('not any more');
    // A later request, with a pool of its own, is sent and answered in the meantime.
    await (await fake(({ reply }) => reply(200, {}))).client.request({ path: '/' });
    expect(asked).toBe(0);
    for (const { reply } of held) reply(200, {});
    await refused;
    await Promise.all(others);
    expect(asked).toBe(1);
    expect(server.requests).not.toContain('POST /late');
    // The next request reuses the connection.
    const next = server.client.request({ path: '/next' });
    await waitFor(() => expect(held).toHaveLength(MAX_CONNECTIONS + 1));
    held.at(-1)?.reply(200, {});
    await next;
  });
});

describe('pooledConfig', () => {
  it('replaces a private method that @kubernetes/client-node still has and calls', async () => {
    expect(Reflect.get(KubeConfig.prototype, 'createDispatcher')).toHaveLength(2);
    const cluster = { name: 'c', server: 'https://localhost', skipTLSVerify: true };
    const pool = createPooledConfig((config) => config.loadFromClusterAndUser(cluster, { name: 'u' }));
    onTestFinished(async () => await pool.close());
    const contexts = [1, 2].map(() => new RequestContext(cluster.server, HttpMethod.GET));
    for (const context of contexts) await pool.config.applySecurityAuthentication(context);
    const [first, second] = contexts.map((context) => context.getDispatcher());
    expect(first).toBeDefined();
    expect(second).toBe(first);
  });

  it('shares TLS connections, typed calls too, until the CA changes', async () => {
    const validity = { now: new Date(), validForMs: 60_000 };
    const authority = await createAuthority({ commonName: 'ca', ...validity });
    const { certificate, key } = await issueCertificate(authority, {
      commonName: 'server',
      dnsNames: ['localhost'],
      usages: ['server'],
      ...validity,
    });
    let connections = 0;
    const server = createServer({ cert: certificate, key }, (_, response) => {
      response.writeHead(200, { 'content-type': 'application/json' }).end('{"items":[],"metadata":{}}');
    });
    server.on('secureConnection', () => connections++);
    server.listen(0);
    await once(server, 'listening');
    const address = server.address();
    const port = typeof address === 'object' && address !== null ? address.port : 0;
    const cluster = (ca: string) => ({
      name: 'c',
      server: `https://localhost:${port}`,
      caData: Buffer.from(ca).toString('base64'),
      skipTLSVerify: false,
    });
    const pool = createPooledConfig((config) =>
      config.loadFromClusterAndUser(cluster(authority.certificate), { name: 'u' }),
    );
    onTestFinished(async () => {
      await pool.close();
      server.close();
    });
    const client = createApiClient(pool);
    for (let index = 0; index < 50; index++) await client.request({ path: '/api/v1/pods' });
    const typed = pool.config.makeApiClient(CoreV1Api);
    for (let index = 0; index < 50; index++) await typed.listNode();
    const shared = connections;
    expect(shared).toBeLessThanOrEqual(2);
    pool.config.clusters = [cluster(`${authority.certificate}\n`)];
    await client.request({ path: '/api/v1/pods' });
    expect(connections).toBe(shared + 1);
    pool.config.clusters = [
      cluster((await createAuthority({ commonName: 'other', ...validity })).certificate),
    ];
    await expect(client.request({ path: '/api/v1/pods' })).rejects.toThrow('no answer from the API server');
  });
});

describe('retryAfterMs', () => {
  it.each([
    ['3', 3_000],
    ['Thu, 01 Jan 1970 00:00:05 GMT', 5_000],
    ['soon', undefined],
    ['-1', undefined],
    [undefined, undefined],
  ])('of %j is %s', (header, ms) => {
    expect(retryAfterMs(header, 0)).toBe(ms);
  });
});
