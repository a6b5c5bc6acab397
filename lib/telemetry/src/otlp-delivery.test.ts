import { status } from '@grpc/grpc-js';
import { describe, expect, it, vi } from 'vitest';
import { createLogExport } from './log-export.ts';
import { OTLP_PROTOCOLS, type OtlpProtocol, readOtlpOptions } from './otlp-options.ts';
import { type Answer, type ReceivedRequest, startFakeCollector } from './testing/fake-collector.ts';

const HTTP = 'http/protobuf';
const AT_MOST_ONCE = { RUNTIME_ENFORCER_OTLP_DELIVERY: 'at-most-once' };
const RECORDS = 8;

/** Encodes a short length-delimited protobuf field. */
function field(number: number, ...parts: readonly (string | readonly number[])[]): number[] {
  const bytes = parts.flatMap((part) => (typeof part === 'string' ? [...Buffer.from(part)] : part));
  return [number * 8 + 2, bytes.length, ...bytes];
}

const RETRY_IN_TWO_SECONDS = {
  'grpc-status-details-bin': Buffer.from(
    field(3, field(1, 'type.googleapis.com/google.rpc.RetryInfo'), field(2, field(1, [8, 2]))),
  ).toString('base64'),
};

/** Exports records until the queue is empty. In a variable or flag, `URL` stands for the collector. */
async function deliver(
  protocol: OtlpProtocol,
  decide: (request: ReceivedRequest, index: number) => Answer,
  settings: Readonly<Record<string, string>> = {},
) {
  const collector = await startFakeCollector(protocol, decide);
  const all = {
    OTEL_EXPORTER_OTLP_ENDPOINT: 'URL',
    OTEL_EXPORTER_OTLP_PROTOCOL: protocol,
    OTEL_BLRP_SCHEDULE_DELAY: '1',
    ...settings,
  };
  const given = Object.fromEntries(
    Object.entries(all).map(([name, value]) => [name, value.replace('URL', collector.url)]),
  );
  const target = readOtlpOptions((name) => given[name], given) ?? expect.unreachable();
  if ('problem' in target) throw new Error(target.problem);
  const log = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  const logExport = createLogExport({ target, scope: 'test', resource: { 'service.name': 'built-in' }, log });
  try {
    for (let index = 0; index < RECORDS; index++)
      logExport.emit({ name: `event-${index}`, severity: 'WARN', attributes: {} });
    await vi.waitUntil(() => logExport.waiting === 0, { timeout: 120_000 });
  } finally {
    await logExport.stop(0);
    collector.stop();
  }
  const { exported, lost } = logExport.counts();
  const counted = Object.entries({ exported, ...lost }).filter(([, { records }]) => records > 0);
  return {
    counts: Object.fromEntries(counted.map(([name, { records }]) => [name, records])),
    requests: collector.requests,
    warnings: JSON.stringify(log.warn.mock.calls),
  };
}

const failOnce = (answer: Answer) => (_: ReceivedRequest, index: number) => (index === 0 ? answer : {});

type Case = readonly [OtlpProtocol, Answer];
const NOT_TAKEN: readonly Case[] = [
  [HTTP, { status: 429 }],
  [HTTP, { status: 503 }],
  ['grpc', { status: status.UNAVAILABLE }],
];
const UNCONFIRMED: readonly Case[] = [
  [HTTP, { status: 502 }],
  [HTTP, { status: 504 }],
  [HTTP, 'cut'],
  ['grpc', { status: status.DEADLINE_EXCEEDED }],
  ['grpc', 'cut'],
];

