// Creates, updates and deletes the copies of cluster policies in namespaces.

import { isDeepStrictEqual } from 'node:util';
import { isTrial } from '@runtime-enforcer/api/policy/applied-policies';
import { CLUSTER_POLICY_LABEL, TEMPORARY_EXCEPTIONS_KEY } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import {
  toStoredExceptions,
  withStoredExceptions,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import { withRequestedPauses } from '@runtime-enforcer/api/policy/exceptions/requested-pauses';
import type { ApiClient, ApiRequest } from '@runtime-enforcer/kube/api-client';
import { ApiError, isAlreadyExists, ignoreNotFound } from '@runtime-enforcer/kube/api-error';
import { isKubeObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath, NAMESPACES, objectPath } from '@runtime-enforcer/kube/resource-path';
import { parseAhead } from '../status/known-policy.ts';
import { isCopyOf, type CachedCopy, NO_BACKUP_LABEL, toCachedCopy } from './known-cluster-policies.ts';

/** What a request to the API server needs. Each function that takes it can throw ApiError or ConnectionError. */
export interface Call {
  readonly client: ApiClient;
  readonly signal: AbortSignal;
}

export interface KnownNamespace {
  readonly name: string;
  readonly labels: ReadonlyMap<string, string>;
  readonly isTerminating: boolean;
}

export function toKnownNamespace({ metadata }: KubeObject): KnownNamespace {
  const { name, labels = {}, deletionTimestamp } = metadata;
  return { name, labels: new Map(Object.entries(labels)), isTerminating: deletionTimestamp !== undefined };
}

/** Reads a namespace from the API server. Returns undefined if the namespace does not exist. */
export async function readNamespace(call: Call, name: string): Promise<KnownNamespace | undefined> {
  const namespace = await send(call, { path: objectPath({ resource: NAMESPACES, name }) }).catch(
    ignoreNotFound,
  );
  return namespace && toKnownNamespace(namespace);
}

/**
 * Creates a cluster policy's copy in a namespace, or returns the copy that another replica has just created. If a
 * user's policy already has the usual name, the copy gets a generated name, so that no tenant can keep a cluster policy
 * out by taking its name.
 */
export async function createPolicyCopy(call: Call, managed: WorkloadPolicy): Promise<CachedCopy> {
  const wanted = toStoredPolicy(managed);
  const path = collectionPath(WORKLOAD_POLICIES, wanted.metadata.namespace);
  const body = workloadPolicyObject(wanted);
  try {
    return await readCopy(await send(call, { method: 'POST', path, body }));
  } catch (error) {
    if (!isAlreadyExists(error)) throw error;
  }
  const query = { labelSelector: CLUSTER_POLICY_LABEL };
  const { objects } = await listAllPages(call.client, { path, query, signal: call.signal });
  const existing = objects.find((each) => toCachedCopy(each).isTrial === isTrial(wanted));
  const metadata = { generateName: `${wanted.metadata.name}-`, ...labelsAndAnnotations(wanted) };
  return await readCopy(
    existing ?? (await send(call, { method: 'POST', path, body: { ...body, metadata } })),
  );
}

/**
 * Updates a cluster policy's copy in a single write, so that agents see either the old rules or the new ones, and the
 * namespace is never without a policy.
 */
export async function updatePolicyCopy(
  call: Call,
  policy: ClusterWorkloadPolicy,
  managed: WorkloadPolicy,
  copy: CachedCopy,
): Promise<void> {
  const { namespace, name, uid } = copy;
  const wanted = toStoredPolicy({ ...managed, spec: withRequestedPauses(managed.spec, copy.pauses) });
  const path = objectPath({ resource: WORKLOAD_POLICIES, namespace, name });
  const patch: ApiRequest = {
    method: 'PATCH',
    path,
    // A patch is used because an update would conflict with the frequent writes of the copy's status.
    patchType: 'application/json-patch+json',
    body: [
      { op: 'test', path: '/metadata/uid', value: uid },
      // One label is the digest of the temporary exceptions. Without this test, a cache that is behind could undo the
      // start or the end of a requested pause.
      { op: 'test', path: '/metadata/labels', value: copy.labels },
      { op: 'add', path: '/metadata/labels', value: labelsAndAnnotations(wanted).labels },
      ...patchAnnotation(copy, toStoredExceptions(wanted.spec.exceptions)?.text),
      { op: 'add', path: '/metadata/finalizers', value: [] },
      { op: 'add', path: '/metadata/ownerReferences', value: [] },
      { op: 'add', path: '/spec', value: workloadPolicyObject(wanted)['spec'] },
    ],
  };
  let stored: KubeObject;
  try {
    stored = await send(call, patch);
  } catch (error) {
    if (!(error instanceof ApiError) || error.code !== 422) throw error;
    const current = await readCopy(await send(call, { path }));
    if (current.uid !== uid || isDeepStrictEqual(current.labels, copy.labels)) throw error;
    await updatePolicyCopy(call, policy, managed, current);
    return;
  }
  if (isCopyOf(await readCopy(stored), policy)) return;
  throw new Error(
    `the API server changed WorkloadPolicy ${name} while storing it; upgrade the CustomResourceDefinitions, ` +
      'and keep mutating webhooks away from the copies of cluster policies',
  );
}

async function readCopy(object: KubeObject): Promise<CachedCopy> {
  await parseAhead(object);
  return toCachedCopy(object);
}

function labelsAndAnnotations({ metadata, spec }: WorkloadPolicy) {
  const labels = Object.fromEntries(metadata.labels);
  return withStoredExceptions({ labels }, toStoredExceptions(spec.exceptions));
}

/**
 * Returns the JSON patch that sets or removes the annotation with the temporary exceptions. The other annotations are
 * normally kept, because users acknowledge violations through them.
 */
function patchAnnotation(
  { annotationKeys, isCrowded }: CachedCopy,
  text: string | undefined,
): readonly object[] {
  const replacement = {
    op: 'add',
    path: '/metadata/annotations',
    value: { [TEMPORARY_EXCEPTIONS_KEY]: text },
  };
  // Under an earlier release, a tenant could fill the copy's annotations up to their size limit. This patch could then
  // be refused, and the rules would not be updated. If the annotations are that full, all other annotations are
  // therefore dropped.
  if (isCrowded) return [replacement];
  const path = `/metadata/annotations/${TEMPORARY_EXCEPTIONS_KEY.replace('/', '~1')}`;
  if (text === undefined)
    return annotationKeys.includes(TEMPORARY_EXCEPTIONS_KEY) ? [{ op: 'remove', path }] : [];
  if (annotationKeys.length > 0) return [{ op: 'add', path, value: text }];
  return [replacement];
}

export async function deletePolicyCopy(call: Call, copy: CachedCopy): Promise<void> {
  const { client, signal } = call;
  const { namespace, name, uid, hasDependencies } = copy;
  const path = objectPath({ resource: WORKLOAD_POLICIES, namespace, name });
  if (hasDependencies) {
    const body = { metadata: { uid, finalizers: null } };
    await client
      .request({
        method: 'PATCH',
        path,
        patchType: 'application/merge-patch+json',
        body,
        signal,
      })
      .catch(ignoreNotFound);
  }
  await client
    .request({ method: 'DELETE', path, body: { preconditions: { uid } }, signal })
    .catch(ignoreNotFound);
}

/**
 * Adds the label that keeps a cluster policy's copy out of Velero's backups. Restoring the copy would fail, because
 * only the controller may create it.
 */
function toStoredPolicy(managed: WorkloadPolicy): WorkloadPolicy {
  const labels = new Map(managed.metadata.labels).set(NO_BACKUP_LABEL, 'true');
  return { ...managed, metadata: { ...managed.metadata, labels } };
}

async function send({ client, signal }: Call, request: ApiRequest): Promise<KubeObject> {
  const response = await client.request({ ...request, signal });
  if (isKubeObject(response)) return response;
  throw new Error(`${request.path}: the response is not an object with a name`);
}
