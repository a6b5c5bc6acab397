// Reports a node selector that keeps the agents off their nodes. Administrators often stop a DaemonSet by adding a label
// that no node has to its selector. That does not end enforcement, because the eBPF program outlives the agent.
import { findPlatformExclusion } from '@runtime-enforcer/api/status/nodes/agent-placement';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { labelsOf, type Node, textsOf, type Workload } from '../base/kube-types.ts';
import { kubectlPrefix } from '../base/programs.ts';
import { shellWord } from '../output/shell-word.ts';
import { withChartRepair } from './chart-repair.ts';
import { readPlacement } from './excluded-nodes.ts';
import { type Cause, type ClusterFacts, type Finding, itemsOf, nameNodes, targetOf } from './facts.ts';
import { agentDaemonSets } from './platform-checks.ts';

type Label = readonly [key: string, value: string];

const CONSEQUENCE =
  'Containers that were already running there keep their rules, including the denials, and no change of a policy reaches them. New containers may run unchecked.';

/** Reports an agent DaemonSet whose node selector matches no node, or fewer nodes than the chart's values select. */
export function checkAgentSelector(facts: ClusterFacts): readonly Finding[] {
  return agentDaemonSets(facts).flatMap((daemonSet): readonly Finding[] => {
    const cause = findSelectorFault(daemonSet, facts);
    if (cause === undefined) return [];
    return [{ check: 'agents', severity: 'error', subject: `DaemonSet ${objectKey(daemonSet)}`, ...cause }];
  });
}

function findSelectorFault(daemonSet: Workload, facts: ClusterFacts): Cause | undefined {
  const nodes = (facts.allNodes ?? itemsOf(facts.nodes)).filter(
    (node) => findPlatformExclusion(labelsOf(node)) === undefined,
  );
  if (nodes.length === 0) return undefined;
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
    const patch = JSON.stringify({ spec: { template: { spec: { nodeSelector } } } });
    return {
      message: `${problem} ${CONSEQUENCE} To bring the agents back:`,
      repair: `${kubectlPrefix()} patch daemonset ${targetOf(daemonSet)} --type merge -p ${shellWord(patch)}`,
    };
  }
  if (unknown.length === 0) return undefined;
  const removed = JSON.stringify(Object.fromEntries(unknown.map(([key]) => [key, null])));
  return withChartRepair(facts, `${describeUnknown(unknown)} ${CONSEQUENCE}`, {
    option: '--set-json',
    text: `agent.nodeSelector=${removed}`,
  });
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
