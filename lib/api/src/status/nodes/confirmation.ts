// Decides whether the node of a pod is known to enforce the current version of the pod's policies. If that is not
// known, the functions return an `EnforcementProblem` that names the cause.
import { hasFallback } from '../../policy/container-coverage.ts';
import { describeExclusion, isPlatformExclusion } from './agent-placement.ts';
import { MAX_STATUS_NODES } from '../../resources/limits.ts';
import {
  type NodeIssue,
  reasonOf,
  type WorkloadPolicyStatus,
} from '../../resources/workload-policy-status.ts';
import { workloadOfProposal } from '../../resources/workload.ts';
import type { WorkloadPolicy } from '../../resources/workload-policy.ts';
import type { ExceptionSubject } from '../../policy/exceptions/exceptions.ts';
import { countTransitioning, listedExclusion, listLateNodes, omitsExcludedNodes } from './excluded-nodes.ts';
import { isUntouchedByEdit, isUntouchedOnLateNode } from './observed-rules.ts';
import { countLost, MORE_NODES, type StateOnNode, UNREACHABLE } from './node-status.ts';
import { predatesPodsOn } from './pod-nodes.ts';
import { isReadable, mayBindAnyPod } from '../../resources/policy-outline.ts';

/** What is known about the components that enforce the policies of a pod. */
export interface EnforcementFacts {
  /** The pod's node. It is undefined if there is no node to check, as for a pod template or an unscheduled pod. */
  readonly node: PodNode | undefined;
  /** The reason why none of the nodes that the pod selects can have an agent. Used only if the pod has no node. */
  readonly selectedExclusion?: string | undefined;
  /**
   * The containers whose enforcement is being checked. An edit that changes only exceptions for other containers does
   * not make these containers "not confirmed". If this list is omitted, every edit counts as not confirmed until the
   * node reports the new rules.
   */
  readonly subjects?: readonly ExceptionSubject[];
  /**
   * The policies of the namespace that no longer apply to the pod, but that its node may still enforce because it has
   * not confirmed their last edit. See {@link mayHaveApplied}.
   */
  readonly former?: readonly WorkloadPolicy[] | undefined;
  /** The reason why no policy's status can be up to date, for example that the controller is not running. */
  readonly outage?: string | undefined;
}

interface PodNode {
  readonly name: string;
  /** Whether the node has a ready agent. It is undefined if the user has no permission to list the agents' pods. */
  readonly hasReadyAgent: boolean | undefined;
  /** Whether the node has an agent that is not ready. Its kernel may then still enforce a deleted policy. */
  readonly isAgentDown?: boolean | undefined;
  /**
   * The reason why the node cannot have an agent, such as `Windows`. Only code that watches the Node objects sets this
   * field. If the field is not set, the reason is taken from the statuses of the policies.
   */
  readonly exclusion?: string | undefined;
  /**
   * Returns the state of a policy on this node, as the node's agent reports it. Only code that is connected to the
   * agents sets this function. If it is not set, the state is taken from the policy's status.
   */
  readonly verdictOf?: (policy: WorkloadPolicy) => StateOnNode;
}

/** The kinds of problems, in order of precedence. If several policies have a problem, the earliest kind is shown. */
const PROBLEM_KINDS = [
  'unsupported',
  'deselected',
  'overrideOff',
  'overrideMonitor',
  'failed',
  'notConfirmed',
] as const;

/**
 * A reason why a node's kernel may treat an exec differently than the policies say. The kinds are:
 * - `unsupported`: no agent can run on the node's platform. The plugin's check of readiness also uses this kind for a
 *   container that the agent refused or may be unable to check.
 * - `deselected`: the agents' DaemonSet does not select the node. The kernel keeps what an earlier agent loaded.
 * - `overrideOff`, `overrideMonitor`: `agent override` has switched the node off, or to monitor mode.
 * - `failed`: the node reports a failure, for example that it cannot load a policy.
 * - `notConfirmed`: the kernel enforces the rules that it last loaded, which may not be the current ones.
 */
export interface EnforcementProblem {
  readonly kind: (typeof PROBLEM_KINDS)[number];
  readonly note: string;
  /** Set if the cause is an unreachable node. The problem then lasts until that node returns or is deleted. */
  readonly isUnreachable?: true;
}

/**
 * Returns the reason why the pod's node may not enforce the given policies, or undefined if the node has confirmed
 * their current versions. If the pod has no node, the states of the nodes are ignored. Check this before calling a pod
 * protected, or an exec denied.
 */
export function findEnforcementProblem(
  facts: EnforcementFacts,
  policies: readonly WorkloadPolicy[],
): EnforcementProblem | undefined {
  return findReportedProblem(facts, policies) ?? findNewNodeProblem(facts.node, policies);
}

/**
 * Returns a problem if nothing shows that the pod's node has an agent at all. That is the case if every policy's status
 * has `podNodes` without this node, and the user has no permission to list the agents' pods.
 */
