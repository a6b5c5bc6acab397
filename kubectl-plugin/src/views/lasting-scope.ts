// Gathers what the objects of a namespace show of a workload's origin. lib/api's narrow-scope.ts decides from that whether
// an exception names the workload or its image.
import {
  findImageReason,
  type ImageReason,
  type PlacedContainer,
  type WorkloadOrigin,
} from '@runtime-enforcer/api/policy/exceptions/narrow-scope';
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
  parseWorkloadKey,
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
type WithReason<Exec> = Exec & Pick<PlacedContainer, 'imageReason'>;

/** The origins of the workloads in one namespace. */
export class WorkloadOrigins {
  readonly #listed: NamespaceWorkloads;
  readonly #objects: ReadonlyMap<WorkloadKey, WorkloadObject>;
  /** By `Kind/name`, and by the kind alone. Only a custom kind needs it. */
  #runsOnce: ReadonlyMap<string, boolean> | undefined;

  constructor(listed: NamespaceWorkloads) {
    this.#listed = listed;
    this.#objects = new Map(listed.workloads.map((each) => [each.key, each]));
  }

  /** @param recorded its violations. They identify a revision whose Deployment was deleted. */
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

  /** Adds what `narrowestScope` needs to cover the next run or revision too. */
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

/** For each controller, and for each kind: whether all of its pods end by themselves. */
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
    if (owner !== undefined && key.startsWith('Job/')) note(parseWorkloadKey(owner), 'Never');
  return runsOnce;
}

/** Reads only what the origins of these workloads depend on. What the user may not read counts as missing. */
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

/** {@link WorkloadOrigins.place} for a command that has not listed the namespace. */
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
