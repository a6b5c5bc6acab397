// Names the workload of a pod. The agent, the controller and the plugin all call `workloadOfPod`, so that a name in
// one of them is valid in the others.
import { repositoryOf } from '../schema/image-reference.ts';
import { isDnsSubdomain } from '../schema/kubernetes-name.ts';
import { isObject } from '../schema/validators.ts';
import type { ViolationRecord } from './violation.ts';
import { builtInType, type WorkloadType } from './workload-type.ts';
import {
  isTruncatedName,
  KIND_NAME,
  MAX_NAME_CHARACTERS,
  OWNER_KINDS,
  toTruncatedName,
  WORKLOAD_LABELS,
  workloadFromPod,
  workloadOfJob,
  type PodWorkload,
  type WorkloadReference,
} from './workload.ts';

/** The label that the Deployment controller puts on its ReplicaSets and their pods. */
export const TEMPLATE_HASH_LABEL = 'pod-template-hash';

/** From these lengths on, the names of a workload's pods do not show where its own name ends. */
const HIDDEN_FROM_CHARACTERS: ReadonlyMap<string, number> = new Map([
  ['Deployment', 54],
  ['DaemonSet', 58],
]);
/** The end of a generated pod name. */
const RANDOM_SUFFIX = /-?[a-z0-9]{5}$/;

/** The kinds that are known to have one object for each run. */
const PER_RUN_KINDS: ReadonlySet<string> = new Set([
  'Job',
  'Pod',
  'Workflow', // Argo Workflows
  'TaskRun', // Tekton
  'EphemeralRunner', // GitHub's runners
  'SparkApplication',
  'Backup', // K8up
  'PerconaXtraDBClusterBackup',
]);
/** An image without a name is reported by its ID. */
const IMAGE_ID = /^(?:sha256:)?[0-9a-f]{64}$/;

/** The owner reference that has `controller: true`. */
export interface Controller extends WorkloadReference {
  readonly apiVersion: string;
  readonly uid: string;
}

/** What the workload of a pod depends on. All of it is tenant input. */
export interface OwnedPod {
  readonly name: string;
  readonly labels: ReadonlyMap<string, string>;
  readonly controller: Controller | undefined;
}

/** A ReplicaSet or a Job that has been read. */
export interface ReadOwner {
  readonly controller: WorkloadReference | undefined;
}

/** A ReplicaSet or a Job whose own controller decides the workload of a pod. */
export interface OwnerToRead {
  readonly resource: WorkloadType;
  readonly name: string;
  readonly uid: string;
}

/** The controller in an object's metadata. A kind or a name that no object can have counts as none. */
export function readController(metadata: object): Controller | undefined {
  const references = 'ownerReferences' in metadata ? metadata.ownerReferences : undefined;
  if (!Array.isArray(references)) return undefined;
  for (const reference of references as unknown[]) {
    if (!isObject(reference) || reference['controller'] !== true) continue;
    const { apiVersion = '', kind, name, uid = '' } = reference;
    if (typeof apiVersion !== 'string' || typeof uid !== 'string') continue;
    if (typeof kind !== 'string' || !KIND_NAME.test(kind)) continue;
    if (typeof name !== 'string' || !isDnsSubdomain(name)) continue;
    return { apiVersion, kind, name, uid };
  }
  return undefined;
}

export function toOwnedPod(metadata: {
  readonly name: string;
  readonly labels?: Readonly<Record<string, string>> | undefined;
}): OwnedPod {
  const labels = new Map(Object.entries(metadata.labels ?? {}).filter(([key]) => WORKLOAD_LABELS.has(key)));
  return { name: metadata.name, labels, controller: readController(metadata) };
}

