// The next step for a workload whose policy exists, and whose pods do not name it yet. `promote`, `workloads` and `doctor` share it.
import type { Pod } from '../base/kube-types.ts';
import { describeCommittedLabel } from '../cluster/git-managers.ts';
import type { WorkloadObject } from './workload-pods.ts';

/** The reason why a user must not simply let an operator add, change or remove the policy label. */
export const OPERATOR_LABEL_DANGER =
  'Some operators, such as CloudNativePG, also copy labels to pods that are already running. ' +
  'Admission refuses that for the policy label, and the operator can then stop working, including its failover.';

interface UnboundWorkload {
  /** Such as `deployment/web`. */
  readonly operand: string;
  /** The tool that applies it from a repository. */
  readonly tool: string | undefined;
}

export interface BindingStep {
  /** The arguments of the plugin's command. */
  readonly command: readonly string[];
  /** What to do in the repository, as a clause. Undefined if the command binds the workload. */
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

/** What binds a workload that a tool applies from a repository, as a clause. */
export function describeCommit(tool: string, policy: string): string {
  return `${tool} manages the workload, so commit the policy, and ${describeCommittedLabel(policy)}`;
}

/** The arguments that print the policy of a proposal. Git can remove any field only of a policy that git has created. */
export function toExportCommand(
  proposal: string,
  namespace: string,
  flags: readonly string[] = [],
): readonly string[] {
  return ['export', proposal, '--proposals', '--deny-drift', ...flags, '-n', namespace];
}

/**
 * The words of the kubectl command that replaces the pods which `autoBind` has missed. Undefined for the pods of a Job:
 * the command would interrupt a run.
 */
export function findReplacement(
  { kind, name, namespace }: Readonly<Record<'kind' | 'name' | 'namespace', string>>,
  object: WorkloadObject | undefined,
  missed: readonly Pod[],
): readonly string[] | undefined {
  if (kind === 'Job' || kind === 'CronJob') return undefined;
  if (object?.progress !== undefined && object.blocker === undefined)
    return ['kubectl', 'rollout', 'restart', `${kind.toLowerCase()}/${name}`, '-n', namespace];
  // One at a time, so that the workload stays available.
  const [pod] = missed;
  return pod && ['kubectl', 'delete', 'pod', pod.metadata.name, '-n', namespace];
}
