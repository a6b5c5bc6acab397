// Reports what the gate does while a node has no agent: the pods that it keeps waiting, and the DaemonSets that it has
// let start after a reboot.
import { parseDuration } from '@runtime-enforcer/api/base/duration';
import {
  isUncheckedDaemonSetStart,
  STARTED_UNCHECKED_EVENT,
} from '@runtime-enforcer/api/resources/container-event';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { kubectl } from '../base/command.ts';
import { describeEnd, toTimestamp } from '../base/duration.ts';
import type { Pod } from '../base/kube-types.ts';
import { type Prose, prose } from '../base/prose.ts';
import { nodeOf } from '../cluster/components.ts';
import type { PodAndState } from '../model/pod-protection.ts';
import { counted } from '../output/named.ts';
import { execIn, findCause, samplesOf } from './agent-checks.ts';
import {
  aboutNode,
  type ClusterFacts,
  type Finding,
  flagOf,
  isAboutNode,
  itemsOf,
  statusesOf,
} from './facts.ts';
import { intendedNodeOf } from './stalled-pods.ts';
import { exemptNamespacesOf } from './startup-checks.ts';

const SHOWN_PODS = 3;
/** The two minutes of `STUCK_AFTER_S` in gate/src/opening.c, and the time until the kubelet's next attempt. */
const DAEMON_SET_WAIT_MS = 135_000;

/**
 * Returns the findings about the agents, with a single finding for each node on which pods wait for the agent. That
 * finding begins with the pods and the gate, and ends with the reason why the agent is missing.
 */
export function withWaitingPods(findings: readonly Finding[], facts: ClusterFacts): readonly Finding[] {
  const waiting = itemsOf(facts.pods).filter(({ gateRefusal }) => gateRefusal !== undefined);
  // If the agents cannot be listed, only the status of a pod says that it waits, and a tenant can forge that text.
  const byNode = Map.groupBy(facts.agents.ok ? waiting : [], ({ nodeName }) => nodeName);
  const merged = Array.from(byNode, ([node, pods]): Finding => {
    const agents = itemsOf(facts.agents).filter((each) => intendedNodeOf(each) === node);
    const [agent] = agents;
    const known = findings.find((finding) => isAboutNode(finding, node));
    const { message, repair } =
      known ?? (agent ? findCause(agent, facts, false) : { message: "The node has no agent's pod." });
    return {
      check: 'agents',
      severity: 'error',
      subject: known?.subject ?? aboutNode(node),
      message: prose`${describeWait(pods, agents, facts.nowMs)} ${message}`,
      repair,
    };
  });
  const isMerged = (finding: Finding): boolean => byNode.keys().some((node) => isAboutNode(finding, node));
  return [...findings.filter((finding) => !isMerged(finding)), ...merged];
}

function describeWait(pods: readonly PodAndState[], agents: readonly Pod[], nowMs: number): Prose {
  const wait = `The gate keeps ${counted(pods.length, 'protected pod')} waiting for the node's agent (${namePods(pods)}).`;
  // A container in the kubelet's back-off may have been refused in an earlier outage, so the latest time counts.
  const opensAtMs = Math.max(...pods.map(({ gateRefusal }) => gateRefusal?.opensAtMs ?? 0));
  const ofDaemonSets = pods.filter(({ workloadKind }) => workloadKind === 'DaemonSet');
  const passesAtMs = findDaemonSetPassMs(agents, opensAtMs);
  // The wait is about to end by itself, so do not suggest switching the node's checks off.
  if (ofDaemonSets.length > 0 && passesAtMs !== undefined && passesAtMs > nowMs) {
    const time = describeEnd(toTimestamp(new Date(passesAtMs)), nowMs);
    return prose`${wait} The agent's pod may itself be waiting for the pod of a DaemonSet (${namePods(ofDaemonSets)}), such as a network plugin. If the node has just rebooted, the gate lets DaemonSets start by ${time}, and the agent can then start too. Run doctor again after that time.`;
  }
  return prose`${wait} ${describeTimeLimit(opensAtMs, nowMs)} ${describeOpening(agents)}`;
}

function namePods(pods: readonly PodAndState[]): string {
  const names = pods.slice(0, SHOWN_PODS).map(({ namespace, podName }) => `${namespace}/${podName}`);
  if (pods.length > SHOWN_PODS) names.push('...');
  return names.join(', ');
}

/**
 * Returns the time by which the pods of DaemonSets start without an agent after a reboot. Returns undefined if they keep
 * waiting, because the gate has no time limit, or because a container of the agent's pod is running.
 */
function findDaemonSetPassMs(agents: readonly Pod[], opensAtMs: number): number | undefined {
  const hasStarted = agents.flatMap(statusesOf).some(({ state }) => state?.running !== undefined);
  const maxWaitMs = parseDuration(flagOf(agents[0], 'gate-max-wait') ?? '');
  if (hasStarted || opensAtMs === 0 || maxWaitMs === undefined || maxWaitMs <= DAEMON_SET_WAIT_MS)
    return undefined;
  const firstRefusalMs = opensAtMs - maxWaitMs;
  return firstRefusalMs + DAEMON_SET_WAIT_MS;
}

