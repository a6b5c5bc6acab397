import { specWithHooks } from '@runtime-enforcer/api/resources/handler-commands';
import {
  findOwnerToRead,
  readController,
  TEMPLATE_HASH_LABEL,
  toOwnedPod,
} from '@runtime-enforcer/api/resources/pod-workload';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { SucceededRun } from '../evidence/observation.ts';
import { controllerOf, ownerOf, type Pod, recordOf, type Stored, type Workload } from '../base/kube-types.ts';
import { findTool } from '../cluster/git-managers.ts';
import {
  breaksSelector,
  findRolloutBlocker,
  hasRollouts,
  progressOf,
  type RolloutProgress,
  stopsAllPods,
  waitsForReadyPods,
} from './rollout-progress.ts';
import { templateOf, type WorkloadResource } from '../cluster/workloads.ts';
import type { PodOrTemplate } from '../cluster/pod-owners.ts';

/** The facts that the plugin needs from the object of a built-in workload, such as a Deployment. */
export interface WorkloadObject extends WorkloadReference {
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

export function toWorkloadObject(object: Workload, resource: WorkloadResource): WorkloadObject {
  const { name, namespace = '', labels = {} } = object.metadata;
  const written = templateOf(object, resource);
  const template = {
    metadata: { ...written.metadata, name: `${resource.kind}/${name}`, namespace },
    spec: specWithHooks(written),
    templateOf: { kind: resource.kind, name },
  } as PodOrTemplate;
  return {
    kind: resource.kind,
    name,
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
  const controller = controllerOf(object);
  return controller ? `${controller.kind}/${controller.name}` : ownerOf(object) || labels['olm.owner'];
}

/**
 * Returns the label selector for listing a kind of workload. It leaves out the ReplicaSets of Deployments, because each
 * Deployment keeps up to ten old ones by default.
 */
export function workloadSelector({ kind }: WorkloadResource): string | undefined {
  return kind === 'ReplicaSet' ? `!${TEMPLATE_HASH_LABEL}` : undefined;
}

/**
 * Returns whether the pod's ReplicaSet must be fetched separately to find the pod's workload. The list of workloads
 * lacks the ReplicaSets of Deployments, because {@link workloadSelector} filters them out.
 */
export function hasUnlistedOwner({ metadata }: Pod): boolean {
  const pod = toOwnedPod(metadata);
  return pod.labels.has(TEMPLATE_HASH_LABEL) && findOwnerToRead(pod)?.resource.kind === 'ReplicaSet';
}
