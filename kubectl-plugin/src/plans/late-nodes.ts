// Decides whether a command must keep waiting for "late" nodes, which have not yet confirmed a changed policy. The
// command always waits for a node whose agent is loading the policy, because that takes only a moment. Any other late
// node may take hours, so it usually counts only if it runs a pod that the change affects.
import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { findOwnerToRead, toOwnedPod } from '@runtime-enforcer/api/resources/pod-workload';
import { isSameWorkload } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { WorkloadPolicyStatus } from '@runtime-enforcer/api/resources/workload-policy-status';
import { repositoryOf } from '@runtime-enforcer/api/schema/image-reference';
import { listLateNodes } from '@runtime-enforcer/api/status/nodes/excluded-nodes';
import { isLoading, MORE_NODES } from '@runtime-enforcer/api/status/nodes/node-status';
import { imagesOf } from '@runtime-enforcer/api/status/workloads/pod-containers';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath } from '@runtime-enforcer/kube/resource-path';
import { isFinished, labelsOf, type Pod } from '../base/kube-types.ts';
import { ignoreForbidden, PODS } from '../cluster/objects.ts';
import { findWorkloadOf, type PodOwners, readPodOwners, toOwnerKey } from '../cluster/pod-owners.ts';

type Scope = Pick<PolicyException, 'workload' | 'image'>;

/**
 * Describes which pods are affected when a policy is changed. If no field is set, all pods of the policy are affected.
 */
export interface Coverage {
  /**
   * The workloads and images whose exceptions were changed. Only their pods are affected. The field is undefined if
   * anything other than exceptions was changed in the policy.
   */
  readonly scopes?: readonly Scope[] | undefined;
  /** Whether the policy applied to pods without its label before the change, as a policy for all pods does. */
  readonly wasImplicit?: boolean;
  /**
   * A workload that is about to be bound to the policy. Its pods count as affected, although they do not have the
   * policy label yet.
   */
  readonly joining?: Scope;
}

/**
 * Returns whether the nodes have loaded a changed policy for every pod that the change affects. Pods that have finished
 * or are being deleted do not count. Unless the policy's phase is `Ready`, the result is also false if the user may not
 * list pods, or if {@link mayLeaveOutLateNodes} requires waiting for all nodes.
 */
export async function isInForce(
  client: ApiClient,
  policy: WorkloadPolicy,
  status: WorkloadPolicyStatus,
  coverage: Coverage,
): Promise<boolean> {
  const late = listLateNodes(status);
  // The phase Ready is usually enough, but it considers only the pods to which the policy applies now. Suppose that the
  // policy applied to unlabelled pods until this change (`wasImplicit`). A node that has not loaded the change (`late`)
  // may still enforce the policy for those pods, so that case needs the checks below.
  if (status.phase === 'Ready' && (late.length === 0 || coverage.wasImplicit !== true)) return true;
  if (!mayLeaveOutLateNodes(status, coverage)) return false;

  const { namespace, name } = policy.metadata;
  const lists = late.map(async ({ nodeName }) => await listPodsOfNode(client, nodeName, namespace));
  const pods = await Promise.all(lists).catch(ignoreForbidden);
  if (pods === undefined) return status.phase === 'Ready';
  const onLateNodes = pods.flat().filter(isStaying);
  const owners = await readPodOwners(client, onLateNodes);
  const { scopes = [{}], wasImplicit = false, joining } = coverage;
  function isCovered(pod: Pod): boolean {
    if (joining !== undefined && mayCover(joining, pod, owners)) return true;
    const isOfPolicy = wasImplicit || isImplicit(policy) || labelsOf(pod).get(POLICY_LABEL) === name;
    return isOfPolicy && scopes.some((scope) => mayCover(scope, pod, owners));
  }
  return !onLateNodes.some(isCovered);
}

/**
 * Returns whether the nodes have loaded all copies of a cluster policy, as {@link isInForce} does for one policy. It
 * lists the pods of each node that has not confirmed, and so needs no request for each namespace.
 */
export async function areCopiesInForce(
  client: ApiClient,
  copies: readonly WorkloadPolicy[],
): Promise<boolean> {
  const namespacesByNode = new Map<string, Set<string | undefined>>();
  for (const { metadata, status } of copies) {
    if (status === undefined || status.observedGeneration !== metadata.generation) return false;
    if (status.phase === 'Ready') continue;
    if (!mayLeaveOutLateNodes(status, {})) return false;
    for (const { nodeName } of listLateNodes(status))
      namespacesByNode.getOrInsertComputed(nodeName, () => new Set()).add(metadata.namespace);
  }
  for (const [nodeName, namespaces] of namespacesByNode) {
    const pods = await listPodsOfNode(client, nodeName).catch(ignoreForbidden);
    if (pods === undefined) return false;
    if (pods.some((pod) => namespaces.has(pod.metadata.namespace) && isStaying(pod))) return false;
  }
  return true;
}

/**
 * Returns whether a command that has changed a policy may skip waiting for nodes that run no affected pod. All of the
 * following must hold:
 * - The policy's status names every node that has not confirmed the change.
 * - At least one node has confirmed the change, and no agent is still loading the policy.
 * - No node has failed, unless only exceptions were changed.
 */
function mayLeaveOutLateNodes(status: WorkloadPolicyStatus, { scopes }: Coverage): boolean {
  const late = listLateNodes(status);
  const isTruncated = late.some(({ nodeName }) => nodeName === MORE_NODES);
  const isComplete = !isTruncated && status.successfulNodes + late.length === status.totalNodes;
  if (!isComplete || status.successfulNodes === 0 || late.some(isLoading)) return false;
  // A node that has failed may refuse the policy's next pod, or run that pod unchecked. So keep waiting for such a
  // node, even if it runs no affected pod now. This does not apply if only exceptions were changed (`scopes` is set).
  return scopes !== undefined || late.every(({ code }) => code !== 'Failed');
}

async function listPodsOfNode(
  client: ApiClient,
  nodeName: string,
  namespace?: string,
): Promise<readonly Pod[]> {
  const query = { fieldSelector: `spec.nodeName=${nodeName}` };
  return (await listAllPages(client, { path: collectionPath(PODS, namespace), query })).objects;
}

function isStaying(pod: Pod): boolean {
  return !isFinished(pod) && !pod.metadata.deletionTimestamp;
}

function mayCover({ workload, image }: Scope, pod: Pod, owners: PodOwners): boolean {
  if (image !== undefined && !imagesOf(pod).some(([, each]) => repositoryOf(each) === repositoryOf(image)))
    return false;
  if (workload === undefined || isSameWorkload(workload, findWorkloadOf(pod, owners))) return true;
  const owner = findOwnerToRead(toOwnedPod(pod.metadata));
  // If the pod's owner could not be read, the pod may belong to `workload`. Count the pod as affected in that case.
  return (
    owner !== undefined && !owners.get(toOwnerKey(pod.metadata.namespace, owner.resource.kind, owner.name))
  );
}
