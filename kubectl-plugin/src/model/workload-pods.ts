import { specWithHooks } from '@runtime-enforcer/api/resources/handler-commands';
import {
  findOwnerToRead,
  readController,
  TEMPLATE_HASH_LABEL,
  toOwnedPod,
  type ReadOwner,
} from '@runtime-enforcer/api/resources/pod-workload';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { SucceededRun } from '../evidence/observation.ts';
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

/** Identifies a workload within its namespace as `Kind/name`, such as `Deployment/web`. */
export type WorkloadKey = string;

export interface WorkloadObject extends WorkloadReference {
  readonly key: WorkloadKey;
  readonly owner: WorkloadReference | undefined;
  readonly creationTimestamp?: string | undefined;
  /** The times of a Job that has succeeded, or of a CronJob's last successful Job. */
  readonly succeededRun?: SucceededRun | undefined;
  /**
   * The pod template in the form of a pod. That pod is named like `Deployment/web`, which cannot be the name of a real
   * pod.
   */
  readonly template: Pod;
  readonly labels: Readonly<Record<string, string>>;
  /** The progress of the workload's rollout. Undefined for a kind without rollouts, such as a CronJob. */
  readonly progress: RolloutProgress | undefined;
  /**
   * Set if a change of the pod template would not replace all pods by itself. It holds the reason as text for the user,
   * such as "the rollout of the workload is paused".
   */
  readonly blocker: string | undefined;
  readonly stopsAllPods: boolean;
  readonly waitsForReadyPods: boolean;
  /** Whether the workload's selector requires the policy label, so the label cannot be removed from the template. */
  readonly selectsByPolicy: boolean;
  /** The operator or other owner that may undo a change of the pod template, if there is one. */
  readonly keeper: string | undefined;
  /** The tool that deploys the workload from git, such as Argo CD, if there is one. */
  readonly tool: string | undefined;
}

/** The workloads and pods of one namespace. */
export interface NamespaceWorkloads {
  readonly workloads: readonly WorkloadObject[];
  /** The pods of the namespace, or undefined if the user may not list them. */
  readonly pods: readonly Pod[] | undefined;
  /** The owners of pods that are not in `workloads`, such as the ReplicaSets of Deployments. */
  readonly owners?: PodOwners | undefined;
}

export interface WorkloadPods {
  /** The pods of the workload that have not finished. */
  readonly pods: readonly Pod[];
  /** The workload's pod template. Undefined if its object was not listed, as for a bare pod or a custom resource. */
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
    kind: resource.kind,
    name,
    key,
    owner: readController(object.metadata),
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

/**
 * Returns when a successful Job, or a CronJob's last successful Job, began and ended. If the CronJob has scheduled
 * another Job since then, the beginning is not known, and the CronJob's creation time is used instead.
 */
function findSucceededRun({ metadata, status }: Workload): SucceededRun | undefined {
  const { completionTime, lastScheduleTime, lastSuccessfulTime, active } = recordOf(status);
  const toMs = (time: unknown): number => (typeof time === 'string' ? Date.parse(time) : NaN);
  const endedMs = toMs(completionTime ?? lastSuccessfulTime);
  if (Number.isNaN(endedMs)) return undefined;
  const isActive = Array.isArray(active) && active.length > 0;
  const isLastScheduled = !isActive && toMs(lastScheduleTime) <= endedMs;
  return { beganMs: toMs(isLastScheduled ? lastScheduleTime : metadata.creationTimestamp), endedMs };
}

/**
 * Returns the owner that may undo a change of the workload's pod template, such as an operator, if there is one. An
 * owner reference counts even without `controller: true`, because operators do not always set that.
 */
export function findKeeper(object: Stored): string | undefined {
  const { labels = {} } = object.metadata;
  if (labels['addonmanager.kubernetes.io/mode'] === 'Reconcile') return 'the add-on manager';
  return toWorkloadKey(controllerOf(object)) ?? (ownerOf(object) || labels['olm.owner']);
}

/**
 * Returns the label selector for listing a kind of workload. It leaves out the ReplicaSets of Deployments, because each
 * Deployment keeps up to ten old ones by default.
 */
export function workloadSelector({ kind }: WorkloadResource): string | undefined {
  return kind === 'ReplicaSet' ? `!${TEMPLATE_HASH_LABEL}` : undefined;
}

/**
 * Returns one list of objects for each kind in {@link WORKLOADS}, or undefined for a kind that the user may not list.
 */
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

/**
 * Lists the workloads and pods of one namespace, or of all if `namespace` is undefined. In the result, `forbidden`
 * names the resources that the user may not list.
 */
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

/** Groups the unfinished pods by workload. It includes workloads that may get pods later, such as an idle CronJob. */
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

/**
 * Returns the known owners of a namespace's pods, each with the object that owns it in turn. Following this chain, for
 * example from a ReplicaSet to its Deployment, leads to the workload of a pod.
 */
export function ownersIn({ workloads, owners }: NamespaceWorkloads): PodOwners {
  const listed = new Map<string, ReadOwner>();
  for (const { kind, name, owner, template } of workloads)
    listed.set(toOwnerKey(template.metadata.namespace, kind, name), { controller: owner });
  return { get: (key) => listed.get(key) ?? owners?.get(key) };
}

/**
 * Returns whether the pod's ReplicaSet must be fetched separately to find the pod's workload. The list of workloads
 * lacks the ReplicaSets of Deployments, because {@link workloadSelector} filters them out.
 */
export function hasUnlistedOwner({ metadata }: Pod): boolean {
  const pod = toOwnedPod(metadata);
  return pod.labels.has(TEMPLATE_HASH_LABEL) && findOwnerToRead(pod)?.resource.kind === 'ReplicaSet';
}

/**
 * Returns whether a workload is listed even if it has no pods. A Job is not, because it has usually finished. Nor is a
 * ReplicaSet with an owner, because it is only one version of that owner.
 */
function isListedWithoutPods({ key, owner }: WorkloadObject): boolean {
  return !key.startsWith('Job/') && !(key.startsWith('ReplicaSet/') && owner !== undefined);
}
