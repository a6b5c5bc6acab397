import { isOpening } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { hasEnded } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { isTemporary } from '@runtime-enforcer/api/resources/temporary-exceptions';
import { isSameWorkload } from '@runtime-enforcer/api/resources/workload';
import { countKeys } from '@runtime-enforcer/api/base/counts';
import { managerOf, summarizePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { MORE_NODES } from '@runtime-enforcer/api/status/nodes/node-status';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { NodeIssue } from '@runtime-enforcer/api/resources/workload-policy-status';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { type CheckedContainers, listCheckedContainers } from '../../views/exception-coverage.ts';
import { isFinished } from '../../base/kube-types.ts';
import { withSteps } from '../../plans/protect/waiting-steps.ts';
import { describeAbsentWaiting, listReadiness, type ReadinessContext } from '../../views/listed-readiness.ts';
import { withUnlistableNotes } from '../../views/unlistable-workloads.ts';
import { ownersIn } from '../../views/workload-pods.ts';
import { countPodsByPolicy } from '../../views/pod-protection.ts';
import { judgeInNamespace, type WorkloadFacts } from '../../views/workload-rows.ts';
import { listWorkloadSteps } from '../../plans/next-commands.ts';
import {
  type ListedWorkload,
  STATES,
  type WorkloadRow,
  type WorkloadState,
} from '../../output/workload-row.ts';
import { groupViolations } from './violation-groups.ts';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';

export type StateCounts = Readonly<Record<WorkloadState, number>>;

export interface NodeRow {
  readonly name: string;
  readonly code: string;
  readonly message: string;
}

export interface ShownWorkload extends ListedWorkload {
  /** The name of the cluster policy that applies to its namespace. */
  readonly managedBy: string | undefined;
  /** Those of the workload and of its namespace that cover it now. */
  readonly openings: readonly ShownOpening[];
}

/** An opening, which has an entry in each policy that denied. */
export interface ShownOpening {
  readonly namespace: string;
  /** Absent if the whole namespace is open. */
  readonly workload?: NonNullable<PolicyException['workload']>;
  /** A cluster policy has one of the entries. */
  readonly isManaged: boolean;
}

export interface NamespaceContents extends WorkloadFacts {
  /** One error for each policy, proposal or status that cannot be parsed. */
  readonly unreadable: readonly Error[];
}

/** The objects of a namespace, and what the views derive from them. */
export type NamespaceModel = Readonly<ReturnType<typeof toNamespaceModel>>;

export function toNamespaceModel(stored: NamespaceContents, context: ReadinessContext) {
  // Only the verdicts need the finished pods.
  const verdicts = withSteps(stored, listReadiness(stored, context));
  const contents = { ...stored, pods: stored.pods?.filter((pod) => !isFinished(pod)) };
  const { policies, pods = [], agentNodes } = contents;
  const { clusterWide, namespaceWide, namespaceDefault } = summarizePolicies(policies);
  const managedBy = clusterWide && managerOf(clusterWide);
  const rows = withUnlistableNotes(listWorkloadSteps(contents, verdicts), policies).map(
    (row): ShownWorkload => ({
      ...row,
      managedBy,
      openings: row.openUntil === undefined ? [] : findOpenings(policies, row),
    }),
  );
  const judged = judgeInNamespace(contents, pods);
  // A node without the pod of an agent can be an excluded one. Only the status of a policy shows which it is.
  const withoutAgent = judged
    .filter(
      ({ nodeName, enforcementProblem }) =>
        enforcementProblem === 'notConfirmed' || contents.installedNodes?.has(nodeName),
    )
    .map(({ nodeName }) => nodeName)
    .filter((name) => name !== '' && agentNodes?.has(name) === false)
    .map((name) => ({ name, code: 'Missing', message: 'no agent is ready on the node' }));
  let checked: CheckedContainers | undefined;
  return {
    ...contents,
    rows,
    absentWaiting: describeAbsentWaiting(verdicts, rows),
    counts: countStates(rows),
    /** The policies that apply without being named, the widest first. */
    implicit: [clusterWide, namespaceWide, namespaceDefault].filter((each) => each !== undefined),
    /** Undefined if the user may not see pods. */
    podCounts: contents.pods && countPodsByPolicy(judged),
    /** Computed on first use, because only exceptions need it. Undefined if the user may not see pods. */
    checkedContainers: () => {
      if (contents.pods === undefined) return undefined;
      checked ??= listCheckedContainers({ ...contents, pods, owners: ownersIn(contents) });
      return checked;
    },
    violations: groupViolations(
      policies.filter(isReadable),
      contents.pods && new Map(contents.pods.map((pod) => [pod.metadata.name, pod])),
    ),
    nodeProblems: distinctNodes([...policies.flatMap(reportedProblems), ...withoutAgent]),
  };
}

function findOpenings(policies: readonly WorkloadPolicy[], row: WorkloadRow): ShownOpening[] {
  const byScope = new Map<string, ShownOpening>();
  for (const policy of policies) {
    for (const exception of policy.spec.exceptions ?? []) {
      const { workload } = exception;
      if (!isWholeOpening(exception) || hasEnded(exception, clusterNowMs())) continue;
      if (workload !== undefined && !isSameWorkload(workload, row)) continue;
      const scope = workload === undefined ? 'namespace' : 'workload';
      const isManaged = managerOf(policy) !== undefined || byScope.get(scope)?.isManaged === true;
      const opening = { namespace: row.namespace, isManaged };
      byScope.set(scope, workload === undefined ? opening : { ...opening, workload });
    }
  }
  return [...byScope.values()];
}

/** Whether `unprotect --for` wrote it, for a whole workload or namespace. */
export function isWholeOpening(exception: PolicyException): boolean {
  return (
    isOpening(exception) && isTemporary(exception) && (exception.container ?? exception.image) === undefined
  );
}

export function countStates(rows: readonly WorkloadRow[]): StateCounts {
  return countKeys(
    rows.map(({ state }) => state),
    STATES,
  );
}

/** Keeps the last row of each node. */
export function distinctNodes(rows: readonly NodeRow[]): NodeRow[] {
  return [...new Map(rows.map((row) => [row.name, row])).values()];
}

/** The nodes on which a policy has failed or is degraded. */
export function reportedProblems({ status }: WorkloadPolicy): readonly NodeRow[] {
  if (status === undefined) return [];
  const degraded = status.conditions.filter((each) => each.type === 'Degraded' && each.status === 'True');
  return [
    ...Array.from(status.nodesWithIssues, ([name, issue]) => toNodeRow(name, issue)),
    ...degraded.map(({ type, message }) => ({ name: 'Some nodes', code: type, message })),
  ];
}

export function toNodeRow(name: string, { code, message = '' }: NodeIssue): NodeRow {
  return { name: name === MORE_NODES ? 'More nodes' : name, code, message };
}
