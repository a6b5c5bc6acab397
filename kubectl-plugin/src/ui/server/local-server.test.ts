import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type LocalServer, startLocalServer } from './local-server.ts';
import { loadPageFiles } from './page-files.ts';

let server: LocalServer;
beforeAll(async () => {
  server = await startLocalServer({
    port: 0,
    files: await loadPageFiles(),
    handlers: { 'POST /api/echo': ({ body }) => Promise.resolve(body) },
  });
});
afterAll(async () => await server.stop());

async function send(method: string, path: string, headers = {}, body = '') {
  const sent = request({ host: '127.0.0.1', port: server.port, agent: false, method, path, headers }).end(
    body,
  );
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  return { status: response.statusCode, headers: response.headers, text: await text(response) };
}

async function echo(headers = {}, body = '{}') {
  const authorization = new URL(server.url).hash.replace('#token=', 'Bearer ');
  return await send('POST', '/api/echo', { authorization, ...headers }, body);
}

describe('the local server', () => {
  it.each(['/', '/main.js', '/main.css', '/icon.svg'])(
    'serves %s without the token, under a strict CSP',
    async (path) => {
      const { status, headers } = await send('GET', path);
      expect(status).toBe(200);
      expect(headers['content-security-policy']).toMatch(/^default-src 'none'; script-src 'self';/);
    },
  );

  it.each([
    [{}, 200],
    [{ authorization: '' }, 401],
    [{ authorization: 'Bearer wrong' }, 401],
    [{ host: 'other.invalid' }, 403],
    [{ origin: 'http://other.invalid' }, 403],
    [{ origin: 'http://127.0.0.1:1' }, 403],
    [{ origin: 'null' }, 403],
    [{ 'content-length': 1_000_000 }, 400],
  ])('answers a request with %j with %i', async (headers, status) => {
    expect(await echo(headers)).toMatchObject({ status });
  });

  it('rejects a body that is not JSON', async () => {
    expect(await echo({}, '{')).toMatchObject({ status: 400 });
  });

  it('makes invisible characters visible', async () => {
    expect(JSON.parse((await echo({}, '["a\u202Eb"]')).text)).toEqual([String.raw`a\u{202e}b`]);
  });

  it('reports a port that is in use', async () => {
    await expect(startLocalServer({ port: server.port, files: {}, handlers: {} })).rejects.toThrow(
      'cannot listen',
    );
  });
});
