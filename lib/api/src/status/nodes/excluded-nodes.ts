// The excluded nodes in the status of a policy: nodes that run its pods and cannot have an agent. Users who may not list
// nodes learn of them only here.
//
// Plugins up to 0.3.0 take a pod for protected unless the status names its node as not ready, or counts more such nodes
// than it can name. So `nodesTransitioning` and `transitioningNodes` repeat the excluded nodes, without effect on the phase.

import { describeExclusion, type ExclusionReason } from './agent-placement.ts';
import { compareText } from '../../base/text-order.ts';
import { MAX_EXCLUDED_NODES, MAX_STATUS_NODES } from '../../resources/limits.ts';
import {
  reasonOf,
  type TransitioningNode,
  type WorkloadPolicyStatus,
} from '../../resources/workload-policy-status.ts';
import { MORE_NODES } from './node-status.ts';

/** Replaces the excluded nodes of a status whose other node fields are newly computed. */
export function withExcludedNodes(
  status: WorkloadPolicyStatus,
  excluded: ReadonlyMap<string, ExclusionReason>,
): WorkloadPolicyStatus {
  const { excludedNodes: _count, nodesExcluded: _names, ...others } = status;
  if (excluded.size === 0) return others;
  const sorted = [...excluded].sort(([one], [other]) => compareText(one, other));
  const named = sorted.slice(0, MAX_EXCLUDED_NODES);
  const nodesExcluded = Array.from(
    Map.groupBy(named, ([, reason]) => reason),
    ([reason, nodes]) => ({ reason, nodeNames: nodes.map(([name]) => name) }),
  );
  return { ...others, ...repeatAsTransitioning(status, named), excludedNodes: excluded.size, nodesExcluded };
}

function repeatAsTransitioning(
  status: WorkloadPolicyStatus,
  excluded: readonly (readonly [nodeName: string, reason: ExclusionReason])[],
): Pick<WorkloadPolicyStatus, 'nodesTransitioning' | 'transitioningNodes'> {
  const entries = status.nodesTransitioning.filter(({ nodeName }) => nodeName !== MORE_NODES);
  const room = MAX_STATUS_NODES - 1 - entries.length;
  for (const [nodeName, reason] of excluded.slice(0, room))
    entries.push({ nodeName, code: 'Transitioning', reason: 'Excluded', message: describeExclusion(reason) });
  entries.sort((one, other) => compareText(one.nodeName, other.nodeName));
  if (excluded.length <= room)
    return { nodesTransitioning: entries, transitioningNodes: status.transitioningNodes };
  return {
    nodesTransitioning: [...entries, { nodeName: MORE_NODES, code: 'Transitioning' }],
    transitioningNodes: Math.max(status.transitioningNodes, MAX_STATUS_NODES),
  };
}

/** The number of nodes that are changing, without the repeated excluded nodes. */
export function countTransitioning(status: WorkloadPolicyStatus): number {
  if (status.excludedNodes === undefined) return status.transitioningNodes;
  return status.totalNodes - status.successfulNodes - status.failedNodes;
}

/** The nodes that are changing, without the repeated excluded nodes. */
export function listTransitioning(status: WorkloadPolicyStatus): readonly TransitioningNode[] {
  const isTruncated = countTransitioning(status) >= MAX_STATUS_NODES;
  return status.nodesTransitioning.filter((each) =>
    each.nodeName === MORE_NODES ? isTruncated : reasonOf(each) !== 'Excluded',
  );
}

/** Why the status lists a node as excluded, if it does. */
export function listedExclusion(
  status: WorkloadPolicyStatus | undefined,
  nodeName: string,
): string | undefined {
  return status?.nodesExcluded?.find(({ nodeNames }) => nodeNames.includes(nodeName))?.reason;
}

/** Whether a node that the status does not name can be excluded too. */
export function omitsExcludedNodes(status: WorkloadPolicyStatus | undefined): boolean {
  return (status?.excludedNodes ?? 0) > MAX_EXCLUDED_NODES;
}
