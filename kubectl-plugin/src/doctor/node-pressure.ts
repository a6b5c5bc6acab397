// Reports nodes that are short of disk space or process IDs. The kubelet of such a node evicts pods, and rejects every
// new pod that has no critical priority, whatever the pod tolerates.
import { kubectl } from '../base/command.ts';
import { activeCondition, type Node, type Pod } from '../base/kube-types.ts';
import { componentSelector, isAwaitingKubelet } from '../cluster/components.ts';
import { aboutNode, type ClusterFacts, type Finding, findNode, itemsOf } from './facts.ts';
import { isLeaving, servedNodes } from './progress.ts';
import { intendedNodeOf, isUnreachable } from './stalled-pods.ts';

/** The priority of `system-cluster-critical`. The kubelet spares every pod that has at least this priority. */
const CRITICAL_PRIORITY = 2_000_000_000;

const PRESSURES = [
  { condition: 'DiskPressure', state: "The node's disk is full or nearly full", remedy: 'Free disk space' },
  { condition: 'PIDPressure', state: 'The node is short of process IDs', remedy: 'End some processes' },
] as const;

function findPressure(node: Node): (typeof PRESSURES)[number] | undefined {
  return PRESSURES.find(({ condition }) => activeCondition(node, condition) !== undefined);
}

function isCritical({ spec }: Pod): boolean {
  return (spec?.priority ?? 0) >= CRITICAL_PRIORITY;
}

/** Returns whether the kubelet has evicted or rejected an agent pod because of its node's shortage, or is about to. */
export function isRejectedForPressure(agent: Pod, facts: ClusterFacts): boolean {
  const isRejected = agent.status?.reason === 'Evicted' || (isAwaitingKubelet(agent) && !isCritical(agent));
  if (!isRejected) return false;
  const node = findNode(intendedNodeOf(agent), facts);
  return node !== undefined && findPressure(node) !== undefined;
}

/** Reports each node with a shortage: as an error if the kubelet rejects the agent's pods, and otherwise as a note. */
export function checkNodePressure(facts: ClusterFacts): readonly Finding[] {
  const served = servedNodes(facts);
  return itemsOf(facts.nodes).flatMap((node): readonly Finding[] => {
    const { name } = node.metadata;
    const pressure = findPressure(node);
    if (pressure === undefined || isUnreachable(node) || isLeaving(name, facts)) return [];
    const base = { check: 'agents', subject: aboutNode(name) };
    const state = `${pressure.state} (${pressure.condition})`;
    const agents = itemsOf(facts.agents).filter((agent) => intendedNodeOf(agent) === name);
    const rejected = agents.find((agent) => isRejectedForPressure(agent, facts));
    if (rejected === undefined) {
      const risk = agents.every(isCritical)
        ? ''
        : ' The kubelet can evict the agent too, because the agent has no critical priority class.';
      const message = `${state}, so the kubelet evicts pods.${risk} ${pressure.remedy} on the node.`;
      return [{ ...base, severity: 'note', message }];
    }
    const consequence = served?.has(name)
      ? 'The previous agent still serves the node.'
      : 'Until an agent is ready, containers that start on the node may run unchecked.';
    const message =
      `${state}, so the kubelet evicts or rejects the agent's pods. ${consequence} ` +
      "To prevent that in future, set the chart's value agent.priorityClassName to system-cluster-critical. " +
      `${pressure.remedy} on the node now, and then delete the evicted pods:`;
    const repair = kubectl`delete pods -n ${rejected.metadata.namespace ?? ''} -l ${componentSelector('agent')} --field-selector status.phase=Failed`;
    return [{ ...base, severity: 'error', message, repair }];
  });
}
