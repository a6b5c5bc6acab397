import { once } from 'node:events';
import { chmodSync } from 'node:fs';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { dirname } from 'node:path';
import { text } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished } from 'vitest';
import { writeTestFile } from '../testing/image-example.ts';
import { parseImageReference } from './reference.ts';
import { findCredentials } from './registry-credentials.ts';
import { withRegistryImage } from './registry.ts';

const INDEX = JSON.stringify({ manifests: [{ platform: { os: 'linux', architecture: 'amd64' } }] });
const auth = (login: string) => ({ auth: btoa(login) });

/** An environment with nothing but this configuration of Docker. */
function withConfig(config: object): NodeJS.ProcessEnv {
  const directory = dirname(writeTestFile('config.json', JSON.stringify(config)));
  return { HOME: directory, XDG_RUNTIME_DIR: directory, DOCKER_CONFIG: directory, PATH: directory };
}

async function serve(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function readPlatforms(host: string, login: object = auth('me:secret')): Promise<readonly string[]> {
  const options = {
    authorityFiles: [],
    plainHttp: [host],
    environment: withConfig({ auths: { [host]: login } }),
  };
  return await withRegistryImage(
    parseImageReference(`${host}/web`),
    options,
    async (variants) => await Promise.resolve(variants.map(({ platform }) => platform)),
  );
}

describe('findCredentials', () => {
  const auths = {
    'https://index.docker.io/v1/': auth('me:hub'),
    'a.test': auth('me:a:b'),
    'a.test/team': auth('me:team'),
  };

  it.each([
    ['nginx', 'hub'],
    ['a.test/team/web', 'team'],
    ['a.test/teams/web', 'a:b'],
    ['a.test.b.test/web', undefined],
    ['a.test:5000/web', undefined],
  ])('selects the login for %s', async (image, secret) => {
    expect((await findCredentials(parseImageReference(image), withConfig({ auths })))?.secret).toBe(secret);
  });

  it('asks the helper of the registry, or else the store', async () => {
    const script = `#!/bin/sh\nread host\n[ $host = a.test ] && echo '{"Username":"me","Secret":"stored"}' && exit\necho credentials not found; exit 1`;
    const helper = writeTestFile('docker-credential-store', script);
    chmodSync(helper, 0o755);
    const environment = {
      ...withConfig({ credsStore: 'store', credHelpers: { 'c.test': 'absent' } }),
      PATH: dirname(helper),
    };
    const find = async (image: string) => await findCredentials(parseImageReference(image), environment);
    expect(await find('a.test/web')).toEqual({
      username: 'me',
      secret: 'stored',
      source: 'docker-credential-store',
    });
    expect(await find('b.test/web')).toBeUndefined();
    await expect(find('c.test/web')).rejects.toThrow('"docker-credential-absent" cannot be run');
  });
});

describe('withRegistryImage', () => {
  it('retries, and keeps the login from the target of a redirect', async () => {
    const seen: unknown[] = [];
    const storage = await serve(({ headers }, response) => {
      response.writeHead(seen.push(headers.authorization) === 1 ? 503 : 200).end(INDEX);
    });
    const host = await serve(({ headers }, response) => {
      response
        .writeHead(headers.authorization ? 307 : 401, {
          'www-authenticate': 'Basic',
          location: `http://${storage}/`,
        })
        .end();
    });
    expect(await readPlatforms(host)).toEqual(['linux/amd64']);
    expect(seen).toEqual([undefined, undefined]);
  });

  it('exchanges an identity token', async () => {
    const tokens = await serve((request, response) => {
      void text(request).then((form) =>
        response.end(
          JSON.stringify({ access_token: `for-${new URLSearchParams(form).get('refresh_token') ?? ''}` }),
        ),
      );
    });
    const host = await serve(({ headers }, response) => {
      response
        .writeHead(headers.authorization === 'Bearer for-me' ? 200 : 401, {
          'www-authenticate': `Bearer realm="http://${tokens}/"`,
        })
        .end(INDEX);
    });
    expect(await readPlatforms(host, { identitytoken: 'me' })).toEqual(['linux/amd64']);
  });

  it.each([
    [['Basic realm="a, Bearer", Bearer scope="repository:moved/web:pull,push other",realm="REALM"']],
    [['Negotiate a/b==', 'bearer Realm=REALM, scope = "repository:moved/web:pull,push other"']],
  ])('finds Bearer in %j, and asks for its scopes too', async (challenges) => {
    let scopes: string[] = [];
    const tokens = await serve(({ url = '' }, response) => {
      scopes = new URLSearchParams(url.slice(2)).getAll('scope');
      response.end('{"token":"t"}');
    });
    const host = await serve(({ headers }, response) => {
      response.setHeader(
        'www-authenticate',
        challenges.map((each) => each.replace('REALM', `http://${tokens}/`)),
      );
      response.writeHead(headers.authorization === 'Bearer t' ? 200 : 401).end(INDEX);
    });
    expect(await readPlatforms(host)).toEqual(['linux/amd64']);
    expect(scopes).toEqual(['repository:moved/web:pull,push', 'other', 'repository:web:pull']);
  });

  it('never answers the challenge of another host with the login of the first', async () => {
    const seen = new Set<unknown>();
    const other = await serve(({ headers }, response) => {
      seen.add(headers.authorization);
      response.writeHead(401, { 'www-authenticate': 'Basic' }).end();
    });
    const host = await serve(({ headers }, response) => {
      const location = `http://${other}/v2/moved/manifests/latest`;
      response.writeHead(headers.authorization ? 307 : 401, { 'www-authenticate': 'Basic', location }).end();
    });
    await expect(readPlatforms(host)).rejects.toThrow(`${other} requires a login for moved`);
    expect([...seen]).toEqual([undefined]);
  });

  it.each([
    ['0', 6],
    ['121', 1],
  ])('gives up on Retry-After: %s after %i requests', async (seconds, expected) => {
    let requests = 0;
    const host = await serve((_, response) => {
      requests++;
      response.writeHead(429, { 'retry-after': seconds }).end();
    });
    await expect(readPlatforms(host)).rejects.toMatchObject({
      remedy: expect.stringContaining('--registry-mirror') as string,
    });
    expect(requests).toBe(expected);
  });

  it.each<[string, RequestListener]>([
    [
      'by "negotiate"; expected bearer or basic',
      (_, response) => response.writeHead(401, { 'www-authenticate': 'Negotiate' }).end(),
    ],
    ['is not valid JSON', (_, response) => response.end('<html>')],
    ['redirects more than 10 times', (_, response) => response.writeHead(302, { location: '/' }).end()],
    [
      'is not a container image',
      (_, response) => response.end('{"schemaVersion":2,"config":{"mediaType":"helm"}}'),
    ],
    [
      'is truncated',
      (_, response) =>
        response.writeHead(200, { 'content-length': 9 }).write('{', () => response.socket?.end()),
    ],
  ])('reports a response that %s', async (message, listener) => {
    await expect(readPlatforms(await serve(listener))).rejects.toThrow(message);
  });
});
