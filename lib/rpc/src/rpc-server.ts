// The agent's gRPC server, which serves proto/agent.proto over mutual TLS 1.3. Our own `TlsListener` accepts and
// authenticates the connections and passes them to grpc-js, because the TLS server of grpc-js does not limit
// handshakes, and forgets the minimum TLS version when a certificate is replaced.

import {
  Server,
  ServerCredentials,
  status,
  type handleServerStreamingCall,
  type handleUnaryCall,
  type ServerWritableStream,
} from '@grpc/grpc-js';
import type { CertificateStore } from '@runtime-enforcer/certs/certificate-store';
import { createCallGuard } from './call-guard.ts';
import { DEFAULT_CLIENT_NAMES, type ClientNames, type ClientRole } from './client-identity.ts';
import type { HandshakeLimits } from './connection-limits.ts';
import { createHealthService, healthMethods } from './health-service.ts';
import {
  OBSERVER_SERVICE,
  observerMethods,
  type Acknowledgement,
  type AcknowledgeResult,
  type BindingListPage,
  type BindingListRequest,
  type PodListPage,
  type PodListRequest,
  type PolicyListPage,
  type PolicyListRequest,
} from './observer-service.ts';
import type { RpcLog } from './refusal-log.ts';
import type { NodeReport, WatchRequest } from './reported.ts';
import { createTlsListener, type ListenerCounters } from './tls-listener.ts';

/** The functions that answer the agent's gRPC calls. The server has already authenticated and authorized the client. */
export interface ObserverHandlers {
  /**
   * Sends reports until the signal is aborted.
   * @param send resolves when the report is flushed, and rejects when the client has disconnected
   */
  watch(
    request: WatchRequest,
    send: (report: NodeReport) => Promise<void>,
    signal: AbortSignal,
  ): Promise<void>;
  acknowledge(acknowledgement: Acknowledgement): AcknowledgeResult;
  /** Returns one page of the node's policies. Throws an {@link InvalidRequestError} for an invalid request. */
  listPoliciesStatus(request: PolicyListRequest): PolicyListPage;
  /** Returns one page of the node's pods. Throws an {@link InvalidRequestError} for an invalid request. */
  listPods(request: PodListRequest): PodListPage;
  /**
   * Returns one page of the containers in the kernel's maps. Rejects an invalid request with an InvalidRequestError.
   */
  listBindings(request: BindingListRequest): Promise<BindingListPage>;
}

/** Thrown by a handler for an invalid request. The client receives the message, which should name the invalid field. */
export class InvalidRequestError extends Error {
  override readonly name = 'InvalidRequestError';
}

export interface RpcServerOptions {
  readonly host: string;
  /** The port to listen on. With 0, the system picks a free port. */
  readonly port: number;
  readonly certificates: Pick<CertificateStore, 'current' | 'onChange'>;
  /** The DNS names that client certificates must have. The defaults are `controller` and `debugger`. */
  readonly clients?: ClientNames | undefined;
  readonly handlers: ObserverHandlers;
  readonly log: RpcLog;
  /** Replaces the default limits. Only tests set it. */
  readonly limits?: Partial<RpcLimits>;
}

export interface RpcLimits {
  readonly handshakes: HandshakeLimits;
  readonly handshakeMs: number;
  readonly requestMs: number;
  readonly writeMs: number;
  /** The server ends each watch after this time, plus or minus a random 10%. The client then connects again. */
  readonly watchMs: number;
}

export interface RpcServer {
  /** Starts listening, and returns the port. Rejects if the port cannot be bound. */
  start(): Promise<number>;
  /** Ends all watches, gives open calls a short time to complete, and closes every connection. */
  stop(): Promise<void>;
  setServing(serving: boolean): void;
  readonly counters: Readonly<ListenerCounters>;
}

const MINUTE_MS = 60_000;
const WATCH_MS = 25 * MINUTE_MS;
const STOP_GRACE_MS = 2_000;

/**
 * The most watches that are open at one time. A further watch ends the oldest one. The leading controller needs one
 * watch, and the previous leader may still have another.
 */
const MAX_WATCHES = 4;

/** The size limit for a request. It can be small, because requests contain only cursors, names and a few options. */
const MAX_REQUEST_BYTES = 64 * 1024;
/** The size limit for a response, which is the most that a gRPC client accepts by default. */
const MAX_RESPONSE_BYTES = 4 * 1024 * 1024;

const CHANNEL_OPTIONS = {
  'grpc.max_concurrent_streams': 16,
  'grpc.max_receive_message_length': MAX_REQUEST_BYTES,
  'grpc.max_send_message_length': MAX_RESPONSE_BYTES,
  'grpc.keepalive_time_ms': 30_000,
  'grpc.keepalive_timeout_ms': 10_000,
  // Close old connections, so that each client regularly has to present its current certificate.
  'grpc.max_connection_age_ms': 35 * MINUTE_MS,
  'grpc.max_connection_age_grace_ms': 10_000,
  'grpc.enable_channelz': 0,
};

