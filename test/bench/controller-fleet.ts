import { readFile } from 'node:fs/promises';
import { setPriority } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { policyDigest } from '@runtime-enforcer/api/policy/policy-digest';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { statusOf } from '@runtime-enforcer/controller/status/known-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { createObjectStore } from '@runtime-enforcer/kube/object-store';
import { createReflector } from '@runtime-enforcer/kube/reflector';
import { collectionPath, objectPath } from '@runtime-enforcer/kube/resource-path';
import { type ControlPlane, startControlPlane } from '../harness/control-plane/control-plane.ts';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { installCustomResources } from '../harness/control-plane/custom-resources.ts';
import { freePorts } from '../harness/control-plane/port.ts';
import {
  CONTROLLER_NAMESPACE,
  createControllerFixture,
  type ControllerFixture,
  type ControllerProcess,
} from '../harness/controller/controller-process.ts';
import { agentAddress, createBoundPod, createPodOnNode } from '../harness/controller/simulated-agents.ts';
import { printProgress } from '../../tools/host/progress.ts';
import { eventually } from '../harness/runner/eventually.ts';
import { AgentsProcess } from './agents-process.ts';
import { type AgentsOrder, boundPodOf } from './controller-agents.ts';
import { cpuSeconds, startCpuClock } from '../harness/host-agent/host-process.ts';
import type { Report } from './figure.ts';

export const NAMESPACE = 'shop';
export const PROCESSES = 4;
export const BUDGET_MS = 600_000;
const HANGING = 20;
const POLICIES = 1_000;
const AT_ONCE = 32;
/**
 * A controller is idle if it uses less than `share` of a processor for this long. The pings and heartbeats of a large
 * fleet take more than that, up to `agentShare` for each agent.
 */
const IDLE = { share: 0.08, agentShare: 0.000_05, ms: 2_000 };

/** The fields of a policy that the benchmark watches. */
export interface Seen {
  readonly mode: unknown;
  readonly successfulNodes: number;
  readonly violationCount: number;
  readonly paths: ReadonlySet<string>;
}

/** A controller beside a real API server and simulated agents, some of which hang. */
export interface Fleet {
  readonly plane: ControlPlane;
  readonly agents: number;
  /** The processes of the agents. */
  readonly children: readonly AgentsProcess[];
  readonly policies: { get(key: string): Seen | undefined };
  /** Starts a controller with this status interval; by default the current one. */
  readonly start: (
    interval: string,
    command?: readonly string[],
    args?: readonly string[],
  ) => Promise<ControllerProcess>;
  /** Whether every status counts this many nodes as successful; by default all whose agents answer. */
  readonly settled: (nodes?: number) => boolean;
}

/** The number of agents in RUNTIME_ENFORCER_AGENTS, if it is set. Throws a RangeError for any other text. */
export function chosenAgents(): number | undefined {
  const text = process.env['RUNTIME_ENFORCER_AGENTS'];
  if (text === undefined) return undefined;
  if (!/^[1-9]\d*$/.test(text))
    throw new RangeError(`RUNTIME_ENFORCER_AGENTS is "${text}": expected a number of agents`);
  return Number(text);
}

