// Finds the workload whose proposal a pod may add to. Tenants choose names, labels and owner references, so each
// reference is verified against the owner that it names.
//
// `runtime_enforcer_learned_containers_lost_total` counts the containers whose pod was deleted first.

import {
  type Controller,
  type OwnerToRead,
  workloadOfPod,
} from '@runtime-enforcer/api/resources/pod-workload';
import type { WorkloadType } from '@runtime-enforcer/api/resources/workload-type';
import {
  customOwnerKind,
  isOfKind,
  type OwnedWorkload,
  type Owner,
  type OwnerKind,
  podOwnerKind,
} from './owner-chain.ts';
import type { Pod, PodNames } from './pod-reader.ts';

/** The workload of a pod, or the reason why the pod is not learned. */
export type PodIdentity =
  | {
      readonly kind: 'workload';
      readonly workload: OwnedWorkload;
      /** See `hookCommands`. */
      readonly commands: ReadonlyMap<string, readonly string[]>;
    }
  | Rejection;

interface Rejection {
  readonly kind: 'rejected';
  /**
   * - `bare`: the pod has no controller, or is a static pod.
   * - `bound`: it names a policy.
   * - `deleted`: it no longer exists.
   * - `unsupported`: its kind of controller has no proposals.
   * - `forged`: its owner does not exist or does not select it.
   * - `orphaned`: its ReplicaSet has lost its Deployment.
   */
  readonly reason: 'bare' | 'bound' | 'deleted' | 'unsupported' | 'forged' | 'orphaned';
  readonly detail: string;
}

interface Lookup {
  readonly names: PodNames;
  /** The pod as it was read a moment ago, if it was. */
  readonly recentPod: Pod | undefined;
  readonly readPod: () => Promise<Pod | undefined>;
  readonly readOwner: (wanted: OwnerToRead) => Promise<Owner | undefined>;
  readonly customWorkloads: readonly WorkloadType[];
}

interface Verified {
  readonly kind: 'verified';
  readonly owner: Owner;
  readonly workload: OwnedWorkload;
}

/** Rejects if a request fails. */
export async function lookUpWorkload(lookup: Lookup): Promise<PodIdentity> {
  if (lookup.recentPod !== undefined) {
    const identity = await identify(lookup, lookup.recentPod);
    // The pod may have changed its owner since it was read, so only the current pod counts as forged.
    if (identity.kind === 'workload' || identity.reason !== 'forged') return identity;
  }
  const pod = await lookup.readPod();
  return pod === undefined ? deleted(lookup.names) : await identify(lookup, pod);
}

async function identify(lookup: Lookup, pod: Pod): Promise<PodIdentity> {
  const { commands } = pod;
  if (commands === undefined) return createRejection('bound', 'the pod names a policy');
  const found = await followOwners(lookup, pod);
  return found.kind === 'rejected' ? found : { kind: 'workload', workload: found.workload, commands };
}

async function followOwners(lookup: Lookup, pod: Pod): Promise<Verified | Rejection> {
  const { customWorkloads } = lookup;
  const claim = pod.controller;
  if (claim === undefined) return createRejection('bare', 'the pod has no controller');
  if (claim.kind === 'Node') return createRejection('bare', 'the pod is a static pod');
  const kind = podOwnerKind(claim) ?? customOwnerKind(claim, customWorkloads);
  if (kind === undefined) return unsupported(claim);
  const verified = await verify(lookup, pod, claim, kind);
  if (verified.kind === 'rejected' || kind.owner === undefined) return verified;

  // A ReplicaSet or a Job can have a controller of its own, which is then the workload.
  const parentClaim = verified.owner.controller;
  if (parentClaim === undefined) {
    const named = workloadOfPod(pod, verified.owner);
    return named.kind === claim.kind ? verified : await findAdopter(lookup, pod, named.name, kind.owner);
  }
  const parentKind = isOfKind(parentClaim, kind.owner)
    ? kind.owner
    : customOwnerKind(parentClaim, customWorkloads);
  if (parentKind === undefined) return unsupported(parentClaim);
  return await verify(lookup, pod, parentClaim, parentKind);
}

/** Checks that the claimed owner exists, and that it selects the pod. */
async function verify(
  lookup: Lookup,
  pod: Pod,
  claim: Controller,
  kind: OwnerKind,
): Promise<Verified | Rejection> {
  const { name, uid } = claim;
  const owner = await lookup.readOwner({ resource: kind.resource, name, uid });
  const claimText = `the pod claims to belong to ${claim.kind} ${pod.namespace}/${name}`;
  if (owner?.uid === uid) {
    if (kind.selects(owner, pod.labels))
      return { kind: 'verified', owner, workload: toOwnedWorkload(kind, pod.namespace, name, uid) };
    return createRejection('forged', `${claimText}, which does not select its labels`);
  }
  // Kubernetes deletes a pod after its owner.
  const current = pod.isTerminating ? pod : await lookup.readPod();
  if (current === undefined || current.isTerminating) return deleted(lookup.names);
  return createRejection('forged', `${claimText} with the uid ${uid}, which does not exist`);
}

/**
 * The pods of an orphaned ReplicaSet still belong to the Deployment after which it is named. A proposal needs an owner
 * that exists, so they are learned only if there is such a Deployment, and it selects them.
 */
async function findAdopter(
  lookup: Lookup,
  pod: Pod,
  name: string,
  kind: OwnerKind,
): Promise<Verified | Rejection> {
  const owner = await lookup.readOwner({ resource: kind.resource, name, uid: '' });
  if (owner?.uid !== undefined && kind.selects(owner, pod.labels))
    return { kind: 'verified', owner, workload: toOwnedWorkload(kind, pod.namespace, name, owner.uid) };
  const problem = owner === undefined ? 'does not exist' : 'does not select its labels';
  return createRejection(
    'orphaned',
    `the pod's ReplicaSet has no controller, and ${kind.kind} ${pod.namespace}/${name} ${problem}`,
  );
}

function toOwnedWorkload(type: OwnerKind, namespace: string, name: string, uid: string): OwnedWorkload {
  const { kind, apiVersion, resource } = type;
  return { kind, name, namespace, apiVersion, uid, proposalName: `${resource.prefix}-${name}` };
}

function createRejection(reason: Rejection['reason'], detail: string): Rejection {
  return { kind: 'rejected', reason, detail };
}

function unsupported({ apiVersion, kind }: Controller): Rejection {
  return createRejection('unsupported', `${apiVersion} ${kind}`);
}

function deleted({ namespace, podName, podUid }: PodNames): Rejection {
  return createRejection('deleted', `pod ${namespace}/${podName} with the uid ${podUid} does not exist`);
}
