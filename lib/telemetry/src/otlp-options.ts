import type { Writable } from '@runtime-enforcer/api/base/writable';
import { proxyFromEnvironment } from '@runtime-enforcer/api/platform/proxy-environment';
import { exporterVariable, type OtelSettings, readKeyword, readOtelSettings } from './otel-environment.ts';

export const OTLP_PROTOCOLS = ['grpc', 'http/protobuf'] as const;
export type OtlpProtocol = (typeof OTLP_PROTOCOLS)[number];

export const LOGS_PATH = '/v1/logs';

/**
 * Decides what happens to records that were sent but not confirmed. `at-least-once` sends them again, and
 * `at-most-once` drops them. A collector that adds up the records needs `at-most-once`, or it could count one twice.
 */
export type Delivery = 'at-least-once' | 'at-most-once';
const DELIVERY_VARIABLE = 'RUNTIME_ENFORCER_OTLP_DELIVERY';

/** The export settings, as read from the `--otlp-*` flags and OpenTelemetry's environment variables. */
export interface OtlpOptions extends OtelSettings {
  /**
   * The collector's address. For `grpc`, it is `HOST:PORT` or a URL without a path. For `http/protobuf`, it is a URL.
   * If that URL has no path, `/v1/logs` is appended, unless `isExactUrl` is set.
   */
  readonly endpoint: string;
  readonly isExactUrl?: true;
  /** Set if TLS is used because the endpoint was given as `HOST:443`, without a scheme. */
  readonly isTlsByPort?: true;
  /** The URL of the HTTP proxy. It may contain a password. */
  readonly proxy?: string | undefined;
  /**
   * Whether log records are sent again if the collector has not confirmed them. With `at-least-once`, the default, they
   * are.
   */
  readonly delivery?: Delivery;
  readonly protocol: OtlpProtocol;
  readonly caFile?: string | undefined;
  /** The path of the client certificate. It is set if and only if `clientKeyFile` is set. */
  readonly clientCertificateFile?: string | undefined;
  readonly clientKeyFile?: string | undefined;
}

/** Maps each flag to the end of its variable's name. For example, `--otlp-endpoint` has OTEL_EXPORTER_OTLP_ENDPOINT. */
export const OTLP_VARIABLES = {
  'otlp-endpoint': 'ENDPOINT',
  'otlp-protocol': 'PROTOCOL',
  'otlp-ca-cert': 'CERTIFICATE',
  'otlp-client-cert': 'CLIENT_CERTIFICATE',
  'otlp-client-key': 'CLIENT_KEY',
} as const;

export type OtlpFlag = keyof typeof OTLP_VARIABLES;

/** The result of reading the export settings if a flag or a variable is so invalid that nothing can be exported. */
export interface InvalidOtlpOptions {
  /** The error message, which names the flag or the variable. */
  readonly problem: string;
}

/**
 * Matches host names that have no dot or have the label `svc`, such as `collector` or `collector.monitoring.svc`. They
 * are taken for Services in the cluster, and are contacted without a proxy. `collector.monitoring` does not match.
 */
const CLUSTER_HOST = /^[^.:]+$|\.svc(?:\.|$)/;

/**
 * Reads the export settings from the flags and from OpenTelemetry's standard variables. A flag takes precedence over
 * its variable even if the flag is empty, so `--otlp-endpoint=` disables the export.
 *
 * @param flag returns the value of a flag, or undefined if the flag is not given
 * @returns undefined if the export is disabled
 */
