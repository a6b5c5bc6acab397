import { CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { Terminal } from '../base/terminal.ts';
import { CLUSTER_POLICIES, ignoreForbidden, isMissingKind, listObjects, POLICIES } from './objects.ts';

/** Lists the WorkloadPolicies of a namespace, or of all if it is undefined, without the copies of cluster policies. */
export async function listOwnPolicies(
  client: ApiClient,
  namespace: string | undefined,
): Promise<readonly KubeObject[]> {
  const objects = await listObjects(client, POLICIES, namespace, `!${CLUSTER_POLICY_LABEL}`);
  return objects.map((object) => ({ ...object, kind: POLICIES.kind }));
}

export async function listClusterPolicies(client: ApiClient): Promise<readonly KubeObject[]> {
  const objects = await listObjects(client, CLUSTER_POLICIES, undefined);
  return objects.map((object) => ({ ...object, kind: CLUSTER_POLICIES.kind }));
}

/**
 * Lists the cluster policies and the WorkloadPolicies of all namespaces, without the copies of cluster policies. If the
 * user may not list cluster policies, it warns and leaves them out.
 */
export async function listAllPolicies(client: ApiClient, { note }: Terminal): Promise<readonly KubeObject[]> {
  const clusterWide = await listClusterPolicies(client).catch((error: unknown) =>
    isMissingKind(error) ? [] : ignoreForbidden(error),
  );
  if (clusterWide === undefined)
    note('warning: you may not list cluster policies, so the cluster policies are left out');
  return [...(clusterWide ?? []), ...(await listOwnPolicies(client, undefined))];
}
