import { meetsRequirement } from '@runtime-enforcer/api/policy/label-requirement';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { findCondition, listOf, numberOf, textOf, textsOf, type Workload } from '../base/kube-types.ts';
import type { WorkloadResource } from '../cluster/workloads.ts';

/** Kubernetes' defaults for a rolling update. */
const DEPLOYMENT_DEFAULTS = { maxSurge: '25%', maxUnavailable: '25%' };
const OTHER_DEFAULTS = { maxSurge: 0, maxUnavailable: 1 };

export interface RolloutProgress {
  readonly total: number;
  /**
   * The number of pods with the new template, minus the number of old pods that still exist. The subtraction keeps this
   * number below `total` until the last old pod is gone.
   */
  readonly updated: number;
  readonly available: number;
  readonly isDone: boolean;
  /** Whether the workload's controller has written a status at least once. */
  readonly isReported: boolean;
  /** Whether the workload is a Deployment that has exceeded its progress deadline. */
  readonly hasFailed: boolean;
}

/** Whether a change of the pod template replaces the pods of this kind. */
export function hasRollouts({ kind }: Pick<WorkloadResource, 'kind'>): boolean {
  return kind === 'Deployment' || kind === 'StatefulSet' || kind === 'DaemonSet';
}

interface PodCounts {
  readonly wanted: number;
  /** The number of pods that have the latest pod template that the workload's controller has seen. */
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

/** Returns how far the rollout of a workload has come, according to the counts of pods in its status. */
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

/**
 * Returns why changing a workload's pod template would not replace all its pods, such as a paused rollout. Returns
 * undefined if it would, or if the workload gets new pods anyway, as a CronJob does.
 */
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

/** Returns whether a single unready pod stalls the workload's rollout. That is the default for StatefulSets. */
export function waitsForReadyPods(object: Workload, resource: WorkloadResource): boolean {
  if (resource.kind !== 'StatefulSet' || findRolloutBlocker(object, resource) !== undefined) return false;
  return object.spec?.podManagementPolicy !== 'Parallel';
}

/**
 * Returns whether the workload's selector would no longer match its pod template if the policy label were `policy`.
 * Kubernetes refuses such a template, and the selector cannot be changed. The policy label gets into a selector through
 * Kustomize's `commonLabels`, for example.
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

/** The words with which messages warn of a rollout for which {@link stopsAllPods} is true. */
export const ALL_PODS_STOP = 'all pods stop during the rollout';

/** Whether a rollout takes all pods down before a new one is available. */
export function stopsAllPods(object: Workload, resource: WorkloadResource): boolean {
  const { total, available, isReported } = progressOf(object, resource);
  if (total === 0 || !hasRollouts(resource) || findRolloutBlocker(object, resource)) return false;
  const { strategy, updateStrategy } = object.spec ?? {};
  if (strategy?.type === 'Recreate') return true;
  const defaults = resource.kind === 'Deployment' ? DEPLOYMENT_DEFAULTS : OTHER_DEFAULTS;
  const { maxSurge = defaults.maxSurge, maxUnavailable = defaults.maxUnavailable } =
    (strategy ?? updateStrategy)?.rollingUpdate ?? {};
  const round = resource.kind === 'DaemonSet' ? Math.ceil : Math.floor;
  const unavailable = round(toPodCount(maxUnavailable, total));
  const hasSurge = toPodCount(maxSurge, total) > 0;
  // Without `maxSurge`, a rollout must stop at least one old pod before it starts a new one.
  const stopped = hasSurge ? unavailable : Math.max(unavailable, 1);
  // A StatefulSet that does not wait for ready pods may begin with its only available pod.
  const ignoresUnready = resource.kind === 'StatefulSet' && !waitsForReadyPods(object, resource);
  return stopped >= (ignoresUnready && isReported ? Math.min(available, total) : total);
}

/** Converts `maxSurge` or `maxUnavailable`, which is a number or a percentage of `total`, to a number of pods. */
function toPodCount(value: unknown, total: number): number {
  return numberOf(value) ?? (Number(textOf(value).replace('%', '')) * total) / 100;
}
