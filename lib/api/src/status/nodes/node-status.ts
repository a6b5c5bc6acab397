// Turns what each agent reports about a policy into the state of that node, and all nodes into the fields of the
// status.
import type { PolicyMode } from '../../resources/container-rules.ts';
import { MAX_STATUS_NODES } from '../../resources/limits.ts';
import { statusMessage } from '../status-message.ts';
import type {
  NodeCode,
  NodeIssue,
  NodeReason,
  PolicyPhase,
  TransitioningNode,
  WorkloadPolicyStatus,
} from '../../resources/workload-policy-status.ts';

/** Marks a truncated list of nodes. */
export const MORE_NODES = '...';
const MORE_ISSUES_MESSAGE = 'Maximum number of nodes with issues reached';

/** What is known of one policy on one node. */
export type NodeFacts =
  /** The agent is missing, unavailable or not ready. `isOverdue`: that is no longer an ordinary restart. */
  | { readonly kind: 'unconfirmed'; readonly why: string; readonly isOverdue: boolean }
  /** `policy` is absent if the agent's complete listing does not contain it. */
  | { readonly kind: 'reported'; readonly node: NodeCondition; readonly policy?: PolicyFacts };

export interface NodeCondition {
  /** Whether execs are checked at all. */
  readonly attached: boolean;
  /** `none`, `monitor` or `off`. */
  readonly override: string;
}

export interface PolicyFacts {
  readonly state: 'ready' | 'error' | 'retained' | 'unknown';
  readonly mode: PolicyMode | 'unknown';
  readonly message: string;
  /** Digest of the allow-lists in the kernel; empty if not reported. */
  readonly digest: string;
}

export interface WantedPolicy {
  readonly mode: PolicyMode;
  readonly digest: string;
  /** The digest of the previous version, if that differs only in its exceptions. */
  readonly previousDigest?: string | undefined;
  /** Whether the policy, or one of its containers, is in protect mode. */
  readonly denies: boolean;
  /** Nodes may not have received it yet. */
  readonly isNew: boolean;
}

export interface NodeVerdict {
  readonly code: Exclude<NodeCode, ''>;
  readonly reason?: NodeReason;
  readonly message: string;
}

const NOT_LOADED = 'the policy is not loaded on the node';
const READY: NodeVerdict = { code: 'Ready', message: '' };
const PREVIOUS_EXCEPTIONS: NodeVerdict = {
  code: 'Transitioning',
  reason: 'PreviousExceptions',
  message: 'the node has the previous exceptions',
};
/** A lost node: Kubernetes cannot reach it, and is deleting all of the policy's pods there. It does not affect the phase. */
export const UNREACHABLE: NodeVerdict = {
  code: 'Transitioning',
  reason: 'Unreachable',
  message: 'the node is unreachable',
};

/**
 * Gives the cause to the verdict on an unreachable node that is not lost, for example because it has a pod of a DaemonSet.
 * The code stays, because such a node may still run its pods. The verdict gets the reason only once the node is `Missing`,
 * because a transitioning node with that reason counts as lost.
 */
export function withUnreachableCause({ code }: NodeVerdict): NodeVerdict {
  return code === 'Missing' ? { ...UNREACHABLE, code } : { code, message: UNREACHABLE.message };
}

const DETACHED: NodeVerdict = {
  code: 'Failed',
  reason: 'Detached',
  message: 'nothing is checked on the node: the agent is not attached to the kernel',
};
const OVERRIDE_OFF: NodeVerdict = {
  code: 'Failed',
  reason: 'OverrideOff',
  message: 'nothing is checked on the node: it was switched off with agent override',
};
const OVERRIDE_MONITOR: NodeVerdict = {
  code: 'Failed',
  reason: 'OverrideMonitor',
  message: 'nothing is denied on the node: it was set to monitor with agent override',
};

/** The state of one policy on one node. */
export function nodeVerdict(wanted: WantedPolicy, facts: NodeFacts): NodeVerdict {
  if (facts.kind === 'unconfirmed')
    return { code: facts.isOverdue ? 'Missing' : 'Transitioning', message: statusMessage(facts.why) };
  const { node, policy } = facts;
  if (!node.attached) return DETACHED;
  if (node.override === 'off') return OVERRIDE_OFF;
  if (node.override === 'monitor' && wanted.denies) return OVERRIDE_MONITOR;
  if (policy === undefined) {
    return { code: wanted.isNew ? 'Transitioning' : 'Missing', message: NOT_LOADED };
  }
  switch (policy.state) {
    case 'error':
      return { code: 'Failed', message: statusMessage(policy.message || 'policy is in error state') };
    case 'retained':
      return { code: 'Transitioning', message: 'the node has an earlier policy of this name' };
    case 'unknown':
      return {
        code: 'Missing',
        message: 'the agent reports an unknown state; check whether it is newer than the controller',
      };
    case 'ready':
      return readyVerdict(wanted, policy);
  }
}

