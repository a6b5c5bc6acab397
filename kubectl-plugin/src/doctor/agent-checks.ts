import { explainSkipCause, parseSkipCause } from '@runtime-enforcer/api/status/nodes/skip-cause';
import {
  type ContainerRuntime,
  hasNriByDefault,
  hasValidator,
  nriSetting,
  parseNodeRuntime,
} from '@runtime-enforcer/api/platform/container-runtime';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { type Command, grep, kubectl } from '../base/command.ts';
import { isAwaitingKubelet, isReady, isTerminating, nodeOf } from '../cluster/components.ts';
import { isFinished, type Node, type Pod } from '../base/kube-types.ts';
import { counted } from '../output/named.ts';
import {
  aboutNode,
  type Cause,
  type ClusterFacts,
  type Finding,
  findNode,
  itemsOf,
  type Known,
  type Problem,
  targetOf,
} from './facts.ts';
import { findPullFailures } from './image-checks.ts';
import { checkExpiry } from './installation-checks.ts';
import { describePodState, intendedNodeOf, isUnreachable, toInspectCommand } from './stalled-pods.ts';
import { withChartRepair } from './chart-repair.ts';
import { checkAgentSelector } from './agent-selector.ts';
import { checkStandby, describeBarredAgent } from './handover.ts';
import { checkNodePressure, isRejectedForPressure } from './node-pressure.ts';
import { checkRefusedAgents, missingDriverCause } from './platform-checks.ts';
import { hasWorkingAgent, isInRollout, isJoining, isLeaving, servedNodes, standingsOf } from './progress.ts';
import { findReportedPod } from './reported-pods.ts';

const AGENT_ERROR = { check: 'agents', severity: 'error' } as const;
/** The states of the gate that do not end by themselves while an agent works, and that no user has asked for. */
const GATE_FAULTS: ReadonlyMap<string, string> = new Map([
  ['no-list', "the gate cannot read its list in the node's directory /var/lib/runtime-enforcer/gate"],
  ['cannot-mark', "the node's directory /run is full"],
]);

/**
 * Reports nodes that should have a ready agent but have none. The check makes allowances for a rollout of the agent,
 * and for nodes that are joining or leaving.
 */
export function checkAgents(facts: ClusterFacts): readonly Finding[] {
  const { agents, nodes } = facts;
  if (!agents.ok) return [];
  const ofDaemonSet = [...checkRefusedAgents(facts), ...checkAgentSelector(facts)];
  if (agents.value.length === 0 && ofDaemonSet.length === 0)
    return [
      {
        ...AGENT_ERROR,
        subject: 'agent',
        ...withChartRepair(
          facts,
          'The cluster has no agent pods, so no policy is enforced in new containers.',
        ),
      },
    ];
  const unreachable = itemsOf(nodes)
    .filter(isUnreachable)
    .map(({ metadata }) => metadata.name)
    .filter((name) => !isLeaving(name, facts) && !isJoining(name, facts));
  const standings = standingsOf(facts);
  const served = servedNodes(facts);
  const unready = findUnreadyAgents(facts, unreachable);
  const findings: Finding[] = [
    ...ofDaemonSet,
    ...reportUnreachableNodes(unreachable),
    ...checkNodePressure(facts),
    ...unready.map((agent) => ({
      ...AGENT_ERROR,
      subject: { kind: 'agent' as const, pod: objectKey(agent), node: intendedNodeOf(agent) },
      ...(standings.get(agent) === 'barred'
        ? describeBarredAgent(agent)
        : findCause(agent, facts, served?.has(intendedNodeOf(agent)) === true)),
    })),
    ...checkStandby(facts, new Set([...unreachable, ...unready.map(intendedNodeOf)])),
  ];
  // If the DaemonSet cannot create its pods, or selects the wrong nodes, `doctor` already reports that error. Do not
  // also report each node that lacks an agent.
  if (ofDaemonSet.length > 0) return findings;
  const covered = new Set([...agents.value.map(intendedNodeOf), ...unreachable]);
  for (const node of itemsOf(nodes)) {
    const { name } = node.metadata;
    if (covered.has(name) || isLeaving(name, facts) || isJoining(name, facts)) continue;
    findings.push({
      ...AGENT_ERROR,
      subject: aboutNode(name),
      ...withChartRepair(
        facts,
        'The node has no agent, so no policy is enforced on it. The node may have a taint that the agent does not tolerate.',
        {
          option: '--set-json',
          text: 'agent.tolerations=[{"operator":"Exists"}]',
        },
      ),
    });
  }
  return findings;
}

