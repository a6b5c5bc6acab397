// Finds out what created a workload, such as an operator, from the objects of its namespace. From that, narrow-scope.ts
// in lib/api decides whether an exception should name the workload, or its image because the workload's name will
// change.
import {
  findImageReason,
  type ImageReason,
  type WorkloadContainer,
  type WorkloadOrigin,
} from '../evidence/narrow-scope.ts';
import { readController, repositoryOfRecord } from '@runtime-enforcer/api/resources/pod-workload';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { isCustomKind, type WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import { isDnsSubdomain } from '@runtime-enforcer/api/schema/kubernetes-name';
import { imagesOf } from '@runtime-enforcer/api/status/workloads/pod-containers';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { findObject, ignoreForbidden, listObjects, PODS } from '../cluster/objects.ts';
import { containerNames, WORKLOADS } from '../cluster/workloads.ts';
import {
  type NamespaceWorkloads,
  toWorkloadObject,
  type WorkloadKey,
  type WorkloadObject,
} from './workload-pods.ts';

export const IMAGE_REASONS: Readonly<Record<ImageReason, string>> = {
  run: 'the pod runs only once, and the next Job or pod can have another name',
  revision: 'an operator creates the Deployment, and the next Deployment can have another name',
  injected: 'the container is injected into the pod, and other workloads can get the same container',
};

type RecordedContainer = Pick<ViolationRecord, 'containerName' | 'image'>;
type Placed = RecordedContainer & Pick<ViolationRecord, 'workloadKind' | 'workloadName'>;
type WithReason<Exec> = Exec & Pick<WorkloadContainer, 'imageReason'>;

/** Looks up how the workloads of one namespace are created, which shows whether their names will stay the same. */
export class WorkloadOrigins {
  readonly #listed: NamespaceWorkloads;
  readonly #objects: ReadonlyMap<WorkloadKey, WorkloadObject>;
  /** Whether the pods of a custom resource run only once, keyed by `Kind/name` and by `Kind`. Computed at first use. */
  #runsOnce: ReadonlyMap<string, boolean> | undefined;

  constructor(listed: NamespaceWorkloads) {
    this.#listed = listed;
    this.#objects = new Map(listed.workloads.map((each) => [each.key, each]));
  }

  /**
   * Returns what is known about how a workload is created, such as whether another object owns it.
   * @param recorded the workload's violations. They are used if its Deployment no longer exists: a similar Deployment
   *   with the same image then shows that an operator generates a new Deployment for each version.
   */
  of({ kind, name }: WorkloadReference, recorded: readonly RecordedContainer[] = []): WorkloadOrigin {
    const key = `${kind}/${name}`;
    const object = this.#objects.get(key);
    if (object !== undefined)
      return { kind, isControlled: object.owner !== undefined, containers: containerNames(object.template) };
    if (kind === 'Deployment')
      return { kind, isControlled: recorded.some((each) => this.#hasRevisionWith(each)) };
    if (!isCustomKind(kind)) return { kind };
    this.#runsOnce ??= findRunsOnce(this.#listed);
    return { kind, runsOnce: this.#runsOnce.get(key) ?? this.#runsOnce.get(kind) };
  }

  /** Adds `imageReason` to an exec, which says why an exception for it should name the image and not the workload. */
  place<Exec extends Placed>(exec: Exec): WithReason<Exec> {
    const origin = this.of(toReference(exec), [exec]);
    return { ...exec, imageReason: findImageReason(origin, exec.containerName) };
  }

  #hasRevisionWith(recorded: RecordedContainer): boolean {
    const isSame = ([name, image]: readonly [string, string]): boolean =>
      name === recorded.containerName && repositoryOfRecord({ image }) === repositoryOfRecord(recorded);
    return this.#listed.workloads.some(
      ({ key, owner, template }) =>
        owner !== undefined && key.startsWith('Deployment/') && imagesOf(template).some(isSame),
    );
  }
}

/**
 * Returns whether all pods of an owner run only once, as those of a Job do. The keys are `Kind/name` for each owner of
 * pods or Jobs, and `Kind` for all owners of that kind.
 */
function findRunsOnce({ pods = [], workloads }: NamespaceWorkloads): ReadonlyMap<string, boolean> {
  const runsOnce = new Map<string, boolean>();
  const note = ({ kind, name }: WorkloadReference, restartPolicy = 'Always'): void => {
    for (const key of [`${kind}/${name}`, kind])
      runsOnce.set(key, restartPolicy !== 'Always' && runsOnce.get(key) !== false);
  };
  for (const { metadata, spec } of pods) {
    const controller = readController(metadata);
    if (controller !== undefined) note(controller, spec?.restartPolicy);
  }
  for (const { key, owner } of workloads)
    if (owner !== undefined && key.startsWith('Job/')) note(owner, 'Never');
  return runsOnce;
}

/** Reads only the objects that show how the `wanted` workloads are created. A forbidden object counts as missing. */
export async function readOrigins(
  client: ApiClient,
  namespace: string,
  wanted: readonly WorkloadReference[],
): Promise<WorkloadOrigins> {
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
  return new WorkloadOrigins({ workloads, pods });
}

/**
 * Decides for each exec whether an exception for it should name the image instead of the workload, and adds the reason
 * as `imageReason`. It reads the workloads from the cluster to find that out.
 */
export async function withImageReasons<Exec extends Placed>(
  client: ApiClient,
  namespace: string,
  execs: readonly Exec[],
): Promise<WithReason<Exec>[]> {
  const origins = await readOrigins(client, namespace, execs.map(toReference));
  return execs.map((exec) => origins.place(exec));
}

function toReference({ workloadKind: kind = '', workloadName: name = '' }: Placed): WorkloadReference {
  return { kind, name };
}