describe.concurrent('a failed batch', () => {
  it.each([...NOT_TAKEN, ...UNCONFIRMED])(
    'is sent again with the same ids: %s %j',
    async (protocol, answer) => {
      const { counts, requests } = await deliver(protocol, failOnce(answer));
      const [first, ...later] = requests.map(({ recordIds }) => recordIds);
      expect(counts).toEqual({ exported: RECORDS });
      expect(new Set(first).size).toBe(RECORDS);
      expect(later.flat()).toEqual(first);
    },
  );

  it.each(NOT_TAKEN)('is sent again to a collector that adds up: %s %j', async (protocol, answer) => {
    const { counts } = await deliver(protocol, failOnce(answer), AT_MOST_ONCE);
    expect(counts).toEqual({ exported: RECORDS });
  });

  it.each(UNCONFIRMED)('is not sent again to a collector that adds up: %s %j', async (protocol, answer) => {
    const { counts, requests } = await deliver(protocol, failOnce(answer), AT_MOST_ONCE);
    expect(counts).toEqual({ unconfirmed: RECORDS });
    expect(requests).toHaveLength(1);
  });

  it.each<Case>([
    [HTTP, { status: 429, headers: { 'retry-after': '2' } }],
    ['grpc', { status: status.RESOURCE_EXHAUSTED, headers: RETRY_IN_TWO_SECONDS }],
  ])('waits as long as the collector asks: %s', async (protocol, answer) => {
    const { counts, requests } = await deliver(protocol, failOnce(answer));
    const [first = 0, second = 0] = requests.map(({ atMs }) => atMs);
    expect(counts).toEqual({ exported: RECORDS });
    expect(second - first).toBeGreaterThan(1_900);
  });

  it.each<Case>([
    [HTTP, { status: 400 }],
    [HTTP, { status: 500 }],
    ['grpc', { status: status.RESOURCE_EXHAUSTED }],
    ['grpc', { status: status.RESOURCE_EXHAUSTED, headers: { 'grpc-status-details-bin': '////' } }],
  ])('is lost after a permanent failure: %s %j', async (protocol, answer) => {
    expect((await deliver(protocol, failOnce(answer))).counts).toEqual({ refused: RECORDS });
  });

  it.each<Case>([
    [HTTP, { status: 413 }],
    ['grpc', { status: status.RESOURCE_EXHAUSTED, headers: { 'grpc-message': 'message larger than max' } }],
  ])('is split until only the oversized record is lost: %s', async (protocol, answer) => {
    const { counts } = await deliver(protocol, ({ text }) => (text.includes('event-2') ? answer : {}));
    expect(counts).toEqual({ exported: RECORDS - 1, refused: 1 });
  });
});

describe.each(OTLP_PROTOCOLS)('the export by %s', (protocol) => {
  it.each([
    [3, { exported: RECORDS - 3, partial_success: 3 }],
    [0, { exported: RECORDS }],
    [100, { partial_success: RECORDS }],
  ])('counts a partial success with %i rejected records', async (rejected, expected) => {
    const body = Buffer.from(field(1, [8, rejected], field(2, 'too old')));
    const { counts, requests, warnings } = await deliver(protocol, () => ({ body }));
    expect(counts).toEqual(expected);
    expect(requests).toHaveLength(1);
    expect(warnings).toContain('too old');
  });

  it('follows the standard variables, and logs no secret', async () => {
    const { requests, warnings } = await deliver(protocol, () => ({}), {
      OTEL_EXPORTER_OTLP_HEADERS: 'Authorization=Basic%20YQ==, Tenant=general,broken=secret%0A,secret',
      OTEL_EXPORTER_OTLP_LOGS_HEADERS: 'tenant=logs\n',
      OTEL_EXPORTER_OTLP_COMPRESSION: 'gzip',
      OTEL_RESOURCE_ATTRIBUTES: 'k8s.cluster.name=prod%2Ceu,service.name=overridden',
      OTEL_SERVICE_NAME: 'chosen',
      OTEL_BLRP_MAX_EXPORT_BATCH_SIZE: '5',
    });
    expect(requests.map(({ recordIds }) => recordIds.length)).toEqual([5, 3]);
    const encoding = protocol === 'grpc' ? 'grpc-encoding' : 'content-encoding';
    expect(requests[0]?.headers).toMatchObject({
      authorization: 'Basic YQ==',
      tenant: 'logs',
      [encoding]: 'gzip',
    });
    expect(requests[0]?.text).toMatch(/service\.name.{4}chosen.*k8s\.cluster\.name.{4}prod,eu/s);
    expect(warnings).toMatch(/HEADERS, entry 3.*HEADERS, entry 4/);
    expect(warnings).not.toContain('secret');
  });
});

it.each([
  ['OTEL_EXPORTER_OTLP_ENDPOINT', 'URL', '/v1/logs'],
  ['OTEL_EXPORTER_OTLP_ENDPOINT', 'URL/otlp/?a=b', '/otlp/v1/logs?a=b'],
  ['OTEL_EXPORTER_OTLP_ENDPOINT', 'URL/otlp/v1/logs', '/otlp/v1/logs'],
  ['OTEL_EXPORTER_OTLP_LOGS_ENDPOINT', 'URL', '/'],
  ['OTEL_EXPORTER_OTLP_LOGS_ENDPOINT', 'URL/ingest', '/ingest'],
  ['otlp-endpoint', 'URL', '/v1/logs'],
  ['otlp-endpoint', 'URL/ingest', '/ingest'],
])('%s=%s posts to %s', async (name, value, expected) => {
  const { requests } = await deliver(HTTP, () => ({}), { [name]: value });
  expect(requests.map(({ path }) => path)).toEqual([expected]);
});
