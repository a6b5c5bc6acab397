// The webhook that keeps a policy from being deleted while pods or pod templates use it.

import { summarizePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { readPolicyBinding } from '@runtime-enforcer/api/policy/binding';
import { readController } from '@runtime-enforcer/api/resources/pod-workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import {
  customKind,
  findWorkloadType,
  type WorkloadType,
} from '@runtime-enforcer/api/resources/workload-type';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { isJsonObject, isKubeObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { readObject } from '@runtime-enforcer/kube/read-object';
import { collectionPath, NAMESPACES, objectPath, PODS } from '@runtime-enforcer/kube/resource-path';
import { readPolicy } from '../status/known-policy.ts';
import { type Admit, ALLOWED, refused } from './admission-review.ts';
import { findCoveringPolicies, type ImplicitPolicies } from './namespace-default.ts';
import type { KnownPolicies } from './known-policies.ts';
import { NamingWorkloads } from './naming-workloads.ts';

/** The most pods or workloads that the message names when a deletion is refused. */
const MAX_NAMES = 10;
const PAGE_PODS = 250;
/** The search for pods that use a policy stops once it has found this many. */
const MAX_COUNTED = 1_000;
/** The field selector that leaves out finished pods. They start no more containers, so they need no policy. */
const NOT_FINISHED = 'status.phase!=Succeeded,status.phase!=Failed';
/**
 * The last sentences of the error that a user gets for deleting a policy that is still in use. They are part of the
 * error instead of a separate warning, because Argo CD shows no warnings.
 */
const ORDER_REMEDY =
  'If one manifest contains the workload and the policy, put the policy last. With Flux, remove the workload in one commit and the policy in the next. With Argo CD, add the sync option PruneLast=true';
const DEFAULT_REMEDY =
  "The policy is the namespace's default, so first remove its field spec.binding.namespaceDefault. If the policy is in git, remove the field in one commit and delete the policy in the next";

/**
 * Creates the webhook that refuses to delete a policy that pods still use. By default, a container cannot restart if
 * its pod's label names a missing policy. A container that relied on the namespace's default policy would restart
 * without it. The webhook always allows a deletion in a terminating namespace. These pods do not count:
 * - Pods that have finished.
 * - Pods that are being deleted, alone or with their workload. If such a pod names the policy in its label, its running
 *   containers keep their allow-lists.
 * - Pods that the policy covers only through `binding.allPods`. They can run and restart without it.
 *
 * A workload without pods, such as a CronJob between two runs, counts if its pod template names the policy, unless the
 * workload is being deleted.
 */
export function createPolicyDeletionAdmission(
  client: ApiClient,
  types: readonly WorkloadType[],
  { implicitIn, ownNamespace, read }: ImplicitPolicies & Pick<KnownPolicies, 'read'>,
): Admit {
  const workloads = new NamingWorkloads(client, types);
  return async ({ operation, oldObject, name: requested, namespace }, signal) => {
    const name = oldObject?.metadata.name ?? requested;
    if (operation !== 'DELETE' || name === '') return ALLOWED;
    const { isDeleted, operatorOf } = createOwnerReader({ client, types, namespace, signal });
    const policy = oldObject && (await readPolicy(oldObject));
    const others = implicitIn(namespace).filter(({ metadata }) => metadata.name !== name);
    const implicit = summarizePolicies(policy ? [policy, ...others] : others);
    const isDefault = implicit.namespaceDefault?.metadata.name === name;
    const isForAll = implicit.namespaceWide?.metadata.name === name;
    const withoutAllPods = { ...implicit, namespaceWide: undefined };
    const named = new Map<string, Promise<WorkloadPolicy | undefined>>();
    async function isBound(pod: KubeObject): Promise<boolean> {
      const binding = readPolicyBinding(new Map(Object.entries(pod.metadata.labels ?? {})));
      const label = binding.kind === 'policy' ? binding.policyName : undefined;
      if (label === name) return true;
      const own =
        label === undefined
          ? undefined
          : await named.getOrInsertComputed(label, () => read(namespace, label, signal));
      return findCoveringPolicies(pod, { namespace, ownNamespace }, withoutAllPods, own).includes(name);
    }
    const selector = isDefault ? undefined : `${POLICY_LABEL}=${name}`;
    const isUsing = async (pod: KubeObject): Promise<boolean> =>
      (await isBound(pod)) && !(await isDeleted(pod));
    const using = await usingPods(client, namespace, selector, isUsing, signal);
    if (await isEnding(client, namespace, signal)) return ALLOWED;
    const title = `WorkloadPolicy ${quote(name)}`;
    const refuse = (use: string, remedy: string) =>
      refused(403, `cannot delete ${title} while ${use}. ${remedy}`);
    if (using.objects.length > 0) {
      const remedy = isDefault ? DEFAULT_REMEDY : describeOrder(using.objects, operatorOf);
      return refuse(describeUse('pod(s)', using, namespace), remedy);
    }

    const objects: KubeObject[] = [];
    for (const workload of await workloads.find(namespace, signal))
      if (workload.policyName === name && !(await isDeleted(workload))) objects.push(workload);
    if (objects.length > 0) {
      const use = describeUse('pod template(s)', { objects, isMore: false }, namespace);
      return refuse(use, describeOrder(objects, operatorOf));
    }
    if (!isForAll) return ALLOWED;
    return {
      ...ALLOWED,
      warnings: [`${title} no longer restricts the pods of namespace ${quote(namespace)}`],
    };
  };
}

/** Says what to remove before the policy. If an operator's object controls a workload, that is the object. */
function describeOrder(users: readonly KubeObject[], operatorOf: OwnerReader['operatorOf']): string {
  const owners = new Set(users.slice(0, MAX_NAMES).map(operatorOf));
  const steps = owners.delete(undefined) ? ['delete or unbind the workload first'] : [];
  if (owners.size > 0) {
    const names = [...owners].join(', ');
    steps.push(
      `first delete or change ${names}, whose operator would undo a change to the workload itself. When the operator has removed the workload, repeat this deletion`,
    );
  }
  return `Without the policy, their containers could not start, so ${steps.join(', and ')}. ${ORDER_REMEDY}`;
}

function describeUse(what: string, { objects, isMore }: Users, namespace: string): string {
  const count = objects.length;
  const toName = ({ kind, metadata }: KubeObject) =>
    kind === undefined ? metadata.name : `${kind} ${metadata.name}`;
  const shown = objects.slice(0, MAX_NAMES).map(toName).join(', ');
  const use = `${isMore ? 'more than ' : ''}${count} ${what} in namespace ${quote(namespace)} still use it: ${shown}`;
  if (count <= MAX_NAMES) return use;
  return `${use} (and ${isMore ? 'at least ' : ''}${count - MAX_NAMES} more)`;
}

interface Users {
  /** The objects, with only their names and owners. A workload also has its `kind`. */
  readonly objects: readonly KubeObject[];
  readonly isMore: boolean;
}

async function usingPods(
  client: ApiClient,
  namespace: string,
  labelSelector: string | undefined,
  isUsing: (pod: KubeObject) => Promise<boolean>,
  signal: AbortSignal,
): Promise<Users> {
  const objects: KubeObject[] = [];
  let continueToken: string | undefined;
  do {
    const page = await client.request({
      path: collectionPath(PODS, namespace),
      query: {
        labelSelector,
        fieldSelector: NOT_FINISHED,
        limit: PAGE_PODS,
        continue: continueToken,
      },
      signal,
    });
    const { items, metadata } = isJsonObject(page) ? page : {};
    for (const pod of Array.isArray(items) ? (items as unknown[]) : []) {
      if (!isKubeObject(pod) || !(await isUsing(pod))) continue;
      const { name, ownerReferences } = pod.metadata;
      objects.push({ metadata: { name, ownerReferences } });
    }
    const next = isJsonObject(metadata) ? metadata['continue'] : undefined;
    continueToken = typeof next === 'string' && next !== '' ? next : undefined;
  } while (continueToken !== undefined && objects.length < MAX_COUNTED);
  return { objects, isMore: continueToken !== undefined };
}

async function isEnding(client: ApiClient, namespace: string, signal: AbortSignal): Promise<boolean> {
  const found = await readObject(client, {
    path: objectPath({ resource: NAMESPACES, name: namespace }),
    signal,
  });
  return found === undefined || found.metadata['deletionTimestamp'] !== undefined;
}

/** The fields of an owner reference that are always present, because the API server requires them. */
type OwnerReference = Readonly<Record<'apiVersion' | 'kind' | 'name' | 'uid', string>>;

interface OwnerReader {
  /** Whether a pod or a workload is being deleted, or the garbage collector is about to delete it. */
  readonly isDeleted: (object: KubeObject) => Promise<boolean>;
  /**
   * Returns the custom resource at the top of an object's controllers, such as `Cache sessions`, if there is one. It
   * follows only the owners that `isDeleted` has read.
   */
  readonly operatorOf: (object: KubeObject) => string | undefined;
}

/**
 * Follows owner references. An owner whose kind is not in `types` is assumed to exist. The functions cache what they
 * read, so use them for only one request, and for one object at a time.
 */
function createOwnerReader(options: {
  readonly client: ApiClient;
  readonly types: readonly WorkloadType[];
  readonly namespace: string;
  readonly signal: AbortSignal;
}): OwnerReader {
  const { client, types, namespace, signal } = options;
  const verdicts = new Map<string, boolean>();
  /** The controller of each owner that has been read, by the owner's UID. */
  const controllers = new Map<string, ReturnType<typeof readController>>();

  async function isDeleted({ metadata }: KubeObject): Promise<boolean> {
    if (metadata['deletionTimestamp'] !== undefined) return true;
    const references = (metadata['ownerReferences'] ?? []) as readonly OwnerReference[];
    for (const reference of references) {
      const key = JSON.stringify(reference);
      if (!verdicts.has(key)) {
        // This provisional answer ends the recursion if objects own each other in a cycle.
        verdicts.set(key, false);
        verdicts.set(key, await deletesDependents(reference));
      }
      if (verdicts.get(key) === false) return false;
    }
    return references.length > 0;
  }

  async function deletesDependents(reference: OwnerReference): Promise<boolean> {
    const { name, uid } = reference;
    const resource = findWorkloadType(types, reference);
    if (resource === undefined) return false;
    let owner: unknown;
    try {
      owner = await client.request({ path: objectPath({ resource, namespace, name }), signal });
    } catch (error) {
      if (!(error instanceof ApiError) || error.code !== 404) throw error;
      // The API server also answers 404 if it does not serve the owner's API version. Only an error message that
      // contains the owner's name shows that the owner itself was deleted.
      return error.serverMessage.includes(`"${name}"`);
    }
    if (!isKubeObject(owner)) return false;
    if (owner.metadata.uid !== uid) return true;
    controllers.set(uid, readController(owner.metadata));
    // An owner that is deleted with `--cascade=orphan` has the finalizer `orphan`, and its pods keep running.
    const finalizers = (owner.metadata['finalizers'] ?? []) as readonly string[];
    return !finalizers.includes('orphan') && (await isDeleted(owner));
  }

  function operatorOf({ metadata }: KubeObject): string | undefined {
    let top = readController(metadata);
    // The set ends the loop if objects own each other in a cycle.
    const seen = new Set<string>();
    while (top !== undefined && !seen.has(top.uid)) {
      seen.add(top.uid);
      top = controllers.get(top.uid) ?? top;
    }
    return top !== undefined && customKind(top) !== undefined ? `${top.kind} ${top.name}` : undefined;
  }

  return { isDeleted, operatorOf };
}
