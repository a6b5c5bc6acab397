// Describes a workload for the check of readiness: its containers, its violations of one policy, and the workloads that
// do the same work under other names, such as earlier Jobs.
import { type ExceptionScope, exceptionsFor } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { repositoryOfRecord } from '@runtime-enforcer/api/resources/pod-workload';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { isTruncatedName, type PodWorkload } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { imagesOf } from '@runtime-enforcer/api/status/workloads/pod-containers';
import type { Pod } from '../base/kube-types.ts';
import { containerNames, WORKLOADS } from '../cluster/workloads.ts';
import { Namespace } from '../model/namespace.ts';
import type { Workload } from '../model/workload.ts';

/** The name of a container and its image without a tag. The image is empty if it is not known. */
export type ContainerImage = readonly [container: string, image: string];

export interface WorkloadTraces extends Pick<
  Workload,
  'key' | 'naming' | 'object' | 'owned' | 'allPods' | 'proposal'
> {
  /** The kind and name of the workload. The name is empty for past Jobs or pods of which only the image is known. */
  readonly workload: PodWorkload;
  /** Whether a pod spec is known, from the workload's object, one of its Jobs or one of its pods. */
  readonly hasSpec: boolean;
  readonly records: readonly ViolationRecord[];
  /** The containers of the workload with their images. Ephemeral containers in the pod specs are left out. */
  readonly containers: readonly ContainerImage[];
}

/**
 * Returns what the check of readiness needs to know about a workload.
 * @param records the workload's violations of the policy that is being checked
 */
export function toTraces(subject: Workload, records: readonly ViolationRecord[]): WorkloadTraces {
  const { key, ref: workload, naming, object, owned, allPods, allSpecs, proposal } = subject;
  const hasSpec = allSpecs.length > 0;
  // The containers normally come from the pod specs. The violations are read too in two cases. The first is that no
  // pod spec is known. The second is a workload without pods whose name changes, such as a Job. Its exceptions must
  // name each image, and only the violations show the images of its injected sidecars.
  const needsRecords = !hasSpec || (allPods.length === 0 && naming !== 'lasting');
  const containers = listContainers(allSpecs, needsRecords ? records : []);
  return { key, workload, naming, object, owned, allPods, proposal, hasSpec, records, containers };
}

/** Builds a stand-in for a workload that no longer exists, but is still named in an exception or in `lostEvidence`. */
export function toAbsentTraces({ workload, image = '', container = '' }: ExceptionScope): WorkloadTraces {
  const absent = new Namespace({ name: '' }).workload(workload ?? { kind: 'Job', name: '' });
  return { ...toTraces(absent, []), containers: [[container, image]] };
}

/** Returns the exceptions of `spec` that apply to any container of the workload. */
export function exceptionsOf(spec: WorkloadPolicySpec, { workload, containers }: WorkloadTraces) {
  return [
    ...new Set(
      containers.flatMap(([container, image]) => exceptionsFor(spec, { container, image, workload })),
    ),
  ];
}

/**
 * Returns whether a workload seems deleted, because neither its object nor a pod was listed. A custom resource never
 * counts as deleted, because the plugin does not list such objects. A Job never counts either, because the next Job
 * continues its work under another name. The same holds for a Deployment that is recognized as one that an operator
 * generates for each version.
 */
export function isDeleted({ workload, naming, object, allPods }: WorkloadTraces): boolean {
  if (object !== undefined || allPods.length > 0 || isTruncatedName(workload.name)) return false;
  return naming === 'lasting' && WORKLOADS.some(({ kind }) => kind === workload.kind);
}

/** Returns whether a workload has a changing name, as a Job does, and runs every container and image in `wanted`. */
export function isOfFamily(
  { naming, containers }: WorkloadTraces,
  wanted: readonly ContainerImage[],
): boolean {
  const has = ([name, image]: ContainerImage): boolean =>
    containers.some((each) => each[0] === name && each[1] === image);
  return naming !== 'lasting' && wanted.every(has);
}

/**
 * Returns a workload, followed by the workloads that do the same work under other names. For a Job, these are the other
 * Jobs with the same images. For a Deployment that an operator generates for each version, these are the other versions
 * with the same images. If only an image is known and no name, both Jobs and such Deployments are returned.
 */
export function familyOf(traces: WorkloadTraces, all: readonly WorkloadTraces[]): WorkloadTraces[] {
  const { workload, naming, object, allPods, containers } = traces;
  if (naming === 'lasting' || containers.some(([, image]) => image === '')) return [traces];
  // Injected sidecars appear only in pods, so a workload without pods would seem to lack them. Therefore all containers
  // are compared only if both workloads have pods. Otherwise only the containers of the pod template are compared, if
  // the workload has one.
  const written = object === undefined ? containers : listContainers([object.template], []);
  const isRelative = (each: WorkloadTraces): boolean =>
    each !== traces &&
    (each.naming === naming || workload.name === '') &&
    isOfFamily(each, allPods.length > 0 && each.allPods.length > 0 ? containers : written);
  return [traces, ...all.filter(isRelative)];
}

/** Returns the containers that the workload's pod template lacks, which are the injected sidecars. */
export function listInjected({ object, containers }: WorkloadTraces): ContainerImage[] {
  if (object === undefined) return [];
  const written = containerNames(object.template);
  return containers.filter(([container]) => !written.includes(container));
}

function listContainers(specs: readonly Pod[], records: readonly ViolationRecord[]): ContainerImage[] {
  const named: ContainerImage[] = specs.flatMap(({ spec }) =>
    imagesOf({ spec: { ...spec, ephemeralContainers: [] } }),
  );
  const written = new Set(named.map(([container]) => container));
  for (const { containerName, image = '' } of records)
    if (!written.has(containerName)) named.push([containerName, image]);
  const distinct = new Map<string, ContainerImage>();
  for (const [container, image] of named) {
    const repository = repositoryOfRecord({ image }) ?? '';
    distinct.set(`${container} ${repository}`, [container, repository]);
  }
  return distinct.size === 0 ? [['', '']] : [...distinct.values()];
}
