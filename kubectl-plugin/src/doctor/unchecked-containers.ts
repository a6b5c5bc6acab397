// Names the containers that run unchecked. It asks the agents and not the Events, which are rate-limited, expire, and
// cannot be written by an agent that is cut off from the API server.

import { describeUncheckedCause } from '@runtime-enforcer/api/status/workloads/unchecked-cause';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { groupsOf } from '../base/groups.ts';
import type { Pod } from '../base/kube-types.ts';
import { isReady, nodeOf } from '../cluster/components.ts';
import { counted, shortList } from '../output/named.ts';
import { parseMetrics } from './agent-checks.ts';
import { type ClusterFacts, type Finding, itemsOf, targetOf } from './facts.ts';
import { logsOf } from './installation-checks.ts';
import { kubectlPrefix } from '../base/programs.ts';

const CHECK = 'unchecked-containers';

interface Unchecked {
  /** `namespace/name` */
  readonly pod: string;
  readonly container: string;
  readonly cause: string;
  readonly agent: Pod;
}

export function checkUncheckedContainers(facts: ClusterFacts): readonly Finding[] {
  // The check `unbound-pods` names these.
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
      message: `${group.length === 1 ? 'it runs' : 'they run'} unchecked: ${describeUncheckedCause(cause)}`,
      repair: logsOf(agent),
    };
  });
  const unseen = findStartedWithoutAgent(facts);
  const [first] = unseen;
  if (first === undefined) return findings;
  const they = unseen.length === 1 ? 'it' : 'they';
  const message = `${they} started while the agent of the node was not running, and may run unchecked until the agent is back`;
  const repair = `${kubectlPrefix()} describe pod ${targetOf(first.agent)}`;
  return [...findings, { check: CHECK, severity: 'warning', subject: subjectOf(unseen), message, repair }];
}

function reportedBy(agent: Pod, { agentMetrics }: ClusterFacts): readonly Unchecked[] {
  return itemsOf(parseMetrics(agentMetrics.get(objectKey(agent))))
    .filter(({ name }) => name === 'unchecked_container_info')
    .map(({ labels }) => ({
      pod: `${labels.get('namespace') ?? ''}/${labels.get('pod') ?? ''}`,
      container: labels.get('container') ?? '',
      cause: labels.get('cause') ?? '',
      agent,
    }));
}

/** The running containers of bound pods that are younger than the failure of their node's agent. */
function findStartedWithoutAgent(facts: ClusterFacts): readonly Omit<Unchecked, 'cause'>[] {
  const answers = (agent: Pod): boolean =>
    isReady(agent) || facts.agentMetrics.get(objectKey(agent))?.ok === true;
  const agentsByNode = Map.groupBy(itemsOf(facts.agents), nodeOf);
  const found: Omit<Unchecked, 'cause'>[] = [];
  for (const pod of itemsOf(facts.boundPods)) {
    const agents = agentsByNode.get(nodeOf(pod)) ?? [];
    const [agent] = agents;
    if (agent === undefined || agents.some(answers)) continue;
    const ready = agent.status?.conditions?.find(({ type }) => type === 'Ready');
    const failedAtMs = Date.parse(String(ready?.lastTransitionTime));
    for (const { name, state } of pod.status?.containerStatuses ?? []) {
      if (Date.parse(String(state?.running?.startedAt)) >= failedAtMs)
        found.push({ pod: objectKey(pod), container: name, agent });
    }
  }
  return found;
}

function subjectOf(containers: readonly Omit<Unchecked, 'cause'>[]): string {
  const names = containers.map(({ pod, container, agent }) => `${pod}/${container} on node ${nodeOf(agent)}`);
  const kind = containers.length === 1 ? 'container' : `${counted(containers.length, 'container')}:`;
  return `${kind} ${shortList(names)}`;
}