/** Returns the agents that are not ready, unless that is normal for the moment, or another finding explains it. */
function findUnreadyAgents(facts: ClusterFacts, unreachable: readonly string[]): Pod[] {
  const standings = standingsOf(facts);
  const agents = itemsOf(facts.agents);
  const withEndedPod = new Set(agents.filter(isFinished).map(nodeOf));
  const isReportedElsewhere = (pod: Pod): boolean =>
    unreachable.includes(intendedNodeOf(pod)) ||
    isRejectedForPressure(pod, facts) ||
    // `checkImages` reports an image that cannot be pulled.
    (pod.status?.phase === 'Pending' && findPullFailures(pod).length > 0) ||
    // The status of the ended pod gives the cause, and its successor has no status of its own yet.
    (isAwaitingKubelet(pod) && describePodState(pod) === 'Pending' && withEndedPod.has(intendedNodeOf(pod)));
  const isExpected = (agent: Pod): boolean =>
    isLeaving(nodeOf(agent), facts) ||
    (isInRollout(agent, facts) && (isJoining(nodeOf(agent), facts) || !missingDriverCause(facts, agent)));
  const isWorking = hasWorkingAgent(facts);
  return agents
    .filter((agent) => !isReady(agent) && !isReportedElsewhere(agent))
    .filter(
      (agent) =>
        !isWorking || !isExpected(agent) || (standings.get(agent) === 'barred' && !isTerminating(agent)),
    );
}

/** Says why an agent is not ready. */
export function findCause(agent: Pod, facts: ClusterFacts, isNodeServed: boolean): Cause {
  const samples = samplesOf(agent, facts);
  return (
    missingDriverCause(facts, agent) ??
    whyNotReady(agent, samples, facts) ??
    describeUnreadyAgent(agent, facts, isNodeServed)
  );
}

function reportUnreachableNodes(names: readonly string[]): Finding[] {
  const [first] = names;
  if (first === undefined) return [];
  const isOne = names.length === 1;
  const message =
    `${isOne ? 'The node is' : 'These nodes are'} unreachable. Policies cannot be confirmed on an unreachable node, so commands that wait for its pods fail, ` +
    'and their workloads do not become ready for protect mode. Start the node again. ' +
    'If the node will stay switched off, delete its Node object, which also removes its pods. To see when the node last reported:';
  const subject = isOne ? aboutNode(first) : `${names.length} nodes (${names.join(', ')})`;
  return [
    {
      check: 'agents',
      severity: 'error',
      subject,
      message,
      repair: kubectl`describe node ${first}`,
    },
  ];
}

function describeUnreadyAgent(agent: Pod, facts: ClusterFacts, isNodeServed: boolean): Cause {
  const state = describePodState(agent);
  const repair = toInspectCommand(agent, facts);
  const consequence = isNodeServed
    ? 'Another agent still serves the node.'
    : 'Until an agent is ready, new containers on the node have to wait, or may run unchecked.';
  if (!isFinished(agent))
    return {
      message: `The agent's pod is not ready (${state}). ${consequence}${nriAdvice(facts, agent)}`,
      repair,
    };
  const message =
    `The kubelet has rejected or ended the agent's pod (${state}). ${consequence} ` +
    "Remove the cause, and then delete this pod. Otherwise, if the chart's value agent.maxSurge is 0, Kubernetes can wait 15 minutes before it creates the next pod.";
  return { message, repair };
}

function whyNotReady(agent: Pod, samples: readonly Sample[], facts: ClusterFacts): Cause | undefined {
  const role = samples.find(({ name, value }) => name === 'role' && value === 1)?.labels.get('role');
  if (role === 'released') {
    const message =
      'No policy is enforced on the node, because somebody ran "agent release" there. To enforce the policies again:';
    return { message, repair: execIn(agent).with('resume') };
  }
  if (role === 'standby')
    return oversizedPods(
      samples,
      facts,
      'this agent cannot take the node over, and the rollout of the agent waits',
    );
  return role === 'owner' ? enforcementFailures(agent, samples, facts)[0] : undefined;
}

