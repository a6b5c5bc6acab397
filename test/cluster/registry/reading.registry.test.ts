import { hash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { createServer, get, type IncomingMessage, type RequestListener } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { createImageLayer, createOciImage } from '../../../tools/release/images/oci-image.ts';
import { readBusybox } from '../../harness/images/busybox.ts';
import { toTarEntries } from '../../harness/images/image-files.ts';
import { createShopImage } from '../../harness/images/shop.ts';
import { LOGIN, PROXIED_HOST } from './registry-server.ts';
import { useWorkstation } from './workstation.ts';

const GENERATE = 'kubectl runtime-enforcer generate image';
const COPY = 'skopeo copy --quiet --dest-tls-verify=false';
const SERVER = '- /opt/shop-1.0/server # entrypoint';

const { home, registries, run, write } = await useWorkstation();
const { open, basic, token, certificates } = registries;
const TRUST = `--registry-ca ${certificates}/ca.crt`;

const withLogin = (host: string, login = LOGIN) => ({
  DOCKER_AUTH_CONFIG: JSON.stringify({ auths: { [host]: { auth: btoa(login) } } }),
});

/** Pushes a version of the shop, and returns its manifest. */
async function push(version: string, name: string, flags = '', architecture: 'amd64' | 'arm64' = 'amd64') {
  const { tarPath } = await createShopImage(home, version, architecture);
  await run(`${COPY} ${flags} oci-archive:${tarPath} docker://${open}/${name}`);
  const text = await run(`skopeo inspect --raw --tls-verify=false docker://${open}/${name}`);
  const { mediaType, layers } = JSON.parse(text) as { mediaType: string; layers: { digest: string }[] };
  return {
    text,
    layers,
    descriptor: {
      mediaType,
      size: text.length,
      digest: `sha256:${hash('sha256', text)}`,
      platform: { os: 'linux', architecture },
    },
  };
}

beforeAll(async () => {
  await push('1.0', 'shop:1.0');
  await push('1.0', 'public/shop:1.0');
});

describe('formats', () => {
  it.each([
    ['docker', '--format v2s2', 'tar.gzip'],
    ['gzip', '--dest-compress-format gzip', 'tar+gzip'],
    ['zstd', '--dest-compress-format zstd', 'tar+zstd'],
    ['chunked', '--dest-compress-format zstd:chunked', 'zstd-chunked'],
  ])('reads %s layers by digest', async (name, flags, mark) => {
    const { text, descriptor } = await push(name, name, flags);
    expect(text).toContain(mark);
    expect(await run(`${GENERATE} ${open}/${name}@${descriptor.digest}`)).toContain(
      `/opt/shop-${name}/server`,
    );
  });

  it.each(['docker-archive', 'oci-archive', 'oci'])('reads what skopeo saves as %s', async (format) => {
    await run(
      `${COPY} --src-tls-verify=false docker://${open}/shop:1.0 ${format}:saved-${format}:example.org/shop:1.0`,
    );
    expect(await run(`${GENERATE} saved-${format}`)).toMatch(new RegExp(`name: shop\n.*${SERVER}`, 's'));
  });

  it('selects a platform of an index, and reports an unknown one', async () => {
    const mediaType = 'application/vnd.oci.image.index.v1+json';
    const manifests = [await push('arm', 'multi:arm', '', 'arm64'), await push('1.0', 'multi:amd')].map(
      ({ descriptor }) => descriptor,
    );
    const body = JSON.stringify({ schemaVersion: 2, mediaType, manifests });
    await fetch(`http://${open}/v2/multi/manifests/latest`, {
      method: 'PUT',
      headers: { 'content-type': mediaType },
      body,
    });
    const generate = async (flags: string, code = 0) =>
      await run(`${GENERATE} ${basic}/multi ${TRUST} ${flags}`, code, withLogin(basic));
    expect(await generate('')).toContain(SERVER);
    expect(await generate('--platform linux/arm64')).toContain('/opt/shop-arm/server');
    expect(await generate('--platform linux/s390x', 1)).toContain(
      'the image is not available for the platform linux/s390x\navailable for --platform: linux/arm64, linux/amd64',
    );
  });
});

describe.each([
  ['basic authentication', basic],
  ['a token service', token],
])('with %s', (_, host) => {
  const image = `${host}/shop:1.0 ${TRUST}`;

  it.each([
    ['Podman', 'XDG_RUNTIME_DIR', ''],
    ['Docker', 'DOCKER_CONFIG', '--compat-auth-file $DOCKER_CONFIG/config.json'],
  ])("uses %s's login in every command", async (engine, variable, flags) => {
    await write(
      `${engine}/pod.json`,
      JSON.stringify({
        kind: 'Pod',
        metadata: { name: 'a' },
        spec: { containers: [{ name: 'main', image: `${host}/shop:1.0` }] },
      }),
    );
    const script = `skopeo login ${flags} --cert-dir ${certificates} -u ${LOGIN.replace(':', ' -p ')} ${host}
      kubectl runtime-enforcer generate workload -f ${engine}/pod.json ${TRUST} | wpgen check - --image ${image}
      wpgen image ${image} | kubectl runtime-enforcer check -f - --strict --image ${image}
      ${GENERATE} ${image}`;
    expect(await run(script, 0, { [variable]: join(home, engine) })).toContain(SERVER);
  });

  it('uses a credential helper', async () => {
    await write(
      'bin/docker-credential-test',
      `#!/bin/sh\necho '{"Username":"${LOGIN.replace(':', '","Secret":"')}"}'`,
    );
    await write('helped/config.json', JSON.stringify({ credHelpers: { [host]: 'test' } }));
    expect(await run(`${GENERATE} ${image}`, 0, { DOCKER_CONFIG: 'helped' })).toContain(SERVER);
  });

  it('reports a missing login, wrong credentials and a missing tag', async () => {
    expect(await run(`${GENERATE} ${image}`, 1)).toContain('requires a login for shop, and none is stored');
    const rejected = await run(`${GENERATE} ${image}`, 1, withLogin(host, 'ci:mistyped'));
    expect(rejected).toContain('rejected the credentials of "ci" from DOCKER_AUTH_CONFIG');
    expect(rejected).not.toContain('mistyped');
    expect(await run(`${GENERATE} ${host}/shop:9 ${TRUST}`, 1, withLogin(host))).toContain(
      'has no tag "9" for shop',
    );
  });
});

describe('connections', () => {
  it("trusts a CA of Docker's directory, and gets a token without a login", async () => {
    const command = `${GENERATE} ${token}/public/shop:1.0`;
    expect(await run(command, 1)).toMatch(/is not trusted.*\npass --registry-ca/);
    expect(await run(command, 1, { NODE_TLS_REJECT_UNAUTHORIZED: '0' })).toContain('is not trusted');
    await cp(certificates, join(home, '.docker/certs.d', token), { recursive: true });
    expect(await run(command)).toContain(SERVER);
  });

  it('uses HTTPS_PROXY, and needs --plain-http for a remote registry without TLS', async () => {
    const proxy = createServer((request, response) => {
      const { port, pathname } = new URL(request.url ?? '');
      response.writeHead(307, { location: `http://127.0.0.1:${port}${pathname}` }).end();
    }).on('connect', ({ url = '' }, client) => {
      client.write('HTTP/1.1 200 OK\r\n\r\n');
      pipeline(client, connect(Number(url.split(':')[1]), '127.0.0.1'), client, () => undefined);
    });
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void proxy.close());
    const address = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    const [secure = '', plain = ''] = [basic, open].map((host) => host.replace('127.0.0.1', PROXIED_HOST));
    const env = { ...withLogin(secure), HTTPS_PROXY: address, HTTP_PROXY: address };
    expect(await run(`${GENERATE} ${secure}/shop:1.0 ${TRUST}`, 0, env)).toContain(SERVER);
    expect(await run(`${GENERATE} ${plain}/shop:1.0`, 1, env)).toContain('does not use TLS');
    expect(await run(`${GENERATE} ${plain}/shop:1.0 --plain-http ${plain}`, 0, env)).toContain(SERVER);
  });

  it('tries a mirror first', async () => {
    const command = `${GENERATE} ${basic}/shop:1.0 ${TRUST} --registry-mirror ${basic}=http://${open}`;
    expect(await run(`${command}/public`)).toContain(SERVER);
    expect(await run(`${command}/empty`, 0, withLogin(basic))).toMatch(/shop-1.0.*the mirror failed/s);
  });
});

