import { cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { KeptLog } from '@runtime-enforcer/agent/violations/log/cumulative-log';
import type { NodeViolation } from '@runtime-enforcer/agent/violations/node-violation';
import { VIOLATION_SCOPE, toViolationEvent } from '@runtime-enforcer/agent/violations/violation-export';
import { createViolationLog } from '@runtime-enforcer/agent/violations/violation-log';
import { createAuthority } from '@runtime-enforcer/certs/authority';
import { createCertificateStore } from '@runtime-enforcer/certs/certificate-store';
import { createLogExport, type LogExport } from '@runtime-enforcer/telemetry/log-export';
import { createTlsFromFiles, type TlsSource } from '@runtime-enforcer/telemetry/tls-source';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { named } from '../../harness/chart/component-values.ts';
import { renderChart } from '../../harness/chart/render-chart.ts';
import {
  type Collector,
  collectorCertificates,
  type CollectorCertificates,
  startCollector,
  writeCertificate,
} from '../../harness/telemetry/collector.ts';

let directory: string;
let certificates: CollectorCertificates;
let collector: Collector;
const stops: (() => unknown)[] = [];

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'telemetry-'));
  certificates = await collectorCertificates(directory);
  collector = await startCollector(directory, certificates.collector);
});
afterEach(async () => {
  for (const stop of stops.splice(0).reverse()) await stop();
});
afterAll(async () => {
  await collector.stop();
  await rm(directory, { recursive: true });
});

const silent = (): void => undefined;
const LOG = { debug: silent, info: silent, warn: silent, error: silent };

function exportWith(tls: TlsSource | undefined, endpoint = `https://localhost:${collector.port}`): LogExport {
  const logExport = createLogExport({
    target: { protocol: 'grpc', endpoint, delivery: 'at-most-once', ...(tls !== undefined && { tls }) },
    scope: VIOLATION_SCOPE,
    resource: { 'service.name': 'runtime-enforcer-agent' },
    log: LOG,
    timeoutMs: 10_000,
    gatherMs: 10,
  });
  stops.push(() => logExport.stop(0));
  return logExport;
}

async function agentTls(): Promise<TlsSource> {
  const store = createCertificateStore({ directory: certificates.agent, onRefused: silent });
  await store.start();
  stops.push(() => store.stop());
  return store;
}

function violation(more: Partial<NodeViolation>): NodeViolation {
  const observed = new Date().toISOString();
  return {
    namespace: 'default',
    podName: 'web-1',
    containerName: 'main',
    containerId: 'c1',
    nodeName: 'node-1',
    policyName: 'deploy-web',
    executablePath: '/bin/ps',
    action: 'monitor',
    occurrences: 1,
    firstObservedTimestamp: observed,
    lastObservedTimestamp: observed,
    ...more,
  };
}

const series = (labels: Record<string, string>) => () =>
  collector.value('runtime_enforcer_violations_total', labels);

it('counts violations by policy, namespace, action and node, and by nothing else', async () => {
  const logExport = exportWith(await agentTls());
  const log = createViolationLog({
    log: new KeptLog<NodeViolation>({ incarnation: 'test' }),
    onChange: (changed, occurrences) => logExport.emit(toViolationEvent(changed, occurrences)),
  });
  const line = (path: string, occurrences: number, action: 'monitor' | 'protect') =>
    log.write({
      ...violation({ executablePath: path, occurrences, action }),
      origin: 'exec',
      image: 'web:1',
      workloadKind: 'Deployment',
      workloadName: 'web',
    });
  line('/bin/ps', 1, 'monitor');
  line('/bin/ps', 5, 'monitor');
  line('/bin/\\xff', 3, 'protect');
  await expect.poll(series({ action: 'monitor', policy_name: 'deploy-web' })).toBe(5);
  await expect.poll(series({ action: 'protect', policy_name: 'deploy-web' })).toBe(3);
  const text = await collector.metrics();
  const lines = text.split('\n').filter((each) => each.startsWith('runtime_enforcer_violations_total{'));
  expect(lines).toEqual([
    'runtime_enforcer_violations_total{action="monitor",k8s_namespace_name="default",node_name="node-1",' +
      'policy_name="deploy-web"} 5',
    'runtime_enforcer_violations_total{action="protect",k8s_namespace_name="default",node_name="node-1",' +
      'policy_name="deploy-web"} 3',
  ]);
  expect(logExport.counts()).toMatchObject({ exported: { records: 3, occurrences: 8 }, failures: 0 });
});

