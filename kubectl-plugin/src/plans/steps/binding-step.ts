// Suggests how to bind a workload whose policy exists but whose pods do not name it yet. `promote`, `workloads` and
// `doctor` all print this advice.
import { type Command, plugin } from '../../base/command.ts';
import { describeCommittedLabel } from '../../cluster/git-managers.ts';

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
  /** The command to run next: `bind`, or `export` for a workload that is deployed from git. */
  readonly command: Command;
  /** Says what the user must commit to git. Undefined if `command` binds the workload by itself. */
  readonly inGit: string | undefined;
}

export function findBindingStep(
  { operand, tool }: UnboundWorkload,
  { name, namespace }: Readonly<Record<'name' | 'namespace', string>>,
): BindingStep {
  if (tool === undefined)
    return { command: plugin`bind ${operand} ${name} -n ${namespace}`, inGit: undefined };
  return { command: plugin`export ${name} -n ${namespace}`, inGit: describeCommit(tool, name) };
}

/** Returns the advice on binding a workload that is deployed from git: commit the policy and the policy label. */
export function describeCommit(tool: string, policy: string): string {
  return `${tool} manages the workload, so commit the policy, and ${describeCommittedLabel(policy)}`;
}

/**
 * Returns the `export` command that prints a proposal as a policy, for committing to git. The policy
 * should be created from git and not by `promote`, because a sync cannot remove the fields that the controller wrote.
 */
export function toExportCommand(proposal: string, namespace: string, flags: readonly string[] = []): Command {
  return plugin`export ${proposal} --proposals --deny-drift ${flags} -n ${namespace}`;
}
