import { isTemporaryMonitor } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { exceptionKey, hasEnded } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { isClusterPause, isTemporary } from '@runtime-enforcer/api/resources/temporary-exceptions';
import { isSameWorkload } from '@runtime-enforcer/api/resources/workload';
import { countKeys } from '@runtime-enforcer/api/base/counts';
import { isTrial, managerOf, summarizePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { MORE_NODES } from '@runtime-enforcer/api/status/nodes/node-status';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { NodeIssue } from '@runtime-enforcer/api/resources/workload-policy-status';
import type { Printer } from '../../base/line.ts';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { isFinished } from '../../base/kube-types.ts';
import { listReadiness } from '../../forecast/listed-readiness.ts';
import { withUnlistableNotes } from '../../forecast/unlistable-workloads.ts';
import { countPodsByPolicy } from '../../model/pod-protection.ts';
import { describeAbsentWorkload } from '../../forecast/absent-workloads.ts';
import { StepListing } from '../../plans/steps/listed-steps.ts';
import type { AdvisedWorkload } from '../../forecast/listed-workload.ts';
import { STATES, type WorkloadRow, type WorkloadState } from '../../model/workload-row.ts';
import { markVolumes } from '../../model/volume-states.ts';
import { listWithOrigins } from '../../plans/unprotect/temporary-monitor.ts';
import { groupViolations } from './violation-groups.ts';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import type { Namespace } from '../../model/namespace.ts';

export type StateCounts = Readonly<Record<WorkloadState, number>>;

export interface NodeRow {
  readonly name: string;
  readonly code: string;
  readonly message: string;
}

export interface ShownWorkload extends AdvisedWorkload {
  /** The name of the cluster policy that applies to the workload's namespace, if there is one. */
  readonly managedBy: string | undefined;
  /**
   * The temporary monitor modes that cover the workload now, whether set for the workload, its namespace or the
   * cluster. The list is empty if they have no effect, because another policy still protects every container of the workload.
   */
  readonly openings: readonly TemporaryMonitor[];
}

/** A temporary monitor mode from `unprotect --for`. It is stored as an exception in each policy that it suspends. */
export type TemporaryMonitor = NamespacedMonitor | { readonly clusterPolicy: string };

export interface NamespacedMonitor {
  readonly namespace: string;
  /** The workload that is in monitor mode. It is absent if the whole namespace is in monitor mode. */
  readonly workload?: NonNullable<PolicyException['workload']>;
  /** Whether one of the exceptions is in a cluster policy. */
  readonly isManaged: boolean;
}

/** The objects of a namespace, and what the page derives from them, such as workload states and grouped violations. */
export type NamespaceModel = Readonly<ReturnType<typeof toNamespaceModel>>;

export function toNamespaceModel(
  contents: Namespace,
  clusterPolicies: readonly ClusterWorkloadPolicy[],
  printer: Printer,
) {
  const steps = new StepListing(contents, listReadiness(contents, clusterPolicies), printer);
  const { policies } = contents;
  const { agentNodes, installedNodes } = contents.agents;
  const pods = contents.pods?.filter((pod) => !isFinished(pod)) ?? [];
  const { clusterWide, namespaceWide, namespaceDefault } = summarizePolicies(policies);
  const managedBy = clusterWide && managerOf(clusterWide);
  const rows = withUnlistableNotes(steps.list(), contents).map((row): ShownWorkload => ({
    ...row,
    managedBy,
    openings: row.openUntil === undefined ? [] : findOpenings(policies, clusterPolicies, row),
  }));
  const judged = contents.statesOf(pods);
  // Find the nodes that run pods but have no ready agent. A node may have been excluded from the agent's DaemonSet on
  // purpose, so report it only if it has an agent pod, or if a pod's enforcement there is not confirmed.
  const withoutAgent = judged
    .filter(
      ({ nodeName, enforcementProblem }) =>
        enforcementProblem === 'notConfirmed' || installedNodes?.has(nodeName),
    )
    .map(({ nodeName }) => nodeName)
    .filter((name) => name !== '' && agentNodes?.has(name) === false)
    .map((name) => ({ name, code: 'Missing', message: 'no agent is ready on the node' }));
  return {
    namespace: contents,
    name: contents.name,
    policies,
    proposals: contents.proposals,
    unreadable: contents.unreadable,
    outage: contents.agents.outage,
    rows,
    absentWaiting: steps.listAbsent(rows).map(describeAbsentWorkload),
    counts: countStates(rows),
    /**
     * The policies that apply to a pod even if its label does not name them: the cluster policy, and the namespace's
     * policies with `binding.allPods` and `binding.namespaceDefault`.
     */
    implicit: [clusterWide, namespaceWide, namespaceDefault].filter((each) => each !== undefined),
    /** The number of pods that use each policy, or undefined if the user may not see pods. */
    podCounts: contents.pods && countPodsByPolicy(judged),
    scheduledPolicies: contents.scheduledPolicies,
    violations: groupViolations(
      policies.filter(isReadable).map((policy) => markVolumes(contents, policy)),
      contents.pods && new Map(pods.map((pod) => [pod.metadata.name, pod])),
      printer,
      (record) => contents.workloadOfRecord(record).key,
    ),
    printer,
    nodeProblems: distinctNodes([...policies.flatMap(reportedProblems), ...withoutAgent]),
  };
}

function findOpenings(
  policies: readonly WorkloadPolicy[],
  clusterPolicies: readonly ClusterWorkloadPolicy[],
  row: WorkloadRow,
): TemporaryMonitor[] {
  const ofCluster: TemporaryMonitor[] = [];
  const byScope = new Map<string, NamespacedMonitor>();
  for (const policy of policies) {
    const manager = managerOf(policy);
    const source = clusterPolicies.find(({ metadata }) => metadata.name === manager);
    const clusterPauses = new Set(source?.spec.exceptions.filter(isClusterPause).map(exceptionKey));
    for (const exception of listWithOrigins(policy, clusterPauses)) {
      const { namespace, workload } = exception;
      if (!isWholeScopeMonitor(exception) || hasEnded(exception, clusterNowMs())) continue;
      if (workload !== undefined && !isSameWorkload(workload, row)) continue;
      if (namespace === undefined) {
        if (manager !== undefined && !isTrial(policy)) ofCluster.push({ clusterPolicy: manager });
        continue;
      }
      const scope = workload === undefined ? 'namespace' : 'workload';
      const isManaged = manager !== undefined || byScope.get(scope)?.isManaged === true;
      const opening = { namespace, isManaged };
      byScope.set(scope, workload === undefined ? opening : { ...opening, workload });
    }
  }
  return [...byScope.values(), ...ofCluster];
}

/** Returns whether an exception is a temporary monitor mode (`unprotect --for`) for a whole workload or namespace. */
export function isWholeScopeMonitor(exception: PolicyException): boolean {
  return (
    isTemporaryMonitor(exception) &&
    isTemporary(exception) &&
    (exception.container ?? exception.image) === undefined
  );
}

export function countStates(rows: readonly WorkloadRow[]): StateCounts {
  return countKeys(
    rows.map(({ state }) => state),
    STATES,
  );
}

/** Removes duplicates from a list of node problems. If a node appears several times, its last problem is kept. */
export function distinctNodes(rows: readonly NodeRow[]): NodeRow[] {
  return [...new Map(rows.map((row) => [row.name, row])).values()];
}

/** Returns the node problems in a policy's status. A `Degraded` condition is listed under the name "Some nodes". */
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
