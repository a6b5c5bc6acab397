// Decides whether a command must wait for the nodes that have not confirmed a policy. It waits for a node whose agent is
// loading the policy, which takes a moment. Any other node may take hours, and counts only if the change covers a pod there.
import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { findOwnerToRead, toOwnedPod } from '@runtime-enforcer/api/resources/pod-workload';
import { isSameWorkload } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { WorkloadPolicyStatus } from '@runtime-enforcer/api/resources/workload-policy-status';
import { repositoryOf } from '@runtime-enforcer/api/schema/image-reference';
import { listTransitioning } from '@runtime-enforcer/api/status/nodes/excluded-nodes';
import { isLoading, MORE_NODES } from '@runtime-enforcer/api/status/nodes/node-status';
import { imagesOf } from '@runtime-enforcer/api/status/workloads/pod-containers';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath } from '@runtime-enforcer/kube/resource-path';
import { isFinished, labelsOf, type Pod } from '../base/kube-types.ts';
import { ignoreForbidden, listObjects, PODS } from '../cluster/objects.ts';
import { findWorkloadOf, type PodOwners, readPodOwners, toOwnerKey } from '../cluster/pod-owners.ts';

type Scope = Pick<PolicyException, 'workload' | 'image'>;

/** The pods that a change covers. By default, all to which the policy applies. */
export interface Coverage {
  /** For a change of exceptions: only their pods. */
  readonly scopes?: readonly Scope[] | undefined;
  /** The policy has applied to pods that do not name it, before the change. */
  readonly wasImplicit?: boolean;
  /** A workload whose pods will name the policy. */
  readonly joining?: Scope;
}

/** The nodes that have not confirmed the policy. The last may be the marker of a truncated list. */
export function listLateNodes(status: WorkloadPolicyStatus) {
  const failed = Array.from(status.nodesWithIssues, ([nodeName, issue]) => ({ nodeName, ...issue }));
  return [...failed, ...listTransitioning(status)];
}

/** Whether the change is in force for every pod that it covers, except pods that are being deleted. */
export async function isInForce(
  client: ApiClient,
  policy: WorkloadPolicy,
  status: WorkloadPolicyStatus,
  coverage: Coverage,
): Promise<boolean> {
  const late = listLateNodes(status);
  // The phase knows only the pods to which the policy applies now.
  if (status.phase === 'Ready' && (late.length === 0 || coverage.wasImplicit !== true)) return true;
  const names = new Set<string | undefined>(late.map(({ nodeName }) => nodeName));
  if (!mayLeaveOutLateNodes(status, coverage)) return false;

  const { namespace, name } = policy.metadata;
  const pods = await listObjects(client, PODS, namespace).catch(ignoreForbidden);
  if (pods === undefined) return status.phase === 'Ready';
  const onLateNodes = pods.filter((pod) => names.has(pod.spec?.nodeName) && isStaying(pod));
  const owners = await readPodOwners(client, onLateNodes);
  const { scopes = [{}], wasImplicit = false, joining } = coverage;
  function isCovered(pod: Pod): boolean {
    if (joining !== undefined && mayCover(joining, pod, owners)) return true;
    const isOfPolicy = wasImplicit || isImplicit(policy) || labelsOf(pod).get(POLICY_LABEL) === name;
    return isOfPolicy && scopes.some((scope) => mayCover(scope, pod, owners));
  }
  return !onLateNodes.some(isCovered);
}

/** {@link isInForce} for the managed policies of a cluster policy. It lists pods by node, and not by namespace. */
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
      namespacesByNode.set(nodeName, (namespacesByNode.get(nodeName) ?? new Set()).add(metadata.namespace));
  }
  for (const [nodeName, namespaces] of namespacesByNode) {
    const query = { fieldSelector: `spec.nodeName=${nodeName}` };
    const listed = await listAllPages(client, { path: collectionPath(PODS), query }).catch(ignoreForbidden);
    if (listed === undefined) return false;
    const pods = listed.objects as Pod[];
    if (pods.some((pod) => namespaces.has(pod.metadata.namespace) && isStaying(pod))) return false;
  }
  return true;
}

/** Whether the late nodes are all known, and matter only if the change covers a pod there. */
function mayLeaveOutLateNodes(status: WorkloadPolicyStatus, { scopes }: Coverage): boolean {
  const late = listLateNodes(status);
  const isTruncated = late.some(({ nodeName }) => nodeName === MORE_NODES);
  const isComplete = !isTruncated && status.successfulNodes + late.length === status.totalNodes;
  if (!isComplete || status.successfulNodes === 0 || late.some(isLoading)) return false;
  // A node that cannot enforce a whole policy would refuse its next pod.
  return scopes !== undefined || late.every(({ code }) => code !== 'Failed');
}

function isStaying(pod: Pod): boolean {
  return !isFinished(pod) && !pod.metadata.deletionTimestamp;
}

function mayCover({ workload, image }: Scope, pod: Pod, owners: PodOwners): boolean {
  if (image !== undefined && !imagesOf(pod).some(([, each]) => repositoryOf(each) === repositoryOf(image)))
    return false;
  if (workload === undefined || isSameWorkload(workload, findWorkloadOf(pod, owners))) return true;
  const owner = findOwnerToRead(toOwnedPod(pod.metadata));
  // Without its owner, the workload of the pod is not known.
  return (
    owner !== undefined && !owners.has(toOwnerKey(pod.metadata.namespace, owner.resource.kind, owner.name))
  );
}
