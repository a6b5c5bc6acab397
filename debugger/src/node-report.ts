import type { AgentCache } from './agent-cache.ts';
import type { ClusterPod } from './cluster-pod.ts';
import { compareBindings } from './compare-bindings.ts';
import { comparePods, isCompared } from './compare-pods.ts';
import { type Difference, differenceKey } from './difference.ts';

/** The result of comparing one node. `excluded` means that the node cannot have an agent, which is not a fault. */
export type NodeState = 'aligned' | 'differences' | 'excluded' | 'no-agent-cache' | 'unexpected-agent-cache';

/** The result of the comparison for one node. */
export interface NodeReport {
  readonly node: string;
  readonly state: NodeState;
  /** The reason why the node was not compared: it is excluded, or its agent could not be read. */
  readonly reason?: string;
  readonly differences: readonly Difference[];
  readonly remarks: readonly Difference[];
  /** Everything that the agent reported. It is included only if the comparison found a fault. */
  readonly cache?: AgentCache;
}

/** The state that an agent reported, or the reason why it could not be read. */
export type AgentResponse = { readonly cache: AgentCache } | { readonly reason: string };

/** The results of the comparison for all nodes that have pods. */
export interface ClusterReport {
  readonly time: string;
  readonly nodes: number;
  readonly agentCaches: number;
  /** The result for each node, sorted by the node's name. */
  readonly reports: readonly NodeReport[];
}

/** Compares a node's pods in the API server with its agent's `answer`, which is undefined if the node has no agent. */
export function compareNode(
  node: string,
  pods: readonly ClusterPod[],
  answer: AgentResponse | undefined,
): NodeReport {
  if (answer === undefined || 'reason' in answer) {
    const { reason = 'no agent runs on the node' } = answer ?? {};
    return { node, state: 'no-agent-cache', reason, differences: [], remarks: [] };
  }
  const { cache } = answer;
  const compared = comparePods(pods, cache.pods);
  const { remarks } = compared;
  const running = pods
    .flatMap(({ containers }) => containers)
    .filter(({ isRunning }) => isRunning)
    .map(({ id }) => id);
  const inKernel: readonly Difference[] =
    typeof cache.bindings === 'string'
      ? [{ kind: 'kernel-untold', agent: cache.bindings }]
      : compareBindings(cache.pods, cache.bindings, new Set(running));
  const differences = [...compared.differences, ...inKernel];
  if (!pods.some(isCompared) && cache.pods.length > 0)
    return { node, state: 'unexpected-agent-cache', differences, remarks, cache };
  return differences.length === 0
    ? { node, state: 'aligned', differences, remarks }
    : { node, state: 'differences', differences, remarks, cache };
}

/** Returns whether every node either matches the API server or cannot have an agent. */
export function isAligned({ reports }: ClusterReport): boolean {
  return reports.every(({ state }) => state === 'aligned' || state === 'excluded');
}

/**
 * Returns the later of two reports, without the differences that the earlier report did not have. Such differences can
 * be transient: the API server and the agents are read one after the other, and a container can start or end in
 * between. A node keeps all its differences if the earlier run did not compare that node, or if its state is now
 * `unexpected-agent-cache`.
 */
export function persistentReport(earlier: ClusterReport, later: ClusterReport): ClusterReport {
  const before = new Map(earlier.reports.map((report) => [report.node, report]));
  return {
    ...later,
    reports: later.reports.map((report) => {
      const { state, node } = report;
      const known = before.get(node);
      if (state !== 'differences' || known === undefined) return report;
      if (known.state === 'no-agent-cache' || known.state === 'excluded') return report;
      const keys = new Set(known.differences.map(differenceKey));
      const differences = report.differences.filter((difference) => keys.has(differenceKey(difference)));
      if (differences.length > 0) return { ...report, differences };
      return { node, state: 'aligned', differences, remarks: report.remarks };
    }),
  };
}
