import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer as createHttpServer } from 'node:http';
import { createSecureServer, type ServerHttp2Session } from 'node:http2';
import { createServer as createHttpsServer } from 'node:https';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Duplex, pipeline } from 'node:stream';
import { issueCertificate } from '@runtime-enforcer/certs/authority';
import {
  type CompanyAuthorities,
  createCompanyAuthorities,
} from '@runtime-enforcer/certs/testing/company-authorities';
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { type ApiClient, createApiClient } from './api-client.ts';
import { createPooledConfig } from './pooled-config.ts';

const company = await createCompanyAuthorities();
const authorities = { ...company, stranger: (await createCompanyAuthorities()).root };
type Issuer = keyof typeof authorities;
const ROUTES = ['direct', 'http', 'https', 'socks5'] as const;
type Route = (typeof ROUTES)[number];

// Node reads the system's authorities once in a process.
beforeAll(async () => {
  const directory = await mkdtemp(join(tmpdir(), 'authorities-'));
  await writeFile(join(directory, 'root.crt'), company.root.certificate);
  vi.stubEnv('SSL_CERT_FILE', join(directory, 'root.crt'));
  return async () => {
    vi.unstubAllEnvs();
    await rm(directory, { recursive: true });
  };
});

async function issuePair(issuer: Issuer): Promise<{ cert: string; key: string }> {
  const { certificate, key } = await issueCertificate(authorities[issuer], {
    commonName: 'server',
    dnsNames: ['localhost'],
    usages: ['server'],
    now: new Date(),
    validForMs: 3_600_000,
  });
  return { cert: certificate + authorities[issuer].certificate, key };
}

async function createTlsServer(issuer: Issuer): Promise<Server> {
  return createHttpsServer(await issuePair(issuer), (_request, response) => response.end('{"major":"1"}'));
}

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, 'localhost'), 'listening');
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

/** Connects every client to one port. */
async function createProxy(route: Route, port: number): Promise<Server> {
  const tunnel = (client: Duplex, answer: string | Uint8Array): void => {
    client.write(answer);
    pipeline(client, connect(port, 'localhost'), client, () => undefined);
  };
  if (route === 'socks5') {
    return createServer((client) => {
      client.once('data', () => {
        client.write(Uint8Array.of(5, 0));
        client.once('data', () => tunnel(client, Uint8Array.of(5, 0, 0, 1, 0, 0, 0, 0, 0, 0)));
      });
    });
  }
  const proxy = route === 'http' ? createHttpServer() : await createTlsServer('cluster');
  return proxy.on('connect', (_request, client: Duplex) => tunnel(client, 'HTTP/1.1 200 OK\r\n\r\n'));
}

async function createClient(
  route: Route,
  server: Server,
  { named, allowsHttp2 = false }: { named?: keyof CompanyAuthorities | undefined; allowsHttp2?: boolean },
): Promise<ApiClient> {
  const port = await listen(server);
  const cluster = {
    name: 'test',
    server: `https://localhost:${port}`,
    skipTLSVerify: false,
    caData: named === undefined ? '' : btoa(company[named].certificate),
    proxyUrl:
      route === 'direct' ? '' : `${route}://localhost:${await listen(await createProxy(route, port))}`,
  };
  const pool = createPooledConfig((config) => config.loadFromClusterAndUser(cluster, { name: 'test' }), {
    allowsHttp2,
  });
  onTestFinished(async () => await pool.close());
  return createApiClient(pool);
}

async function readVersion(route: Route, issuer: Issuer, named?: keyof CompanyAuthorities): Promise<unknown> {
  const client = await createClient(route, await createTlsServer(issuer), { named });
  return await client.request({ path: '/version' });
}

describe.each(ROUTES)("on the route %s, if the system trusts a company's root", (route) => {
  it.each(['root', 'cluster', undefined] as const)('connects with the named authority %s', async (named) => {
    expect(await readVersion(route, 'cluster', named)).toEqual({ major: '1' });
  });

  it.each([
    ['root', 'cluster'],
    ['sibling', 'cluster'],
    ['stranger', undefined],
  ] as const)('rejects a certificate of the %s with the named authority %s', async (issuer, named) => {
    await expect(readVersion(route, issuer, named)).rejects.toThrow(/certificate/);
  });

  it("rejects a stranger's certificate also with NODE_TLS_REJECT_UNAUTHORIZED=0", async () => {
    vi.stubEnv('NODE_TLS_REJECT_UNAUTHORIZED', '0');
    onTestFinished(() => void vi.stubEnv('NODE_TLS_REJECT_UNAUTHORIZED', undefined));
    await expect(readVersion(route, 'stranger', 'cluster')).rejects.toThrow(/certificate/);
  });
});

describe.each(['direct', 'http', 'https'] as const)(
  'on the route %s to a server that speaks HTTP/2',
  (route) => {
    /** The server answers with the protocol's version, but never ends its answer to `/watch`. */
    async function connectToServer(allowsHttp2: boolean) {
      const options = { ...(await issuePair('cluster')), allowHTTP1: true };
      const server = createSecureServer(options, ({ url, httpVersion }, response) => {
        if (url === '/watch') response.write('\n');
        else response.end(JSON.stringify(httpVersion));
      });
      const sessions: ServerHttp2Session[] = [];
      server.on('session', (session) => sessions.push(session));
      return { client: await createClient(route, server, { named: 'cluster', allowsHttp2 }), sessions };
    }

    it('uses HTTP/1.1 unless HTTP/2 is allowed', async () => {
      const { client } = await connectToServer(false);
      expect(await client.request({ path: '/' })).toBe('1.1');
    });

    it('uses HTTP/2 if that is allowed', async () => {
      const { client } = await connectToServer(true);
      expect(await client.request({ path: '/' })).toBe('2.0');
    });

    it('replaces a connection whose ping gets no answer', async () => {
      vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
      onTestFinished(() => void vi.useRealTimers());
      const { client, sessions } = await connectToServer(true);
      const watch = await client.stream({ path: '/watch' });
      const failed = vi.fn<(error: Error) => void>();
      watch.on('error', failed).resume();
      // No answer can arrive during this call.
      vi.advanceTimersByTime(30_000);
      await vi.waitFor(() => expect(failed).toHaveBeenCalled());
      expect(await client.request({ path: '/' })).toBe('2.0');
      expect(sessions).toHaveLength(2);
    });
  },
);