/**
 * Reads an agent's metrics, and returns the faults that keep the agent from enforcing policies. Examples are a detached
 * eBPF program, and a lost connection to the container runtime. The metrics show such a fault before the agent's
 * readiness probe fails.
 */
function enforcementFailures(agent: Pod, samples: readonly Sample[], facts: ClusterFacts): Cause[] {
  const { name, namespace = '' } = agent.metadata;
  const causes: Cause[] = [];
  if (valueOf(samples, 'attached') === 0) {
    const repair = kubectl`delete pod -n ${namespace} ${name}`;
    causes.push({
      message:
        "The agent's eBPF program was detached from the kernel, so no policy is enforced on the node. To attach the program again, replace the agent's pod:",
      repair,
    });
  }
  if (valueOf(samples, 'program_called') === 0) {
    const message =
      "The kernel does not call the agent's eBPF program, so no policy is enforced on the node. Set the sysctl kernel.ftrace_enabled=1 on the node, and then check the agent:";
    causes.push({ message, repair: execIn(agent).with('status') });
  }
  if (valueOf(samples, 'nri_connected') === 0) {
    const message = `The agent is not connected to the container runtime, so new containers have to wait, or run unchecked until the agent finds them.${nriAdvice(facts, agent)} To check the node:`;
    const consequence = 'each new container on the node runs unchecked for about a second';
    causes.push(
      oversizedPods(samples, facts, consequence) ?? { message, repair: execIn(agent).with('check') },
    );
  }
  return causes;
}

/**
 * Reports pods whose environment variables are so large that the runtime's list of containers exceeds the size limit of
 * an NRI message. The agent cannot register with the runtime while such pods exist.
 */
function oversizedPods(
  samples: readonly Sample[],
  facts: ClusterFacts,
  consequence: string,
): Cause | undefined {
  const count = valueOf(samples, 'oversized_pods') ?? 0;
  if (count === 0) return undefined;
  const largest = samples
    .filter(({ name }) => name === 'oversized_pod_environment_bytes')
    .toSorted((one, other) => other.value - one.value)
    .map(({ labels }) => findReportedPod(labels, facts));
  const names = largest.map(({ title }) => title);
  const rest =
    count > names.length ? [`${count - names.length} more, which doctor names once these are smaller`] : [];
  const [first] = largest.flatMap(({ pod }) => pod ?? []);
  return {
    message:
      'The container runtime cannot send its list of containers to the agent, because the environment variables of ' +
      `${counted(count, 'pod')} are too large (${[...names, ...rest].join(', ')}). ` +
      `Until you make these variables smaller, ${consequence}.`,
    repair: first && kubectl`describe pod ${first.name} -n ${first.namespace}`,
  };
}

function runtimeOf(node: Node | undefined): ContainerRuntime | undefined {
  return parseNodeRuntime(node?.status?.nodeInfo?.containerRuntimeVersion ?? '');
}

/**
 * Returns a sentence on how to enable NRI if the runtime on the agent's node disables it by default, and otherwise "".
 */
function nriAdvice(facts: ClusterFacts, agent: Pod): string {
  const runtime = runtimeOf(findNode(nodeOf(agent), facts));
  const setting = runtime && nriSetting(runtime);
  if (runtime === undefined || setting === undefined || hasNriByDefault(runtime) !== false) return '';
  return ` The agent needs NRI, which is off by default in this runtime: ${runtime.name} ${runtime.version ?? ''} needs ${setting.line} in ${setting.section} of its configuration.`;
}

function valueOf(samples: readonly Sample[], name: string): number | undefined {
  return samples.find((sample) => sample.name === name)?.value;
}

export function execIn({ metadata }: Pod): Command {
  return kubectl`exec -n ${metadata.namespace ?? ''} ${metadata.name} -- agent`;
}

