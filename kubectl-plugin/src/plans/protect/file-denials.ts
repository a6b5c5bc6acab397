// Builds the warnings of `policy diff` about the execs that will be denied once the user applies the given policy files.
import { selectClusterPolicies } from '@runtime-enforcer/api/policy/cluster-policy';
import { CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { NAMESPACES } from '@runtime-enforcer/kube/resource-path';
import { prose } from '../../base/prose.ts';
import { labelsOf } from '../../base/kube-types.ts';
import type { Warning } from '../../base/terminal.ts';
import { ignoreForbidden, listObjects } from '../../cluster/objects.ts';
import { listPolicies } from '../../cluster/policy-lookup.ts';
import {
  describeUnknownDenials,
  listCopyChanges,
  type PolicyChange,
  warnOfChanges,
} from '../denial-preview.ts';

/** Warns of the known execs that will be denied once the stored policies have the specs of the user's files. */
export async function previewFileDenials(
  client: ApiClient,
  changes: readonly PolicyChange[],
): Promise<Warning[]> {
  const warnings = await warnOfChanges(client, changes);
  return warnings.map((each) => ({ ...each, warning: prose`after you apply these files, ${each.warning}` }));
}

/**
 * Warns of the known execs that will be denied once the user applies the `given` cluster policies, in the namespaces
 * that already have the copy of a cluster policy.
 */
export async function previewClusterFileDenials(
  client: ApiClient,
  stored: readonly ClusterWorkloadPolicy[],
  given: readonly ClusterWorkloadPolicy[],
): Promise<Warning[]> {
  const after = [...new Map([...stored, ...given].map((each) => [each.metadata.name, each])).values()];
  const mayDeny = after.some(({ spec }) => [spec, ...spec.exceptions].some(({ mode }) => mode === 'protect'));
  if (stored.length === 0 || !mayDeny) return [];
  const [copies, namespaces] = await Promise.all([
    listPolicies(client, undefined, CLUSTER_POLICY_LABEL).catch(ignoreForbidden),
    listObjects(client, NAMESPACES, undefined).catch(ignoreForbidden),
  ]);
  if (copies === undefined || namespaces === undefined)
    return [{ warning: describeUnknownDenials('you may not list the namespaces or their policies') }];

  const copiesIn = Map.groupBy(copies, ({ metadata }) => metadata.namespace);
  const changes = namespaces.flatMap((namespace) => {
    const { name } = namespace.metadata;
    const [next] = selectClusterPolicies(after, { name, labels: labelsOf(namespace) }, []);
    return next === undefined ? [] : listCopyChanges(copiesIn.get(name) ?? [], next);
  });
  return await previewFileDenials(client, changes);
}