function findNewNodeProblem(
  node: PodNode | undefined,
  policies: readonly WorkloadPolicy[],
): EnforcementProblem | undefined {
  if (node === undefined || node.hasReadyAgent !== undefined || policies.length === 0) return undefined;
  const isNew = policies.every(({ status }) => predatesPodsOn(status, node.name));
  return isNew ? notConfirmed("the policy's status does not include the node yet") : undefined;
}

function findReportedProblem(
  facts: EnforcementFacts,
  policies: readonly WorkloadPolicy[],
): EnforcementProblem | undefined {
  const { node, outage, subjects = [] } = facts;
  if (outage !== undefined) return notConfirmed(outage);
  const excluded = findExclusionProblem(facts, policies);
  if (excluded !== undefined) return excluded;
  if (node !== undefined && node.hasReadyAgent !== true && isListedAsUnreachable(node.name, policies))
    return { ...notConfirmed(UNREACHABLE.message), isUnreachable: true };
  if (node?.hasReadyAgent === false) {
    // A status has room for only a limited number of nodes. If a list is truncated and names only unreachable nodes,
    // this node is probably unreachable too, so report that as the cause.
    const cause = policies
      .map(({ status }) => findTruncationProblem(status))
      .find((each) => each?.isUnreachable);
    return cause ?? notConfirmed('no agent is ready on the node');
  }
  const problems = policies.flatMap((policy) => {
    const problem = findPolicyProblem(policy, node, subjects);
    if (problem === undefined) return [];
    const isOwn = policies.length > 1 && !problem.kind.startsWith('override');
    return [isOwn ? { ...problem, note: `policy ${policy.metadata.name}: ${problem.note}` } : problem];
  });
  return problems.sort(
    (one, other) => PROBLEM_KINDS.indexOf(one.kind) - PROBLEM_KINDS.indexOf(other.kind),
  )[0];
}

/**
 * Returns a problem if the pod's node cannot have an agent, for example because it is a Windows node.
 * @param policies the policies whose statuses are searched for the node. They need not apply to this pod, because any
 * policy with a pod on that node can list the node.
 */
export function findExclusionProblem(
  { node, outage, selectedExclusion }: EnforcementFacts,
  policies: readonly WorkloadPolicy[],
): EnforcementProblem | undefined {
  if (node === undefined) {
    if (selectedExclusion === undefined) return undefined;
    return { kind: 'unsupported', note: describeExclusion(selectedExclusion) };
  }
  // A status may still say that the node cannot have an agent. That is outdated if the node has a ready agent by now,
  // and cannot be relied on while the controller is down.
  if (outage !== undefined || node.hasReadyAgent === true) return undefined;
  const reason =
    node.exclusion ?? policies.map(({ status }) => listedExclusion(status, node.name)).find(Boolean);
  if (reason === undefined) return undefined;
  return {
    kind: isPlatformExclusion(reason) ? 'unsupported' : 'deselected',
    note: describeExclusion(reason),
  };
}

/**
 * Returns a problem if the pod's node may still deny execs under a policy that no longer applies to the pod. That
 * happens if the node's agent is down, or has not confirmed the last edit of such a policy.
 */
export function findFormerProblem(facts: EnforcementFacts): EnforcementProblem | undefined {
  if (facts.node === undefined) return undefined;
  if (facts.node.isAgentDown === true) return findEnforcementProblem(facts, []);
  return (facts.former ?? []).flatMap((policy) => {
    const { kind, note } = findReportedProblem(facts, [policy]) ?? {};
    return kind === 'notConfirmed' ? [notConfirmed(`policy ${policy.metadata.name}: ${note}`)] : [];
  })[0];
}

/**
 * Whether some node may still enforce this policy for all pods of the namespace, even if the current spec does not ask
 * for that. There are two such cases:
 * - The last edit has not reached all nodes, and may have removed `binding.allPods`. A policy that was learned or has
 *   no `defaultRules` is assumed never to have had that field if it is for one workload, or if pods still use it.
 * - The policy's `binding` cannot be parsed.
 */
export function mayHaveApplied(policy: WorkloadPolicy): boolean {
  const { metadata, spec, status } = policy;
  if (mayBindAnyPod(policy)) return true;
  const isOfWorkload = (spec.binding.workload ?? workloadOfProposal(metadata.name)) !== undefined;
  const isGeneral =
    (spec.defaultRules !== undefined && !hasFallback(policy)) || !(isOfWorkload || status?.pods);
  const isEverywhere = rolloutOf(policy) === 'ready' && status !== undefined && countLost(status) === 0;
  return isGeneral && (metadata.generation ?? 1) > 1 && !isEverywhere;
}

/**
 * Returns whether the nodes have loaded the current version of a policy. Like the policy's phase, the result ignores
 * some nodes, such as an unreachable node without pods of the policy. A node whose agent is missing or restarting gives
 * `notConfirmed`, not `failed`.
 */
