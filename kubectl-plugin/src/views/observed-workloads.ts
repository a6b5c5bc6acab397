// The workloads of a namespace that protect mode can affect, each with all that is left of it. Unlike the rows of
// `workloads`, these include the runs that have ended, because the next run will meet the same policy.
import { isProductPod } from '@runtime-enforcer/api/policy/applied-policies';
import { type ExceptionScope, exceptionsFor } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { type Naming, namingOf } from '@runtime-enforcer/api/policy/exceptions/narrow-scope';
import { repositoryOfRecord } from '@runtime-enforcer/api/resources/pod-workload';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import {
  fromExceptedWorkload,
  isTruncatedName,
  type PodWorkload,
} from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { imagesOf } from '@runtime-enforcer/api/status/workloads/pod-containers';
import { labelsOf, type Pod } from '../base/kube-types.ts';
import { findWorkloadOf } from '../cluster/pod-owners.ts';
import { containerNames, WORKLOADS } from '../cluster/workloads.ts';
import { WorkloadOrigins } from './lasting-scope.ts';
import {
  type NamespaceWorkloads,
  ownersIn,
  parseWorkloadKey,
  type WorkloadKey,
  type WorkloadObject,
} from './workload-pods.ts';

/** The image has no tag. It is empty if its name is not known. */
export type ContainerImage = readonly [container: string, image: string];

export interface WorkloadTraces {
  readonly key: WorkloadKey;
  /** The name is empty for runs of which only the image is known. */
  readonly workload: PodWorkload;
  readonly naming: Naming;
  readonly object: WorkloadObject | undefined;
  /** Includes the finished ones. */
  readonly pods: readonly Pod[];
  /** It still has its object, a Job or a pod. */
  readonly hasSpec: boolean;
  readonly records: readonly ViolationRecord[];
  /** Without the debug containers of its pods. */
  readonly containers: readonly ContainerImage[];
}

interface Sources extends NamespaceWorkloads {
  readonly name: string;
  readonly productNamespaces?: ReadonlySet<string> | undefined;
}

/** The workloads that have an object, a pod or one of the records. */
export function listTraces(sources: Sources, allRecords: readonly ViolationRecord[]): WorkloadTraces[] {
  const owners = ownersIn(sources);
  const keysByPod = new Map<string, WorkloadKey>();
  for (const pod of sources.pods ?? []) {
    const { kind, name } = findWorkloadOf(pod, owners);
    keysByPod.set(pod.metadata.name, `${kind}/${name}`);
  }
  const podsOf = Map.groupBy(sources.pods ?? [], ({ metadata }) => keysByPod.get(metadata.name) ?? '');
  const objects = new Map(sources.workloads.map((each) => [each.key, each]));
  const keys = new Set([...podsOf.keys(), ...sources.workloads.map(keyOfItsPods)]);
  const recordsOf = Map.groupBy(allRecords, ({ workloadKind, workloadName, podName }) => {
    const key = workloadKind && workloadName ? `${workloadKind}/${workloadName}` : `Pod/${podName}`;
    // A node that has not read the owners of a pod yet derives the workload from the pod's name.
    return keys.has(key) ? key : (keysByPod.get(podName) ?? key);
  });

  const origins = new WorkloadOrigins(sources);
  const jobsOf = Map.groupBy(
    sources.workloads.filter(({ key }) => key.startsWith('Job/')),
    keyOfItsPods,
  );
  const traces: WorkloadTraces[] = [];
  for (const key of new Set([...keys, ...recordsOf.keys()])) {
    const object = objects.get(key);
    const pods = podsOf.get(key) ?? [];
    const records = recordsOf.get(key) ?? [];
    const templated = object === undefined ? (jobsOf.get(key) ?? []) : [object];
    const specs = [...templated.map(({ template }) => template), ...pods];
    const labels = labelsOf(specs[0] ?? {});
    if (isProductPod({ namespace: sources.name, labels }, sources.productNamespaces)) continue;
    const workload = pods[0] === undefined ? parseWorkloadKey(key) : findWorkloadOf(pods[0], owners);
    const naming = namingOf(origins.of(workload, records));
    const hasSpec = specs.length > 0;
    // No template shows an injected sidecar, and only a name that lasts covers it anyway.
    const needsRecords = !hasSpec || (pods.length === 0 && naming !== 'lasting');
    const containers = listContainers(specs, needsRecords ? records : []);
    traces.push({ key, workload, naming, object, pods, hasSpec, records, containers });
  }
  return traces;
}

/** Stands for a workload of which only an exception, or a note of lost evidence, is left. */
export function toAbsentTraces({ workload, image = '', container = '' }: ExceptionScope): WorkloadTraces {
  const reference = workload === undefined ? { kind: 'Job', name: '' } : fromExceptedWorkload(workload);
  return {
    key: `${reference.kind}/${reference.name}`,
    workload: reference,
    naming: namingOf(reference),
    object: undefined,
    pods: [],
    hasSpec: false,
    records: [],
    containers: [[container, image]],
  };
}

/** The exceptions of `spec` that apply to any container of the workload. */
export function exceptionsOf(spec: WorkloadPolicySpec, { workload, containers }: WorkloadTraces) {
  return [
    ...new Set(
      containers.flatMap(([container, image]) => exceptionsFor(spec, { container, image, workload })),
    ),
  ];
}

/** Whether its kind is one that the plugin lists, and the list lacks it. A run or a revision returns under another name. */
export function isDeleted({ workload, naming, object, pods }: WorkloadTraces): boolean {
  if (object !== undefined || pods.length > 0 || isTruncatedName(workload.name)) return false;
  return naming === 'lasting' && WORKLOADS.some(({ kind }) => kind === workload.kind);
}

/** Whether it is a run or a revision that has all of these containers, each with the same image. */
export function isOfFamily(
  { naming, containers }: WorkloadTraces,
  wanted: readonly ContainerImage[],
): boolean {
  const has = ([name, image]: ContainerImage): boolean =>
    containers.some((each) => each[0] === name && each[1] === image);
  return naming !== 'lasting' && wanted.every(has);
}

/**
 * The workload, and the other runs or revisions that stand for it. A run never stands for a revision, nor the reverse, but
 * both stand for an image of which nothing else is known.
 */
export function familyOf(traces: WorkloadTraces, all: readonly WorkloadTraces[]): WorkloadTraces[] {
  const { workload, naming, object, pods, containers } = traces;
  if (naming === 'lasting' || containers.some(([, image]) => image === '')) return [traces];
  // Only pods show all injected sidecars.
  const written = object === undefined ? containers : listContainers([object.template], []);
  const isRelative = (each: WorkloadTraces): boolean =>
    each !== traces &&
    (each.naming === naming || workload.name === '') &&
    isOfFamily(each, pods.length > 0 && each.pods.length > 0 ? containers : written);
  return [traces, ...all.filter(isRelative)];
}

/** The containers that its pod template lacks. */
export function listInjected({ object, containers }: WorkloadTraces): ContainerImage[] {
  if (object === undefined) return [];
  const written = containerNames(object.template);
  return containers.filter(([container]) => !written.includes(container));
}

function keyOfItsPods({ key, owner }: WorkloadObject): WorkloadKey {
  const isPartOfOwner = key.startsWith('Job/') || key.startsWith('ReplicaSet/');
  return isPartOfOwner && owner !== undefined ? owner : key;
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