/** The owner that {@link workloadOfPod} needs; undefined if the pod alone shows its workload. */
export function findOwnerToRead(pod: OwnedPod): OwnerToRead | undefined {
  const { controller } = pod;
  if (controller === undefined) return undefined;
  const { apiVersion, kind, name, uid } = controller;
  if (kind !== 'Job' && kind !== 'ReplicaSet') return undefined;
  // The group of a custom resource has a dot, and its kind may have any name.
  if (apiVersion.includes('.')) return undefined;
  // Kubernetes cuts the name of a Deployment that would make that of its ReplicaSet too long.
  if (deploymentOf(pod) !== undefined && name.length < MAX_NAME_CHARACTERS) return undefined;
  return { resource: builtInType(kind), name, uid };
}

/**
 * The workload of a pod: its controller, or the controller of its ReplicaSet or Job, or else the pod itself.
 *
 * @param owner the one that {@link findOwnerToRead} names. If it is missing or could not be read, its name decides.
 */
export function workloadOfPod(pod: OwnedPod, owner?: ReadOwner): PodWorkload {
  return withAlias(findWorkload(pod, owner), workloadFromPod(pod.name, pod.labels));
}

/** The workload of a pod whose owners are not known yet. A name that Kubernetes has cut is not guessed. */
export function provisionalWorkload(podName: string, labels: ReadonlyMap<string, string>): PodWorkload {
  const derived = workloadFromPod(podName, labels);
  return withAlias(derived.truncated ? { kind: 'Pod', name: podName } : derived, derived);
}

/** The workload of a violation. A record has no labels, so the alias follows from the pod's name alone. */
export function workloadOfRecord(
  record: Pick<ViolationRecord, 'workloadKind' | 'workloadName'> & { readonly podName?: string | undefined },
): PodWorkload | undefined {
  const { workloadKind: kind, workloadName: name, podName } = record;
  if (!kind || !name) return undefined;
  const workload = { kind, name };
  if (podName === undefined || isTruncatedName(name)) return workload;
  const base = podName.replace(RANDOM_SUFFIX, '');
  if (kind === 'CronJob') return withAlias(workload, workloadOfJob(base));
  if (name.length >= (HIDDEN_FROM_CHARACTERS.get(kind) ?? Infinity))
    return withAlias(workload, { kind, name: toTruncatedName(base) });
  const isDerived = kind !== 'ReplicaSet' && OWNER_KINDS.some((each) => each === kind);
  return isDerived ? workload : withAlias(workload, { kind: 'Pod', name: podName });
}

/**
 * Whether the next run of such a workload is known to have another name, so that only its image identifies it. This serves
 * where only a record is at hand. `namingOf` also recognises the runs of other operators, by their pods.
 */
export function isPerRunKind(kind: string): boolean {
  return PER_RUN_KINDS.has(kind);
}

/** The image of a violation without tag and digest. Undefined if its name is not known. */
export function repositoryOfRecord({ image }: Pick<ViolationRecord, 'image'>): string | undefined {
  return !image || IMAGE_ID.test(image) ? undefined : repositoryOf(image);
}

function findWorkload(pod: OwnedPod, owner: ReadOwner | undefined): WorkloadReference {
  const { controller } = pod;
  // The node is the controller of a static pod.
  if (controller === undefined || controller.kind === 'Node') return { kind: 'Pod', name: pod.name };
  if (findOwnerToRead(pod) === undefined) return deploymentOf(pod) ?? controller;
  if (owner !== undefined) return owner.controller ?? controller;
  if (controller.kind === 'Job') return workloadOfJob(controller.name);
  return deploymentOf(pod) ?? controller;
}

/** A Deployment names each ReplicaSet after itself and the hash of the pod template. */
function deploymentOf({ controller, labels }: OwnedPod): WorkloadReference | undefined {
  const hash = labels.get(TEMPLATE_HASH_LABEL);
  if (controller?.kind !== 'ReplicaSet' || hash === undefined) return undefined;
  const suffix = `-${hash}`;
  if (!controller.name.endsWith(suffix)) return undefined;
  return { kind: 'Deployment', name: controller.name.slice(0, -suffix.length) };
}

function withAlias({ kind, name }: WorkloadReference, derived: WorkloadReference): PodWorkload {
  if (derived.kind === kind && derived.name === name) return { kind, name };
  return { kind, name, alias: { kind: derived.kind, name: derived.name } };
}
