// The gRPC client with which the controller and the debugger call one agent.

import { isIPv6 } from 'node:net';
import { Client, type ClientReadableStream, type MethodDefinition } from '@grpc/grpc-js';
import { toError } from '@runtime-enforcer/api/base/errors';
import type { CertificateStore } from '@runtime-enforcer/certs/certificate-store';
import { AgentCallError, toAgentCallError } from './agent-call-error.ts';
import { AgentCredentials } from './agent-credentials.ts';
import { watchAgent, type WatchEvent, type WatchOptions } from './agent-watch.ts';
import { healthMethods, HEALTH_SERVING } from './health-service.ts';
import {
  observerMethods,
  OBSERVER_SERVICE,
  type Acknowledgement,
  type AcknowledgeResult,
  type PodListRequest,
} from './observer-service.ts';
import { createPacer } from './pacer.ts';
import { type PolicyEntryPool, createPolicyEntryPool } from './policy-entry-pool.ts';
import { readReport } from './report-codec.ts';
import type { NodeReport, ReportedBinding, ReportedPod, ReportedPolicy, WatchRequest } from './reported.ts';

const CALL_MS = 10_000;
/** No node has more pages; an agent that sends more is faulty. */
const MAX_PAGES = 1_000;
/**
 * A watch starts on a new connection if the present one is older. An agent ends a watch after at most 27.5 minutes, and a
 * connection after at least 31.5 minutes, together with its calls.
 */
const MAX_AGE_FOR_WATCH_MS = 120_000;
/** About the time to compute one status of a large cluster, so that reports and statuses share the event loop. */
const REPORT_SLICE_MS = 50;

/**
 * Shared by the clients of all agents. The event loop runs no timer while 1,024 or more sockets stay ready. If each report
 * were processed when its socket is read, a storm could last for one turn, in which the lease expires and no webhook answers.
 */
const paceReports = createPacer(REPORT_SLICE_MS);

export interface AgentClientOptions {
  /** IP address of the agent's pod. */
  readonly address: string;
  readonly port: number;
  readonly podName: string;
  readonly namespace: string;
  /** DNS name in the agent's certificate; the default is `<pod>.<namespace>`. */
  readonly serverName?: string | undefined;
  readonly certificates: Pick<CertificateStore, 'current'>;
  /** Shared by the clients of many agents; each client has its own by default. */
  readonly policyPool?: PolicyEntryPool;
  /** Time limit of a call in milliseconds; the default is 10,000. */
  readonly callMs?: number;
  readonly handshakeMs?: number;
}

/** Calls one agent. Every rejection is an {@link AgentCallError}. */
export interface AgentClient {
  /** Yields the state of the node and its changes, and reconnects if needed; see {@link watchAgent}. */
  watch(options: WatchOptions): AsyncGenerator<WatchEvent, void>;
  acknowledge(acknowledgement: Acknowledgement): Promise<AcknowledgeResult>;
  /** By `namespace/name`. */
  listPoliciesStatus(): Promise<ReadonlyMap<string, ReportedPolicy>>;
  listPods(
    filter?: Partial<Pick<PodListRequest, 'namespace' | 'podName'>>,
  ): AsyncGenerator<ReportedPod, void>;
  /** The current contents of the kernel's maps. An older agent does not know this call. */
  listBindings(): AsyncGenerator<ReportedBinding, void>;
  /** Whether the agent's health service reports `SERVING`. */
  isServing(): Promise<boolean>;
  /** Cancels open calls. */
  close(): void;
}

const CHANNEL_OPTIONS = {
  // A controller with a thousand agents buffers this much for each: one page.
  'grpc-node.flow_control_window': 16 * 1024,
  'grpc.max_receive_message_length': 4 * 1024 * 1024,
  'grpc.max_send_message_length': 64 * 1024,
  // Detects a hanging agent within twenty seconds. With a thousand agents, shorter intervals slow down the controller.
  'grpc.keepalive_time_ms': 15_000,
  'grpc.keepalive_timeout_ms': 5_000,
  // A proxy for external traffic cannot reach agents.
  'grpc.enable_http_proxy': 0,
  // Calls fail at once until the next attempt to connect. The default is two minutes.
  'grpc.max_reconnect_backoff_ms': 10_000,
  'grpc.enable_channelz': 0,
  'grpc.use_local_subchannel_pool': 1,
};

interface Connection {
  readonly channel: Client;
  readonly credentials: AgentCredentials;
  /** Monotonic. */
  readonly createdMs: number;
}

