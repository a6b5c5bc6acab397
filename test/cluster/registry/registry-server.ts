import { sign, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:https';
import { connect } from 'node:net';
import { join } from 'node:path';
import { type CertifiedKey, createAuthority, issueCertificate } from '@runtime-enforcer/certs/authority';
import { DEBIAN_SUITE } from '../../../tools/release/images/debian-packages.ts';
import { freePorts } from '../../harness/control-plane/port.ts';
import { type ServerProcess, startServer } from '../../harness/control-plane/server-process.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { type Asset, cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { bootstrapDebian } from '../../../tools/host/debian.ts';

const PACKAGES = ['docker-registry', 'skopeo', 'time'] as const;
export const LOGIN = 'ci:secret';
const HTPASSWD = 'ci:$2b$04$uOd3T/xLcDf/62YsIhJT2.29Hv9g3wLMFLOLkPwu7jy1isWPOiCh2';
/** Also in the certificate. Only a proxy of the tests can resolve it. */
export const PROXIED_HOST = 'registry.invalid';

/** Three registries with the same content, each as `HOST:PORT`. */
export interface Registries {
  /** Without TLS and without a login. */
  readonly open: string;
  readonly basic: string;
  readonly token: string;
  /** Holds `ca.crt`. */
  readonly certificates: string;
  blobFile(digest: string): string;
  stop(): Promise<void>;
}

/** The command that runs a program of Debian with Debian's libraries, on any host. */
export async function registryTool(name: (typeof PACKAGES)[number]): Promise<readonly string[]> {
  const asset: Asset = {
    kind: 'registry-tools',
    key: contentKey([DEBIAN_SUITE, ...PACKAGES]),
    title: `a registry and skopeo from Debian ${DEBIAN_SUITE}`,
    make: async (target) =>
      await bootstrapDebian({
        suite: DEBIAN_SUITE,
        variant: 'extract',
        architecture: 'amd64',
        packages: PACKAGES,
        target,
      }),
  };
  const root = await cachedAsset(asset);
  const libraries = join(root, 'usr/lib/x86_64-linux-gnu');
  return [join(libraries, 'ld-linux-x86-64.so.2'), '--library-path', libraries, join(root, 'usr/bin', name)];
}

export async function startRegistries(directory: string): Promise<Registries> {
  const write = async (name: string, text: string): Promise<string> => {
    await writeFile(join(directory, name), text);
    return join(directory, name);
  };
  const validity = { now: new Date(), validForMs: 86_400_000 };
  const authority = await createAuthority({ ...validity, commonName: 'authority' });
  const pair = await issueCertificate(authority, {
    ...validity,
    commonName: 'registry',
    dnsNames: [PROXIED_HOST],
    ipAddresses: ['127.0.0.1'],
    usages: ['server'],
  });
  await mkdir(join(directory, 'certificates'));
  const rootcertbundle = await write('certificates/ca.crt', authority.certificate);
  const tls = {
    certificate: await write('tls.crt', pair.certificate),
    key: await write('tls.key', pair.key),
  };
  const storage = { filesystem: { rootdirectory: directory } };
  const servers: ServerProcess[] = [];
  const start = async (auth?: object): Promise<string> => {
    const [port = 0] = await freePorts(1);
    const addr = `127.0.0.1:${port}`;
    const config = await write(
      `${port}.json`,
      JSON.stringify({ version: '0.1', storage, auth, http: { addr, tls: auth && tls } }),
    );
    const server = startServer(
      'registry',
      [...(await registryTool('docker-registry')), 'serve', config],
      `${config}.log`,
    );
    servers.push(server);
    await eventually('the registry listens', async () => {
      server.assertRunning();
      await once(connect(port, '127.0.0.1').end(), 'connect');
      return true;
    });
    return addr;
  };
  const [tokenPort = 0] = await freePorts(1);
  const tokens = createTokenService(pair).listen(tokenPort, '127.0.0.1');
  return {
    open: await start(),
    basic: await start({ htpasswd: { realm: 'test', path: await write('htpasswd', HTPASSWD) } }),
    token: await start({
      token: {
        realm: `https://127.0.0.1:${tokenPort}/token`,
        service: 'test',
        issuer: 'test',
        rootcertbundle,
      },
    }),
    certificates: join(directory, 'certificates'),
    blobFile: (digest) =>
      join(directory, 'docker/registry/v2/blobs', digest.replace(/:(..)/, '/$1/$1'), 'data'),
    async stop() {
      tokens.close();
      for (const server of servers) await server.stop();
    },
  };
}

/** Like Docker Hub's: without a login, a token is valid only for repositories below `public/`. */
function createTokenService({ certificate, key }: CertifiedKey): Server {
  const header = { typ: 'JWT', alg: 'ES256', x5c: [new X509Certificate(certificate).raw.toString('base64')] };
  return createServer({ cert: certificate, key }, ({ url = '', headers: { authorization } }, response) => {
    if (authorization !== undefined && authorization !== `Basic ${btoa(LOGIN)}`) {
      response.writeHead(401).end();
      return;
    }
    const query = new URLSearchParams(url.split('?')[1]);
    const [type, name = '', action] = (query.get('scope') ?? '').split(':');
    const access =
      authorization !== undefined || name.startsWith('public/') ? [{ type, name, actions: [action] }] : [];
    const claims = {
      iss: 'test',
      aud: query.get('service'),
      exp: Math.floor(Date.now() / 1_000) + 600,
      access,
    };
    const signed = [header, claims]
      .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
      .join('.');
    const signature = sign('sha256', Buffer.from(signed), { key, dsaEncoding: 'ieee-p1363' });
    response.end(JSON.stringify({ token: `${signed}.${signature.toString('base64url')}` }));
  });
}
