import {
  MAX_STATUS_NAMESPACES,
  type ClusterPolicyStatus,
  type NamespaceIssue,
  type NamespaceViolations,
} from '@runtime-enforcer/api/resources/cluster-policy-status';
import { setCondition, type Condition } from '@runtime-enforcer/api/resources/condition';
import { type PolicyPhase, toUsage } from '@runtime-enforcer/api/resources/workload-policy-status';
import { statusMessage } from '@runtime-enforcer/api/status/status-message';

/** The state of a cluster policy in one namespace that it selects. */
export type StateInNamespace = NamespaceViolations & { readonly pods?: number } & (
    | { readonly code: 'Ready' | 'Transitioning' }
    | Pick<NamespaceIssue, 'code' | 'message'>
  );

export interface SummaryInput {
  readonly generation: number | undefined;
  /** The reason why the cluster policy's spec is invalid, or undefined if it is valid. */
  readonly problem: string | undefined;
  readonly verdicts: readonly StateInNamespace[];
  readonly before: ClusterPolicyStatus;
  /** The current time, in RFC 3339 format. */
  readonly now: string;
}

/** Computes the status of a cluster policy from its state in each namespace. The order of the input does not matter. */
export function summarizeNamespaces(input: SummaryInput): ClusterPolicyStatus {
  const { generation, problem, before, now } = input;
  const verdicts = input.verdicts.toSorted((one, other) => (one.namespace < other.namespace ? -1 : 1));
  const {
    Ready = [],
    Transitioning = [],
    Failed = [],
    Overridden = [],
  } = Object.groupBy(verdicts, ({ code }) => code);
  const counts = {
    selectedNamespaces: verdicts.length,
    readyNamespaces: Ready.length,
    transitioningNamespaces: Transitioning.length,
    failedNamespaces: Failed.length,
    overriddenNamespaces: Overridden.length,
  };
  const { phase, ...ready } = readiness(counts, problem);
  const observed = generation === undefined ? {} : { observedGeneration: generation };
  const status = phase === 'Ready' ? 'True' : 'False';
  return {
    ...before,
    ...observed,
    phase,
    ...toUsage(
      phase,
      verdicts.reduce((sum, { pods = 0 }) => sum + pods, 0),
    ),
    ...counts,
    namespacesWithIssues: [...Failed, ...Overridden].slice(0, MAX_STATUS_NAMESPACES).flatMap(toIssue),
    violationCount: verdicts.reduce((sum, each) => sum + each.violationCount, 0),
    activeViolationCount: verdicts.reduce((sum, each) => sum + each.activeViolationCount, 0),
    topNamespaces: verdicts
      .filter(({ activeViolationCount }) => activeViolationCount > 0)
      .sort(
        (one, other) =>
          other.activeViolationCount - one.activeViolationCount || other.violationCount - one.violationCount,
      )
      .slice(0, MAX_STATUS_NAMESPACES)
      .map(({ namespace, activeViolationCount, violationCount }) => ({
        namespace,
        activeViolationCount,
        violationCount,
      })),
    conditions: setCondition(before.conditions, { type: 'Ready', status, ...ready, ...observed }, now),
  };
}

function toIssue(verdict: StateInNamespace): NamespaceIssue[] {
  if (!('message' in verdict)) return [];
  return [{ namespace: verdict.namespace, code: verdict.code, message: statusMessage(verdict.message) }];
}

function readiness(
  counts: Pick<ClusterPolicyStatus, `${'ready' | 'transitioning' | 'failed' | 'overridden'}Namespaces`>,
  problem: string | undefined,
): { readonly phase: PolicyPhase } & Pick<Condition, 'reason' | 'message'> {
  if (problem !== undefined)
    return { phase: 'Failed', reason: 'InvalidPolicy', message: statusMessage(problem) };
  const { readyNamespaces, transitioningNamespaces, failedNamespaces, overriddenNamespaces } = counts;
  const total = readyNamespaces + transitioningNamespaces + failedNamespaces;
  const message = `in force in ${readyNamespaces} of ${total} namespaces`;
  if (failedNamespaces > 0)
    return { phase: 'Failed', reason: 'NamespacesFailed', message: `${message}: see namespacesWithIssues` };
  if (transitioningNamespaces > 0)
    return { phase: 'Transitioning', reason: 'NamespacesTransitioning', message };
  if (total > 0) return { phase: 'Ready', reason: 'AllNamespacesReady', message };
  return overriddenNamespaces > 0
    ? { phase: 'Ready', reason: 'Overridden', message: 'another policy applies in every selected namespace' }
    : { phase: 'Ready', reason: 'NoNamespaces', message: 'the policy selects no namespace' };
}
