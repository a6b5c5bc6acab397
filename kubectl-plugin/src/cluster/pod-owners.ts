import {
  findOwnerToRead,
  readController,
  toOwnedPod,
  workloadOfPod,
  type OwnerToRead,
  type ReadOwner,
} from '@runtime-enforcer/api/resources/pod-workload';
import type { PodWorkload } from '@runtime-enforcer/api/resources/workload';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath, objectPath } from '@runtime-enforcer/kube/resource-path';
import { ignoreUnreadable } from '@runtime-enforcer/kube/api-error';
import { isKubeObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { Pod } from '../base/kube-types.ts';

/** The most owners of one kind that are fetched one by one. For more owners, a single list request is cheaper. */
const MAX_SINGLE_READS = 8;

/**
 * The ReplicaSets and Jobs that own some pods, keyed by {@link toOwnerKey}. They lead from a pod to its workload, such
 * as a Deployment or a CronJob.
 */
export type PodOwners = Pick<ReadonlyMap<string, ReadOwner>, 'get'>;

interface WantedOwner extends OwnerToRead {
  readonly namespace: string;
}

export function toOwnerKey(namespace: string | undefined, kind: string, name: string): string {
  return `${namespace ?? ''}/${kind}/${name}`;
}

/** A pod, or a pod template that stands in for the next pod of the workload `templateOf`. */
export type PodOrTemplate = Pod & { readonly templateOf?: PodWorkload };

export function findWorkloadOf(
  { metadata, templateOf }: PodOrTemplate,
  owners: PodOwners | undefined,
): PodWorkload {
  if (templateOf !== undefined) return templateOf;
  const pod = toOwnedPod(metadata);
  const wanted = findOwnerToRead(pod);
  const owner = wanted && owners?.get(toOwnerKey(metadata.namespace, wanted.resource.kind, wanted.name));
  return workloadOfPod(pod, owner);
}

/**
 * Fetches the ReplicaSets and Jobs that are needed to find the workloads of these pods. Owners that do not exist, or
 * that the user may not read, are left out. If many owners of one kind are needed, they are fetched with a list
 * request, so the user must be allowed to list that kind, and the result can include the owners of other pods.
 */
export async function readPodOwners(client: ApiClient, pods: readonly Pod[]): Promise<PodOwners> {
  const wanted = new Map<string, WantedOwner>();
  for (const { metadata } of pods) {
    const { namespace = '' } = metadata;
    const owner = findOwnerToRead(toOwnedPod(metadata));
    if (owner !== undefined)
      wanted.set(toOwnerKey(namespace, owner.resource.kind, owner.name), { ...owner, namespace });
  }
  const owners = new Map<string, ReadOwner>();
  for (const [kind, ofKind] of Map.groupBy(wanted.values(), ({ resource }) => resource.kind)) {
    for (const { metadata } of await readOwners(client, ofKind))
      owners.set(toOwnerKey(metadata.namespace, kind, metadata.name), {
        controller: readController(metadata),
      });
  }
  return owners;
}

/** Fetches the metadata of the `wanted` owners, which must all be of the same kind. */
async function readOwners(client: ApiClient, wanted: readonly WantedOwner[]): Promise<readonly KubeObject[]> {
  const [first] = wanted;
  if (first === undefined) return [];
  if (wanted.length > MAX_SINGLE_READS) {
    const isOneNamespace = wanted.every(({ namespace }) => namespace === first.namespace);
    const path = collectionPath(first.resource, isOneNamespace ? first.namespace : undefined);
    const list = await listAllPages(client, { path, query: {}, as: 'PartialObjectMetadataList' }).catch(
      ignoreUnreadable,
    );
    return list?.objects ?? [];
  }
  const objects = await Promise.all(
    wanted.map(
      async (owner) =>
        await client
          .request({ path: objectPath(owner), as: 'PartialObjectMetadata' })
          .catch(ignoreUnreadable),
    ),
  );
  return objects.filter(isKubeObject);
}
