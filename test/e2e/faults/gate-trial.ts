// What the trials of the gate have in common: the events that leave a node without an agent, and the gate's files.

import { expect } from 'vitest';
import { eventually } from '../../harness/runner/eventually.ts';
import { buildRelease } from '../../harness/released/released-images.ts';
import type { UntaggedRelease } from '../../harness/released/releases.ts';
import type { FileCluster } from '../../harness/whole-cluster/file-cluster.ts';
import type { GuestNode } from '../../harness/whole-cluster/guest-node.ts';
import { AGENTS, helm, RELEASE, writeTestValues } from '../../harness/whole-cluster/installation.ts';
import { STARTS_MS } from '../../harness/whole-cluster/kubectl-user.ts';
import { onTakeover, restartRuntime } from '../../harness/whole-cluster/node-faults.ts';
import { note } from '../../harness/whole-cluster/notes.ts';
import { LABELLED, type Probe, type Probes } from '../../harness/whole-cluster/probe-pods.ts';
import { agentPids, waitForAgent } from '../../harness/whole-cluster/product-pods.ts';
import {
  PAUSE_SWITCH,
  PAUSED,
  pauseNewAgents,
  pauseProcesses,
  resumeProcesses,
  signalDuringStart,
} from '../../harness/whole-cluster/runc-hook.ts';

/** The tests' node has no collector. All values that concern the gate are the chart's defaults. */
export const VALUES = { telemetry: { collectorStrategy: 'none' } };
export const HOST_FILE = '/opt/nri/plugins/99-runtime-enforcer-gate';
/** Matches the command lines of the gate's processes in the agent's pod. */
export const POD_GATE = '^/opt/runtime-enforcer/gate';
/** The agent opens its gRPC port only after it has taken the node, and its probes have this port already. */
export const FAILING_AGENT = '--set-json=agent.args=["--grpc-port=8081"]';
const LIST = '/var/lib/runtime-enforcer/gate/list';

export interface Trial extends FileCluster {
  readonly probes: Probes;
  /** The directory of the installed chart. */
  readonly chart: string;
}

/** Something that leaves the node without an agent that answers, until {@link endEvent}. */
interface AgentOutage {
  readonly event: string;
  /** Is created during the outage. */
  readonly probe: Probe;
  readonly begin: (trial: Trial, agentPid: string, pod: string) => Promise<void>;
  /** Is needed in addition to resuming the paused processes. */
  readonly repair?: (trial: Trial) => Promise<void>;
}

/** Until the runtime has restarted, only the gate in the agent's pod runs. So the last two events must stay last. */
export const OUTAGES: readonly AgentOutage[] = [
  {
    event: 'the agent crashes',
    probe: { name: 'crash', kind: 'labelled', isOneOff: true },
    begin: killAgent,
  },
  {
    event: 'the agent hangs, and answers the creation of a container too late',
    probe: { name: 'hang', kind: 'namespacePolicy' },
    begin: ({ cluster }, pid) => pauseProcesses(cluster.node, [pid]),
  },
  {
    event: 'the agent answers the start of a container too late',
    probe: { name: 'late', kind: 'clusterPolicy' },
    begin: ({ cluster }, pid, pod) => signalDuringStart(cluster.node, { pod, pid, signal: 'STOP' }),
  },
  {
    event: 'the agent dies between the creation and the start of a container',
    probe: { name: 'between', kind: 'labelled' },
    async begin({ cluster }, pid, pod) {
      await pauseNewAgents(cluster.node);
      await signalDuringStart(cluster.node, { pod, pid, signal: 'KILL' });
    },
  },
  {
    event: "the agent's pod is deleted",
    probe: { name: 'deletion', kind: 'clusterPolicy', isOneOff: true },
    async begin({ cluster, operator }) {
      await pauseNewAgents(cluster.node);
      await operator.kubectl('delete pod -l app.kubernetes.io/component=agent');
    },
  },
  {
    event: 'the new agent of an upgrade exits, and the previous agent is slow to return',
    probe: { name: 'upgrade', kind: 'namespacePolicy', isOneOff: true },
    async begin({ cluster, chart }, pid) {
      const { node } = cluster;
      const exited = '/run/new-agent-exited';
      const pause = `touch ${PAUSE_SWITCH}; kill -s STOP ${pid}; echo ${pid} >> ${PAUSED}`;
      await onTakeover(node, `${pause}; while kill -0 $pid; do sleep 0.2; done; touch ${exited}`);
      await helm(cluster, 'upgrade', RELEASE, chart, '--reuse-values', FAILING_AGENT);
      await eventually('the new agent exits', () => node.read('rm', exited), STARTS_MS);
    },
    async repair({ cluster }) {
      await helm(cluster, 'rollback', RELEASE);
    },
  },
  {
    event: "the runtime restarts, and is faster than the agent's pod",
    probe: { name: 'runtime', kind: 'labelled' },
    async begin({ cluster: { node } }, pid) {
      const gates = (await node.run('pgrep', '-f', POD_GATE)).stdout.match(/\d+/g) ?? [];
      await pauseProcesses(node, [pid, ...gates]);
      await restartRuntime(node);
    },
  },
  {
    event: 'the node is reset',
    probe: { name: 'reset', kind: 'labelled', isOneOff: true },
    async begin({ cluster }) {
      await pauseNewAgents(cluster.node);
      await cluster.node.reboot();
    },
  },
];