/** Reports the problems that the metrics of ready agents show, such as a detached eBPF program. */
export function checkAgentMetrics(facts: ClusterFacts): readonly Finding[] {
  const check = 'agent-metrics';
  // An agent on standby does not serve its node, so its metrics say nothing about enforcement there.
  const standings = standingsOf(facts);
  const scraped = itemsOf(facts.agents)
    .filter((agent) => standings.get(agent) !== 'standby')
    .filter((agent) => isReady(agent) && facts.agentMetrics.has(objectKey(agent)))
    .filter((agent) => agent.metadata.deletionTimestamp === undefined && !isLeaving(nodeOf(agent), facts))
    .map((agent) => ({ agent, samples: parseMetrics(facts.agentMetrics.get(objectKey(agent))) }));
  const [first] = scraped;
  if (first !== undefined && !first.samples.ok && scraped.every(({ samples }) => !samples.ok)) {
    const message = `The plugin cannot read the metrics of any agent, so it cannot verify that policies are enforced (${first.samples.why}). To check that you may read the metrics:`;
    const repair = kubectl`auth can-i get pods --subresource=proxy -n ${first.agent.metadata.namespace ?? ''}`;
    return [{ check, severity: 'warning', subject: counted(scraped.length, 'agent'), message, repair }];
  }
  return scraped.flatMap(({ agent, samples }): readonly Finding[] => {
    const subject = { kind: 'agent', node: nodeOf(agent) } as const;
    if (!samples.ok)
      return [
        {
          check,
          severity: 'note',
          subject,
          message: `The plugin cannot read this agent's metrics, so it cannot verify that policies are enforced on the node (${samples.why}).`,
        },
      ];
    const failures = enforcementFailures(agent, samples.value, facts);
    const warnings = enforcementWarnings(agent, samples.value);
    const expiry = certificateProblem(samples.value, facts.nowMs);
    // `describe pod` is suggested for certificate problems, because the pod's volumes show where the certificate comes
    // from, and its Events show why it is missing.
    const repair = kubectl`describe pod -n ${agent.metadata.namespace ?? ''} ${agent.metadata.name}`;
    const findings = failures.map((cause): Finding => ({ check, severity: 'error', subject, ...cause }));
    if (expiry !== undefined) findings.push({ check: 'certificates', subject, ...expiry, repair });
    for (const cause of warnings) findings.push({ check, severity: 'warning', subject, ...cause });
    return findings;
  });
}

function enforcementWarnings(agent: Pod, samples: readonly Sample[]): readonly Cause[] {
  const causes: Cause[] = [];
  const warn = (message: string, repair = execIn(agent).with('check')) => causes.push({ message, repair });
  if (valueOf(samples, 'degraded') === 1) {
    const info = samples.find(({ name }) => name === 'attachment_info')?.labels;
    const how = info === undefined ? '' : ` (${info.get('kind') ?? ''} on ${info.get('kernel') ?? ''})`;
    const cause = parseSkipCause(info?.get('skip_cause'));
    const withoutProbes = cause === undefined ? '' : ` ${explainSkipCause(cause)}`;
    warn(
      `This kernel can skip the agent's check${how}, so a forbidden program may start. To prevent that, boot the node with the BPF LSM (lsm=...,integrity,bpf).${withoutProbes}`,
    );
  }
  const misses = valueOf(samples, 'recursion_misses_total') ?? 0;
  if (misses > 0)
    warn(
      `The kernel skipped the agent's eBPF program ${counted(misses, 'time')} (recursion_misses). Each time, a program may have started unchecked. To check the node:`,
    );
  const unchecked = valueOf(samples, 'containers_unchecked_total') ?? 0;
  if (unchecked > 0) {
    const message = `The container runtime started ${counted(unchecked, 'container')} that the agent had refused. No policy is enforced in such a container. To find the pods:`;
    warn(message, kubectl`get events -A --field-selector reason=ContainerUnchecked`);
  }
  const gate = samples.find(({ name }) => name === 'gate_state_info')?.labels.get('state') ?? '';
  const gateFault = GATE_FAULTS.get(gate);
  if (gateFault !== undefined && valueOf(samples, 'nri_connected') === 1)
    warn(
      `Protected containers would not wait for the agent if it failed now, because ${gateFault}. To read the gate's log:`,
      kubectl`logs ${targetOf(agent)} -c gate`,
    );
  if (valueOf(samples, 'export_misconfigured') === 1) {
    const { namespace = '', name } = agent.metadata;
    warn(
      "A setting or certificate of the OTLP export is invalid, so violations may not reach the collector. The agent's log says what to correct:",
      kubectl`logs -n ${namespace} ${name} | ${grep`invalid`}`,
    );
  }
  const override = overrideIn(samples);
  if (override !== undefined)
    warn(
      `Somebody ran "agent override", which sets all policies on the node to ${override}, so nothing is denied there. To end the override:`,
      execIn(agent).with('override', '--mode', 'clear'),
    );
  return causes;
}

