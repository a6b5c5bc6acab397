import { specWithHooks } from '@runtime-enforcer/api/resources/handler-commands';
import {
  findOwnerToRead,
  readController,
  TEMPLATE_HASH_LABEL,
  toOwnedPod,
  type ReadOwner,
} from '@runtime-enforcer/api/resources/pod-workload';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { SucceededRun } from '@runtime-enforcer/api/status/workloads/observation';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import {
  controllerOf,
  isFinished,
  ownerOf,
  type Pod,
  recordOf,
  type Stored,
  type Workload,
} from '../base/kube-types.ts';
import { findTool } from '../cluster/git-managers.ts';
import { ignoreForbidden, listObjects, PODS } from '../cluster/objects.ts';
import {
  breaksSelector,
  findRolloutBlocker,
  hasRollouts,
  progressOf,
  type RolloutProgress,
  stopsAllPods,
  waitsForReadyPods,
} from './rollout-progress.ts';
import { templateOf, type WorkloadResource, WORKLOADS } from '../cluster/workloads.ts';
import { findWorkloadOf, readPodOwners, toOwnerKey, type PodOwners } from '../cluster/pod-owners.ts';

/** `Kind/name` */
export type WorkloadKey = string;

export interface WorkloadObject {
  readonly key: WorkloadKey;
  readonly owner: WorkloadKey | undefined;
  readonly creationTimestamp?: string | undefined;
  /** Of a Job, or the last one of a CronJob. */
  readonly succeededRun?: SucceededRun | undefined;
  /** The pod template as a pod. Its name is the key, which no real pod can have. */
  readonly template: Pod;
  readonly labels: Readonly<Record<string, string>>;
  /** Undefined for a kind without rollouts. */
  readonly progress: RolloutProgress | undefined;
  /** Why a change of the template does not replace its pods. */
  readonly blocker: string | undefined;
  readonly stopsAllPods: boolean;
  readonly waitsForReadyPods: boolean;
  /** Its selector requires the policy label, so the label cannot be removed from the template. */
  readonly selectsByPolicy: boolean;
  /** See {@link findKeeper}. */
  readonly keeper: string | undefined;
  /** The tool that applies it from a repository. */
  readonly tool: string | undefined;
}

/** The objects of one namespace. */
export interface NamespaceWorkloads {
  readonly workloads: readonly WorkloadObject[];
  /** Undefined if the user may not see pods. */
  readonly pods: readonly Pod[] | undefined;
  /** The owners of pods that are not among `workloads`. */
  readonly owners?: PodOwners | undefined;
}

export interface WorkloadPods {
  /** Unfinished pods. */
  readonly pods: readonly Pod[];
  /** Undefined for a bare pod or a custom resource. */
  readonly template: Pod | undefined;
  readonly object: WorkloadObject | undefined;
}

export function toWorkloadObject(object: Workload, resource: WorkloadResource): WorkloadObject {
  const { name, namespace = '', labels = {} } = object.metadata;
  const key = `${resource.kind}/${name}`;
  const written = templateOf(object, resource);
  const template = {
    metadata: { ...written.metadata, name: key, namespace },
    spec: specWithHooks(written),
  } as Pod;
  return {
    key,
    owner: toWorkloadKey(readController(object.metadata)),
    creationTimestamp: object.metadata.creationTimestamp,
    succeededRun: findSucceededRun(object),
    template,
    labels,
    progress: hasRollouts(resource) ? progressOf(object, resource) : undefined,
    blocker: findRolloutBlocker(object, resource),
    stopsAllPods: stopsAllPods(object, resource),
    waitsForReadyPods: waitsForReadyPods(object, resource),
    selectsByPolicy: breaksSelector(object, undefined),
    keeper: findKeeper(object),
    tool: findTool(object),
  };
}

/** If a later Job of a CronJob is active or has failed, only the CronJob's creation limits when its last success began. */
function findSucceededRun({ metadata, status }: Workload): SucceededRun | undefined {
  const { completionTime, lastScheduleTime, lastSuccessfulTime, active } = recordOf(status);
  const toMs = (time: unknown): number => (typeof time === 'string' ? Date.parse(time) : NaN);
  const endedMs = toMs(completionTime ?? lastSuccessfulTime);
  if (Number.isNaN(endedMs)) return undefined;
  const isActive = Array.isArray(active) && active.length > 0;
  const isLastScheduled = !isActive && toMs(lastScheduleTime) <= endedMs;
  return { beganMs: toMs(isLastScheduled ? lastScheduleTime : metadata.creationTimestamp), endedMs };
}