/** Waits until the node has only one agent, whose pod is ready, and returns the ID of its process. */
export async function findAgent({ cluster, operator }: FileCluster): Promise<string> {
  await waitForAgent(operator);
  return await eventually(
    'one agent runs on the node, and is connected to the runtime',
    async () => {
      const pids = await agentPids(cluster);
      // After a reset or a pause, the pod's status can be out of date.
      const { text } = await operator.exec(`daemonset/${AGENTS}`, 'agent', 'status', '--json');
      return pids.length === 1 && /"nriConnected": ?true/.test(text) ? pids[0] : undefined;
    },
    STARTS_MS,
  );
}

/** Kills the agent, and keeps the next agent from working until {@link resumeProcesses}. */
export async function killAgent({ cluster }: FileCluster, pid: string): Promise<void> {
  await pauseNewAgents(cluster.node);
  await cluster.node.read('kill', '-s', 'KILL', pid);
}

/** Begins an outage, creates its probe, and returns what happens to the probe. */
export async function beginEvent(trial: Trial, { begin, probe }: AgentOutage): Promise<string> {
  await begin(trial, await findAgent(trial), probe.name);
  await trial.probes.create(probe);
  return await trial.probes.waitForRefusal(probe);
}

export async function endEvent(trial: Trial, { repair }: AgentOutage): Promise<void> {
  await resumeProcesses(trial.cluster.node);
  await repair?.(trial);
}

/** Waits until the gate's list protects these namespaces, and its file is on the host. */
export async function waitForGate(node: GuestNode, ...namespaces: readonly string[]): Promise<void> {
  for (const namespace of namespaces) {
    await eventually(`the gate's list protects ${namespace}`, () =>
      node.read('grep', ` ${namespace} .* wait$`, LIST),
    );
  }
  await eventually('the gate is installed on the host', () => node.read('test', '-x', HOST_FILE), STARTS_MS);
}

/**
 * Kills the agent, uninstalls the product while a protected container waits, and expects that container to start.
 * @param meanwhile is called as soon as `helm uninstall` has returned
 */
export async function expectUninstallationOpens(
  trial: Omit<Trial, 'chart'>,
  meanwhile?: () => Promise<void>,
): Promise<void> {
  const { cluster, probes } = trial;
  const probe: Probe = { name: 'during-uninstallation', kind: 'labelled' };
  const agent = await findAgent(trial);
  await waitForGate(cluster.node, LABELLED);
  await killAgent(trial, agent);
  await probes.create(probe);
  expect(await probes.waitForRefusal(probe)).toBe('waits');
  const began = performance.now();
  await helm(cluster, 'uninstall', RELEASE);
  await meanwhile?.();
  // The time that this waits is shorter than the default of agent.gate.maxWait, which would open the gate too.
  expect(await probes.waitForStart(probe)).toBe('ran');
  await note(
    `the container started ${Math.round((performance.now() - began) / 1_000)} s after helm uninstall`,
  );
}

/** Installs a release, and returns the directory of its chart. */
export async function installRelease({ cluster }: FileCluster, release: UntaggedRelease): Promise<string> {
  const { chart, images } = await buildRelease(release);
  const repositories = images.map(({ ref }) => {
    const [, repository = '', name = ''] = /^(.*\/(\w+)):[^:]+$/.exec(ref) ?? [];
    return `--set=${name}.image.repository=${repository}`;
  });
  const values = [`--values=${await writeTestValues(cluster, VALUES)}`, ...repositories];
  await helm(cluster, 'install', RELEASE, chart, '--create-namespace', ...values, '--wait', '--timeout=8m');
  return chart;
}
