import { once } from 'node:events';
import { get } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import type { IncomingMessage } from 'node:http';
import {
  type FakeRuntime,
  type FakeRuntimePlugin,
  startFakeRuntime,
} from '@runtime-enforcer/agent/testing/fake-runtime';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { freePorts } from '../harness/control-plane/port.ts';
import { AGENT_NAMESPACE, AGENT_POD, type AgentAccess } from '../harness/host-agent/bench-cluster.ts';
import { startAgentReader } from './agent-reader.ts';
import { serveAgent, type HostAgent } from '../harness/host-agent/host-agent.ts';
import type { HostContainer } from '../harness/host-agent/host-containers.ts';
import {
  sampleOf,
  startHostProcess,
  type LogLine,
  cpuSeconds,
  startCpuClock,
} from '../harness/host-agent/host-process.ts';
import { WORKLOAD_NAMESPACE } from '../harness/host-agent/workload.ts';

const READY_POLL_MS = 20;
const READY_TIMEOUT_MS = 120_000;
const SELECTOR = JSON.stringify({ matchLabels: { 'kubernetes.io/metadata.name': WORKLOAD_NAMESPACE } });

/** A cluster agent that learns the workload's namespace, and its runtime. */
export interface ClusterHostAgent extends HostAgent {
  readonly pid: number;
  /** From the process start until the agent is ready and has loaded the policies of its containers. */
  readonly readySeconds: number;
  /** Reads the agent's initial state. Resolves with the number of policies. */
  readAll(): Promise<number>;
  /** The processor time until it was ready. */
  readonly readyCpuSeconds: number;
  /** Connects a controller, and measures the processor time during `ms` after its first reading. */
  watchedMillicores(ms: number): Promise<number>;
}

/**
 * Starts a bundled agent, and waits until it is ready and has loaded the policies of its containers.
 * @param options.command the bundle, preceded by any wrapper commands
 * @param options.policies the number of policies in the API server
 * @throws Error with the end of the log if the agent does not become ready
 */
export async function startClusterHostAgent(options: {
  readonly directory: string;
  readonly command: readonly string[];
  readonly access: AgentAccess;
  readonly policies: number;
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  readonly running?: readonly HostContainer[];
  /** Replaces the runtime's side of the registration. */
  readonly serve?: (runtime: FakeRuntime) => Promise<FakeRuntimePlugin>;
  readonly onLine?: (line: LogLine) => void;
}): Promise<ClusterHostAgent> {
  const { directory, command, access, policies, args = [], running = [], onLine } = options;
  const [probePort = 0] = await freePorts(1);
  const socketPath = join(directory, 'nri.sock');
  const runtime = await startFakeRuntime({ socketPath });
  const served = (options.serve ?? serveAgent)(
    runtime,
    running.map(({ pod }) => pod),
    running.map(({ container }) => ({ ...container, state: 'running' })),
  );
  // The rejection is handled below.
  served.catch(() => undefined);
  const loaded = Promise.withResolvers<undefined>();
  const keys = new Set<string>();
  const needed = new Set(running.flatMap(({ pod }) => pod.labels.get(POLICY_LABEL) ?? [])).size;
  if (needed === 0) loaded.resolve(undefined);
  const agent = startHostProcess({
    command: [
      ...command,
      '--kubeconfig',
      access.kubeconfig,
      '--node-name',
      access.nodeName,
      '--grpc-mtls-cert-dir',
      access.certificates,
      '--grpc-port',
      '0',
      '--health-probe-bind-address',
      `127.0.0.1:${probePort}`,
      '--metrics-bind-address',
      '127.0.0.1:0',
      '--nri-socket-path',
      socketPath,
      '--state-dir',
      join(directory, 'state'),
      '--learning-namespace-selector',
      SELECTOR,
      ...args,
    ],
    env: { POD_NAME: AGENT_POD, POD_NAMESPACE: AGENT_NAMESPACE, ...options.env },
    logsTo: 'stdout',
    onLine(line) {
      if (line.msg === 'policy loaded' && line.policy !== undefined) keys.add(line.policy);
      if (keys.size === needed) loaded.resolve(undefined);
      onLine?.(line);
    },
  });
  const reader = startAgentReader();
  const stop = async (): Promise<void> => {
    reader.stop();
    await agent.stop();
    await runtime.close();
  };
  try {
    const [plugin] = await Promise.all([served, agent.ready()]);
    await untilReady(probePort);
    await Promise.race([
      loaded.promise,
      lateAfter(READY_TIMEOUT_MS, () => `${keys.size} of ${needed} policies`),
    ]);
    const { policies: listed } = await agent.line('WorkloadPolicy cache synced');
    if (listed !== policies) throw new Error(`the agent has listed ${listed} of ${policies} policies`);
    const readySeconds = (performance.now() - agent.startedMs) / 1_000;
    const { port: metricsPort = 0 } = await agent.line('metrics are served');
    const { port: grpcPort = 0 } = await agent.line('states and violations are served by gRPC');
    const order = {
      port: grpcPort,
      podName: AGENT_POD,
      namespace: AGENT_NAMESPACE,
      certificates: access.controllerCertificates,
    };
    return {
      plugin,
      pid: agent.pid,
      readyCpuSeconds: cpuSeconds(agent.pid),
      readySeconds,
      stop,
      residentBytes: () => agent.residentBytes(),
      metric: async (sample) => sampleOf(await readMetrics(metricsPort, access.authority), sample),
      readAll: async () => await reader.readAll(order),
      async watchedMillicores(ms) {
        await reader.readAll({ ...order, keepsWatching: true });
        const clock = startCpuClock([agent.pid]);
        await delay(ms);
        return (clock() / ms) * 1e6;
      },
    };
  } catch (error) {
    await stop();
    throw error;
  }
}

async function untilReady(port: number): Promise<void> {
  const end = performance.now() + READY_TIMEOUT_MS;
  for (;;) {
    const response = await fetch(`http://127.0.0.1:${port}/readyz`);
    const body = await response.text();
    if (response.ok) return;
    if (performance.now() > end) throw new Error(`the agent does not get ready: ${body}`);
    await delay(READY_POLL_MS);
  }
}

async function lateAfter(ms: number, what: () => string): Promise<never> {
  await delay(ms, undefined, { ref: false });
  throw new Error(`the agent has loaded only ${what()}`);
}

async function readMetrics(port: number, ca: string): Promise<string> {
  const servername = `${AGENT_POD}.${AGENT_NAMESPACE}`;
  const request = get({ host: '127.0.0.1', port, path: '/metrics', ca, servername });
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  return await text(response);
}