/** The components that may call each gRPC method. */
const ALLOWED: ReadonlyMap<string, readonly ClientRole[]> = new Map<string, readonly ClientRole[]>([
  [observerMethods.watch.path, ['controller']],
  [observerMethods.acknowledge.path, ['controller']],
  [observerMethods.listPoliciesStatus.path, ['controller', 'debugger']],
  [observerMethods.listPods.path, ['debugger']],
  [observerMethods.listBindings.path, ['debugger']],
  [healthMethods.check.path, ['controller', 'debugger']],
  [healthMethods.watch.path, ['controller', 'debugger']],
]);

export function createRpcServer(options: RpcServerOptions): RpcServer {
  const { handlers, log, limits = {}, clients = DEFAULT_CLIENT_NAMES } = options;
  const { requestMs, writeMs, watchMs = WATCH_MS } = limits;
  const guard = createCallGuard({ clients, log, allowed: ALLOWED, requestMs });
  const server = new Server({ ...CHANNEL_OPTIONS, interceptors: [guard] });
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  const listener = createTlsListener({
    host: options.host,
    port: options.port,
    certificates: options.certificates,
    clients,
    onConnection: (socket) => injector.injectConnection(socket),
    log,
    limits: limits.handshakes,
    handshakeMs: limits.handshakeMs,
  });
  const health = createHealthService(OBSERVER_SERVICE);
  const watches = new Set<AbortController>();

  const watch: handleServerStreamingCall<WatchRequest, NodeReport> = (call) => {
    const ended = new AbortController();
    const { signal } = ended;
    const timer = setTimeout(() => ended.abort(), watchMs * (0.9 + 0.2 * Math.random()));
    call.once('cancelled', () => ended.abort());
    const [oldest] = watches;
    if (watches.size >= MAX_WATCHES) oldest?.abort();
    watches.add(ended);
    signal.addEventListener('abort', () => {
      clearTimeout(timer);
      watches.delete(ended);
    });
    const onStalled = (): void => {
      log.warn({ peer: call.getPeer() }, 'closed a connection whose client does not read');
      listener.close(call.getPeer());
    };
    const send = async (report: NodeReport): Promise<void> =>
      await sendReport(call, report, { onStalled, writeMs });
    handlers
      .watch(call.request, send, signal)
      .then(
        () => call.end(),
        (error: unknown) => {
          if (error instanceof StreamClosedError || signal.aborted) call.end();
          else call.emit('error', failure(error));
        },
      )
      .finally(() => ended.abort());
  };

  /**
   * Wraps the handler of a unary call, so that its errors become a gRPC status for the client and cannot crash the
   * agent.
   */
  function unary<Request, Response>(
    handler: (request: Request) => Response | Promise<Response>,
  ): handleUnaryCall<Request, Response> {
    const answer = async (request: Request): Promise<Response> => await handler(request);
    return (call, reply) => {
      answer(call.request).then(
        (response) => reply(null, response),
        (error: unknown) => reply(failure(error)),
      );
    };
  }

  function failure(error: unknown): Error & { code: status; details: string } {
    const known = error instanceof InvalidRequestError;
    if (!known) log.error({ error: String(error) }, 'gRPC call failed');
    const details = known ? error.message : 'the agent failed to answer: see its log';
    return Object.assign(new Error(details), {
      code: known ? status.INVALID_ARGUMENT : status.INTERNAL,
      details,
    });
  }

  server.addService(observerMethods, {
    watch,
    acknowledge: unary((request: Acknowledgement) => handlers.acknowledge(request)),
    listPoliciesStatus: unary((request: PolicyListRequest) => handlers.listPoliciesStatus(request)),
    listPods: unary((request: PodListRequest) => handlers.listPods(request)),
    listBindings: unary((request: BindingListRequest) => handlers.listBindings(request)),
  });
  server.addService(healthMethods, { ...health.handlers });

  return {
    counters: listener.counters,
    start: () => listener.start(),
    async stop() {
      health.setServing(false);
      for (const watched of watches) watched.abort();
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, STOP_GRACE_MS);
        server.tryShutdown(() => {
          clearTimeout(timer);
          resolve();
        });
      });
      server.forceShutdown();
      await listener.stop();
    },
    setServing: (serving) => health.setServing(serving),
  };
}

/** The default time within which a client must read a report. After that, the server closes the connection. */
const WRITE_MS = 60_000;

/** Thrown if a report cannot be sent, because the call has ended or the client does not read. */
class StreamClosedError extends Error {
  override readonly name = 'StreamClosedError';
}

/**
 * Sends one report and waits until it is flushed, so that a stream never buffers more than one report. Rejects with a
 * StreamClosedError if the call has ended or the client does not read in time. In the second case, it also calls
 * `onStalled`.
 */
async function sendReport<T>(
  call: ServerWritableStream<unknown, T>,
  report: T,
  { onStalled, writeMs = WRITE_MS }: { onStalled: () => void; writeMs?: number | undefined },
): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<undefined>();
  const fail = (cause?: unknown): void => reject(new StreamClosedError('the report was not sent', { cause }));
  const timer = setTimeout(() => {
    fail();
    onStalled();
  }, writeMs);
  call.once('cancelled', fail);
  try {
    if (call.cancelled || call.destroyed) fail();
    else call.write(report, (error?: Error | null) => (error ? fail(error) : resolve(undefined)));
    await promise;
  } finally {
    clearTimeout(timer);
    call.off('cancelled', fail);
  }
}