/**
 * Creates a client for the agent of one pod. The agent's certificate must be valid for the server name. It connects with
 * the first call.
 */
export function createAgentClient(options: AgentClientOptions): AgentClient {
  const { address, port, podName, namespace, callMs = CALL_MS } = options;
  const pod = `${podName}.${namespace}`;
  const { serverName = pod } = options;
  const agent = `${pod} at ${address}:${port}`;
  const target = isIPv6(address) ? `ipv6:[${address}]:${port}` : `ipv4:${address}:${port}`;
  const { certificates, handshakeMs, policyPool = createPolicyEntryPool() } = options;
  let connection: Connection | undefined;
  let isClosed = false;

  /** @throws AgentCallError after `close` */
  function channel(): Client {
    if (isClosed) throw new AgentCallError('cancelled', `agent ${agent}: the client is closed`);
    if (connection === undefined) {
      const credentials = new AgentCredentials({ certificates, serverName, handshakeMs });
      const created = new Client(target, credentials, CHANNEL_OPTIONS);
      connection = { channel: created, credentials, createdMs: performance.now() };
    }
    return connection.channel;
  }

  /** The next call connects again. Open calls complete on the previous connection. */
  function retireConnection(): void {
    connection?.channel.close();
    connection = undefined;
  }

  function disconnect(): void {
    const credentials = connection?.credentials;
    retireConnection();
    credentials?.destroyConnections();
  }

  async function call<Request, Response>(
    method: MethodDefinition<Request, Response>,
    request: Request,
  ): Promise<Response> {
    return await new Promise((resolve, reject) => {
      channel().makeUnaryRequest(
        method.path,
        method.requestSerialize,
        method.responseDeserialize,
        request,
        { deadline: Date.now() + callMs },
        (error, response) => {
          if (error === null && response !== undefined) resolve(response);
          else reject(toAgentCallError(agent, error ?? new Error('the response is missing')));
        },
      );
    });
  }

  function openWatch(request: WatchRequest): ClientReadableStream<Buffer> {
    if (connection !== undefined && performance.now() - connection.createdMs > MAX_AGE_FOR_WATCH_MS) {
      retireConnection();
    }
    const { path, requestSerialize } = observerMethods.watch;
    return channel().makeServerStreamRequest(path, requestSerialize, (bytes) => bytes, request);
  }

  async function decode(bytes: Buffer): Promise<NodeReport> {
    await paceReports();
    try {
      return readReport(bytes, policyPool);
    } catch (cause) {
      throw new AgentCallError('incompatible', `agent ${agent}: ${toError(cause).message}`, { cause });
    }
  }

  async function* pages<P extends { readonly nextPageToken: string }>(
    page: (pageToken: string) => Promise<P>,
  ): AsyncGenerator<P, void> {
    let pageToken = '';
    for (let count = 0; count < MAX_PAGES; count++) {
      const next = await page(pageToken);
      yield next;
      pageToken = next.nextPageToken;
      if (pageToken === '') return;
    }
    throw new AgentCallError('incompatible', `agent ${agent}: its list has more than ${MAX_PAGES} pages`);
  }

  return {
    watch: (watchOptions) => watchAgent({ agent, open: openWatch, decode, renew: disconnect }, watchOptions),
    async acknowledge(acknowledgement) {
      // Its credit brings further reports, so it waits behind those that have arrived.
      await paceReports();
      return await call(observerMethods.acknowledge, acknowledgement);
    },
    async listPoliciesStatus() {
      const policies = new Map<string, ReportedPolicy>();
      for await (const page of pages((pageToken) => call(observerMethods.listPoliciesStatus, { pageToken })))
        for (const [key, policy] of page.policies) policies.set(key, policy);
      return policies;
    },
    async *listPods({ namespace: wanted = '', podName: wantedPod = '' } = {}) {
      const request = { namespace: wanted, podName: wantedPod };
      for await (const { pods } of pages((pageToken) =>
        call(observerMethods.listPods, { ...request, pageToken }),
      ))
        yield* pods;
    },
    async *listBindings() {
      for await (const { bindings } of pages((pageToken) =>
        call(observerMethods.listBindings, { pageToken }),
      ))
        yield* bindings;
    },
    async isServing() {
      return (await call(healthMethods.check, { service: OBSERVER_SERVICE })).status === HEALTH_SERVING;
    },
    close() {
      isClosed = true;
      disconnect();
    },
  };
}
