import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import { readController } from '@runtime-enforcer/api/resources/pod-workload';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { isDnsSubdomain } from '@runtime-enforcer/api/schema/kubernetes-name';
import type { ImageReason } from '@runtime-enforcer/api/policy/exceptions/narrow-scope';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { findObject, ignoreForbidden } from '../cluster/objects.ts';
import { containerNames, templateOf, WORKLOADS } from '../cluster/workloads.ts';
import { parseWorkloadKey, type WorkloadObject } from './workload-pods.ts';

export const IMAGE_REASONS: Readonly<Record<ImageReason, string>> = {
  generated: 'another object creates its Deployment, and the next one can have another name',
  injected: 'it is injected into the pod, and other workloads can get it too',
};

/** What the object of a workload says about its pods. */
export interface WorkloadOrigin {
  readonly kind: string;
  readonly isControlled: boolean;
  /** The containers of its pod template. */
  readonly containers: readonly string[];
}

/** Undefined if the workload's name is the scope that lasts. */
export function findImageReason(
  origin: WorkloadOrigin | undefined,
  container: string,
): ImageReason | undefined {
  if (origin === undefined) return undefined;
  if (origin.kind === 'Deployment' && origin.isControlled) return 'generated';
  return origin.containers.includes(container) ? undefined : 'injected';
}

/** {@link findImageReason} for a workload that was listed. */
export function imageReasonOf(object: WorkloadObject | undefined, container: string) {
  if (object === undefined) return undefined;
  const { kind } = parseWorkloadKey(object.key);
  const containers = containerNames(object.template);
  return findImageReason({ kind, isControlled: object.owner !== undefined, containers }, container);
}

/** Undefined for a custom kind, and if the object is missing or forbidden. */
export async function readWorkloadOrigin(
  client: ApiClient,
  namespace: string,
  { kind, name }: WorkloadReference,
): Promise<WorkloadOrigin | undefined> {
  const resource = WORKLOADS.find((each) => each.kind === kind);
  if (resource === undefined || !isDnsSubdomain(name)) return undefined;
  const object = await findObject(client, resource, { namespace, name }).catch(ignoreForbidden);
  if (object === undefined) return undefined;
  const isControlled = readController(object.metadata) !== undefined;
  return { kind, isControlled, containers: containerNames(templateOf(object, resource)) };
}

type Placed = Pick<ViolationRecord, 'containerName' | 'workloadKind' | 'workloadName'>;

/** Marks the execs whose exception should name the image. Reads each workload once. */
export async function withImageReasons<Exec extends Placed>(
  client: ApiClient,
  namespace: string,
  execs: readonly Exec[],
): Promise<(Exec & { readonly imageReason?: ImageReason | undefined })[]> {
  const origins = new Map<string, WorkloadOrigin | undefined>();
  const result = [];
  for (const exec of execs) {
    const { workloadKind: kind = '', workloadName: name = '', containerName } = exec;
    const key = `${kind}/${name}`;
    if (!origins.has(key)) origins.set(key, await readWorkloadOrigin(client, namespace, { kind, name }));
    result.push({ ...exec, imageReason: findImageReason(origins.get(key), containerName) });
  }
  return result;
}