/** Runs `action` with a thousand policies in `monitor` mode, which all agents have loaded. No controller runs yet. */
export async function withFleet(agents: number, action: (fleet: Fleet) => Promise<void>): Promise<void> {
  if (agents < HANGING + PROCESSES)
    throw new RangeError(`${agents} agents are too few: expected at least ${HANGING + PROCESSES}`);
  const plane = await startControlPlane();
  const children: AgentsProcess[] = [];
  let fixture: ControllerFixture | undefined;
  const policies = createObjectStore<Seen>({
    transform: (object) => {
      const { successfulNodes, violationCount, violations } = statusOf(object);
      const paths = new Set(violations.map(({ executablePath }) => executablePath));
      return { mode: (object['spec'] as { mode: unknown }).mode, successfulNodes, violationCount, paths };
    },
  });
  const watch = createReflector({
    client: plane.admin.client,
    resource: WORKLOAD_POLICIES,
    store: policies,
    onChange: () => undefined,
  });
  try {
    const [port = 0] = await freePorts(1);
    fixture = await createControllerFixture(plane);
    await prepare(plane, agents, port, children);
    watch.start();
    const start = async (
      intervalText: string,
      command?: readonly string[],
      args: readonly string[] = [],
    ): Promise<ControllerProcess> => {
      const started = await fixture?.start({
        ...(command && { command }),
        args: [
          `--wp-status-reconciler-agent-grpc-port=${port}`,
          `--wp-status-reconciler-update-interval=${intervalText}`,
          '--log-level=error',
          ...args,
        ],
      });
      if (started === undefined) throw new Error('the controller fixture is missing');
      await started.ready();
      return started;
    };
    const settled = (nodes = agents - HANGING): boolean =>
      policies.size >= POLICIES &&
      [...policies.values()].every(({ successfulNodes }) => successfulNodes === nodes);

    await action({ plane, agents, children, policies, start, settled });
  } finally {
    await watch.stop();
    for (const child of children) await child.stop();
    await fixture?.stop();
    await plane.stop();
  }
}

/**
 * Starts a controller, changes the mode of all policies and then that of all agents, and stops the controller.
 *
 * @returns the seconds from the agents' change until every status shows it, and the controller's processor time in them
 */
export async function measureModeChange(
  { plane, agents, children, policies, start, settled }: Fleet,
  figure: Report,
  { mode, command }: { readonly mode: PolicyMode; readonly command?: readonly string[] },
): Promise<{ readonly elapsedSeconds: number; readonly cpuSeconds: number }> {
  printProgress('the controller reads all agents for the first time');
  const controller = await start('1s', command);
  const awaitStatuses = async (what: string, nodes?: number): Promise<void> => {
    const describe = (): string => {
      const first = policies.get(`${NAMESPACE}/${policyName(0)}`);
      return `${what}; the first policy has ${first?.successfulNodes} successful nodes`;
    };
    await eventually(describe, () => (settled(nodes) ? true : undefined), BUDGET_MS);
  };
  await awaitStatuses('all statuses are written');
  await idle(controller.pid, agents);
  figure('start_cpu_s', cpuSeconds(controller.pid), 's');

  printProgress('the mode of all policies changes');
  const specClock = startCpuClock([controller.pid]);
  await eachAtOnce(POLICIES, async (index) => await setMode(plane.admin.client, index, mode));
  await awaitStatuses('no node has the new mode', 0);
  await idle(controller.pid, agents);
  figure('spec_cpu_s', specClock(), 's');

  const controllerClock = startCpuClock([controller.pid]);
  const agentsClock = startCpuClock(children.flatMap(({ pid }) => pid ?? []));
  const changeStart = performance.now();
  await orderAll(children, { kind: 'mode', mode });
  await awaitStatuses('the new mode is in every status');
  const used = controllerClock();
  const elapsedSeconds = seconds(changeStart);
  figure('status_settle_s', elapsedSeconds, 's');
  figure('status_cpu_controller_s', used, 's');
  figure('status_cpu_agents_s', agentsClock(), 's');
  figure('rss_mib', await peakMib(controller.pid), 'MiB');
  await controller.stop();
  return { elapsedSeconds, cpuSeconds: used };
}

export async function idle(pid: number, agents: number): Promise<void> {
  const share = Math.max(IDLE.share, agents * IDLE.agentShare);
  const isIdle = async (): Promise<true | undefined> => {
    const clock = startCpuClock([pid]);
    await sleep(IDLE.ms);
    return clock() * 1_000 < share * IDLE.ms ? true : undefined;
  };
  await eventually('the controller is idle', isIdle, BUDGET_MS);
}

