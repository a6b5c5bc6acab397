// Checks which workloads are ready for protect mode, for `workloads`, `doctor` and the browser page. The question is
// the same as in the preview of `--ready-after`: what if the policy for all pods protected every workload now?
import { managerOf, summarizePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { toPolicyCopy } from '@runtime-enforcer/api/policy/cluster-policy';
import { isUntilReady } from '@runtime-enforcer/api/policy/exceptions/until-ready';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { describeGap } from '../evidence/evidence-gaps.ts';
import { rulesSinceOf } from '../evidence/observation.ts';
import { ignoreUnreadable } from '@runtime-enforcer/kube/api-error';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import {
  CLUSTER_POLICIES,
  clusterPolicyOf,
  isParsed,
  listObjects,
  orError,
  statusErrorOf,
} from '../cluster/objects.ts';
import type { ListedReadiness } from './readiness-report.ts';
import type { WorkloadRow } from '../model/workload-row.ts';
import { type WorkloadCheck, checkWorkloads, withoutUntilReady } from './workload-readiness.ts';
import type { Namespace } from '../model/namespace.ts';
import { toWorkloadKey } from '../model/workload.ts';

export interface NamedReadiness {
  readonly key: string;
  /**
   * The name of the workload in messages, such as `Deployment shop/web`. The caller must escape unprintable characters
   * before printing.
   */
  readonly title: string;
  readonly policy: WorkloadPolicy;
  /**
   * Whether `policy` is the copy of a cluster policy that is not known to be in protect mode. The mode of the copy does
   * not show that, because an exception can give one namespace another mode.
   */
  readonly isClusterPolicyMonitoring: boolean;
  readonly judged: WorkloadCheck;
  readonly readiness: ListedReadiness;
  /** The workload's readiness under the namespace's policy, if `policy` is the copy of a cluster policy. */
  readonly underNamespacePolicy?: NamedReadiness;
}

/** Reads the cluster policies that the plugin can parse. The list is empty if the user may not list them. */
export async function fetchClusterPolicies(client: ApiClient): Promise<ClusterWorkloadPolicy[]> {
  const objects = await listObjects(client, CLUSTER_POLICIES, undefined).catch(ignoreUnreadable);
  return (objects ?? []).map(orError(clusterPolicyOf)).filter(isParsed);
}

export function hasUntilReady({ spec }: WorkloadPolicy): boolean {
  return spec.exceptions?.some(isUntilReady) === true;
}

/**
 * Checks whether workloads are ready for protect mode. It covers each workload that is in monitor mode under the
 * cluster policy, or under the namespace's policy with `allPods`, because of that policy's mode or because of
 * `--ready-after`. A workload that another permanent exception keeps in monitor mode is left out. If both policies
 * monitor a workload, the result for the cluster policy is returned. The exception is a workload that `--ready-after`
 * keeps in monitor mode only in the namespace's policy.
 */
export function listReadiness(
  facts: Namespace,
  clusterPolicies: readonly ClusterWorkloadPolicy[],
): NamedReadiness[] {
  const { clusterWide, namespaceWide } = summarizePolicies(facts.policies);
  const byTitle = new Map<string, NamedReadiness>();
  for (const policy of [clusterWide, namespaceWide]) {
    if (policy === undefined || !isReadable(policy)) continue;
    if (policy.spec.mode === 'protect' && !hasUntilReady(policy)) continue;
    for (const named of judgeUnder(policy, facts, clusterPolicies)) {
      const known = byTitle.get(named.title);
      const isShown = known === undefined || (named.readiness.isWaiting && !known.readiness.isWaiting);
      byTitle.set(named.title, isShown ? named : { ...known, underNamespacePolicy: named });
    }
  }
  return [...byTitle.values()];
}

/** Returns the workloads that `--ready-after` keeps in monitor mode but that `rows` lacks, such as a finished Job. */
export function listAbsentWorkloads(
  verdicts: readonly NamedReadiness[],
  rows: readonly WorkloadRow[],
): NamedReadiness[] {
  const listed = new Set(rows.map(toWorkloadKey));
  return verdicts.filter(({ key, readiness }) => readiness.isWaiting && !listed.has(key));
}

function judgeUnder(
  policy: WorkloadPolicy,
  facts: Namespace,
  clusterPolicies: readonly ClusterWorkloadPolicy[],
): NamedReadiness[] {
  const manager = managerOf(policy);
  const source = clusterPolicies.find(({ metadata }) => metadata.name === manager);
  // To see how this namespace would look in protect mode, switch the cluster policy in memory and derive its copy
  // again. Only changing the copy's mode would miss an exception that keeps the whole namespace in monitor mode.
  const switched =
    source && toPolicyCopy({ ...source, spec: { ...source.spec, mode: 'protect' } }, facts.name);
  const spec = switched?.spec ?? { ...policy.spec, mode: 'protect' as const };
  const unread = [...facts.forbidden];
  if (manager !== undefined && source === undefined) unread.push(`ClusterWorkloadPolicy ${manager}`);
  if (statusErrorOf(policy) !== undefined) unread.push(`the status of ${policy.metadata.name}`);
  const question = {
    policy: withoutUntilReady({ ...policy, spec }),
    witness: policy,
    rulesSinceMs: source && rulesSinceOf({ metadata: source.metadata }),
  };
  return checkWorkloads(facts, question).map((judged) => ({
    key: judged.key,
    title: judged.title,
    policy,
    isClusterPolicyMonitoring: manager !== undefined && source?.spec.mode !== 'protect',
    judged,
    readiness: toListed(judged, unread),
  }));
}

function toListed(
  { verdict, obstacle, observation, observedMs, waiting }: WorkloadCheck,
  unread: readonly string[],
): ListedReadiness {
  const common = { observedSeconds: Math.floor(observedMs / 1_000), isWaiting: waiting.length > 0 };
  // `unread` names the resources that the user could not read. Those objects may hold a reason against protect mode, so
  // the workload must not be reported as ready. If the pods are unread, the workload also seems never to have started.
  // In both cases, tell the user which resources were unreadable.
  const isDoubtful = verdict === 'ready' || (verdict === 'cannotBeJudged' && unread.includes('pods'));
  if (isDoubtful && unread.length > 0) {
    const reason = `no obstacle is known, but you cannot read ${unread.join(', ')}`;
    return { verdict: 'cannotBeJudged', cause: 'unreadable', reason, ...common };
  }
  const { gap, lastStartMs } = observation;
  const reasons = obstacle === undefined ? [] : [obstacle.reason];
  if (gap !== undefined && lastStartMs !== undefined)
    reasons.push(`${describeGap(gap)}, before its last start`);
  return { verdict, cause: obstacle?.cause, reason: reasons.join('; '), ...common };
}