describe('behind a gateway', () => {
  async function serve(listener: RequestListener): Promise<string> {
    const gateway = createServer(listener).listen(0, '127.0.0.1');
    await once(gateway, 'listening');
    onTestFinished(() => gateway.close().closeAllConnections());
    return `127.0.0.1:${(gateway.address() as AddressInfo).port}`;
  }

  it.each(['with', 'without'])('resumes a broken layer %s support for ranges', async (support) => {
    const ranges: string[] = [];
    let breaks = 0;
    const host = await serve(({ url = '', headers: { range, accept = '' } }, response) => {
      if (range !== undefined) ranges.push(range);
      const headers = { accept, ...(range !== undefined && support === 'with' && { range }) };
      get(`http://${open}${url}`, { headers }, (answer: IncomingMessage) => {
        response.writeHead(answer.statusCode ?? 502, answer.headers);
        if (Number(answer.headers['content-length']) < 200_000 || ++breaks > 2) answer.pipe(response);
        else
          answer.once('data', (chunk: Buffer) => {
            answer.destroy();
            response.write(chunk.subarray(0, breaks * 1_000), () =>
              setTimeout(() => response.destroy(), 500),
            );
          });
      });
    });
    expect(await run(`${GENERATE} ${host}/shop:1.0`)).toContain(SERVER);
    expect(ranges).toEqual(['bytes=1000-', support === 'with' ? 'bytes=3000-' : 'bytes=2000-']);
  });

  it('waits as long as Retry-After asks', async () => {
    let openAtMs: number | undefined;
    const host = await serve(({ url = '' }, response) => {
      openAtMs ??= performance.now() + 2_900;
      response
        .writeHead(performance.now() < openAtMs ? 429 : 307, {
          'retry-after': '3',
          location: `http://${open}${url}`,
        })
        .end();
    });
    expect(await run(`${GENERATE} ${host}/shop:1.0`)).toContain(SERVER);
  });

  it("answers the challenge of the registry that it redirects to, with that registry's login", async () => {
    const host = await serve(({ url = '' }, response) => {
      response.writeHead(307, { location: `https://${token}${url.replace('/old/', '/')}` }).end();
    });
    expect(await run(`${GENERATE} ${host}/old/public/shop:1.0 ${TRUST}`)).toContain(SERVER);
    const command = `${GENERATE} ${host}/old/shop:1.0 ${TRUST}`;
    expect(await run(command, 1, withLogin(host))).toContain(`run: docker login ${token}`);
    expect(await run(command, 0, withLogin(token))).toContain(SERVER);
  });
});

