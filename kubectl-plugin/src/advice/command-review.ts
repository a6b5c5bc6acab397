// Decides how a person can allow the shell commands that `policy allow --from-violations` has left out. Users paste
// printed commands without reading them, so a shell command that may have been injected gets no complete command.
import { withSettings } from '@runtime-enforcer/api/policy/effective-rules';
import { isAllowedBy } from '@runtime-enforcer/api/policy/recorded-exec';
import { groupsOf } from '../base/groups.ts';
import type { Advice } from './adviser.ts';
import { findDoubt, type LeftCause, type LeftEntry, sortEntries } from './bulk-exceptions.ts';
import type { AdvisedExec } from './case.ts';
import { findCoveredAttack, listCoveredExecs } from './doubts.ts';
import { listAllRecords } from './known-violations.ts';
import { findApplied } from './outlets.ts';
import { hasUnfamiliarOperator } from './possible-injections.ts';
import { rulesFor } from './present-advice.ts';
import { listAttackCandidates, isSuspectedAttack } from './suspected-attacks.ts';

export interface ReviewedEntry extends LeftEntry {
  /** The violations of the shell command. */
  readonly steps: readonly Advice[];
  /**
   * How the user can allow the shell command, if a narrow rule exists:
   * - `together`: with one printed command, which names the violations of all such shell commands with `--id`.
   * - `alone`: with a printed command that spells out the rule.
   * - `byId`: only by typing the ID of a violation.
   */
  readonly way: 'together' | 'alone' | 'byId';
}

/** The shell commands that were left out in one container of one workload or image. */
export interface LeftCommands<Entry extends LeftEntry = LeftEntry> extends Pick<Advice, 'policy' | 'scope'> {
  readonly container: string;
  /** The violations of the container's shell commands. */
  readonly steps: readonly Advice[];
  readonly left: readonly Entry[];
  /** The exec that looks like an attack on the workload, if a shell command was left out for that reason. */
  readonly intrusion: AdvisedExec | undefined;
}

/**
 * Adds to each shell command how it can be allowed. A shell command that is doubtful in itself gets that doubt as its
 * cause, instead of the attack on its workload.
 */
export function reviewLeftCommands(commands: LeftCommands): LeftCommands<ReviewedEntry> {
  const left = commands.left.map((each): ReviewedEntry => {
    const steps = commands.steps.filter(({ entry }) => entry === each.entry);
    const [step] = steps;
    if (each.cause === 'suspected') return { ...each, steps, way: 'byId' };
    if (step === undefined || each.settings === undefined) return { ...each, steps, way: 'alone' };
    const doubt = findOwnDoubt(each, step, commands);
    // If an allow-list lacks the shell, `--id` adds the shell itself, which allows every shell command.
    const isNarrow = steps.every(
      ({ options }) => findApplied(options, '--from-violations --id')?.kind !== 'shellPath',
    );
    if (!isNarrow) return { ...each, steps, way: 'alone' };
    if (doubt !== undefined) return { ...each, cause: doubt, steps, way: 'byId' };
    const isTogether = each.cause === 'intrusion' && each.token === undefined;
    return { ...each, steps, way: isTogether ? 'together' : 'alone' };
  });
  return { ...commands, left };
}

/**
 * Returns the shell commands among `steps` that are left out because they, or other execs of their workloads, may be an
 * attack.
 * @param steps the violations of one policy that `policy allow POLICY --from-violations` does not allow
 */
export function findSuspectedCommands(steps: readonly Advice[]): LeftCommands[] {
  const shells = steps.filter(({ entry }) => entry !== undefined);
  return groupsOf(shells, ({ exec, scope }) => JSON.stringify([exec.containerName, scope])).flatMap((own) => {
    const [first] = own;
    const { policy, policies, scope, exec } = first;
    const intrusion = findCoveredAttack({ ...first, all: listAllRecords(policies) });
    const { left: all } = sortEntries(own, listCoveredExecs(first));
    const commands = { policy, scope, container: exec.containerName, steps: own, left: all, intrusion };
    const reviewed = reviewLeftCommands(commands).left;
    const left = all.filter((_each, index) => reviewed[index]?.way !== 'alone');
    return left.length === 0 ? [] : { ...commands, left };
  });
}

/** Returns why a shell command with a narrow rule may itself come from an attacker. */
function findOwnDoubt(
  { entry, cause, settings = {} }: LeftEntry,
  step: Advice,
  { steps }: LeftCommands,
): LeftCause | undefined {
  const covered = listCoveredExecs(step);
  const doubt = findDoubt(entry, step, covered);
  if (doubt === 'addition' || doubt === 'leftOver') return doubt;
  const rules = rulesFor(step.policy, step.exec);
  const wasOnlyDenied = entry.starts.every(({ action }) => action === 'protect');
  // An injection is recognized by the command that it extends. A later release can remove that command from the
  // policy, while the violation of the injection stays.
  if (wasOnlyDenied && entry.starts.some((start) => hasUnfamiliarOperator(start, rules.executables)))
    return 'deniedOperator';
  if (cause !== 'intrusion') return undefined;
  if (doubt !== undefined) return doubt;

  const changed = withSettings(rules, settings);
  const isAllowedAttack = (exec: AdvisedExec): boolean =>
    covered.includes(exec) && isAllowedBy(changed, exec) && isSuspectedAttack(exec, step);
  if (listAttackCandidates(step).some(isAllowedAttack)) return 'coversAttack';
  // If monitor mode has recorded what the workload runs, a shell command that is missing from that record is more
  // likely to be left over from the attack.
  const hasMonitored = steps.some((each) => each.entry?.starts.some(({ action }) => action === 'monitor'));
  return wasOnlyDenied && hasMonitored ? 'denied' : undefined;
}
