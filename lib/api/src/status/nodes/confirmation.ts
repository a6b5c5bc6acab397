// Whether the kernel of a pod's node is known to enforce the policies as they are now. If it is not, an
// EnforcementProblem names the cause.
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
import {
  countTransitioning,
  listedExclusion,
  listTransitioning,
  omitsExcludedNodes,
} from './excluded-nodes.ts';
import { isUntouchedByEdit, isUntouchedOnLateNode } from './observed-rules.ts';
import { countLost, MORE_NODES, type NodeVerdict, UNREACHABLE } from './node-status.ts';
import { predatesPodsOn } from './pod-nodes.ts';
import { isReadable, mayBindAnyPod } from '../../resources/policy-outline.ts';

/** What is known about the components that enforce the policies of a pod. */
export interface EnforcementFacts {
  /** Undefined for a pod template, or a pod that is not scheduled. */
  readonly node: PodNode | undefined;
  /** For a pod without a node: why none of the nodes that it selects can have an agent. */
  readonly selectedExclusion?: string | undefined;
  /** The containers in question. Without them, every edit of a policy counts. */
  readonly subjects?: readonly ExceptionSubject[];
  /** Of the namespace's policies, those that {@link mayHaveApplied}. */
  readonly former?: readonly WorkloadPolicy[] | undefined;
  /** Why no status is current, such as a controller that is not running. */
  readonly outage?: string | undefined;
}

interface PodNode {
  readonly name: string;
  /** Undefined without permission to check. */
  readonly hasReadyAgent: boolean | undefined;
  /** The node has an agent that is not ready, so its kernel may enforce policies that were deleted since. */
  readonly isAgentDown?: boolean | undefined;
  /** For a caller that watches the nodes: why the node cannot have an agent. Otherwise the statuses say it. */
  readonly exclusion?: string | undefined;
  /** For a caller that reads the agents. Without it, the status of each policy counts. */
  readonly verdictOf?: (policy: WorkloadPolicy) => NodeVerdict;
}

/** From the problem that overrules the others to the weakest. */
const PROBLEM_KINDS = [
  'unsupported',
  'deselected',
  'overrideOff',
  'overrideMonitor',
  'failed',
  'notConfirmed',
] as const;

/**
 * Why the kernel may decide otherwise than the policies. `failed`: the node cannot load one. `notConfirmed`: its kernel
 * enforces what it last loaded, and that is not known. An excluded node is `unsupported` if its platform has no agents,
 * and otherwise `deselected`: its kernel still enforces what an earlier agent has loaded, if there was one.
 */
export interface EnforcementProblem {
  readonly kind: (typeof PROBLEM_KINDS)[number];
  readonly note: string;
  /** The cause is an unreachable node, so the problem lasts until somebody starts or deletes that node. */
  readonly isUnreachable?: true;
}

/** Undefined if the node has confirmed each of the policies as it is now. Every statement about a pod rests on this. */
export function findEnforcementProblem(
  facts: EnforcementFacts,
  policies: readonly WorkloadPolicy[],
): EnforcementProblem | undefined {
  return findReportedProblem(facts, policies) ?? findNewNodeProblem(facts.node, policies);
}

/** Without the list of agents, a node may lack one until the status of one of the pod's policies includes the node. */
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
    // A status names only a limited number of nodes.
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

/** Set if the node of a pod cannot have an agent. Any policy that has pods on the node can show that. */
export function findExclusionProblem(
  { node, outage, selectedExclusion }: EnforcementFacts,
  policies: readonly WorkloadPolicy[],
): EnforcementProblem | undefined {
  if (node === undefined) {
    if (selectedExclusion === undefined) return undefined;
    return { kind: 'unsupported', note: describeExclusion(selectedExclusion) };
  }
  // A status may still list the node as excluded although it has an agent by now.
  if (outage !== undefined || node.hasReadyAgent === true) return undefined;
  const reason =
    node.exclusion ?? policies.map(({ status }) => listedExclusion(status, node.name)).find(Boolean);
  if (reason === undefined) return undefined;
  return {
    kind: isPlatformExclusion(reason) ? 'unsupported' : 'deselected',
    note: describeExclusion(reason),
  };
}

/** Why a node may still deny under a policy that no longer applies to the pod. */
export function findFormerProblem(facts: EnforcementFacts): EnforcementProblem | undefined {
  if (facts.node === undefined) return undefined;
  if (facts.node.isAgentDown === true) return findEnforcementProblem(facts, []);
  return (facts.former ?? []).flatMap((policy) => {
    const { kind, note } = findReportedProblem(facts, [policy]) ?? {};
    return kind === 'notConfirmed' ? [notConfirmed(`policy ${policy.metadata.name}: ${note}`)] : [];
  })[0];
}

/** Whether a policy may apply to all pods: in the version that some node still has, or by a binding that cannot be read. */
export function mayHaveApplied(policy: WorkloadPolicy): boolean {
  const { metadata, spec, status } = policy;
  if (mayBindAnyPod(policy)) return true;
  const isOfWorkload = (spec.binding.workload ?? workloadOfProposal(metadata.name)) !== undefined;
  const isGeneral = spec.defaultRules !== undefined || !(isOfWorkload || status?.pods);
  const isEverywhere = rolloutOf(policy) === 'ready' && status !== undefined && countLost(status) === 0;
  return isGeneral && (metadata.generation ?? 1) > 1 && !isEverywhere;
}

/** The state of a policy on all nodes. An agent that is missing or restarts has not failed. */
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

/** The issue that a policy's status reports for a node, if any. */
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
  const failed = Array.from(status.nodesWithIssues, ([nodeName, issue]) => ({ nodeName, ...issue }));
  const late = [...failed, ...listTransitioning(status)].filter(({ nodeName }) => nodeName !== MORE_NODES);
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
  // The agent's own answer needs no confirmation by the status.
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

/** A node without an issue counts as ready only if the lists of the status are complete, and current for that node. */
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