it.each<[string, string, (blob: Buffer) => Buffer]>([
  ['layer 2 is truncated: it has 100 of', 'cut', (blob) => blob.subarray(0, 100)],
  ['layer 2 has the wrong digest', 'changed', (blob) => blob.fill(7, 50, 60)],
  ['the manifest has the wrong digest', 'manifest', (blob) => Buffer.concat([blob, Buffer.from(' ')])],
])('reports that %s', async (message, name, damage) => {
  const { descriptor, layers } = await push(name, name);
  const file = registries.blobFile(name === 'manifest' ? descriptor.digest : (layers[1]?.digest ?? ''));
  await writeFile(file, damage(await readFile(file)));
  const image = `${basic}/${name}@${descriptor.digest}`;
  expect(await run(`${GENERATE} ${image} ${TRUST}`, 1, withLogin(basic))).toMatch(
    new RegExp(`^error: image ${image}: ${message}`),
  );
});

it('reads an image of over 1 GB and 100,000 files in 256 MiB', async () => {
  const small = Array.from(
    { length: 100_000 },
    (_, n) => [`app/package-${n >> 3}/source-${n}.js`, 'x'.repeat(2_000)] as const,
  );
  const layers = [
    await createImageLayer(toTarEntries({ model: Buffer.alloc(800e6, randomBytes(1e7)) }), 'none'),
    await createImageLayer(
      toTarEntries({ ...Object.fromEntries(small), server: await readBusybox() }),
      'none',
    ),
  ];
  await write(
    'large.tar',
    (await createOciImage('large:1', { name: 'amd64' }, layers, { path: '/', command: ['server'] })).tar,
  );
  await run(`${COPY} --dest-compress-level 1 oci-archive:large.tar docker://${open}/large`);
  for (const image of [`${basic}/large`, 'large.tar']) {
    const output = await run(`peak-memory ${GENERATE} ${image} ${TRUST}`, 0, withLogin(basic));
    const mebibytes = Number(/(\d+) KiB$/m.exec(output)?.[1]) / 1_024;
    console.log(`${image}: ${mebibytes.toFixed(0)} MiB`);
    expect(output).toContain('- /server # entrypoint');
    expect(mebibytes).toBeLessThan(256);
  }
});
