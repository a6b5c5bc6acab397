// Reports a node selector or a node affinity that keeps the agents off their nodes. Administrators often stop a DaemonSet
// by requiring a label that no node has. That does not end enforcement, because the eBPF program outlives the agent.
import type { V1NodeSelector } from '@kubernetes/client-node';
import {
  type AgentPlacement,
  findExclusion,
  findPlatformExclusion,
  parseAgentPlacement,
} from '@runtime-enforcer/api/status/nodes/agent-placement';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { kubectl } from '../base/command.ts';
import { labelsOf, type Node, textsOf, type Workload } from '../base/kube-types.ts';
import { withChartRepair } from './chart-repair.ts';
import { readPlacement } from './excluded-nodes.ts';
import {
  type Cause,
  type ClusterFacts,
  controllerFlag,
  type Finding,
  itemsOf,
  nameNodes,
  targetOf,
} from './facts.ts';
import { agentDaemonSets } from './platform-checks.ts';

type Label = readonly [key: string, value: string];

const CONSEQUENCE =
  'Containers that were already running there keep their rules, including the denials, and no change of a policy reaches them. New containers may run unchecked.';

/** Reports an agent DaemonSet that selects no node, or fewer nodes than the chart's values select. */
export function checkAgentSelector(facts: ClusterFacts): readonly Finding[] {
  const nodes = (facts.allNodes ?? itemsOf(facts.nodes)).filter(
    (node) => findPlatformExclusion(labelsOf(node)) === undefined,
  );
  if (nodes.length === 0) return [];
  return agentDaemonSets(facts).flatMap((daemonSet) =>
    [findSelectorFault, findAffinityFault]
      .flatMap((findFault) => findFault(daemonSet, nodes, facts) ?? [])
      .map((cause): Finding => ({
        check: 'agents',
        severity: 'error',
        subject: `DaemonSet ${objectKey(daemonSet)}`,
        ...cause,
      })),
  );
}

function findSelectorFault(
  daemonSet: Workload,
  nodes: readonly Node[],
  facts: ClusterFacts,
): Cause | undefined {
  const selector = [...textsOf(daemonSet.spec?.template?.spec?.nodeSelector)];
  const unknown = selector.filter((label) => !nodes.some((node) => hasLabel(node, label)));
  const ofChart = readPlacement(facts)?.nodeSelector;
  // Without a controller, the chart's selector is not known. A label that no node has is then taken for a manual edit.
  const edited =
    ofChart === undefined ? unknown : selector.filter(([key, value]) => ofChart.get(key) !== value);
  const leftOut = itemsOf(facts.nodes).filter((node) => !edited.every((label) => hasLabel(node, label)));
  if (leftOut.length > 0) {
    const names = nameNodes(leftOut.map(({ metadata }) => metadata.name));
    const problem =
      unknown.length > 0
        ? describeUnknown(unknown)
        : `The DaemonSet's nodeSelector requires ${toText(edited)}, which is not in the chart's values, so no agent runs on ${names}.`;
    // `helm upgrade` cannot undo the edit: Helm 3 keeps the added label, and Helm 4 fails with a conflict.
    const nodeSelector = Object.fromEntries(edited.map(([key]) => [key, ofChart?.get(key) ?? null]));
    return withPatch(daemonSet, problem, { nodeSelector });
  }
  if (unknown.length === 0) return undefined;
  const removed = JSON.stringify(Object.fromEntries(unknown.map(([key]) => [key, null])));
  return withChartRepair(facts, `${describeUnknown(unknown)} ${CONSEQUENCE}`, {
    option: '--set-json',
    text: `agent.nodeSelector=${removed}`,
  });
}

function findAffinityFault(
  daemonSet: Workload,
  nodes: readonly Node[],
  facts: ClusterFacts,
): Cause | undefined {
  const affinity = readAffinity(daemonSet);
  if (affinity === undefined) return undefined;
  const matchesNone = !nodes.some((node) => selects(affinity, node));
  const noMatch = "The DaemonSet's node affinity matches no node, so no agent runs on any node.";
  const ofChart = readPlacement(facts);
  if (ofChart === undefined) {
    if (!matchesNone) return undefined;
    // Without a controller, the chart's affinity is not known. Only the DaemonSet's history can then restore it.
    return {
      message: `${noMatch} ${CONSEQUENCE} If the latest change of the DaemonSet set this affinity, undo that change:`,
      repair: kubectl`rollout undo daemonset ${targetOf(daemonSet)}`,
    };
  }
  const leftOut = nodes.filter((node) => selects(ofChart, node) && !selects(affinity, node));
  if (leftOut.length > 0) {
    const names = nameNodes(leftOut.map(({ metadata }) => metadata.name));
    const problem = matchesNone
      ? noMatch
      : `The DaemonSet's node affinity differs from the chart's values, so no agent runs on ${names}.`;
    // Restore the terms exactly as the chart wrote them, or the next upgrade with Helm 4 would fail with a conflict.
    const { nodeSelectorTerms } = JSON.parse(
      controllerFlag(facts, 'agent-placement') ?? '{}',
    ) as Partial<V1NodeSelector>;
    return withPatch(daemonSet, problem, {
      affinity: toAffinity(nodeSelectorTerms ? { nodeSelectorTerms } : null),
    });
  }
  if (!matchesNone) return undefined;
  return withChartRepair(facts, `${noMatch} ${CONSEQUENCE}`, {
    option: '--set-json',
    text: `agent.affinity=${JSON.stringify(toAffinity(null))}`,
  });
}

/** Returns the nodes that a DaemonSet's required node affinity selects, or undefined if the affinity cannot be read. */
function readAffinity({ spec }: Workload): AgentPlacement | undefined {
  const required =
    spec?.template?.spec?.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution;
  try {
    return parseAgentPlacement(JSON.stringify({ nodeSelectorTerms: required?.nodeSelectorTerms }));
  } catch {
    // `checkAgents` still reports the missing agents, though without this cause.
    return undefined;
  }
}

function toAffinity(required: object | null): object {
  return { nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: required } };
}

function selects(placement: AgentPlacement, node: Node): boolean {
  return findExclusion({ name: node.metadata.name, labels: labelsOf(node) }, placement) === undefined;
}

/** Adds the command that patches the DaemonSet's pod spec to the description of a problem. */
function withPatch(daemonSet: Workload, problem: string, spec: object): Cause {
  const patch = JSON.stringify({ spec: { template: { spec } } });
  return {
    message: `${problem} ${CONSEQUENCE} To bring the agents back:`,
    repair: kubectl`patch daemonset ${targetOf(daemonSet)} --type merge -p ${patch}`,
  };
}

function describeUnknown(labels: readonly Label[]): string {
  return `The DaemonSet's nodeSelector requires ${toText(labels)}, which no node has, so no agent runs on any node.`;
}

function hasLabel(node: Node, [key, value]: Label): boolean {
  return labelsOf(node).get(key) === value;
}

function toText(labels: readonly Label[]): string {
  return labels.map(([key, value]) => `${key}=${value}`).join(',');
}
