// This file reports the containers that run unchecked. It reads the agents' metrics instead of Events, because Events
// are rate-limited and expire, and an agent that is cut off from the API server cannot write them.

import { describeUncheckedCause } from '@runtime-enforcer/api/status/workloads/unchecked-cause';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { kubectl } from '../base/command.ts';
import { groupsOf } from '../base/groups.ts';
import type { Pod } from '../base/kube-types.ts';
import { isReady, nodeOf } from '../cluster/components.ts';
import { counted } from '../output/named.ts';
import { samplesOf } from './agent-checks.ts';
import { type ClusterFacts, type Finding, itemsOf, statusesOf, targetOf } from './facts.ts';
import { standingsOf } from './progress.ts';
import { findReportedPod } from './reported-pods.ts';
import { logsOf } from './stalled-pods.ts';

const CHECK = 'unchecked-containers';

interface Unchecked {
  /** The pod, as `namespace/name`. */
  readonly pod: string;
  readonly container: string;
  readonly cause: string;
  readonly agent: Pod;
}

type AgentEvidence = Pick<ClusterFacts, 'agents' | 'agentMetrics' | 'boundPods'>;

export function checkUncheckedContainers(facts: ClusterFacts): readonly Finding[] {
  // `checkPods` already reports some pods as not enforced. Collect their names, so that they are not reported twice.
  const named = new Set<string>();
  for (const { namespace, podName, enforcement, enforcementProblem } of itemsOf(facts.pods))
    if (enforcement.state === 'notEnforced' && enforcementProblem === undefined)
      named.add(`${namespace}/${podName}`);
  const reported = itemsOf(facts.agents)
    .flatMap((agent) => reportedBy(agent, facts))
    .filter(({ pod }) => !named.has(pod));
  const findings = groupsOf(reported, ({ cause }) => cause).map((group): Finding => {
    const [{ agent, cause }] = group;
    return {
      check: CHECK,
      severity: 'error',
      subject: subjectOf(group),
      message: `A policy is not enforced in ${nameContainers(group)}, because ${describeUncheckedCause(cause)}. The agent's log has the details:`,
      repair: logsOf(agent),
    };
  });
  const unseen = findStartedWithoutAgent(facts);
  const [first] = unseen;
  if (first === undefined) return findings;
  const protectedPods = new Set(
    itemsOf(facts.pods)
      .filter(({ mode }) => mode === 'protect' || mode === 'mixed')
      .map(({ namespace, podName }) => `${namespace}/${podName}`),
  );
  const severity = unseen.some(({ pod }) => protectedPods.has(pod)) ? 'error' : 'warning';
  const message =
    `The node's agent was not running at the start of ${nameContainers(unseen)}, so no policy is enforced there until the agent is back. ` +
    'To see why the agent is not running:';
  const repair = kubectl`describe pod ${targetOf(first.agent)}`;
  return [...findings, { check: CHECK, severity, subject: subjectOf(unseen), message, repair }];
}

function reportedBy(agent: Pod, facts: ClusterFacts): readonly Unchecked[] {
  return samplesOf(agent, facts)
    .filter(({ name }) => name === 'unchecked_container_info')
    .map(({ labels }) => ({
      pod: findReportedPod(labels, facts).title,
      container: labels.get('container') ?? '',
      cause: labels.get('cause') ?? '',
      agent,
    }));
}

/** Returns the running containers of bound pods that started after the agent of their node had failed. */
export function findStartedWithoutAgent(facts: AgentEvidence): readonly Omit<Unchecked, 'cause'>[] {
  const answers = (agent: Pod): boolean =>
    isReady(agent) || facts.agentMetrics.get(objectKey(agent))?.ok === true;
  const standings = standingsOf(facts);
  const agentsByNode = Map.groupBy(itemsOf(facts.agents), nodeOf);
  const found: Omit<Unchecked, 'cause'>[] = [];
  for (const pod of itemsOf(facts.boundPods)) {
    const ofNode = agentsByNode.get(nodeOf(pod)) ?? [];
    const agents = ofNode.filter((each) => standings.get(each) !== 'standby');
    const [agent] = agents;
    if (agent === undefined || agents.some(answers)) continue;
    // An agent on standby served the node while the new agent was starting, so only the new agent's exit counts.
    const hasStandby = agents.length < ofNode.length;
    const failedAtMs = Math.min(...agents.map(hasStandby ? exitedAtMs : unreadySinceMs));

    for (const { name, state } of statusesOf(pod)) {
      if (Date.parse(String(state?.running?.startedAt)) >= failedAtMs)
        found.push({ pod: objectKey(pod), container: name, agent });
    }
  }
  return found;
}

/**
 * Returns the time since which an agent pod has not been ready. A pod that the kubelet rejected has no conditions and
 * was never ready, so its creation time is used.
 */
function unreadySinceMs({ metadata, status }: Pod): number {
  const ready = status?.conditions?.find(({ type }) => type === 'Ready');
  return Date.parse(String(ready?.lastTransitionTime ?? metadata.creationTimestamp)) || Infinity;
}

/** Returns when an agent's container last exited, or Infinity if it never has. */
function exitedAtMs({ status }: Pod): number {
  const [container] = status?.containerStatuses ?? [];
  const exit = container?.state?.terminated ?? container?.lastState?.terminated;
  return Date.parse(String(exit?.finishedAt)) || Infinity;
}

function nameContainers(containers: readonly unknown[]): string {
  return containers.length === 1 ? 'this container' : 'these containers';
}

function subjectOf(containers: readonly Omit<Unchecked, 'cause'>[]): string {
  const names = containers.map(({ pod, container, agent }) => `${pod}/${container} on node ${nodeOf(agent)}`);
  const kind = containers.length === 1 ? 'container' : `${counted(containers.length, 'container')}:`;
  return `${kind} ${names.join(', ')}`;
}