function describeTimeLimit(opensAtMs: number, nowMs: number): string {
  if (opensAtMs === 0)
    return "The gate names no time at which it opens. The chart's value agent.gate.maxWait sets that limit.";
  const time = describeEnd(toTimestamp(new Date(opensAtMs)), nowMs);
  return opensAtMs > nowMs
    ? `If no agent comes back, the gate opens at ${time} at the latest, and the pods then start unchecked.`
    : `Its time limit ended at ${time}, so the pods start unchecked when the kubelet next tries.`;
}

function describeOpening(agents: readonly Pod[]): Prose {
  const running = agents.find((agent) => runningSinceMs(agent) !== undefined);
  const action =
    running === undefined
      ? '"touch /run/runtime-enforcer/released" as root on the node'
      : prose`"${execIn(running).with('release')}"`;
  return prose`To open the gate now, run ${action}, which switches the agent's checks off there until you run "agent resume".`;
}

function runningSinceMs({ status }: Pod): number | undefined {
  const running = status?.containerStatuses?.find(({ name }) => name === 'agent')?.state?.running;
  return running && Date.parse(String(running.startedAt));
}

/** Names the DaemonSets whose pods the gate has let start unchecked, because the agent's pod could not start. */
export function checkPassedDaemonSets(facts: ClusterFacts): readonly Finding[] {
  const exempt = exemptNamespacesOf(facts);
  const passed = findPassedPods(facts);
  const pods = itemsOf(facts.pods).filter(
    ({ namespace, podName, workloadKind, mode }) =>
      workloadKind === 'DaemonSet' &&
      mode !== 'monitor' &&
      !exempt.includes(namespace) &&
      passed.has(`${namespace}/${podName}`),
  );
  const names = nameWorkloads(pods);
  if (names.length === 0) return [];
  const first = nameWorkloads(findFirstStarts(pods, facts));
  const likelyCause =
    first.length > 0 && first.length < names.length
      ? `The agent has most likely waited for ${first.join(' or ')}, whose pod started first. `
      : '';
  return [
    {
      check: 'gate',
      severity: 'warning',
      subject: `${names.length === 1 ? 'DaemonSet' : 'DaemonSets'} ${names.join(', ')}`,
      message:
        "After a reboot, the agent's pod did not start for two minutes, so the gate let the pods of DaemonSets start unchecked. " +
        likelyCause +
        "If the agent depends on a DaemonSet that is named here, such as a network plugin, add its namespace to the chart's value admission.exemptNamespaces. " +
        'Its pods then no longer wait for the agent, and cluster policies leave that namespace out. To see the starts of the last hour:',
      repair: kubectl`get events -A --field-selector reason=${STARTED_UNCHECKED_EVENT}`,
    },
  ];
}

function nameWorkloads(pods: readonly PodAndState[]): string[] {
  return [...new Set(pods.map(({ namespace, workloadName }) => `${namespace}/${workloadName}`))].toSorted();
}

/**
 * Returns the pods that started first on their nodes. Whatever the agent's pod has waited for, such as a network plugin,
 * the other pods normally need it too, and so start later.
 */
function findFirstStarts(pods: readonly PodAndState[], facts: ClusterFacts): PodAndState[] {
  const objects = new Map(itemsOf(facts.boundPods).map((pod) => [objectKey(pod), pod]));
  const startOf = ({ namespace, podName }: PodAndState): number => {
    const object = objects.get(`${namespace}/${podName}`);
    const starts = (object === undefined ? [] : statusesOf(object)).map(({ state }) =>
      Date.parse(String((state?.running ?? state?.terminated)?.startedAt)),
    );
    return Math.min(...starts.filter((ms) => !Number.isNaN(ms)));
  };
  return [...Map.groupBy(pods, ({ nodeName }) => nodeName).values()].flatMap((ofNode) => {
    const firstMs = Math.min(...ofNode.map(startOf));
    return ofNode.filter((pod) => startOf(pod) === firstMs);
  });
}

/**
 * Returns the pods that may have passed the gate as pods of a DaemonSet, each as `namespace/name`. Their Events expire
 * after an hour. But the agent's counter stays, and such a pod has then been running for longer than the agent.
 */
function findPassedPods(facts: ClusterFacts): ReadonlySet<string> {
  const passed = new Set<string>();
  for (const { reason = '', message = '', involvedObject } of facts.uncheckedStarts ?? []) {
    const { namespace = '', name = '' } = involvedObject;
    if (isUncheckedDaemonSetStart({ reason, message })) passed.add(`${namespace}/${name}`);
  }
  const hasCounted = (agent: Pod): boolean =>
    samplesOf(agent, facts).some(
      ({ name, labels, value }) =>
        name === 'gate_passed_containers_total' && labels.get('reason') === 'daemon-set' && value > 0,
    );
  const counting = itemsOf(facts.agents).filter(hasCounted);
  const agentStarts = new Map(counting.map((agent) => [nodeOf(agent), runningSinceMs(agent)]));
  for (const pod of itemsOf(facts.boundPods)) {
    const agentStartMs = agentStarts.get(nodeOf(pod)) ?? 0;
    const isEarlier = pod.status?.containerStatuses?.some(
      ({ state }) => Date.parse(String(state?.running?.startedAt)) <= agentStartMs,
    );
    if (isEarlier === true && pod.spec?.hostNetwork !== true) passed.add(objectKey(pod));
  }
  return passed;
}