function overrideIn(samples: readonly Sample[]): string | undefined {
  const override = samples.find(({ name }) => name === 'override_info')?.labels.get('override') ?? '';
  return override === '' || override === 'none' ? undefined : override;
}

/**
 * Returns whether the command `agent override` currently replaces the mode of all policies on a node. The answer is
 * read from the metrics of the agent that serves the node, and is false if there are no such metrics.
 */
export function showsOverride(facts: ClusterFacts, nodeName: string): boolean {
  return standingsOf(facts)
    .entries()
    .some(
      ([agent, standing]) =>
        standing === 'serving' &&
        nodeOf(agent) === nodeName &&
        overrideIn(samplesOf(agent, facts)) !== undefined,
    );
}

function certificateProblem(samples: readonly Sample[], nowMs: number): Problem | undefined {
  const endSeconds = valueOf(samples, 'certificate_end_timestamp_seconds');
  if (endSeconds === 0)
    return {
      severity: 'error',
      message: 'The agent has no usable certificate, so the controller cannot collect its violations.',
    };
  return endSeconds === undefined ? undefined : checkExpiry(endSeconds * 1_000, nowMs);
}

/**
 * Returns lines that describe the nodes' container runtimes: their version, their cgroup driver, and whether NRI is on.
 * Nodes with the same description share one line.
 */
export function runtimeLines(facts: ClusterFacts): readonly string[] {
  const agentOn = new Map<string, Pod>();
  for (const [agent, standing] of standingsOf(facts))
    if (standing === 'serving' || !agentOn.has(nodeOf(agent))) agentOn.set(nodeOf(agent), agent);
  const runtimes = itemsOf(facts.nodes).map((node) => {
    const agent = agentOn.get(node.metadata.name);
    const samples = agent ? samplesOf(agent, facts) : [];
    const labels = samples.find(({ name }) => name === 'container_runtime_info')?.labels;
    const runtime = runtimeOf(node);
    const known = (label: string): string => (labels?.get(label) ?? '') || 'not known';
    const identity =
      runtime === undefined ? 'not known' : `${runtime.name} ${runtime.version ?? '(version not known)'}`;
    // If the agent is connected to the runtime, NRI must be on. If the agent is not connected, NRI is not necessarily
    // off, because the connection can fail for other reasons.
    const nri = valueOf(samples, 'nri_connected') === 1 ? 'on' : 'not known';
    const validator = runtime !== undefined && hasValidator(runtime) === false ? 'none' : 'not known';
    const drivers = `OCI runtime ${known('oci_runtime')}, cgroup driver ${known('cgroup_driver')}`;
    return `${identity}, ${drivers}, NRI ${nri}, validator ${validator}`;
  });
  return [...Map.groupBy(runtimes, (text) => text)].map(
    ([text, alike]) => `Container runtime of ${counted(alike.length, 'node')}: ${text}`,
  );
}

/** A Prometheus sample. Its name omits the prefix `runtime_enforcer_`. */
interface Sample {
  readonly name: string;
  readonly labels: ReadonlyMap<string, string>;
  readonly value: number;
}

const LINE = /^runtime_enforcer_([\w:]*)(?:\{(.*)\})? (\S+)/;
const LABEL = /([a-zA-Z_]\w*)="((?:\\.|[^"\\])*)"/g;

/** Returns the metrics of an agent. The list is empty if they could not be read. */
export function samplesOf(agent: Pod, { agentMetrics }: ClusterFacts): readonly Sample[] {
  return itemsOf(parseMetrics(agentMetrics.get(objectKey(agent))));
}

function parseMetrics(metrics: Known<string> | undefined): Known<readonly Sample[]> {
  if (metrics?.ok === false) return metrics;
  const samples = (metrics?.value ?? '').split('\n').flatMap((line): readonly Sample[] => {
    const [, name, labelText = '', value = ''] = LINE.exec(line) ?? [];
    if (name === undefined) return [];
    const labels = [...labelText.matchAll(LABEL)].map(
      ([, key = '', quoted = '']) => [key, quoted.replaceAll(/\\(.)/g, '$1')] as const,
    );
    return [{ name, labels: new Map(labels), value: Number(value) }];
  });
  if (samples.length === 0) return { ok: false, why: 'the response contains no agent metrics' };
  return { ok: true, value: samples };
}