function readyVerdict(wanted: WantedPolicy, policy: PolicyFacts): NodeVerdict {
  if (policy.mode !== wanted.mode) {
    return { code: 'Transitioning', message: `the node has the mode ${policy.mode}` };
  }
  if (policy.digest === '' || policy.digest === wanted.digest) return READY;
  if (policy.digest === wanted.previousDigest) return PREVIOUS_EXCEPTIONS;
  return { code: 'Transitioning', message: 'the node has other rules or another binding' };
}

/**
 * Whether the node's agent is ready, and only has yet to load this version. The messages of every release show that. A
 * reason would be in every status, and a controller of 0.2.0 discards a status that has one.
 */
export function isLoading({ code, message = NOT_LOADED }: Pick<NodeIssue, 'code' | 'message'>): boolean {
  return code === 'Transitioning' && (message === NOT_LOADED || message.startsWith('the node has '));
}

/** The number of lost nodes of a ready policy. They count as transitioning, and are the only ones that have not confirmed it. */
export function countLost(
  status: Pick<WorkloadPolicyStatus, 'phase' | 'totalNodes' | 'successfulNodes'>,
): number {
  return status.phase === 'Ready' ? status.totalNodes - status.successfulNodes : 0;
}

export interface NamedVerdict extends NodeVerdict {
  readonly nodeName: string;
}

/** The node fields of a policy's status. */
export type NodeStatus = Pick<
  WorkloadPolicyStatus,
  | 'totalNodes'
  | 'successfulNodes'
  | 'failedNodes'
  | 'transitioningNodes'
  | 'nodesWithIssues'
  | 'nodesTransitioning'
> & { readonly phase: PolicyPhase };

/**
 * Counts nodes, lists those that are not ready up to the limit, and keeps the time since which each has its code.
 * `readyNodes` counts further ready nodes without a verdict. `now` is RFC 3339.
 */
export function nodeStatus(
  verdicts: readonly NamedVerdict[],
  before: Pick<WorkloadPolicyStatus, 'nodesWithIssues' | 'nodesTransitioning'> | undefined,
  now: string,
  readyNodes = 0,
): NodeStatus {
  const totalNodes = verdicts.length + readyNodes;
  const transitioning = verdicts.filter(({ code }) => code === 'Transitioning');
  const failed = verdicts.filter(({ code }) => code === 'Failed' || code === 'Missing');
  const successfulNodes = totalNodes - transitioning.length - failed.length;
  const known = new Map<string, NodeIssue>(before?.nodesWithIssues);
  for (const { nodeName, ...issue } of before?.nodesTransitioning ?? []) known.set(nodeName, issue);
  const issueOf = ({ nodeName, ...verdict }: NamedVerdict): NodeIssue => {
    const last = known.get(nodeName);
    return { ...verdict, since: (last?.code === verdict.code ? last.since : undefined) ?? now };
  };

  const nodesWithIssues = new Map(shown(failed).map((each) => [each.nodeName, issueOf(each)]));
  if (failed.length >= MAX_STATUS_NODES) nodesWithIssues.set(MORE_NODES, moreIssues(known, now));
  const nodesTransitioning = shown(transitioning).map((each): TransitioningNode => ({
    nodeName: each.nodeName,
    ...issueOf(each),
  }));
  if (transitioning.length >= MAX_STATUS_NODES)
    nodesTransitioning.push({ nodeName: MORE_NODES, code: 'Transitioning' });
  return {
    totalNodes,
    successfulNodes,
    failedNodes: failed.length,
    transitioningNodes: transitioning.length,
    nodesWithIssues,
    nodesTransitioning,
    phase: phaseOf(successfulNodes, failed.length, transitioning),
  };
}

function moreIssues(known: ReadonlyMap<string, NodeIssue>, now: string): NodeIssue {
  const since = known.get(MORE_NODES)?.since ?? now;
  return { code: 'Failed', message: MORE_ISSUES_MESSAGE, since };
}

function shown(verdicts: readonly NamedVerdict[]): readonly NamedVerdict[] {
  return verdicts
    .toSorted((one, other) => (one.nodeName < other.nodeName ? -1 : 1))
    .slice(0, MAX_STATUS_NODES - 1);
}

/** A policy that no node has confirmed is not ready. */
function phaseOf(successful: number, failed: number, transitioning: readonly NodeVerdict[]): PolicyPhase {
  if (failed > 0) return 'Failed';
  const isChanging = transitioning.some(({ reason }) => reason !== UNREACHABLE.reason);
  return isChanging || successful === 0 ? 'Transitioning' : 'Ready';
}
