// Suggests how to bind a workload whose policy exists but whose pods do not name it yet. `promote`, `workloads` and
// `doctor` all print this advice.
import type { Pod } from '../../base/kube-types.ts';
import { isReady, isTerminating } from '../../cluster/components.ts';
import { describeCommittedLabel } from '../../cluster/git-managers.ts';
import { ALL_PODS_STOP } from '../../model/rollout-progress.ts';
import type { Workload } from '../../model/workload.ts';

/**
 * The warning for a workload that a Kubernetes operator manages. It says why adding, changing or removing the policy
 * label through that operator is dangerous.
 */
export const OPERATOR_LABEL_DANGER =
  'Some Kubernetes operators, such as CloudNativePG, also copy labels to pods that are already running. ' +
  'The API server refuses to change the policy label of a running pod, and the Kubernetes operator can then stop working, including its failover.';

interface UnboundWorkload {
  /** The name of the workload as commands take it, such as `deployment/web`. */
  readonly operand: string;
  /** The tool that deploys the workload from git, such as Argo CD, if there is one. */
  readonly tool: string | undefined;
}

export interface BindingStep {
  /** The arguments of the plugin command to run next: `bind`, or `export` for a workload that is deployed from git. */
  readonly command: readonly string[];
  /** Says what the user must commit to git. Undefined if `command` binds the workload by itself. */
  readonly inGit: string | undefined;
}

export function findBindingStep(
  { operand, tool }: UnboundWorkload,
  { name, namespace }: Readonly<Record<'name' | 'namespace', string>>,
): BindingStep {
  if (tool === undefined) return { command: ['bind', operand, name, '-n', namespace], inGit: undefined };
  return {
    command: ['export', name, '-n', namespace],
    inGit: describeCommit(tool, name),
  };
}

/** Returns the advice on binding a workload that is deployed from git: commit the policy and the policy label. */
export function describeCommit(tool: string, policy: string): string {
  return `${tool} manages the workload, so commit the policy, and ${describeCommittedLabel(policy)}`;
}

/**
 * Returns the arguments of the `export` command that prints a proposal as a policy, for committing to git. The policy
 * should be created from git and not by `promote`, because a sync cannot remove the fields that the controller wrote.
 */
export function toExportCommand(
  proposal: string,
  namespace: string,
  flags: readonly string[] = [],
): readonly string[] {
  return ['export', proposal, '--proposals', '--deny-drift', ...flags, '-n', namespace];
}

const ONE_POD_STOPS = 'one pod stops at once, which can cost a database its quorum or its primary';

export interface Replacement {
  /** The words of the command, beginning with `kubectl`. */
  readonly command: readonly string[];
  /** Set if the command can interrupt the workload. It is a part of a sentence that tells the user how. */
  readonly outage: string | undefined;
}

/**
 * Returns the kubectl command that replaces a workload's pods, for example so that `autoBind` labels the new ones.
 * If no rollout would replace them, the command deletes only the first pod in `missed`, and the result is undefined if
 * that list is empty. It is also undefined for a Job or a CronJob, because the command would interrupt a running Job.
 */
export function findReplacement(
  { kind, name, namespace }: Readonly<Record<'kind' | 'name' | 'namespace', string>>,
  { object, pods }: Pick<Workload, 'object' | 'pods'>,
  missed: readonly Pod[],
): Replacement | undefined {
  if (kind === 'Job' || kind === 'CronJob') return undefined;
  if (object?.progress !== undefined && object.blocker === undefined) {
    const command = ['kubectl', 'rollout', 'restart', `${kind.toLowerCase()}/${name}`, '-n', namespace];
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
  const command = ['kubectl', 'delete', 'pod', pod.metadata.name, '-n', namespace];
  const hasOtherPod = pods.some(
    (other) => other.metadata.name !== pod.metadata.name && isReady(other) && !isTerminating(other),
  );
  // Unlike a rollout, a deletion waits for no other pod, and only the workload's owner knows how many pods it can spare.
  const outage = hasOtherPod
    ? ONE_POD_STOPS
    : 'all pods stop, because the workload has no other pod that is ready';
  return { command, outage };
}
