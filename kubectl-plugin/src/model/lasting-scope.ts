// Finds out what created a workload, such as an operator, with as few requests as possible. From that, narrow-scope.ts
// decides whether an exception should name the workload, or its image because the workload's name will change.
import type { ImageReason, WorkloadContainer } from '../evidence/narrow-scope.ts';
import { isCustomKind, type WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import { isDnsSubdomain } from '@runtime-enforcer/api/schema/kubernetes-name';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { findObject, ignoreForbidden, listObjects, PODS } from '../cluster/objects.ts';
import { WORKLOADS } from '../cluster/workloads.ts';
import { toWorkloadObject, type WorkloadObject } from './workload-object.ts';
import { Namespace, type PlacedContainer } from './namespace.ts';

export const IMAGE_REASONS: Readonly<Record<ImageReason, string>> = {
  run: 'the pod runs only once, and the next Job or pod can have another name',
  revision: 'an operator creates the Deployment, and the next Deployment can have another name',
  injected: 'the container is injected into the pod, and other workloads can get the same container',
};

/** Reads only the objects that show how the `wanted` workloads are created. A forbidden object counts as missing. */
export async function readOrigins(
  client: ApiClient,
  namespace: string,
  wanted: readonly WorkloadReference[],
): Promise<Namespace> {
  const hasCustomKind = wanted.some(({ kind }) => isCustomKind(kind));
  const workloads: WorkloadObject[] = [];
  for (const resource of WORKLOADS) {
    const names = wanted.filter(({ kind }) => kind === resource.kind).map(({ name }) => name);
    let needsAll = hasCustomKind && resource.kind === 'Job';
    for (const name of new Set(names.filter((each) => isDnsSubdomain(each)))) {
      const object = await findObject(client, resource, { namespace, name }).catch(ignoreForbidden);
      if (object !== undefined) workloads.push(toWorkloadObject(object, resource));
      else if (resource.kind === 'Deployment') needsAll = true;
    }
    if (!needsAll) continue;
    for (const object of (await listObjects(client, resource, namespace).catch(ignoreForbidden)) ?? [])
      workloads.push(toWorkloadObject(object, resource));
  }
  const pods = hasCustomKind ? await listObjects(client, PODS, namespace).catch(ignoreForbidden) : [];
  return new Namespace({ name: namespace, objects: workloads, pods });
}

/**
 * Decides for each exec whether an exception for it should name the image instead of the workload, and adds the reason
 * as `imageReason`. It reads the workloads from the cluster to find that out.
 */
export async function withImageReasons<Exec extends PlacedContainer>(
  client: ApiClient,
  namespace: string,
  execs: readonly Exec[],
): Promise<(Exec & Pick<WorkloadContainer, 'imageReason'>)[]> {
  const origins = await readOrigins(client, namespace, execs.map(toReference));
  return execs.map((exec) => origins.place(exec));
}

function toReference({
  workloadKind: kind = '',
  workloadName: name = '',
}: PlacedContainer): WorkloadReference {
  return { kind, name };
}