it('counts exactly what was sent, in many batches', async () => {
  const logExport = exportWith(await agentTls());
  for (let index = 0; index < 3_000; index++) {
    logExport.emit(
      toViolationEvent(violation({ policyName: 'many', containerId: `c${index}` }), (index % 7) + 1),
    );
    if (index % 1_000 === 999) await expect.poll(() => logExport.waiting).toBe(0);
  }
  await expect.poll(() => logExport.waiting).toBe(0);
  const { exported, lost } = logExport.counts();
  expect(exported.records).toBe(3_000);
  expect(lost.queue_full.records).toBe(0);
  await expect.poll(series({ policy_name: 'many' })).toBe(exported.occurrences);
});

it('counts exactly when a batch exceeds its message size', async () => {
  const logExport = exportWith(await agentTls());
  const long = violation({ policyName: 'long', executablePath: `/${'\\xff'.repeat(4_000)}` });
  for (let index = 0; index < 150; index++) logExport.emit(toViolationEvent(long, 1));
  await expect.poll(() => logExport.waiting).toBe(0);
  expect(logExport.counts()).toMatchObject({ exported: { records: 150 }, failures: 1 });
  await expect.poll(series({ policy_name: 'long' })).toBe(150);
});

it('receives the waiting records when missing certificate files appear', async () => {
  const late = join(directory, 'late');
  const files = {
    authorities: join(late, 'ca.crt'),
    certificate: join(late, 'tls.crt'),
    key: join(late, 'tls.key'),
  };
  const tls = await createTlsFromFiles(files, silent, 50);
  stops.push(() => tls.stop());
  const logExport = exportWith(tls);
  logExport.emit(toViolationEvent(violation({ policyName: 'late' }), 1));
  await expect.poll(() => logExport.counts().failures).toBeGreaterThan(0);
  await cp(certificates.agent, late, { recursive: true });
  await expect.poll(series({ policy_name: 'late' })).toBe(1);
});

it("passes records to an exporter of the chart's values, and still counts them", async () => {
  const exporters = { 'debug/siem': { verbosity: 'detailed' } };
  const rendered = await renderChart({ values: { telemetry: { defaultCollector: { exporters } } } });
  const data = named(rendered, 'ConfigMap', 'runtime-enforcer-otel-collector')?.['data'] as Record<
    string,
    string
  >;
  const own = await mkdtemp(join(directory, 'exporters-'));
  await writeFile(join(own, 'config.yaml'), data['config.yaml'] ?? '');
  const extended = await startCollector(own, certificates.collector, undefined, join(own, 'config.yaml'));
  stops.push(() => extended.stop());
  exportWith(await agentTls(), `localhost:${extended.port}`).emit(
    toViolationEvent(violation({ podUid: 'u-1' }), 4),
  );
  await expect.poll(() => extended.value('runtime_enforcer_violations_total', { action: 'monitor' })).toBe(4);
  await expect
    .poll(() => readFile(join(own, 'otelcol.log'), 'utf8'))
    .toMatch(/process\.executable\.path: Str\(\/bin\/ps\).*k8s\.pod\.uid: Str\(u-1\)/s);
});

