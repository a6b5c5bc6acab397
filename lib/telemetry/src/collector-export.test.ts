import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { issueCertificate, createAuthority } from '@runtime-enforcer/certs/authority';
import { createCompanyAuthorities } from '@runtime-enforcer/certs/testing/company-authorities';
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { openCollectorExport } from './collector-export.ts';
import { OTLP_PROTOCOLS, readOtlpOptions } from './otlp-options.ts';
import { startFakeCollector } from './testing/fake-collector.ts';

const POLL = { timeout: 60_000 };
/** Only the proxy of a test resolves this name. */
const HOST = 'collector.invalid';
const validity = { now: new Date(), validForMs: 3_600_000 };
/** An intermediate authority, which Node by itself does not accept as an anchor. */
const { cluster: authority } = await createCompanyAuthorities();
const pair = await issueCertificate(authority, {
  commonName: HOST,
  dnsNames: [HOST],
  usages: ['server'],
  ...validity,
});
const directory = await mkdtemp(join(tmpdir(), 'collector-export-'));
const caFile = join(directory, 'ca.crt');
await writeFile(caFile, authority.certificate);
afterAll(async () => await rm(directory, { recursive: true }));

/** Opens an export with these variables, and sends one record. */
async function exportWith(endpoint: string, environment: NodeJS.ProcessEnv) {
  const lines: string[] = [];
  const note = (fields: object, message: string): void =>
    void lines.push(`${message} ${JSON.stringify(fields)}`);
  const variables = { OTEL_EXPORTER_OTLP_ENDPOINT: endpoint, OTEL_BLRP_SCHEDULE_DELAY: '1', ...environment };
  const collector = await openCollectorExport({
    settings: readOtlpOptions(() => undefined, variables) ?? expect.unreachable(),
    scope: 'test',
    resource: {},
    log: { debug: note, info: note, warn: note, error: note },
  });
  onTestFinished(async () => await collector.stop(0));
  collector.exporter?.emit({ name: 'event', severity: 'INFO', attributes: {} });
  return { ...collector, log: () => lines.join('\n') };
}