async function prepare(
  plane: ControlPlane,
  agents: number,
  port: number,
  children: AgentsProcess[],
): Promise<void> {
  const { client } = plane.admin;
  printProgress(`${POLICIES} policies, ${agents} agents`);
  await installCustomResources(client);
  await plane.serviceAccount(NAMESPACE, 'default');
  await plane.serviceAccount(CONTROLLER_NAMESPACE, 'default');
  await eachAtOnce(POLICIES, (index) =>
    createPolicy(client, { namespace: NAMESPACE, name: policyName(index) }),
  );
  await eachAtOnce(agents, async (index) => {
    await createPodOnNode(client, {
      namespace: CONTROLLER_NAMESPACE,
      name: `agent-${index}`,
      nodeName: `node-${index}`,
      address: agentAddress(index),
      labels: { 'app.kubernetes.io/component': 'agent' },
    });
    const { policy, name } = boundPodOf(index);
    await createBoundPod(client, {
      namespace: NAMESPACE,
      name,
      nodeName: `node-${index}`,
      policy: policyName(policy),
    });
  });
  const digest = policyDigest({
    unlistedContainers: 'allow',
    rulesByContainer: new Map([
      ['app', { executables: { allowed: ['/app' as never], otherMountNamespaces: 'deny' } }],
    ]),
  });
  const healthy = agents - HANGING;
  const bounds = Array.from({ length: PROCESSES + 1 }, (_, index) =>
    Math.round((healthy / PROCESSES) * index),
  );
  const ranges = [
    ...bounds.slice(1).map((to, index) => [bounds[index] ?? 0, to] as const),
    [healthy, agents],
  ];
  for (const [from = 0, to = 0] of ranges) {
    const child = new AgentsProcess();
    // It stands for many nodes. If it fell behind, the controller would disconnect all of them.
    if (child.pid !== undefined) raisePriority(child.pid);
    const { authority } = plane.credentials;
    const policies = Array.from({ length: POLICIES }, (_, index) => `${NAMESPACE}/${policyName(index)}`);
    await child.order({ kind: 'start', authority, from, to, port, policies, digest });
    if (from === healthy) child.suspend();
    children.push(child);
  }
}

/** Creates a policy in `monitor` mode, with the rules that the agents report. */
export async function createPolicy(
  client: ApiClient,
  { namespace, name }: { readonly namespace: string; readonly name: string },
  spec: object = {},
): Promise<void> {
  await client.request({
    method: 'POST',
    path: collectionPath(WORKLOAD_POLICIES, namespace),
    body: {
      apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
      kind: 'WorkloadPolicy',
      metadata: { name },
      spec: { mode: 'monitor', rulesByContainer: { app: { executables: { allowed: ['/app'] } } }, ...spec },
    },
  });
}

/** Only root can. */
export function raisePriority(pid: number): void {
  if (process.getuid?.() === 0) setPriority(pid, -10);
}

export function policyName(index: number): string {
  return `policy-${index}`;
}

async function setMode(client: ApiClient, index: number, mode: PolicyMode): Promise<void> {
  await client.request({
    method: 'PATCH',
    path: objectPath({ resource: WORKLOAD_POLICIES, namespace: NAMESPACE, name: policyName(index) }),
    patchType: 'application/merge-patch+json',
    body: { spec: { mode } },
  });
}

/** Orders the agents that answer. Returns the sum of their counts. */
export async function orderAll(children: readonly AgentsProcess[], what: AgentsOrder): Promise<number> {
  const counts = await Promise.all(children.slice(0, PROCESSES).map((child) => child.order(what)));
  return counts.reduce((sum, count) => sum + count);
}

export async function eachAtOnce(count: number, work: (index: number) => Promise<void>): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: AT_ONCE }, worker));
}

export async function peakMib(pid: number): Promise<number> {
  const status = await readFile(`/proc/${pid}/status`, 'utf8');
  return Math.round(Number(/^VmHWM:\s+(\d+) kB$/m.exec(status)?.[1]) / 1_024);
}

export function seconds(sinceMs: number): number {
  return Math.round((performance.now() - sinceMs) / 10) / 100;
}
