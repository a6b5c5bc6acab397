import { API_VERSION, CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { MAX_LABEL_CHARACTERS } from '@runtime-enforcer/api/schema/kubernetes-name';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { uncheckedPolicy } from '../base/kube-types.ts';
import { PluginError } from '../base/plugin-error.ts';
import { inNamespace, named, shortList } from '../output/named.ts';
import type { Connection } from './connection.ts';
import {
  CLUSTER_POLICIES,
  findObject,
  ignoreForbidden,
  listObjects,
  notFound,
  POLICIES,
  storedManagerOf,
} from './objects.ts';
import { isClusterPolicyOperand, policyName } from './resource-names.ts';

type Place = Pick<Connection, 'client' | 'namespace'>;

/**
 * The policies of a namespace that an operand names. That is the WorkloadPolicy with this name, or else the managed
 * policies of the cluster policy with this name: the enforced one, and then that of its trial.
 *
 * @throws PluginError if there is none
 */
export async function findPolicies(
  place: Place,
  operand: string,
): Promise<readonly [KubeObject, ...KubeObject[]]> {
  const { client, namespace } = place;
  const name = policyName(operand);
  const own = isClusterPolicyOperand(operand)
    ? undefined
    : await findObject(client, POLICIES, { namespace, name });
  if (own !== undefined) return [own];
  const [enforced, ...others] = await listManagedPolicies(client, name, namespace);
  if (enforced !== undefined) return [enforced, ...others];
  const elsewhere = await listManagedPolicies(client, name, undefined);
  if (elsewhere.length === 0) throw notFound(POLICIES, { namespace, name });
  const namespaces = new Set(elsewhere.map(({ metadata }) => metadata.namespace ?? ''));
  throw new PluginError(
    `ClusterWorkloadPolicy ${quote(name)} does not apply in namespace ${quote(namespace)}`,
    `choose one of its namespaces with -n: ${shortList([...namespaces], 'policy list -A')}`,
  );
}

/** The first of {@link findPolicies}. */
export async function findPolicy(place: Place, operand: string): Promise<KubeObject> {
  const [policy] = await findPolicies(place, operand);
  return policy;
}

/** The name of the WorkloadPolicy that an operand stands for. Throws a PluginError if there is none. */
export async function findPolicyName(place: Place, operand: string): Promise<string> {
  return (await findPolicy(place, operand)).metadata.name;
}

/** For a command about all namespaces: moves to a namespace of the named cluster policy, unless it is in one. */
export async function inNamespaceOf(connection: Connection, operand: string): Promise<Connection> {
  const copies = await listManagedPolicies(connection.client, policyName(operand), undefined);
  const namespaces = copies.flatMap(({ metadata }) => metadata.namespace ?? []);
  const [first] = namespaces;
  return first === undefined || namespaces.includes(connection.namespace)
    ? connection
    : { ...connection, namespace: first };
}

/** The managed policies of a cluster policy in one namespace or in all, those of its trial last. Empty if forbidden. */
export async function listManagedPolicies(
  client: Place['client'],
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

/** For sentences. A managed policy goes by the name of its cluster policy, which the user has created and can change. */
export function describePolicy(policy: KubeObject): string {
  const { name, namespace = '' } = policy.metadata;
  const manager = storedManagerOf(policy);
  if (manager === undefined) return named(POLICIES.kind, { namespace, name });
  return `${CLUSTER_POLICIES.kind} ${quote(manager)}${isOnTrial(policy) ? ' (trial)' : ''}${inNamespace(namespace)}`;
}

export function isOnTrial(policy: KubeObject): boolean {
  return uncheckedPolicy(policy).spec?.binding?.trial === true;
}