it('counts acknowledgements separately', async () => {
  const logExport = exportWith(await agentTls());
  const { attributes } = toViolationEvent(violation({ policyName: 'acknowledged' }), 1);
  logExport.emit({ name: 'policy_violation_acknowledged', severity: 'INFO', attributes });
  await expect
    .poll(() => collector.value('runtime_enforcer_acknowledge_total', { policy_name: 'acknowledged' }))
    .toBe(1);
  expect(await series({ policy_name: 'acknowledged' })()).toBeUndefined();
});

it('rejects a client with an untrusted certificate', async () => {
  const authority = await createAuthority({ commonName: 'other', now: new Date(), validForMs: 600_000 });
  const foreign = join(directory, 'foreign');
  await writeCertificate(foreign, { ...authority }, 'agent', 'client');
  const files = { authorities: join(certificates.agent, 'ca.crt') };
  const strangers = [
    undefined,
    await createTlsFromFiles(files, silent),
    await createTlsFromFiles(
      { ...files, certificate: join(foreign, 'tls.crt'), key: join(foreign, 'tls.key') },
      silent,
    ),
    // The agent also sends nothing to an untrusted collector.
    await createTlsFromFiles({ authorities: join(foreign, 'ca.crt') }, silent),
  ];
  for (const tls of strangers) {
    const logExport = exportWith(tls);
    stops.push(() => tls?.stop());
    logExport.emit(toViolationEvent(violation({ policyName: 'stranger' }), 1));
    await expect.poll(() => logExport.counts().failures).toBeGreaterThan(0);
    expect(logExport.counts().exported.records).toBe(0);
  }
  expect(await series({ policy_name: 'stranger' })()).toBeUndefined();
});

it('continues after both ends rotate the authority, without an agent restart', async () => {
  const place = join(directory, 'rotated');
  const first = await collectorCertificates(place);
  let rotated = await startCollector(directory, first.collector);
  const tls = await createTlsFromFiles(
    {
      authorities: join(first.agent, 'ca.crt'),
      certificate: join(first.agent, 'tls.crt'),
      key: join(first.agent, 'tls.key'),
    },
    silent,
    50,
  );
  stops.push(() => tls.stop());
  const logExport = exportWith(tls, `localhost:${rotated.port}`);
  logExport.emit(toViolationEvent(violation({ policyName: 'before' }), 1));
  await expect.poll(() => logExport.counts().exported.records).toBe(1);
  await rotated.stop();
  await collectorCertificates(place);
  rotated = await startCollector(directory, first.collector, rotated.port);
  stops.push(() => rotated.stop());
  logExport.emit(toViolationEvent(violation({ policyName: 'after' }), 1));
  await expect.poll(() => logExport.counts().exported.records).toBe(2);
  expect(await rotated.value('runtime_enforcer_violations_total', { policy_name: 'after' })).toBe(1);
});

it('keeps queued records across a collector restart, and counts those lost while it hangs', async () => {
  const hanging = await startCollector(directory, certificates.collector);
  stops.push(() => hanging.stop());
  const logExport = exportWith(await agentTls(), `localhost:${hanging.port}`);
  logExport.emit(toViolationEvent(violation({ policyName: 'hanging' }), 1));
  await expect.poll(() => logExport.counts().exported.records).toBe(1);
  hanging.process.pause();
  const start = process.threadCpuUsage();
  for (let index = 0; index < 100; index++)
    logExport.emit(toViolationEvent(violation({ policyName: 'hanging' }), 2));
  const { user, system } = process.threadCpuUsage(start);
  expect((user + system) / 1_000).toBeLessThan(1_000);
  await expect
    .poll(() => logExport.counts().lost.unconfirmed)
    .toEqual({
      records: 100,
      occurrences: 200,
    });
  hanging.process.resume();
  await expect
    .poll(
      () => {
        logExport.emit(toViolationEvent(violation({ policyName: 'again' }), 1));
        return hanging.value('runtime_enforcer_violations_total', { policy_name: 'again' });
      },
      { interval: 500 },
    )
    .toBeGreaterThan(0);
});
