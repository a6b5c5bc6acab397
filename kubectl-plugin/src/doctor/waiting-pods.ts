// Reports what the gate does while a node has no agent: the pods that it keeps waiting, and the DaemonSets that it has
// let start after a reboot.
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
import { aboutNode, type ClusterFacts, type Finding, isAboutNode, itemsOf } from './facts.ts';
import { intendedNodeOf } from './stalled-pods.ts';
import { exemptNamespacesOf } from './startup-checks.ts';

const SHOWN_PODS = 3;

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
      message: prose`${describeWait(pods, facts.nowMs)} ${describeOpening(agents)} ${message}`,
      repair,
    };
  });
  const isMerged = (finding: Finding): boolean => byNode.keys().some((node) => isAboutNode(finding, node));
  return [...findings.filter((finding) => !isMerged(finding)), ...merged];
}

function describeWait(pods: readonly PodAndState[], nowMs: number): string {
  const names = pods.slice(0, SHOWN_PODS).map(({ namespace, podName }) => `${namespace}/${podName}`);
  if (pods.length > SHOWN_PODS) names.push('...');
  const wait = `The gate keeps ${counted(pods.length, 'protected pod')} waiting for the node's agent (${names.join(', ')}).`;
  // A container in the kubelet's back-off may have been refused in an earlier outage, so the latest time counts.
  const opensAtMs = Math.max(...pods.map(({ gateRefusal }) => gateRefusal?.opensAtMs ?? 0));
  if (opensAtMs === 0)
    return `${wait} The gate names no time at which it opens. The chart's value agent.gate.maxWait sets that limit.`;
  const time = describeEnd(toTimestamp(new Date(opensAtMs)), nowMs);
  return opensAtMs > nowMs
    ? `${wait} If no agent comes back, the gate opens at ${time} at the latest, and the pods then start unchecked.`
    : `${wait} Its time limit ended at ${time}, so the pods start unchecked when the kubelet next tries.`;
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
  const names = [...new Set(pods.map(({ namespace, workloadName }) => `${namespace}/${workloadName}`))];
  if (names.length === 0) return [];
  return [
    {
      check: 'gate',
      severity: 'warning',
      subject: `${names.length === 1 ? 'DaemonSet' : 'DaemonSets'} ${names.toSorted().join(', ')}`,
      message:
        "After a reboot, the agent's pod did not start for two minutes, so the gate let the pods of DaemonSets start unchecked. " +
        "If the agent depends on a DaemonSet that is named here, such as a network plugin, add its namespace to the chart's value admission.exemptNamespaces. " +
        'Its pods then no longer wait for the agent, and cluster policies leave that namespace out. To see the starts of the last hour:',
      repair: kubectl`get events -A --field-selector reason=${STARTED_UNCHECKED_EVENT}`,
    },
  ];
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
