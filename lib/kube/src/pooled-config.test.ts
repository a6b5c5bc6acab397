import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer as createHttpServer } from 'node:http';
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
import { createApiClient } from './api-client.ts';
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

async function createTlsServer(issuer: Issuer): Promise<Server> {
  const { certificate, key } = await issueCertificate(authorities[issuer], {
    commonName: 'server',
    dnsNames: ['localhost'],
    usages: ['server'],
    now: new Date(),
    validForMs: 3_600_000,
  });
  const cert = certificate + authorities[issuer].certificate;
  return createHttpsServer({ cert, key }, (_request, response) => response.end('{"major":"1"}'));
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

async function readVersion(route: Route, issuer: Issuer, named?: keyof CompanyAuthorities): Promise<unknown> {
  const port = await listen(await createTlsServer(issuer));
  const cluster = {
    name: 'test',
    server: `https://localhost:${port}`,
    skipTLSVerify: false,
    caData: named === undefined ? '' : btoa(company[named].certificate),
    proxyUrl:
      route === 'direct' ? '' : `${route}://localhost:${await listen(await createProxy(route, port))}`,
  };
  const pool = createPooledConfig((config) => config.loadFromClusterAndUser(cluster, { name: 'test' }));
  onTestFinished(async () => await pool.close());
  return await createApiClient(pool).request({ path: '/version' });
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
});