export function rolloutOf(policy: WorkloadPolicy): 'ready' | 'notConfirmed' | 'failed' {
  if (!isReported(policy)) return 'notConfirmed';
  if (policy.status?.phase !== 'Failed') return policy.status?.phase === 'Ready' ? 'ready' : 'notConfirmed';
  const issues = [...policy.status.nodesWithIssues].filter(([name]) => name !== MORE_NODES);
  return issues.length > 0 && issues.every(([, { code }]) => code !== 'Failed') ? 'notConfirmed' : 'failed';
}

/** Whether the status of a policy describes its current spec. */
export function isReported({ metadata, status }: WorkloadPolicy): boolean {
  return status?.phase !== undefined && status.observedGeneration === metadata.generation;
}

/** Returns the entry for a node in `nodesWithIssues` or `nodesTransitioning` of a policy's status, if there is one. */
export function issueOnNode({ status }: WorkloadPolicy, nodeName: string | undefined): NodeIssue | undefined {
  if (nodeName === undefined) return undefined;
  return (
    status?.nodesWithIssues.get(nodeName) ??
    status?.nodesTransitioning.find((node) => node.nodeName === nodeName)
  );
}

function isListedAsUnreachable(nodeName: string, policies: readonly WorkloadPolicy[]): boolean {
  return policies.some((policy) => issueOnNode(policy, nodeName)?.reason === UNREACHABLE.reason);
}

/** Whether the status names nodes that have not confirmed the policy, and all of these nodes are unreachable. */
export function lacksOnlyUnreachableNodes(status: WorkloadPolicyStatus | undefined): boolean {
  if (status === undefined) return false;
  const late = listLateNodes(status).filter(({ nodeName }) => nodeName !== MORE_NODES);
  return late.length > 0 && late.every(({ reason }) => reason === UNREACHABLE.reason);
}

export function overrideOf(issue: NodeIssue): 'overrideOff' | 'overrideMonitor' | undefined {
  const reason = reasonOf(issue);
  if (reason === 'OverrideOff') return 'overrideOff';
  return reason === 'OverrideMonitor' ? 'overrideMonitor' : undefined;
}

function findPolicyProblem(
  policy: WorkloadPolicy,
  node: PodNode | undefined,
  subjects: readonly ExceptionSubject[],
): EnforcementProblem | undefined {
  const issue = node?.verdictOf?.(policy) ?? issueOnNode(policy, node?.name);
  // If the node's agent itself reports the policy as ready, it does not matter whether the status is up to date.
  if (issue?.code === 'Ready' && node?.verdictOf) return undefined;
  const { status } = policy;
  const problem =
    (issue && problemFromIssue(issue, policy, subjects)) ??
    (node && status && problemFromNodeLists(status, node));
  if (problem !== undefined) return problem;
  if (!isReadable(policy)) return notConfirmed('this plugin cannot read the policy');
  if (status?.phase === undefined) return notConfirmed('no node has reported the policy yet');
  if (isReported(policy) || isUntouchedByEdit(policy, subjects)) return undefined;
  return notConfirmed('nodes have not reported the latest change');
}

function problemFromIssue(
  issue: Omit<NodeIssue, 'since'>,
  policy: WorkloadPolicy,
  subjects: readonly ExceptionSubject[],
): EnforcementProblem | undefined {
  const override = overrideOf(issue);
  if (override !== undefined) return { kind: override, note: issue.message ?? '' };
  if (issue.code === 'Ready') return undefined;
  if (issue.reason === 'PreviousExceptions' && isUntouchedOnLateNode(policy, subjects)) return undefined;
  const note = issue.message ?? `the node reports ${issue.code}`;
  return { kind: issue.code === 'Failed' ? 'failed' : 'notConfirmed', note };
}

/**
 * Returns a problem if a policy's status leaves open whether this node has loaded the policy. The status names only the
 * nodes that are not ready, so a node that is not named normally counts as ready. That does not hold if a list of nodes
 * was truncated. It is also a problem if the status still says that this node cannot have an agent, because the node's
 * new agent has then not reported yet.
 */
function problemFromNodeLists(status: WorkloadPolicyStatus, node: PodNode): EnforcementProblem | undefined {
  const truncation = findTruncationProblem(status);
  if (truncation !== undefined) return truncation;
  if (listedExclusion(status, node.name) !== undefined)
    return notConfirmed('the new agent of the node has not reported the policy yet');
  if (omitsExcludedNodes(status) && node.hasReadyAgent !== true)
    return notConfirmed("more nodes cannot have an agent than the policy's status can name");
  return undefined;
}

function findTruncationProblem(status: WorkloadPolicyStatus | undefined): EnforcementProblem | undefined {
  if (status === undefined || Math.max(status.failedNodes, countTransitioning(status)) < MAX_STATUS_NODES)
    return undefined;
  const problem = notConfirmed("more nodes have an issue than the policy's status can name");
  return lacksOnlyUnreachableNodes(status) ? { ...problem, isUnreachable: true } : problem;
}

function notConfirmed(note: string): EnforcementProblem {
  return { kind: 'notConfirmed', note };
}
