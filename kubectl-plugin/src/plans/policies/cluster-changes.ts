// Works out which copies change when cluster policies are added, replaced or deleted. A namespace has one copy, of the
// cluster policy with the highest priority that selects it.
import { isEnforcedCopy, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { selectClusterPolicies, toPolicyCopy } from '@runtime-enforcer/api/policy/cluster-policy';
import { CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { NAMESPACES } from '@runtime-enforcer/kube/resource-path';
import { labelsOf } from '../../base/kube-types.ts';
import { findExemptNamespaces } from '../../cluster/components.ts';
import { ignoreForbidden, listObjects } from '../../cluster/objects.ts';
import { listPolicies } from '../../cluster/policy-lookup.ts';
import { listCopyChanges, type PolicyChange } from '../changes.ts';

/**
 * Returns the changes of the copies once the cluster policies are `next` instead of `stored`, or undefined if the user
 * may not list the namespaces or their policies. It reads nothing if no cluster policy will have protect mode.
 */
export async function listClusterChanges(
  reader: ApiClient,
  stored: readonly ClusterWorkloadPolicy[],
  next: readonly ClusterWorkloadPolicy[],
): Promise<PolicyChange[] | undefined> {
  if (!next.some(({ spec }) => [spec, ...spec.exceptions].some(({ mode }) => mode === 'protect'))) return [];
  const [copies, namespaces, exempt] = await Promise.all([
    listPolicies(reader, undefined, CLUSTER_POLICY_LABEL).catch(ignoreForbidden),
    listObjects(reader, NAMESPACES, undefined).catch(ignoreForbidden),
    findExemptNamespaces(reader),
  ]);
  if (copies === undefined || namespaces === undefined) return undefined;
  const copyIn = new Map(copies.filter(isEnforcedCopy).map((each) => [each.metadata.namespace, each]));
  return namespaces.flatMap((namespace) => {
    const { name } = namespace.metadata;
    const [after] = selectClusterPolicies(next, { name, labels: labelsOf(namespace) }, exempt.byAll);
    if (after === undefined) return [];
    const copy = copyIn.get(name);
    if (copy === undefined)
      return { before: undefined, after: toPolicyCopy(after, name), cluster: { before: undefined, after } };
    const before = stored.find(({ metadata }) => metadata.name === managerOf(copy));
    return before === after ? [] : listCopyChanges([copy], { before, after });
  });
}
