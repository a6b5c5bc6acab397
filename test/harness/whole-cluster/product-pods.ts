import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { text } from 'node:stream/consumers';
import { connect } from 'node:tls';
import { eventually } from '../runner/eventually.ts';
import { AGENTS } from './installation.ts';
import { type KubectlUser, STARTS, STARTS_MS } from './kubectl-user.ts';
import type { WholeCluster } from './whole-cluster.ts';

const AGENT_PROGRAM = '/opt/runtime-enforcer/agent.mjs';
const AGENT_GRPC_PORT = 50_051;
const AGENT_METRICS_PORT = 8_080;
const COLLECTOR_METRICS_PORT = 9_090;

/** The pod fields that tests read. */
export interface ProductPod {
  readonly metadata: { readonly name: string; readonly deletionTimestamp?: string };
  readonly status: {
    readonly podIP?: string;
    readonly conditions?: readonly { readonly type: string; readonly status: string }[];
    readonly containerStatuses?: readonly { readonly restartCount: number }[];
  };
}

/** The sorted PIDs of the agents on the node. */
export async function agentPids({ node }: WholeCluster): Promise<readonly string[]> {
  const { stdout } = await node.run('pgrep', '-f', AGENT_PROGRAM);
  return stdout.split('\n').filter((line) => line !== '');
}

/** A component's pods, excluding terminating ones. */
export async function podsOf(operator: KubectlUser, component: string): Promise<readonly ProductPod[]> {
  const listed = await operator.kubectl(`get pods -l app.kubernetes.io/component=${component} -o json`);
  const { items } = JSON.parse(listed) as { readonly items: readonly ProductPod[] };
  return items.filter(({ metadata }) => metadata.deletionTimestamp === undefined);
}

/** The restart counts of a component's pods, by pod name. */
export async function restartsOf(
  operator: KubectlUser,
  component: string,
): Promise<Readonly<Record<string, number>>> {
  const pods = await podsOf(operator, component);
  return Object.fromEntries(
    pods.map(({ metadata, status: { containerStatuses = [] } }) => [
      metadata.name,
      containerStatuses.reduce((total, { restartCount }) => total + restartCount, 0),
    ]),
  );
}

/** Waits until exactly one agent exists and is ready. */
export async function waitForAgent(operator: KubectlUser): Promise<void> {
  await operator.kubectl(`rollout status daemonset/${AGENTS} ${STARTS}`);
  await eventually(
    'the agent is ready',
    async () => {
      const pods = await podsOf(operator, 'agent');
      const ready = pods.filter(({ status }) =>
        status.conditions?.some((condition) => condition.type === 'Ready' && condition.status === 'True'),
      );
      return pods.length === 1 && ready.length === 1 ? true : undefined;
    },
    STARTS_MS,
  );
}

/** Scrapes the agent's metrics over TLS, without verifying the certificate. */
export async function agentMetrics(operator: KubectlUser): Promise<string> {
  const host = await agentAddress(operator);
  const options = { host, port: AGENT_METRICS_PORT, path: '/metrics', rejectUnauthorized: false };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    get(options, resolve).on('error', reject);
  });
  return await text(response);
}

/** How many containers the running agent has bound after their start. */
export async function boundLateCount(operator: KubectlUser): Promise<number> {
  const metrics = await agentMetrics(operator);
  return Number(/^runtime_enforcer_containers_bound_late_total (\d+)$/m.exec(metrics)?.[1]);
}

/** The bundled collector's metrics endpoint, as `ADDRESS:PORT`. */
async function collectorAddress(operator: KubectlUser): Promise<string> {
  const [pod] = await podsOf(operator, 'otel-collector');
  if (pod?.status.podIP === undefined) throw new Error('no pod of the collector has an address');
  return `${pod.status.podIP}:${COLLECTOR_METRICS_PORT}`;
}

/** The sum of a collector metric over all series with these labels. */
export async function collectorCount(
  operator: KubectlUser,
  metric: string,
  labels: Readonly<Record<string, string>>,
): Promise<number> {
  const wanted = Object.entries(labels).map(([name, value]) => `${name}="${value}"`);
  const response = await fetch(`http://${await collectorAddress(operator)}/metrics`);
  const series = (await response.text())
    .split('\n')
    .filter((line) => line.startsWith(`${metric}{`) && wanted.every((label) => line.includes(label)));
  return series.reduce((total, line) => total + Number(/ (\S+)$/.exec(line)?.[1]), 0);
}

/** The serial number of the agent's serving certificate. */
export async function agentCertificate(operator: KubectlUser): Promise<string> {
  const host = await agentAddress(operator);
  return await new Promise((resolve, reject) => {
    const socket = connect({ host, port: AGENT_GRPC_PORT, rejectUnauthorized: false }, () => {
      resolve(socket.getPeerCertificate().serialNumber);
      socket.destroy();
    });
    socket.on('error', reject);
  });
}

async function agentAddress(operator: KubectlUser): Promise<string> {
  const [pod] = await podsOf(operator, 'agent');
  if (pod?.status.podIP === undefined) throw new Error('no pod of the agent has an address');
  return pod.status.podIP;
}