/** Who restores the pod template after a change. An operator need not be the controller of what it owns. */
export function findKeeper(object: Stored): string | undefined {
  const { labels = {} } = object.metadata;
  if (labels['addonmanager.kubernetes.io/mode'] === 'Reconcile') return 'the add-on manager';
  return toWorkloadKey(controllerOf(object)) ?? (ownerOf(object) || labels['olm.owner']);
}

/** Leaves out the ReplicaSets of Deployments, which keep ten old ones each. */
export function workloadSelector({ kind }: WorkloadResource): string | undefined {
  return kind === 'ReplicaSet' ? `!${TEMPLATE_HASH_LABEL}` : undefined;
}

/** The objects of each of {@link WORKLOADS}; undefined for a resource that the user may not list. */
export async function listWorkloadObjects(client: ApiClient, namespace: string | undefined) {
  return await Promise.all(
    WORKLOADS.map(async (resource) => {
      const objects = await listObjects(client, resource, namespace, workloadSelector(resource)).catch(
        ignoreForbidden,
      );
      return objects?.map((object) => toWorkloadObject(object, resource));
    }),
  );
}

/** Lists one namespace, or all if it is undefined. `forbidden` names the resources that the user may not list. */
export async function listWorkloads(client: ApiClient, namespace: string | undefined) {
  const [pods, lists] = await Promise.all([
    listObjects(client, PODS, namespace).catch(ignoreForbidden),
    listWorkloadObjects(client, namespace),
  ]);
  const owners = await readPodOwners(client, (pods ?? []).filter(hasUnlistedOwner));
  const podsIn = Map.groupBy(pods ?? [], ({ metadata }) => metadata.namespace ?? '');
  const workloadsIn = Map.groupBy(
    lists.flatMap((list) => list ?? []),
    ({ template }) => template.metadata.namespace ?? '',
  );
  return {
    forbidden: [PODS, ...WORKLOADS]
      .filter((_, index) => ![pods, ...lists][index])
      .map(({ plural }) => plural),
    namespaces: new Set([...podsIn.keys(), ...workloadsIn.keys()]),
    of: (name: string): NamespaceWorkloads => ({
      pods: pods && (podsIn.get(name) ?? []),
      workloads: workloadsIn.get(name) ?? [],
      owners,
    }),
  };
}

/** The workloads that have pods or can get some, such as a CronJob between its runs. */
export function groupByWorkload(listed: NamespaceWorkloads): ReadonlyMap<WorkloadKey, WorkloadPods> {
  const { pods = [], workloads } = listed;
  const objects = new Map(workloads.map((each) => [each.key, each]));
  const owners = ownersIn(listed);
  const podsByWorkload = Map.groupBy(
    pods.filter((pod) => !isFinished(pod)),
    (pod) => {
      const { kind, name } = findWorkloadOf(pod, owners);
      return `${kind}/${name}`;
    },
  );
  const keys = [...podsByWorkload.keys(), ...workloads.filter(isListedWithoutPods).map(({ key }) => key)];
  return new Map(
    keys.map((key) => {
      const object = objects.get(key);
      return [key, { pods: podsByWorkload.get(key) ?? [], template: object?.template, object }];
    }),
  );
}

export function toWorkloadKey(reference: WorkloadReference | undefined): WorkloadKey | undefined {
  return reference && `${reference.kind}/${reference.name}`;
}

export function parseWorkloadKey(key: WorkloadKey): WorkloadReference {
  const slash = key.indexOf('/');
  return { kind: key.slice(0, slash), name: key.slice(slash + 1) };
}

/** The owners that decide the workloads of a namespace's pods. */
export function ownersIn({ workloads, owners = new Map() }: NamespaceWorkloads): PodOwners {
  const all = new Map<string, ReadOwner>(owners);
  for (const { key, owner, template } of workloads) {
    const { kind, name } = parseWorkloadKey(key);
    const controller = owner === undefined ? undefined : parseWorkloadKey(owner);
    all.set(toOwnerKey(template.metadata.namespace, kind, name), { controller });
  }
  return all;
}

/** Whether the pod's workload depends on a ReplicaSet that {@link workloadSelector} leaves out. */
function hasUnlistedOwner({ metadata }: Pod): boolean {
  const pod = toOwnedPod(metadata);
  return pod.labels.has(TEMPLATE_HASH_LABEL) && findOwnerToRead(pod)?.resource.kind === 'ReplicaSet';
}

/** A Job without pods has finished. A ReplicaSet with an owner is only one of its revisions. */
function isListedWithoutPods({ key, owner }: WorkloadObject): boolean {
  return !key.startsWith('Job/') && !(key.startsWith('ReplicaSet/') && owner !== undefined);
}
