import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { policyDigest } from '@runtime-enforcer/api/policy/policy-digest';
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
import { type AgentsOrder, boundPodOf } from './controller-agents.ts';
import { startCpuClock } from '../harness/host-agent/host-process.ts';
import type { Report } from './figure.ts';

export const NAMESPACE = 'shop';
export const PROCESSES = 4;
export const BUDGET_MS = 180_000;
const HANGING = 20;
const POLICIES = 1_000;
const AT_ONCE = 32;

/** The fields of a policy that the benchmark watches. */
export interface Seen {
  readonly mode: unknown;
  readonly successfulNodes: number;
  readonly violationCount: number;
  readonly paths: ReadonlySet<string>;
}

/** A controller beside a real API server and simulated agents, some of which hang. */
interface Fleet {
  readonly plane: ControlPlane;
  /** The processes of the agents. */
  readonly children: readonly ChildProcess[];
  readonly policies: { get(key: string): Seen | undefined };
  readonly controller: ControllerProcess;
  /** Starts another controller with this status interval. */
  readonly start: (interval: string) => Promise<ControllerProcess>;
  /** Whether every status counts all agents that answer as successful. */
  readonly settled: () => boolean;
}

/** Measures the first statuses of a thousand policies and a change of their mode, and then runs `action`. */
export async function withSettledFleet(
  agents: number,
  figure: Report,
  action?: (fleet: Fleet) => Promise<void>,
): Promise<void> {
  const plane = await startControlPlane();
  const children: ChildProcess[] = [];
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
    const start = async (intervalText: string): Promise<ControllerProcess> => {
      const started = await fixture?.start({
        args: [
          `--wp-status-reconciler-agent-grpc-port=${port}`,
          `--wp-status-reconciler-update-interval=${intervalText}`,
          '--log-level=error',
        ],
      });
      if (started === undefined) throw new Error('the controller fixture is missing');
      await started.ready();
      return started;
    };
    const settled = (nodes = agents - HANGING): boolean =>
      policies.size >= POLICIES &&
      [...policies.values()].every(({ successfulNodes }) => successfulNodes === nodes);

    printProgress('the controller reads all agents for the first time');
    const controller = await start('1s');
    const readStart = performance.now();
    await eventually('all statuses are written', () => (settled() ? true : undefined), BUDGET_MS);
    figure('first_settle_s', seconds(readStart), 's');

    printProgress('the mode of all policies changes');
    await eachAtOnce(POLICIES, async (index) => await setMode(plane.admin.client, index));
    await eventually('no node has the new mode', () => (settled(0) ? true : undefined), BUDGET_MS);
    const cpuClocks = {
      controller: startCpuClock([controller.pid]),
      agents: startCpuClock(children.flatMap(({ pid }) => pid ?? [])),
      bench: startCpuClock([process.pid]),
    };
    const changeStart = performance.now();
    await orderAll(children, { kind: 'mode', mode: 'protect' });
    await eventually('the new mode is in every status', () => (settled() ? true : undefined), BUDGET_MS);
    figure('status_settle_s', seconds(changeStart), 's');
    for (const [name, clock] of Object.entries(cpuClocks)) figure(`status_cpu_${name}_s`, clock(), 's');
    figure('rss_mib', await peakMib(controller.pid), 'MiB');

    await action?.({ plane, children, policies, controller, start, settled });
  } finally {
    await watch.stop();
    for (const child of children) child.kill('SIGKILL');
    await fixture?.stop();
    await plane.stop();
  }
}

async function prepare(
  plane: ControlPlane,
  agents: number,
  port: number,
  children: ChildProcess[],
): Promise<void> {
  const { client } = plane.admin;
  printProgress(`${POLICIES} policies, ${agents} agents`);
  await installCustomResources(client);
  await plane.serviceAccount(NAMESPACE, 'default');
  await plane.serviceAccount(CONTROLLER_NAMESPACE, 'default');
  const rulesByContainer = { app: { executables: { allowed: ['/app'] } } };
  await eachAtOnce(POLICIES, async (index) => {
    await client.request({
      method: 'POST',
      path: collectionPath(WORKLOAD_POLICIES, NAMESPACE),
      body: {
        apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
        kind: 'WorkloadPolicy',
        metadata: { name: policyName(index) },
        spec: { mode: 'monitor', rulesByContainer },
      },
    });
  });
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
    const child = fork(join(import.meta.dirname, 'controller-agents.ts'), { stdio: 'inherit' });
    const { authority } = plane.credentials;
    const policies = Array.from({ length: POLICIES }, (_, index) => `${NAMESPACE}/${policyName(index)}`);
    await order(child, { kind: 'start', authority, from, to, port, policies, digest });
    // These accept connections, and never answer.
    if (from === healthy) child.kill('SIGSTOP');
    children.push(child);
  }
}

export function policyName(index: number): string {
  return `policy-${index}`;
}

async function setMode(client: ApiClient, index: number): Promise<void> {
  await client.request({
    method: 'PATCH',
    path: objectPath({ resource: WORKLOAD_POLICIES, namespace: NAMESPACE, name: policyName(index) }),
    patchType: 'application/merge-patch+json',
    body: { spec: { mode: 'protect' } },
  });
}

export async function orderAll(children: readonly ChildProcess[], what: AgentsOrder): Promise<void> {
  await Promise.all(children.slice(0, PROCESSES).map(async (child) => await order(child, what)));
}

export async function order(child: ChildProcess, what: AgentsOrder): Promise<void> {
  const answered = once(child, 'message');
  child.send(what);
  const [answer] = (await answered) as [unknown];
  if (answer !== 'done') throw new Error(`agents, ${what.kind}: ${String(answer)}`);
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
