import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { API_VERSION, CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { MAX_LABEL_CHARACTERS } from '@runtime-enforcer/api/schema/kubernetes-name';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { prose } from '../base/prose.ts';
import { plugin } from '../base/command.ts';
import { uncheckedPolicy } from '../base/kube-types.ts';
import { PluginError } from '../base/plugin-error.ts';
import type { Terminal } from '../base/terminal.ts';
import { inNamespace, named, shortList } from '../output/named.ts';
import type { Connection } from './connection.ts';
import {
  CLUSTER_POLICIES,
  findObject,
  ignoreForbidden,
  isMissingKind,
  listObjects,
  notFound,
  POLICIES,
  parsePolicy,
  storedManagerOf,
} from './objects.ts';
import { isClusterPolicyOperand, policyName } from './resource-names.ts';

type Place = Pick<Connection, 'reader' | 'namespace'>;

/**
 * Returns the policies in a namespace that a command's operand refers to. That is the WorkloadPolicy with this name if
 * there is one, unless the operand has the form `cwp/NAME`. Otherwise it is the namespace's copies of the cluster
 * policy with this name: first the enforced copy, and then the copy for its trial, if any.
 * @throws PluginError if there is no such policy
 */
export async function findPolicies(
  place: Place,
  operand: string,
): Promise<readonly [KubeObject, ...KubeObject[]]> {
  const { reader, namespace } = place;
  const name = policyName(operand);
  const own = isClusterPolicyOperand(operand)
    ? undefined
    : await findObject(reader, POLICIES, { namespace, name });
  if (own !== undefined) return [own];
  const [enforced, ...others] = await listPolicyCopies(reader, name, namespace);
  if (enforced !== undefined) return [enforced, ...others];
  const elsewhere = await listPolicyCopies(reader, name, undefined);
  if (elsewhere.length === 0) throw notFound(POLICIES, { namespace, name });
  const namespaces = new Set(elsewhere.map(({ metadata }) => metadata.namespace ?? ''));
  throw new PluginError(
    `ClusterWorkloadPolicy ${quote(name)} does not apply in namespace ${quote(namespace)}`,
    prose`choose one of its namespaces with -n: ${shortList([...namespaces], plugin`policy list -A`)}`,
  );
}

/** Returns the policy that an operand refers to, like {@link findPolicies} but without the copy for a trial. */
export async function findPolicy(place: Place, operand: string): Promise<KubeObject> {
  const [policy] = await findPolicies(place, operand);
  return policy;
}

/**
 * Returns the name of the WorkloadPolicy that an operand refers to, such as `cluster-policy` for `only-images`. Throws
 * a PluginError if there is none.
 */
export async function findPolicyName(place: Place, operand: string): Promise<string> {
  return (await findPolicy(place, operand)).metadata.name;
}

/**
 * Returns a connection that points to a namespace in which the named cluster policy has a copy. A command with `-A`
 * needs such a namespace, and the user's current namespace may have no copy. If no namespace has a copy, `connection`
 * is returned unchanged.
 */
export async function inNamespaceOf(connection: Connection, operand: string): Promise<Connection> {
  const copies = await listPolicyCopies(connection.reader, policyName(operand), undefined);
  const namespaces = copies.flatMap(({ metadata }) => metadata.namespace ?? []);
  const [first] = namespaces;
  return first === undefined || namespaces.includes(connection.namespace)
    ? connection
    : { ...connection, namespace: first };
}

/**
 * Lists the copies of a cluster policy in one namespace, or in all if `namespace` is undefined. The copies for its
 * trial come last. The list is empty if the user may not list policies.
 */
export async function listPolicyCopies(
  client: Connection['client'],
  clusterPolicy: string,
  namespace: string | undefined,
): Promise<readonly KubeObject[]> {
  if (clusterPolicy.length > MAX_LABEL_CHARACTERS) return [];
  const selector = `${CLUSTER_POLICY_LABEL}=${clusterPolicy}`;
  const managed = (await listObjects(client, POLICIES, namespace, selector).catch(ignoreForbidden)) ?? [];
  return managed
    .map((object) => ({ apiVersion: API_VERSION, kind: POLICIES.kind, ...object }))
    .toSorted((one, other) => Number(isOnTrial(one)) - Number(isOnTrial(other)));
}

/**
 * Returns how messages refer to a policy. A copy of a cluster policy is called by the name of the cluster policy,
 * because that is the object that the user created and can change.
 */
export function describePolicy(policy: KubeObject): string {
  const { name, namespace = '' } = policy.metadata;
  const manager = storedManagerOf(policy);
  if (manager === undefined) return named(POLICIES.kind, { namespace, name });
  return `${CLUSTER_POLICIES.kind} ${quote(manager)}${isOnTrial(policy) ? ' (trial)' : ''}${inNamespace(namespace)}`;
}

export function isOnTrial(policy: KubeObject): boolean {
  return uncheckedPolicy(policy).spec?.binding?.trial === true;
}

/** Lists and parses policies. A policy that can be parsed only in part is included too, marked as `unreadable`. */
export async function listPolicies(client: ApiClient, namespace: string | undefined, selector?: string) {
  return (await listObjects(client, POLICIES, namespace, selector)).map(parsePolicy);
}

/** Lists the copies of a cluster policy, in one namespace or in all. Undefined if the user may not list them. */
export async function listCopies(client: ApiClient, name: string, namespace?: string) {
  return await listPolicies(client, namespace, `${CLUSTER_POLICY_LABEL}=${name}`).catch(ignoreForbidden);
}

/**
 * Lists all policies in a policy's namespace, or only that policy if listing is forbidden. Advice needs the others,
 * because the shell that started a program may be a violation of another policy.
 */
export async function listNeighbours(
  client: ApiClient,
  policy: WorkloadPolicy,
): Promise<readonly WorkloadPolicy[]> {
  return (await listPolicies(client, policy.metadata.namespace).catch(ignoreForbidden)) ?? [policy];
}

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
