// Chooses the kubectl command that replaces the pods of a workload. Every suggested restart comes from here.
import { type Command, kubectl } from '../base/command.ts';
import type { Pod } from '../base/kube-types.ts';
import { isReady, isTerminating } from '../cluster/components.ts';
import { ALL_PODS_STOP } from './rollout-progress.ts';
import type { Workload } from './workload.ts';

const ONE_POD_STOPS = 'one pod stops at once, which can cost a database its quorum or its primary';

export interface Restart {
  readonly command: Command;
  /** Set if the command can interrupt the workload. It is a part of a sentence that tells the user how. */
  readonly outage: string | undefined;
}

/**
 * Returns the kubectl command that replaces a workload's pods, for example so that `autoBind` labels the new ones.
 * If no rollout would replace them, the command deletes only the first pod in `missed`, and the result is undefined if
 * that list is empty. It is also undefined for a Job or a CronJob, because the command would interrupt a running Job.
 */
export function restartOf(
  { ref: { kind, name }, namespace, object, pods }: Pick<Workload, 'ref' | 'namespace' | 'object' | 'pods'>,
  missed: readonly Pod[] = pods,
): Restart | undefined {
  if (kind === 'Job' || kind === 'CronJob') return undefined;
  // If another object owns the workload, its controller may undo a `rollout restart`.
  if (object?.progress !== undefined && object.blocker === undefined && object.owner === undefined) {
    const command = kubectl`rollout restart ${kind.toLowerCase()}/${name} -n ${namespace}`;
    if (object.stopsAllPods) return { command, outage: ALL_PODS_STOP };
    // With `podManagementPolicy: Parallel`, the rollout of a StatefulSet stops a pod even if another one is down.
    const { isReported, available, total } = object.progress;
    const stopsSecondPod =
      kind === 'StatefulSet' && !object.waitsForReadyPods && isReported && available < total;
    return { command, outage: stopsSecondPod ? ONE_POD_STOPS : undefined };
  }
  // Suggest deleting only one pod at a time, so that the other pods keep the workload available.
  const [pod] = missed;
  if (pod === undefined) return undefined;
  const command = kubectl`delete pod ${pod.metadata.name} -n ${namespace}`;
  const hasOtherPod = pods.some(
    (other) => other.metadata.name !== pod.metadata.name && isReady(other) && !isTerminating(other),
  );
  // Unlike a rollout, a deletion waits for no other pod, and only the workload's owner knows how many pods it can spare.
  const outage = hasOtherPod
    ? ONE_POD_STOPS
    : 'all pods stop, because the workload has no other pod that is ready';
  return { command, outage };
}
