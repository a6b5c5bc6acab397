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

/** The time limit for each call except a watch. */
const CALL_MS = 10_000;
/** The most pages that the client reads of one list. No node has this many, so an agent that sends more is faulty. */
const MAX_PAGES = 1_000;
/**
 * A connection that is older than this is replaced before a new Watch call starts. The agent ends each watch within
 * 27.5 minutes, and cuts off a connection after 31.5 minutes at the earliest. A watch that starts on a young connection
 * therefore ends normally before the connection is cut off.
 */
const MAX_AGE_FOR_WATCH_MS = 120_000;
/**
 * How long the controller may process agents' reports before it lets other work use the event loop. Computing one
 * policy's status in a large cluster takes about as long, so reports and statuses get similar shares of the processor.
 */
const REPORT_SLICE_MS = 50;

/**
 * Spreads the processing of all agents' reports over several iterations of the event loop. The loop postpones its
 * timers while 1,024 or more sockets have data. If each report were processed as soon as it is read, a burst of
 * violations could hold the loop for so long that the leader's lease expires and the webhooks do not answer.
 */
const paceReports = createPacer(REPORT_SLICE_MS);

export interface AgentClientOptions {
  /** The IP address of the agent's pod. */
  readonly address: string;
  readonly port: number;
  readonly podName: string;
  readonly namespace: string;
  /** The DNS name that the agent's certificate must have. The default is `<pod>.<namespace>`. */
  readonly serverName?: string | undefined;
  readonly certificates: Pick<CertificateStore, 'current'>;
  /**
   * A cache of decoded policy states that the clients of many agents can share. By default, each client has its own.
   */
  readonly policyPool?: PolicyEntryPool;
  readonly handshakeMs?: number;
}

/** A client for the gRPC API of one agent. Its methods reject only with an {@link AgentCallError}. */
export interface AgentClient {
  /** Yields the state of the node and its changes, and reconnects if needed; see {@link watchAgent}. */
  watch(options: WatchOptions): AsyncGenerator<WatchEvent, void>;
  acknowledge(acknowledgement: Acknowledgement): Promise<AcknowledgeResult>;
  /** Returns the state of each policy on the agent's node, keyed by `namespace/name`. */
  listPoliciesStatus(): Promise<ReadonlyMap<string, ReportedPolicy>>;
  listPods(
    filter?: Partial<Pick<PodListRequest, 'namespace' | 'podName'>>,
  ): AsyncGenerator<ReportedPod, void>;
  /** Yields the containers that the BPF maps of the node currently hold. An older agent does not know this call. */
  listBindings(): AsyncGenerator<ReportedBinding, void>;
  /** Whether the agent's health service reports `SERVING`. */
  isServing(): Promise<boolean>;
  /** Cancels open calls. */
  close(): void;
}

const CHANNEL_OPTIONS = {
  // The controller buffers this much unread data for each agent. Keep it small, because there can be a thousand agents.
  'grpc-node.flow_control_window': 16 * 1024,
  'grpc.max_receive_message_length': 4 * 1024 * 1024,
  'grpc.max_send_message_length': 64 * 1024,
  // These pings detect a hanging agent within 20 seconds. With a thousand agents, more frequent pings would slow down
  // the controller.
  'grpc.keepalive_time_ms': 15_000,
  'grpc.keepalive_timeout_ms': 5_000,
  // Ignore the proxy variables of the environment, because a proxy for external traffic cannot reach the agents.
  'grpc.enable_http_proxy': 0,
  // While grpc-js waits for its next attempt to connect, every call fails at once. So limit that wait to 10 seconds,
  // instead of the default 2 minutes.
  'grpc.max_reconnect_backoff_ms': 10_000,
  'grpc.enable_channelz': 0,
  'grpc.use_local_subchannel_pool': 1,
};

interface Connection {
  readonly channel: Client;
  readonly credentials: AgentCredentials;
  /** The time at which the connection was created, from `performance.now()`. */
  readonly createdMs: number;
}

/**
 * Creates a client for the agent in one pod. The client connects when it makes its first call, and accepts the agent
 * only if the agent's certificate is valid for `serverName`.
 */
export function createAgentClient(options: AgentClientOptions): AgentClient {
  const { address, port, podName, namespace } = options;
  const pod = `${podName}.${namespace}`;
  const { serverName = pod } = options;
  const agent = `${pod} at ${address}:${port}`;
  const target = isIPv6(address) ? `ipv6:[${address}]:${port}` : `ipv4:${address}:${port}`;
  const { certificates, handshakeMs, policyPool = createPolicyEntryPool() } = options;
  let connection: Connection | undefined;
  let isClosed = false;

  /** Returns the gRPC channel, and creates it if there is none. Throws an AgentCallError after `close`. */
  function channel(): Client {
    if (isClosed) throw new AgentCallError('cancelled', `agent ${agent}: the client is closed`);
    if (connection === undefined) {
      const credentials = new AgentCredentials({ certificates, serverName, handshakeMs });
      const created = new Client(target, credentials, CHANNEL_OPTIONS);
      connection = { channel: created, credentials, createdMs: performance.now() };
    }
    return connection.channel;
  }

  /** Makes the next call open a new connection. Calls in progress complete on the old connection. */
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
        { deadline: Date.now() + CALL_MS },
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

  async function* pages<
    Request extends { readonly pageToken: string },
    Page extends { readonly nextPageToken: string },
  >(method: MethodDefinition<Request, Page>, first: Request): AsyncGenerator<Page, void> {
    let { pageToken } = first;
    for (let count = 0; count < MAX_PAGES; count++) {
      const next = await call(method, { ...first, pageToken });
      yield next;
      pageToken = next.nextPageToken;
      if (pageToken === '') return;
    }
    throw new AgentCallError('incompatible', `agent ${agent}: its list has more than ${MAX_PAGES} pages`);
  }

  return {
    watch: (watchOptions) => watchAgent({ agent, open: openWatch, decode, renew: disconnect }, watchOptions),
    async acknowledge(acknowledgement) {
      // Confirming reports to the agent allows it to send more. Wait for the reports that have already arrived to be
      // processed first, so that they do not pile up.
      await paceReports();
      return await call(observerMethods.acknowledge, acknowledgement);
    },
    async listPoliciesStatus() {
      const policies = new Map<string, ReportedPolicy>();
      for await (const page of pages(observerMethods.listPoliciesStatus, { pageToken: '' }))
        for (const [key, policy] of page.policies) policies.set(key, policy);
      return policies;
    },
    async *listPods({ namespace: wanted = '', podName: wantedPod = '' } = {}) {
      const request = { namespace: wanted, podName: wantedPod, pageToken: '' };
      for await (const { pods } of pages(observerMethods.listPods, request)) yield* pods;
    },
    async *listBindings() {
      for await (const { bindings } of pages(observerMethods.listBindings, { pageToken: '' }))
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
