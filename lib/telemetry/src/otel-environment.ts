/** The upper limit for every numeric setting. It is the longest delay that a Node.js timer supports. */
const MAX_NUMBER = 2 ** 31 - 1;

/** Matches the header names that are valid both in HTTP and in gRPC, where the suffix `-bin` would mean binary data. */
const HEADER_NAME = /^[\w.-]+(?<!-bin)$/i;
const HEADER_VALUE = /^[ -~]*$/;

type Environment = Readonly<NodeJS.ProcessEnv>;
type Pair = readonly [key: string, value: string];

/** The export settings that come only from OpenTelemetry's standard environment variables, and have no flag. */
export interface OtelSettings {
  /** The headers to send to the collector, keyed by their names in lower case. Treat the values as secrets. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly compression?: 'gzip' | 'none' | undefined;
  readonly timeoutMs?: number | undefined;
  /** Resource attributes that override those which the program sets itself. */
  readonly resource?: Readonly<Record<string, string>> | undefined;
  readonly maxWaiting?: number | undefined;
  readonly maxBatch?: number | undefined;
  readonly gatherMs?: number | undefined;
  /**
   * A description of each invalid setting, which does not quote the value. The OpenTelemetry specification says that
   * such settings are logged and ignored.
   */
  readonly ignored?: readonly string[] | undefined;
}

/**
 * Returns the name of the variable that holds an exporter setting. For `TIMEOUT`, that is
 * OTEL_EXPORTER_OTLP_LOGS_TIMEOUT if that variable is set and not empty, and otherwise OTEL_EXPORTER_OTLP_TIMEOUT.
 */
export function exporterVariable(environment: Environment, setting: string): string {
  const forLogs = `OTEL_EXPORTER_OTLP_LOGS_${setting}`;
  return environment[forLogs] ? forLogs : `OTEL_EXPORTER_OTLP_${setting}`;
}

/** Returns a variable's value, trimmed and in lower case, because OpenTelemetry's keywords are not case-sensitive. */
export function readKeyword(environment: Environment, name: string): string {
  return (environment[name] ?? '').trim().toLowerCase();
}

export function readOtelSettings(environment: Environment): OtelSettings {
  const ignored: string[] = [];
  const number = (name: string): number | undefined => {
    const text = readKeyword(environment, name);
    if (/^[1-9]\d*$/.test(text) && Number(text) <= MAX_NUMBER) return Number(text);
    if (text !== '') ignored.push(`${name}: expected an integer from 1 to ${MAX_NUMBER}`);
    return undefined;
  };
  const pairs = (name: string, isValid: (pair: Pair) => boolean = () => true): Pair[] =>
    (environment[name] ?? '').split(',').flatMap((entry, index) => {
      const pair = parsePair(entry);
      if (pair !== undefined && isValid(pair)) return [pair];
      if (entry.trim() !== '')
        ignored.push(`${name}, entry ${index + 1}: expected a valid, percent-encoded KEY=VALUE`);
      return [];
    });

  const headers = ['OTEL_EXPORTER_OTLP_HEADERS', 'OTEL_EXPORTER_OTLP_LOGS_HEADERS']
    .flatMap((name) => pairs(name, ([key, value]) => HEADER_NAME.test(key) && HEADER_VALUE.test(value)))
    .map(([key, value]): Pair => [key.toLowerCase(), value]);
  const resource = pairs('OTEL_RESOURCE_ATTRIBUTES');
  if (environment['OTEL_SERVICE_NAME']) resource.push(['service.name', environment['OTEL_SERVICE_NAME']]);
  const compressionVariable = exporterVariable(environment, 'COMPRESSION');
  const compression = readKeyword(environment, compressionVariable);
  if (!['', 'none', 'gzip'].includes(compression))
    ignored.push(`${compressionVariable}: expected gzip or none`);
  return {
    headers: headers.length > 0 ? Object.fromEntries(headers) : undefined,
    resource: resource.length > 0 ? Object.fromEntries(resource) : undefined,
    compression: compression === 'gzip' ? compression : undefined,
    timeoutMs: number(exporterVariable(environment, 'TIMEOUT')),
    maxWaiting: number('OTEL_BLRP_MAX_QUEUE_SIZE'),
    maxBatch: number('OTEL_BLRP_MAX_EXPORT_BATCH_SIZE'),
    gatherMs: number('OTEL_BLRP_SCHEDULE_DELAY'),
    // This comes last, because `number` adds to the list.
    ignored: ignored.length > 0 ? ignored : undefined,
  };
}

function parsePair(entry: string): Pair | undefined {
  const [, key, value = ''] = /^([^=]+)=(.*)$/s.exec(entry.trim()) ?? [];
  if (key === undefined) return undefined;
  try {
    return [decodeURIComponent(key.trim()), decodeURIComponent(value.trim())];
  } catch {
    return undefined;
  }
}