export function readOtlpOptions(
  flag: (name: OtlpFlag) => string | undefined,
  environment: Readonly<NodeJS.ProcessEnv>,
): OtlpOptions | InvalidOtlpOptions | undefined {
  const read = (name: OtlpFlag): string | undefined => {
    const text = flag(name) ?? environment[exporterVariable(environment, OTLP_VARIABLES[name])];
    return text === '' ? undefined : text;
  };
  const isFromFlag = flag('otlp-endpoint') !== undefined;
  const isDisabled =
    readKeyword(environment, 'OTEL_SDK_DISABLED') === 'true' ||
    readKeyword(environment, 'OTEL_LOGS_EXPORTER') === 'none';
  const given = read('otlp-endpoint');
  if (given === undefined || (isDisabled && !isFromFlag)) return undefined;
  const asked = read('otlp-protocol') ?? 'grpc';
  const protocol = OTLP_PROTOCOLS.find((known) => known === asked);
  if (protocol === undefined) {
    return {
      problem: `--otlp-protocol ${JSON.stringify(asked)} is not known; expected ${OTLP_PROTOCOLS.join(' or ')}`,
    };
  }
  const files = {
    caFile: read('otlp-ca-cert'),
    clientCertificateFile: read('otlp-client-cert'),
    clientKeyFile: read('otlp-client-key'),
  };
  if ((files.clientCertificateFile === undefined) !== (files.clientKeyFile === undefined)) {
    return { problem: '--otlp-client-cert and --otlp-client-key must be set together' };
  }
  const delivery = readKeyword(environment, DELIVERY_VARIABLE);
  if (delivery !== '' && delivery !== 'at-least-once' && delivery !== 'at-most-once') {
    return {
      problem: `${DELIVERY_VARIABLE} ${JSON.stringify(delivery)} is not known; expected at-least-once or at-most-once`,
    };
  }
  const { endpoint, isTlsByPort } = withScheme(given, protocol, environment);
  const proxy = proxyFor(endpoint, protocol, environment);
  if (proxy !== undefined && URL.parse(proxy)?.protocol !== 'http:')
    return {
      problem: 'the proxy for the collector is invalid: expected an http URL in HTTPS_PROXY or HTTP_PROXY',
    };

  const options: Writable<OtlpOptions> = {
    ...readOtelSettings(environment),
    ...files,
    endpoint,
    protocol,
    proxy,
  };
  if (isTlsByPort) options.isTlsByPort = true;
  if (protocol === 'http/protobuf' && !isFromFlag)
    Object.assign(options, resolveUrlVariable(endpoint, environment));
  if (delivery !== '') options.delivery = delivery;
  return options;
}

/**
 * Adds `https://` to an endpoint without a scheme in two cases: if its port is 443 and OTEL_EXPORTER_OTLP_INSECURE is
 * not true, or if the protocol is gRPC and that variable is false.
 */
function withScheme(
  given: string,
  protocol: OtlpProtocol,
  environment: Readonly<NodeJS.ProcessEnv>,
): { readonly endpoint: string; readonly isTlsByPort: boolean } {
  if (given.includes('://')) return { endpoint: given, isTlsByPort: false };
  const insecure = readKeyword(environment, exporterVariable(environment, 'INSECURE'));
  const isTlsByPort = /:443\/?$/.test(given) && insecure !== 'true';
  const isTlsByVariable = protocol === 'grpc' && insecure === 'false';
  return { endpoint: isTlsByPort || isTlsByVariable ? `https://${given}` : given, isTlsByPort };
}

/** Returns the proxy that the environment sets for the endpoint. As in Go, gRPC uses HTTPS_PROXY even without TLS. */
function proxyFor(
  endpoint: string,
  protocol: OtlpProtocol,
  environment: Readonly<NodeJS.ProcessEnv>,
): string | undefined {
  const url = URL.parse(protocol === 'grpc' ? `https://${endpoint.replace(/^https?:\/\//, '')}` : endpoint);
  return url === null || CLUSTER_HOST.test(url.hostname)
    ? undefined
    : proxyFromEnvironment(url.href, environment);
}

/**
 * Completes an HTTP endpoint that comes from a variable. OTEL_EXPORTER_OTLP_LOGS_ENDPOINT is used exactly as it is.
 * OTEL_EXPORTER_OTLP_ENDPOINT is a base URL, so `https://host/otlp` becomes `https://host/otlp/v1/logs`.
 */
function resolveUrlVariable(
  endpoint: string,
  environment: Readonly<NodeJS.ProcessEnv>,
): Pick<OtlpOptions, 'endpoint' | 'isExactUrl'> {
  if (environment['OTEL_EXPORTER_OTLP_LOGS_ENDPOINT']) return { endpoint, isExactUrl: true };
  const url = URL.parse(endpoint);
  const base = url?.pathname.replace(/\/$/, '') ?? '';
  if (url === null || base === '' || base.endsWith(LOGS_PATH)) return { endpoint };
  url.pathname = base + LOGS_PATH;
  return { endpoint: url.href };
}
