import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { devNull, tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import {
  toStoredExceptions,
  withStoredExceptions,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from './connection.ts';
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