/** Connects every tunnel to one server. */
async function startProxy(server: string) {
  const tunnels: string[] = [];
  const proxy = createServer().on('connect', ({ url, headers }, socket) => {
    tunnels.push(`${url} ${headers['proxy-authorization']}`);
    const through = connect(Number(new URL(server).port), '127.0.0.1');
    socket.write('HTTP/1.1 200 Connection established\r\n\r\n');
    through.pipe(socket).pipe(through);
    for (const end of [through, socket]) end.on('error', () => end.destroy());
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void proxy.close());
  return { tunnels, HTTPS_PROXY: `http://me:p%40ss@127.0.0.1:${(proxy.address() as AddressInfo).port}` };
}

describe.each(OTLP_PROTOCOLS)('an export by %s', (protocol) => {
  const common = { OTEL_EXPORTER_OTLP_PROTOCOL: protocol, OTEL_EXPORTER_OTLP_HEADERS: 'key=secret' };
  async function behindProxy(answer: Parameters<typeof startFakeCollector>[1]) {
    const server = await startFakeCollector(protocol, answer, {
      cert: pair.certificate,
      key: pair.key,
      maxVersion: 'TLSv1.2',
    });
    onTestFinished(() => server.stop());
    const { tunnels, HTTPS_PROXY } = await startProxy(server.url);
    return { tunnels, environment: { ...common, HTTPS_PROXY, OTEL_EXPORTER_OTLP_CERTIFICATE: caFile } };
  }

  it.each([`https://${HOST}`, `${HOST}:443`])('reaches %s by TLS 1.2 through the proxy', async (endpoint) => {
    const { tunnels, environment } = await behindProxy(() => ({}));
    const { exporter, isMisconfigured, log } = await exportWith(endpoint, environment);
    await expect.poll(() => exporter?.counts().exported.records, POLL).toBe(1);
    expect(tunnels).toEqual([`${HOST}:443 Basic ${btoa('me:p@ss')}`]);
    expect([isMisconfigured(), log()]).toEqual([false, '']);
  });

  it('keeps its connection until the certificate files change', async () => {
    const { tunnels, environment } = await behindProxy(() => ({}));
    const ownCaFile = join(await mkdtemp(join(directory, 'own-')), 'ca.crt');
    await writeFile(ownCaFile, authority.certificate);
    const { exporter } = await exportWith(`https://${HOST}`, {
      ...environment,
      OTEL_EXPORTER_OTLP_CERTIFICATE: ownCaFile,
    });
    const emitAndCount = () => {
      exporter?.emit({ name: 'event', severity: 'INFO', attributes: {} });
      return exporter?.counts();
    };
    await expect.poll(() => exporter?.counts().exported.records, POLL).toBe(1);
    await expect.poll(() => emitAndCount()?.exported.records, POLL).toBeGreaterThan(1);
    expect([tunnels.length, exporter?.counts().failures]).toEqual([1, 0]);

    // The new authority has not signed the collector's certificate, so only the old connection would still work.
    await writeFile(ownCaFile, (await createAuthority({ commonName: 'other', ...validity })).certificate);
    await expect.poll(() => emitAndCount()?.failures, POLL).toBeGreaterThan(0);
  });

  it('verifies the collector also with NODE_TLS_REJECT_UNAUTHORIZED=0', async () => {
    vi.stubEnv('NODE_TLS_REJECT_UNAUTHORIZED', '0');
    onTestFinished(() => void vi.unstubAllEnvs());
    const { HTTPS_PROXY } = (await behindProxy(() => ({}))).environment;
    const { exporter } = await exportWith(`https://${HOST}`, { ...common, HTTPS_PROXY });
    await expect.poll(() => exporter?.counts().failures, POLL).toBeGreaterThan(0);
    expect(exporter?.counts().exported.records).toBe(0);
  });

  it('sends a record at most once through the proxy', async () => {
    const { environment } = await behindProxy(() => 'cut');
    const { exporter } = await exportWith(`https://${HOST}`, {
      ...environment,
      RUNTIME_ENFORCER_OTLP_DELIVERY: 'at-most-once',
    });
    await expect.poll(() => exporter?.counts().lost.unconfirmed.records, POLL).toBe(1);
  });

  it('sends nothing in plain text to HOST:443, and names the URL that does', async () => {
    const server = await startFakeCollector(protocol, () => ({}));
    onTestFinished(() => server.stop());
    const { HTTPS_PROXY } = await startProxy(server.url);
    const { log } = await exportWith(`${HOST}:443`, { ...common, HTTPS_PROXY });
    await expect.poll(log, POLL).toContain('write http://HOST:443');
    expect(server.requests).toEqual([]);

    const plain = await exportWith(`http://${HOST}:443`, { ...common, HTTPS_PROXY, HTTP_PROXY: server.url });
    await expect.poll(() => server.requests.length, POLL).toBe(1);
    expect(plain.log()).toContain('the headers for the collector travel without TLS');
    expect(plain.log()).not.toContain('secret');
  });
});

it.each([
  ['no-port', {}, 'export is disabled: invalid setting .*is invalid for grpc'],
  [`${HOST}:1`, { HTTPS_PROXY: 'socks5://127.0.0.1:1' }, 'export is disabled: invalid setting .*the proxy'],
  [
    '127.0.0.1:1',
    { OTEL_EXPORTER_OTLP_CERTIFICATE: directory },
    'the certificate files for the collector are invalid',
  ],
  ['127.0.0.1:1', { OTEL_EXPORTER_OTLP_TIMEOUT: '1s' }, 'ignoring an invalid OpenTelemetry setting'],
])('logs and reports the invalid setting of %s with %j', async (endpoint, environment, message) => {
  const { isMisconfigured, log } = await exportWith(endpoint, environment);
  expect(log()).toMatch(new RegExp(message));
  expect(isMisconfigured()).toBe(true);
});
