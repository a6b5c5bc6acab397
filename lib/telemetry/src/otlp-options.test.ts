import { describe, expect, it } from 'vitest';
import { readOtlpOptions } from './otlp-options.ts';

const ENVIRONMENT = {
  OTEL_EXPORTER_OTLP_ENDPOINT: 'https://collector:4317',
  OTEL_EXPORTER_OTLP_PROTOCOL: 'http/protobuf',
  OTEL_EXPORTER_OTLP_CERTIFICATE: '/environment/ca.crt',
};

const read = (flags: Readonly<Record<string, string>>, environment: NodeJS.ProcessEnv = {}) =>
  readOtlpOptions((name) => flags[name], environment);

describe('the OTLP export', () => {
  it('is disabled by default', () => {
    expect(read({})).toBeUndefined();
    expect(read({ 'otlp-ca-cert': '/ca.crt' })).toBeUndefined();
  });

  it('is configured by variables, which flags override', () => {
    expect(read({}, ENVIRONMENT)).toEqual({
      endpoint: 'https://collector:4317',
      protocol: 'http/protobuf',
      caFile: '/environment/ca.crt',
    });
    expect(read({ 'otlp-endpoint': 'other:4317', 'otlp-protocol': 'grpc' }, ENVIRONMENT)).toEqual({
      endpoint: 'other:4317',
      protocol: 'grpc',
      caFile: '/environment/ca.crt',
    });
  });

  it('prefers the variables for logs, and ignores invalid numbers', () => {
    expect(
      read(
        {},
        {
          ...ENVIRONMENT,
          OTEL_EXPORTER_OTLP_LOGS_ENDPOINT: 'logs:4317',
          OTEL_EXPORTER_OTLP_LOGS_PROTOCOL: 'grpc',
          OTEL_EXPORTER_OTLP_LOGS_CERTIFICATE: '',
          OTEL_EXPORTER_OTLP_LOGS_TIMEOUT: '500',
          OTEL_EXPORTER_OTLP_INSECURE: 'false',
          OTEL_BLRP_MAX_QUEUE_SIZE: '10k',
        },
      ),
    ).toEqual({
      endpoint: 'https://logs:4317',
      protocol: 'grpc',
      caFile: '/environment/ca.crt',
      timeoutMs: 500,
      ignored: ['OTEL_BLRP_MAX_QUEUE_SIZE: expected an integer from 1 to 2147483647'],
    });
  });

  it.each([{ OTEL_SDK_DISABLED: 'TRUE' }, { OTEL_LOGS_EXPORTER: 'none' }])('is turned off by %j', (off) => {
    expect(read({}, { ...ENVIRONMENT, ...off })).toBeUndefined();
    expect(read({ 'otlp-endpoint': 'other:4317' }, off)).toBeDefined();
  });

  it('is refused with an unknown delivery', () => {
    expect(read({}, { ...ENVIRONMENT, RUNTIME_ENFORCER_OTLP_DELIVERY: 'once' })).toHaveProperty(
      'problem',
      expect.stringContaining('at-most-once'),
    );
  });

  it('is turned off by an empty flag', () => {
    expect(read({ 'otlp-endpoint': '' }, ENVIRONMENT)).toBeUndefined();
    expect(read({ 'otlp-ca-cert': '', 'otlp-protocol': '' }, ENVIRONMENT)).toEqual({
      endpoint: 'https://collector:4317',
      protocol: 'grpc',
    });
  });

  it.each([
    [{ 'otlp-client-cert': '/tls.crt' }, /--otlp-client-cert and --otlp-client-key must be set together/],
    [{ 'otlp-protocol': 'http/json' }, /"http\/json" is not known; expected grpc or http\/protobuf/],
  ])('is refused with %j', (flags, message) => {
    expect(read(flags, ENVIRONMENT)).toHaveProperty('problem', expect.stringMatching(message));
    expect(read(flags)).toBeUndefined();
  });

  it.each([
    ['c.example:443', {}, 'https://c.example:443'],
    ['c.example:443', { OTEL_EXPORTER_OTLP_PROTOCOL: 'http/protobuf' }, 'https://c.example:443'],
    ['c.example:443', { OTEL_EXPORTER_OTLP_INSECURE: 'true' }, 'c.example:443'],
    ['http://c.example:443', {}, 'http://c.example:443'],
    ['c.example:4443', {}, 'c.example:4443'],
  ])('reads %s with %j as %s', (endpoint, environment, expected) => {
    expect(read({ 'otlp-endpoint': endpoint }, environment)).toMatchObject({ endpoint: expected });
  });

  it.each([
    ['grpc', 'c.example:4317', 'http://secure:1'],
    ['grpc', 'http://c.example', 'http://secure:1'],
    ['http/protobuf', 'https://c.example', 'http://secure:1'],
    ['http/protobuf', 'http://c.example', 'http://plain:1'],
    ['grpc', 'c.direct.example:4317', undefined],
    ['grpc', 'collector:4317', undefined],
    ['grpc', 'https://collector.ns.svc.cluster.local:4317', undefined],
    ['http/protobuf', 'http://collector.ns.svc:4318', undefined],
  ])('sends %s to %s through the proxy %s', (protocol, endpoint, proxy) => {
    const environment = {
      HTTPS_PROXY: 'secure:1',
      http_proxy: 'http://plain:1',
      NO_PROXY: '.direct.example',
    };
    expect(read({ 'otlp-endpoint': endpoint, 'otlp-protocol': protocol }, environment)).toEqual({
      endpoint,
      protocol,
      proxy,
    });
  });
});
