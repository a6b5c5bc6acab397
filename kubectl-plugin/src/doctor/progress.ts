// Separates changes in progress from faults. A rollout or a new node is reported only when it takes too long.
import { isReady, nodeOf } from '../cluster/components.ts';
import { isFinished, type Node, type Pod } from '../base/kube-types.ts';
import { type ClusterFacts, controllerFlag, itemsOf } from './facts.ts';

/** The time that a change of a policy may take to reach the nodes. */
export const CHANGE_GRACE_MS = 2 * 60_000;
/** The time that a node may take to join, pull the image and start its agent. */
const START_GRACE_MS = 5 * 60_000;
/** The kubelet stamps the start of a pod and its first conditions within this time. */
const SAME_MOMENT_MS = 2_000;

const LEAVING_TAINT = /^(?:ToBeDeletedByClusterAutoscaler|karpenter\.sh\/disrupt(?:ed|ion))$/;
/** Taints that Kubernetes, cloud providers, autoscalers and network plugins remove from a new node. */
const STARTUP_TAINT = /^(?:node\.(?:cloudprovider\.)?kubernetes\.io|karpenter\.sh)\/|agent-not-ready$/;

/** False for a time that is missing. */
export function isRecent(time: unknown, graceMs: number, { nowMs }: Pick<ClusterFacts, 'nowMs'>): boolean {
  return nowMs - Date.parse(String(time)) < graceMs;
}

/** Whether a node is being removed, or no longer exists. */
export function isLeaving(name: string, { nodes }: ClusterFacts): boolean {
  const node = findNode(name, nodes);
  if (node === undefined) return nodes.ok && nodes.value.length > 0 && name !== '';
  const { taints = [] } = node.spec ?? {};
  return node.metadata.deletionTimestamp !== undefined || taints.some(({ key }) => LEAVING_TAINT.test(key));
}

/** Whether a node is new, and no lasting taint can keep pods from it. */
export function isJoining(name: string, facts: ClusterFacts): boolean {
  const node = findNode(name, facts.nodes);
  const own = controllerFlag(facts, 'startup-taint');
  return (
    node !== undefined &&
    isNew(node, facts) &&
    (node.spec?.taints ?? []).every(({ key }) => key === own || STARTUP_TAINT.test(key))
  );
}

export function isNew({ metadata }: Node, facts: ClusterFacts): boolean {
  return isRecent(metadata.creationTimestamp, START_GRACE_MS, facts);
}

/** Whether an agent is being replaced, or is new and has neither been ready nor crashed. */
export function isInRollout(agent: Pod, facts: ClusterFacts): boolean {
  const { metadata, status } = agent;
  if (isRecent(metadata.deletionTimestamp, START_GRACE_MS, facts)) return true;
  if (isFinished(agent)) return false;
  const {
    containerStatuses = [],
    initContainerStatuses = [],
    conditions = [],
    startTime,
    phase,
  } = status ?? {};
  const unreadySince = conditions.find(({ type }) => type === 'Ready')?.lastTransitionTime;
  const readyForMs = Date.parse(String(unreadySince)) - Date.parse(String(startTime));
  return (
    isRecent(metadata.creationTimestamp, START_GRACE_MS, facts) &&
    (phase === 'Pending' || readyForMs <= SAME_MOMENT_MS) &&
    [...initContainerStatuses, ...containerStatuses].every(({ restartCount }) => restartCount === 0)
  );
}

/** Whether some agent works, or has until now. Otherwise the installation itself is at fault. */
export function hasWorkingAgent({ agents }: ClusterFacts): boolean {
  return itemsOf(agents).some((agent) => isReady(agent) || agent.metadata.deletionTimestamp !== undefined);
}

/** The nodes with a ready agent; undefined if agents cannot be listed. */
export function servedNodes({ agents }: ClusterFacts): ReadonlySet<string> | undefined {
  return agents.ok ? new Set(agents.value.filter(isReady).map(nodeOf)) : undefined;
}

function findNode(name: string, nodes: ClusterFacts['nodes']): Node | undefined {
  return itemsOf(nodes).find(({ metadata }) => metadata.name === name);
}
