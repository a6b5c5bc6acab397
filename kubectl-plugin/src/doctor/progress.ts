// This file distinguishes changes that are still in progress from faults, so that `doctor` does not report a rollout or
// a new node that is progressing normally.
import { type AgentStanding, agentStandings, nodesWithServingAgent } from '../cluster/agent-standings.ts';
import { isReady, isTerminating, nodeOf } from '../cluster/components.ts';
import { isFinished, type Node, type Pod } from '../base/kube-types.ts';
import { type ClusterFacts, controllerFlag, findNode, itemsOf, statusesOf } from './facts.ts';

/** The time that a change of a policy may take to reach the nodes. */
export const CHANGE_GRACE_MS = 2 * 60_000;
/** The time that a node may take to join, pull the image and start its agent. */
const START_GRACE_MS = 5 * 60_000;
/** The time that a running new agent may take to take its node over and become ready. */
const HANDOVER_GRACE_MS = 60_000;
/**
 * The tolerance for treating two timestamps of a pod as the same moment. The kubelet sets a pod's start time and its
 * first Ready condition within this time of each other. So if Ready became false later than that, the pod must have
 * been ready before.
 */
const SAME_MOMENT_MS = 2_000;

const LEAVING_TAINT = /^(?:ToBeDeletedByClusterAutoscaler|karpenter\.sh\/disrupt(?:ed|ion))$/;
/**
 * Matches the taints that Kubernetes, cloud providers, Karpenter and network plugins put on a new node until it is set
 * up. The pattern also matches the other taints of Kubernetes and Karpenter, such as
 * `node.kubernetes.io/unschedulable`.
 */
const STARTUP_TAINT = /^(?:node\.(?:cloudprovider\.)?kubernetes\.io|karpenter\.sh)\/|agent-not-ready$/;

/** Returns whether a timestamp is less than `graceMs` old. A missing or invalid timestamp is not recent. */
export function isRecent(time: unknown, graceMs: number, { nowMs }: Pick<ClusterFacts, 'nowMs'>): boolean {
  return nowMs - Date.parse(String(time)) < graceMs;
}

/** Returns whether a node is being removed, or no longer exists. */
export function isLeaving(name: string, { nodes }: ClusterFacts): boolean {
  const node = findNode(name, { nodes });
  if (node === undefined) return nodes.ok && nodes.value.length > 0 && name !== '';
  const { taints = [] } = node.spec ?? {};
  return node.metadata.deletionTimestamp !== undefined || taints.some(({ key }) => LEAVING_TAINT.test(key));
}

/**
 * Returns whether a node is still joining the cluster, so that it is normal for it to have no agent yet. Such a node
 * was created recently, and has no taints except the controller's `--startup-taint` and those that {@link
 * STARTUP_TAINT} matches.
 */
export function isJoining(name: string, facts: ClusterFacts): boolean {
  const node = findNode(name, facts);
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

/** Returns whether an agent pod was just deleted, or is new and has neither been ready nor crashed yet. */
export function isInRollout(agent: Pod, facts: ClusterFacts): boolean {
  const { metadata, status } = agent;
  if (isRecent(metadata.deletionTimestamp, START_GRACE_MS, facts)) return true;
  if (isFinished(agent)) return false;
  const { conditions = [], startTime, phase } = status ?? {};
  const unreadySince = conditions.find(({ type }) => type === 'Ready')?.lastTransitionTime;
  const readyForMs = Date.parse(String(unreadySince)) - Date.parse(String(startTime));
  return (
    isRecent(metadata.creationTimestamp, START_GRACE_MS, facts) &&
    (phase === 'Pending' || readyForMs <= SAME_MOMENT_MS) &&
    statusesOf(agent).every(({ restartCount }) => restartCount === 0)
  );
}

/** Returns what each agent does for its node. */
export function standingsOf({
  agents,
  agentMetrics,
}: Pick<ClusterFacts, 'agents' | 'agentMetrics'>): ReadonlyMap<Pod, AgentStanding> {
  return agentStandings(itemsOf(agents), agentMetrics);
}

/**
 * Returns whether any agent is being deleted, or is ready and not known to be on standby. If there is no such agent,
 * `doctor` treats an unready agent as a broken installation rather than as a rollout. An agent on standby counts while
 * its node's new agent has only just started, because in a healthy rollout the agents of all nodes can be on
 * standby at the same time.
 */
export function hasWorkingAgent(facts: ClusterFacts): boolean {
  const hasJustStarted = ({ status }: Pod): boolean =>
    isRecent(status?.containerStatuses?.[0]?.state?.running?.startedAt, HANDOVER_GRACE_MS, facts);
  const changing = new Set(itemsOf(facts.agents).filter(hasJustStarted).map(nodeOf));
  return [...standingsOf(facts)].some(
    ([agent, standing]) =>
      (isReady(agent) && (standing !== 'standby' || changing.has(nodeOf(agent)))) || isTerminating(agent),
  );
}

/** Returns the names of the nodes that an agent serves, or undefined if the agents could not be listed. */
export function servedNodes({ agents, agentMetrics }: ClusterFacts): ReadonlySet<string> | undefined {
  return agents.ok ? nodesWithServingAgent(agents.value, agentMetrics) : undefined;
}
