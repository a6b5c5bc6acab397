// Builds the warnings of `policy diff` about execs that monitor mode has reported in this cluster, and that would be
// denied once the user applies the given policy files.
import { isDeepStrictEqual } from 'node:util';
import { isTrial } from '@runtime-enforcer/api/policy/applied-policies';
import { selectClusterPolicies, toPolicyCopy } from '@runtime-enforcer/api/policy/cluster-policy';
import { scopeKey } from '@runtime-enforcer/api/policy/exceptions/until-ready';
import { CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import type { WorkloadPolicy, WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { NAMESPACES } from '@runtime-enforcer/kube/resource-path';
import { labelsOf } from '../../base/kube-types.ts';
import type { Warning } from '../../base/terminal.ts';
import { ignoreForbidden, listObjects } from '../../cluster/objects.ts';
import { listPolicies } from '../../model/protection-facts.ts';
import { describeUnknownDenials, previewDenials } from './protection-preview.ts';

type FileChange = readonly [stored: WorkloadPolicy, next: WorkloadPolicySpec];

/**
 * Warns of the execs that monitor mode has reported, and that will be denied because the user's policy files change a
 * mode. Only stored violations are checked, so a workload without a warning may still not be ready for protect mode.
 */
export function previewFileDenials(changes: readonly FileChange[]): Warning[] {
  const switched = changes.filter(([{ spec }, next]) => {
    const modes = listModes(next);
    return modes.flat().includes('protect') && !isDeepStrictEqual(listModes(spec), modes);
  });
  return previewDenials(switched).map((each) => ({
    ...each,
    warning: `after you apply these files, ${each.warning}`,
  }));
}

/**
 * Warns of the reported execs that will be denied once the user applies the `given` cluster policies. The violations
 * are read from the cluster policies' copies in the namespaces. That is skipped unless a `given` policy changes a mode,
 * changes which namespaces it applies to, or starts or ends a trial.
 */
export async function previewClusterFileDenials(
  client: ApiClient,
  stored: readonly ClusterWorkloadPolicy[],
  given: readonly ClusterWorkloadPolicy[],
): Promise<Warning[]> {
  const byName = new Map(stored.map((each) => [each.metadata.name, each]));
  const changed = given.filter((each) => {
    const previous = byName.get(each.metadata.name);
    return previous === undefined || !isDeepStrictEqual(reachOf(previous), reachOf(each));
  });
  if (stored.length === 0 || changed.length === 0) return [];
  const [copies, namespaces] = await Promise.all([
    listPolicies(client, undefined, CLUSTER_POLICY_LABEL).catch(ignoreForbidden),
    listObjects(client, NAMESPACES, undefined).catch(ignoreForbidden),
  ]);
  if (copies === undefined || namespaces === undefined)
    return [{ warning: describeUnknownDenials('you may not list the namespaces or their policies') }];

  for (const policy of given) byName.set(policy.metadata.name, policy);
  const copiesIn = Map.groupBy(copies, ({ metadata }) => metadata.namespace);
  const changes: FileChange[] = [];
  for (const namespace of namespaces) {
    const { name } = namespace.metadata;
    const [next] = selectClusterPolicies([...byName.values()], { name, labels: labelsOf(namespace) }, []);
    if (next === undefined) continue;
    // Collect the violations from the cluster policy's copies in this namespace. If the new version of the policy has
    // no trial, it may have adopted the trial's rules. In that case, the violations in the trial's copy count too.
    const own = copiesIn.get(name)?.filter((copy) => !isTrial(copy) || next.spec.trial === undefined) ?? [];
    for (const copy of own) changes.push([copy, toPolicyCopy(next, name).spec]);
  }
  return previewFileDenials(changes);
}

/**
 * Returns the fields of a cluster policy that decide in which namespaces and workloads it denies execs. The caller
 * compares these fields between two versions of the policy.
 */
function reachOf({ spec }: ClusterWorkloadPolicy): unknown[] {
  return [
    spec.mode,
    spec.priority,
    spec.namespaceSelector,
    spec.trial === undefined,
    listExceptedModes(spec.exceptions),
  ];
}

type PlacedMode = readonly [place: string, mode: string | undefined];

function listModes({
  mode,
  defaultRules,
  rulesByContainer,
  exceptions = [],
}: WorkloadPolicySpec): PlacedMode[] {
  const ofContainers = Array.from(rulesByContainer, ([name, rules]): PlacedMode => [name, rules.mode]);
  return [['', mode], ['*', defaultRules?.mode], ...ofContainers, ...listExceptedModes(exceptions)];
}

function listExceptedModes(exceptions: readonly PolicyException[]): PlacedMode[] {
  return exceptions
    .filter(({ mode, until }) => mode !== undefined && until === undefined)
    .map((each) => [scopeKey(each), each.mode]);
}
