// Checks whether the controller has brought the copies of a cluster policy up to date in its namespaces.
import { isDeepStrictEqual } from 'node:util';
import { isTrial } from '@runtime-enforcer/api/policy/applied-policies';
import { selectClusterPolicies, toTrialPolicy } from '@runtime-enforcer/api/policy/cluster-policy';
import { policyDigest } from '@runtime-enforcer/api/policy/policy-digest';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import {
  storedExceptionsOf,
  temporaryDigestOf,
  toStoredExceptions,
  withStoredExceptions,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { toUpdatedSpec } from '@runtime-enforcer/api/policy/exceptions/requested-pauses';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { NAMESPACES } from '@runtime-enforcer/kube/resource-path';
import { labelsOf } from '../base/kube-types.ts';
import {
  type Change,
  clusterPolicyOrOutlineOf,
  ignoreForbidden,
  listObjects,
  policyOrOutlineOf,
} from '../cluster/objects.ts';
import { listPolicyCopies } from '../cluster/policy-lookup.ts';

/**
 * Returns whether the WorkloadPolicy `managed` is an up-to-date copy of the cluster policy `source`. If the plugin
 * cannot parse one of the two, only their temporary exceptions are compared.
 */
export function isCopyOf(managed: WorkloadPolicy, source: ClusterWorkloadPolicy): boolean {
  const wanted = isTrial(managed)
    ? toTrialPolicy(source, managed.metadata.namespace)?.spec
    : toUpdatedSpec(managed, source);
  if (!isReadable(source) || !isReadable(managed))
    return temporaryDigestOf(wanted ?? {}) === temporaryDigestOf(managed.spec);
  return wanted?.mode === managed.spec.mode && policyDigest(wanted) === policyDigest(managed.spec);
}

/** Returns a copy as it will be once the controller has updated it from the cluster policy `source`. */
export function toUpdatedCopy(copy: WorkloadPolicy, source: KubeObject): WorkloadPolicy {
  if (isTrial(copy)) return copy;
  return { ...copy, spec: toUpdatedSpec(copy, clusterPolicyOrOutlineOf(source)) };
}

/**
 * Returns the change that writes the temporary exceptions of the cluster policy `source` into one of its copies. The
 * controller would do the same, but this way the nodes get the exceptions even while the controller is down.
 */
export function toCopyChange(source: ClusterWorkloadPolicy): Change {
  return (copy) => {
    const stored = toStoredExceptions(toUpdatedSpec(policyOrOutlineOf(copy), source).exceptions);
    if (isDeepStrictEqual(storedExceptionsOf(copy.metadata), stored)) return undefined;
    return { ...copy, metadata: withStoredExceptions(copy.metadata, stored) };
  };
}

/**
 * Returns the copies of a cluster policy in all selected namespaces, including the copies for its trial. Returns
 * undefined if a copy is missing or outdated, or if the user may not list the copies or the namespaces.
 * @param namespaceCount the number of namespaces in which the cluster policy applies, according to its status
 */
export async function findCurrentCopies(
  client: ApiClient,
  source: ClusterWorkloadPolicy,
  namespaceCount: number,
): Promise<readonly WorkloadPolicy[] | undefined> {
  const [objects, namespaces = []] = await Promise.all([
    listPolicyCopies(client, source.metadata.name, undefined),
    listObjects(client, NAMESPACES, undefined).catch(ignoreForbidden),
  ]);
  // Count only the copies in namespaces that are still selected. Otherwise a copy that is about to be deleted could
  // make up for a missing copy in the count below.
  const selected = new Set<string>();
  for (const each of namespaces) {
    const { name, deletionTimestamp } = each.metadata;
    const isSelected = selectClusterPolicies([source], { name, labels: labelsOf(each) }, []).length > 0;
    if (isSelected && !deletionTimestamp) selected.add(name);
  }
  const copies = objects.map(policyOrOutlineOf).filter(({ metadata }) => selected.has(metadata.namespace));
  const trials = copies.filter(isTrial).length;
  const wantedTrials = source.spec.trial === undefined ? 0 : namespaceCount;
  if (trials !== wantedTrials || copies.length - trials !== namespaceCount) return undefined;
  // For a cluster policy that the plugin cannot parse, `isCopyOf` compares only the temporary exceptions. A user can
  // still switch the mode of such a policy, so also compare the modes. Otherwise a copy in the old mode would pass.
  const isCurrent = (copy: WorkloadPolicy): boolean =>
    (isReadable(source) ? isReadable(copy) : copy.spec.mode === source.spec.mode) && isCopyOf(copy, source);
  return copies.every(isCurrent) ? copies : undefined;
}
