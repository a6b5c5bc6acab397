import { meetsRequirement } from '@runtime-enforcer/api/policy/label-requirement';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { findCondition, listOf, numberOf, textOf, textsOf, type Workload } from '../base/kube-types.ts';
import type { WorkloadResource } from '../cluster/workloads.ts';

/** Kubernetes' defaults for a rolling update. */
const DEPLOYMENT_DEFAULTS = { maxSurge: '25%', maxUnavailable: '25%' };
const OTHER_DEFAULTS = { maxSurge: 0, maxUnavailable: 1 };

export interface RolloutProgress {
  readonly total: number;
  /** Updated pods, minus the old pods that remain. */
  readonly updated: number;
  readonly available: number;
  readonly isDone: boolean;
  /** Its controller has written a status at least once. */
  readonly isReported: boolean;
  /** A Deployment has exceeded its progress deadline. */
  readonly hasFailed: boolean;
}

/** Whether a change of the pod template replaces the pods of this kind. */
export function hasRollouts({ kind }: Pick<WorkloadResource, 'kind'>): boolean {
  return kind === 'Deployment' || kind === 'StatefulSet' || kind === 'DaemonSet';
}

interface PodCounts {
  readonly wanted: number;
  /** With the template that the controller has last observed. */
  readonly current: number;
  readonly old: number;
  readonly available: number;
}

function countOf(value: unknown): number {
  return numberOf(value) ?? 0;
}

function podCountsOf({ spec, status }: Workload, kind: string): PodCounts {
  if (kind === 'DaemonSet') {
    return {
      wanted: countOf(status?.desiredNumberScheduled),
      current: countOf(status?.updatedNumberScheduled),
      old: 0,
      available: countOf(status?.numberAvailable),
    };
  }
  const current = countOf(status?.updatedReplicas);
  return {
    wanted: numberOf(spec?.replicas) ?? 1,
    current,
    old: Math.max(0, countOf(status?.replicas) - current),
    available: countOf(status?.availableReplicas),
  };
}

/** Follows the rules of `kubectl rollout status`. */
export function progressOf(object: Workload, { kind }: WorkloadResource): RolloutProgress {
  const { wanted: total, current, old, available } = podCountsOf(object, kind);
  const observedGeneration = countOf(object.status?.observedGeneration);
  // Until the controller observes this generation, the status describes the previous template.
  const isObserved = observedGeneration >= countOf(object.metadata.generation);
  const updated = isObserved ? Math.max(0, current - old) : 0;
  return {
    total,
    updated,
    available,
    isDone: isObserved && updated >= total && available >= total,
    isReported: observedGeneration > 0,
    hasFailed: isObserved && findCondition(object, 'Progressing')?.reason === 'ProgressDeadlineExceeded',
  };
}

/** Why a change of the pod template does not replace all pods. Undefined if it does, or if each run has new pods. */
export function findRolloutBlocker(
  { metadata, spec }: Workload,
  { kind }: WorkloadResource,
): string | undefined {
  if (metadata.deletionTimestamp !== undefined) return 'the workload is being deleted';
  if (kind === 'Job') return 'the pod template of a Job cannot be changed';
  if (kind === 'ReplicaSet') return 'a ReplicaSet does not replace its pods';
  if (spec?.paused === true) return 'the rollout of the workload is paused';
  if (spec?.updateStrategy?.type === 'OnDelete')
    return 'the update strategy is OnDelete, so Kubernetes replaces no pod by itself';
  const partition = numberOf(spec?.updateStrategy?.rollingUpdate?.partition) ?? 0;
  return partition > 0
    ? 'the update strategy has a partition, so Kubernetes replaces only some of the pods'
    : undefined;
}

/** Whether a rollout replaces no pod while any pod is not ready, not even that pod. StatefulSets do so by default. */
export function waitsForReadyPods(object: Workload, resource: WorkloadResource): boolean {
  if (resource.kind !== 'StatefulSet' || findRolloutBlocker(object, resource) !== undefined) return false;
  return object.spec?.podManagementPolicy !== 'Parallel';
}

/**
 * Whether the workload's selector would no longer match its pod template with this policy label. Kubernetes refuses such
 * a template, and does not let the selector change either. Kustomize's `commonLabels` writes labels into both.
 */
export function breaksSelector({ spec }: Workload, policy: string | undefined): boolean {
  const selected = textsOf(spec?.selector?.matchLabels).get(POLICY_LABEL);
  if (selected !== undefined && selected !== policy) return true;
  return listOf(spec?.selector?.matchExpressions).some(({ key, operator, values }) => {
    if (key !== POLICY_LABEL) return false;
    if (operator === 'Exists' || operator === 'DoesNotExist')
      return !meetsRequirement({ key, operator }, policy);
    if (operator !== 'In' && operator !== 'NotIn') return false;
    return !meetsRequirement({ key, operator, values: listOf(values).map(textOf) }, policy);
  });
}

/** Whether a rollout takes all pods down before a new one is available. */
export function stopsAllPods(object: Workload, resource: WorkloadResource): boolean {
  const { total } = progressOf(object, resource);
  if (total === 0 || !hasRollouts(resource) || findRolloutBlocker(object, resource)) return false;
  const { strategy, updateStrategy } = object.spec ?? {};
  if (strategy?.type === 'Recreate') return true;
  const defaults = resource.kind === 'Deployment' ? DEPLOYMENT_DEFAULTS : OTHER_DEFAULTS;
  const { maxSurge = defaults.maxSurge, maxUnavailable = defaults.maxUnavailable } =
    (strategy ?? updateStrategy)?.rollingUpdate ?? {};
  const round = resource.kind === 'DaemonSet' ? Math.ceil : Math.floor;
  const unavailable = round(toPodCount(maxUnavailable, total));
  const hasSurge = toPodCount(maxSurge, total) > 0;
  // Without a surge, at least one pod stops first.
  const stopped = hasSurge ? unavailable : Math.max(unavailable, 1);
  return stopped >= total;
}

/** @param value a number of pods, or a percentage of `total` */
function toPodCount(value: unknown, total: number): number {
  return numberOf(value) ?? (Number(textOf(value).replace('%', '')) * total) / 100;
}
