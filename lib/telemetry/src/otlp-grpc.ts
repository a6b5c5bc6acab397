import { createSecureContext } from 'node:tls';
import {
  Client,
  compressionAlgorithms,
  connectivityState,
  credentials,
  Metadata,
  type ServiceError,
  status,
} from '@grpc/grpc-js';
import protobuf from 'protobufjs/light.js';
import type { ExportFailure, OtlpTransport, TransportOptions, TransportResult } from './otlp-transport.ts';

const METHOD = '/opentelemetry.proto.collector.logs.v1.LogsService/Export';

/** The gRPC status codes after which the OTLP specification always allows a retry. */
const RETRYABLE = new Set([
  status.CANCELLED,
  status.DEADLINE_EXCEEDED,
  status.ABORTED,
  status.OUT_OF_RANGE,
  status.UNAVAILABLE,
  status.DATA_LOSS,
]);

/**
 * Recognizes the error for an oversized message. Only its text distinguishes it from an exhausted quota, because both
 * have the code RESOURCE_EXHAUSTED.
 */
const TOO_LARGE = /larger than|too large|exceeds maximum size/i;

/** The parts of the protobuf message google.rpc.Status that are needed to read the collector's retry delay. */
const STATUS_MESSAGES = {
  Status: { fields: { details: { id: 3, type: 'Any', rule: 'repeated' } } },
  Any: { fields: { typeUrl: { id: 1, type: 'string' }, value: { id: 2, type: 'bytes' } } },
  RetryInfo: { fields: { delay: { id: 1, type: 'Duration' } } },
  Duration: { fields: { seconds: { id: 1, type: 'int32' }, nanos: { id: 2, type: 'int32' } } },
};

/** Creates a transport that sends OTLP over gRPC to an address of the form `HOST:PORT`. */
export function createGrpcTransport(address: string, options: TransportOptions): OtlpTransport {
  const { tls, proxy, headers, compression, timeoutMs } = options;
  const tunnel = proxy === undefined ? {} : tunnelOptions(proxy, address);
  const client = new Client(
    proxy === undefined ? address : `${proxy.hostname}:${proxy.port || 80}`,
    tls ? credentials.createFromSecureContext(createSecureContext(tls)) : credentials.createInsecure(),
    {
      'grpc.default_compression_algorithm':
        compressionAlgorithms[compression === 'gzip' ? 'gzip' : 'identity'],
      // Do not use grpc-js's global pool of connections. After a failure the exporter creates a new transport in order
      // to reconnect, and the global pool would give it the same broken connection or its backoff.
      'grpc.use_local_subchannel_pool': 1,
      'grpc.enable_http_proxy': 0,
      ...tunnel,
    },
  );
  const metadata = new Metadata();
  for (const [name, value] of Object.entries(headers)) metadata.set(name, value);
  return {
    async send(request) {
      const deadline = Date.now() + timeoutMs;
      const connection = await connect(client, deadline);
      if (connection === 'timed out') {
        return { kind: 'retryable', error: new Error(`no connection within ${timeoutMs} ms`) };
      }
      const { promise, resolve } = Promise.withResolvers<TransportResult>();
      // Make the call even if connecting has failed. The call then ends at once, and only its error names the cause.
      client.makeUnaryRequest(
        METHOD,
        (bytes: Uint8Array) => Buffer.from(bytes),
        (bytes) => bytes,
        request,
        metadata,
        { deadline },
        (error, body) => {
          if (error === null) resolve({ kind: 'answered', body: body ?? Buffer.alloc(0) });
          else resolve(connection === 'failed' ? { kind: 'retryable', error } : toFailure(error));
        },
      );
      return await promise;
    },
    close: () => client.close(),
  };
}

/**
 * Returns the channel options that make grpc-js tunnel through an HTTP proxy. They are the options that grpc-js would
 * derive from the proxy variables itself.
 */
function tunnelOptions({ username, password }: URL, address: string): Record<string, string> {
  const options: Record<string, string> = {
    'grpc.http_connect_target': `dns:${address}`,
    'grpc.default_authority': address,
  };
  if (username !== '') options['grpc.http_connect_creds'] = decodeURIComponent(`${username}:${password}`);
  return options;
}

/**
 * Waits until the gRPC channel has connected, or has failed to connect. After a failed request, this tells whether the
 * collector may have received it. The gRPC status cannot tell that, because it is UNAVAILABLE both if there never was a
 * connection and if the connection broke later.
 */
async function connect(client: Client, deadline: number): Promise<'ready' | 'failed' | 'timed out'> {
  const channel = client.getChannel();
  for (;;) {
    const state = channel.getConnectivityState(true);
    if (state === connectivityState.READY) return 'ready';
    if (state === connectivityState.TRANSIENT_FAILURE) return 'failed';
    const changed = Promise.withResolvers<Error | undefined>();
    channel.watchConnectivityState(state, deadline, changed.resolve);
    if ((await changed.promise) !== undefined) return 'timed out';
  }
}

function toFailure(error: ServiceError): ExportFailure {
  const { code, details, metadata } = error;
  const retryAfterMs = readRetryDelayMs(metadata);
  if (code === status.RESOURCE_EXHAUSTED) {
    if (TOO_LARGE.test(details)) return { kind: 'too large', error };
    return { kind: retryAfterMs === undefined ? 'refused' : 'retryable', error, retryAfterMs };
  }
  // A status with trailers comes from the server. A status that grpc-js generates itself has none.
  const isFromServer = Object.keys(metadata.getMap()).length > 0;
  if (code === status.UNAVAILABLE && isFromServer) return { kind: 'retryable', error, retryAfterMs };
  const isTemporary = RETRYABLE.has(code) || (!isFromServer && details.includes('RST_STREAM'));
  return { kind: isTemporary ? 'unconfirmed' : 'refused', error, retryAfterMs };
}

/** Returns the retry delay that the collector asks for, or undefined if the trailers hold no valid RetryInfo. */
function readRetryDelayMs(trailers: Metadata): number | undefined {
  const [encoded] = trailers.get('grpc-status-details-bin');
  if (!Buffer.isBuffer(encoded)) return undefined;
  const root = protobuf.Root.fromJSON({ nested: STATUS_MESSAGES });
  const decode = (type: string, bytes: Uint8Array): unknown => root.lookupType(type).decode(bytes);
  try {
    const { details } = decode('Status', encoded) as { details: { typeUrl: string; value: Uint8Array }[] };
    const info = details.find(({ typeUrl }) => typeUrl.endsWith('/google.rpc.RetryInfo'));
    if (info === undefined) return undefined;
    const { delay } = decode('RetryInfo', info.value) as { delay: { seconds: number; nanos: number } | null };
    return delay === null ? 0 : delay.seconds * 1_000 + delay.nanos / 1e6;
  } catch {
    return undefined;
  }
}
