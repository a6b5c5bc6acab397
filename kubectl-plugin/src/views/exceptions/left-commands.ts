// Lists the shell commands that `policy allow --from-violations` has left out, each with its reason. If a narrow rule
// can allow a shell command, the list also says how to add the rule.
import { type Prose, prose } from '../../base/prose.ts';
import { type Command, plugin } from '../../base/command.ts';
import { type Advice, advise, type AdvisedExec } from '../../advice/adviser.ts';
import type { LeftCause, LeftEntry } from '../../advice/bulk-exceptions.ts';
import { type LeftCommands, type ReviewedEntry, reviewLeftCommands } from '../../advice/command-review.ts';
import { findDeclarable, listRemainingSuspects } from '../../advice/suspected-attacks.ts';
import { shellCommandOf } from '@runtime-enforcer/api/policy/suggestions/command-suggestion';
import { isTrial } from '@runtime-enforcer/api/policy/applied-policies';
import { mayBeDropped } from '@runtime-enforcer/api/policy/recorded-exec';
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';
import { indentLine, type Line, type Message, toCommandLine } from '../../base/line.ts';
import { posixWord } from '../../base/shell-word.ts';
import type { Note } from '../../base/terminal.ts';
import { BULK_REASON } from '../../forecast/bulk-exceptions.ts';
import { counted } from '../../output/named.ts';
import { describeCovered, NO_NARROW_RULE, toShellCommandLine } from '../advice/shell-suggestions.ts';
import {
  describeAllowingById,
  fromViolationsCommand,
  policyOperand,
  settingsCommand,
} from '../advice/violation-remedies.ts';
import { describeWorkload } from '@runtime-enforcer/api/resources/workload';
import { workloadOperand } from '../../rules/policy-exceptions.ts';
import { refOfRecord } from '../../model/namespace.ts';

/**
 * The reasons for not allowing a shell command, in the order of printing. Each follows the words "Left out, because".
 */
const REASONS: Readonly<Record<LeftCause, string>> = {
  suspected: 'the shell command may be an attack',
  addition: 'the shell command adds to another shell command of its container, so it may be an attack',
  deniedOperator:
    'the shell command was denied, and has a pipe, a redirection or a second command, which may have been injected',
  leftOver:
    'the shell command has not run since the image or the policy changed, and may be an injection into a command that is no longer listed',
  coversAttack: 'a rule for the shell command would also allow a shell command that may be an attack',
  intrusion: 'another shell command of the same program may be an attack',
  afterLoss:
    'some violations of the workload were lost. A shell command with a pipe, a redirection or a second command may be an attack on a command that was lost',
  droppedCaller: 'a program that is not from the image has started the shell, which may be an attack',
  denied: 'protect mode denies the shell command already, and may be stopping an attack',
  token:
    'a value in the shell command looks like a secret token, which everybody who can read the policy would see',
  opensShell: 'together, the shell commands of the container would let it run any command',
  notPlain: 'a rule for the shell command would allow too much, or cannot be written',
  tooLarge: 'together, the shell commands of the container exceed the size limits of a policy',
  noScope:
    'the violation names neither a workload nor an image, so an exception would cover the whole namespace',
  noText: 'the shell command was not recorded',
};
const WARNING = 'these shell commands were not added to the policy, so protect mode denies them.';
const NO_PLACEHOLDER =
  'No placeholder can stand for the secret token in this shell command, so change the application to pass the token in an environment variable or a file.';
const AS_CONSTANT =
  'If the value that looks like a token is not a secret, allow the shell command with that exact value instead:';

/**
 * Returns a warning that lists the shell commands that were not allowed, if there are any. The caller must escape
 * unprintable characters before printing.
 * @param reason the value of `--reason` in the suggested commands
 */
export function warnOfLeftCommands(grants: readonly LeftCommands[], reason?: string): Note[] {
  const all = grants.map(reviewLeftCommands).flatMap((grant) => grant.left.map((left) => ({ grant, left })));
  const order = Object.keys(REASONS);
  all.sort((one, other) => order.indexOf(one.left.cause) - order.indexOf(other.left.cause));
  const details: Line[] = [];
  for (const [why, equal] of Map.groupBy(all, ({ grant, left }) => describeCause(grant, left))) {
    details.push(`Left out, because ${why}:`);
    for (const [grant, own] of Map.groupBy(equal, (each) => each.grant)) {
      const entries = own.map(({ left }) => left);
      const lines = entries.flatMap((left) => describeEntry(grant, left, reason));
      lines.push(...adviseOnReview(grant, entries, reason));
      const [step] = grant.steps;
      if (step && grant.intrusion && entries.some(({ cause }) => cause === 'intrusion'))
        lines.push(describeLastingSuspicion(step, grant.intrusion));
      details.push(...[describeReach(grant), ...lines.map(indentLine)].map(indentLine));
    }
  }
  const named = all.filter(({ left }) => left.way === 'byId' && left.settings !== undefined);
  for (const policy of new Set(named.map(({ grant }) => grant.policy)))
    details.push(
      prose`If you know that the application itself needs a shell command for which no command is printed, ${describeAllowingById(policy)}.`,
    );
  return details.length === 0 ? [] : [{ warning: WARNING, details }];
}

/** Returns the one command that allows the listed shell commands which are not doubtful in themselves. */
function adviseOnReview(
  { policy, scope }: LeftCommands,
  entries: readonly ReviewedEntry[],
  reason: string | undefined,
): Message[] {
  const execs = entries.flatMap(({ way, steps }) =>
    way === 'together' ? steps.map(({ exec }) => exec) : [],
  );
  if (execs.length === 0) return [];
  const command = fromViolationsCommand(policy, execs, undefined, reason);
  // Without `--workload`, the exception for an injected sidecar would name its image, and so cover other workloads.
  const narrowed = scope?.workload ? command.with('--workload', workloadOperand(scope.workload)) : command;
  return [
    { text: 'If the application needs each of these shell commands, allow them:', commands: [narrowed] },
  ];
}

/** Names the containers that the exception covers. */
export function describeReach(grant: LeftCommands): string {
  return describeCovered(grant) + (isTrial(grant.policy) ? ' (trial)' : '');
}

function describeCause({ intrusion }: LeftCommands, { cause }: LeftEntry): string {
  if (cause !== 'intrusion' || intrusion === undefined) return REASONS[cause];
  return `${describeAttack(intrusion)}. That may be an attack, and an attacker could have run these shell commands too`;
}

/**
 * Explains why a suspected attack holds shell commands back, and how to end that. The command is only quoted, so that
 * nobody pastes it unread.
 */
export function describeLastingSuspicion({ policy, policies, nowMs }: Advice, attack: AdvisedExec): Prose {
  const why =
    'Neither an ordinary acknowledgement nor a new image ends the suspicion, because the workload may still be vulnerable.';
  const declarable = findDeclarable(attack, { policy, policies });
  if (declarable !== undefined) {
    const { holder, violation } = declarable;
    const command = plugin`policy ack ${policyOperand(holder)} --harmless --id ${String(violation.id)} -n ${policy.metadata.namespace}`;
    // The command names only the violation that the user has just read about, because another one may be a real attack.
    const ids = listRemainingSuspects([violation], { policy: holder, policies });
    const remaining = ids.length === 0 ? '' : `. ${describeRemainingSuspects(ids)}`;
    return prose`${why} If it was no attack, end the suspicion with "${command.short()}"${remaining}`;
  }
  const unlisted = `This policy has no violation for the suspected attack, which is known from ${attack.isLearned ? 'learning' : 'another policy'}. ${why}`;
  const [advice] = advise({ policy, policies, nowMs }, [attack]);
  const option = advice?.options.find(({ kind }) => kind !== 'record');
  if (option === undefined) return unlisted;
  const command = settingsCommand(policy, attack.containerName, option.settings, advice?.scope);
  return prose`${unlisted} If it was no attack, allow it and so end the suspicion with "${command.short()}"`;
}

export function describeRemainingSuspects(ids: readonly number[]): string {
  return `The workload stays suspected because of ${counted(ids.length, 'further violation')} that may be an attack (ID ${ids.join(', ')}). Check each violation before you declare it harmless too.`;
}

export function describeAttack(exec: AdvisedExec): string {
  const workload = describeWorkload(refOfRecord({ podName: '', ...exec }));
  if (mayBeDropped(exec))
    return `${workload} started ${posixWord(exec.executablePath)}, which is not from its image`;
  if (exec.argumentsTruncated === true)
    return `${workload} ran a shell command that was too long to record in full`;
  return `${workload} ran \`${shellCommandOf(exec) ?? ''}\`, which adds to another of its shell commands`;
}

function describeEntry(grant: LeftCommands, left: ReviewedEntry, reason: string | undefined): Line[] {
  const { entry, settings, token, way, steps } = left;
  if (entry.text === undefined) return [];
  const lines: Line[] = [toShellCommandLine(entry.text)];
  if (entry.kind === 'leftOut' || entry.kind === 'unlistable') lines.push(`  Reason: ${entry.why}.`);
  if (settings === undefined) return [...lines, `  ${NO_NARROW_RULE}`];
  if (way !== 'alone') {
    const ids = steps.flatMap(({ exec }) => exec.id ?? []);
    const count = entry.count === 1 ? 'once' : `${entry.count} times`;
    return lines.toSpliced(1, 0, `  ID ${ids.join(', ')}, seen ${count}`);
  }
  const command = toCommand(grant, settings, reason);
  if (token === undefined) return [...lines, toCommandLine(command)];
  const withPlaceholder = adviseOnToken(grant, left, reason) ?? { text: NO_PLACEHOLDER };
  const advice = [withPlaceholder, { text: AS_CONSTANT, commands: [command] }];
  return [...lines, ...advice.map(indentLine)];
}

/**
 * Returns advice on allowing a shell command that contains a secret token, with a placeholder instead of the token.
 * Returns undefined if no placeholder can be used there.
 */
export function adviseOnToken(
  grant: LeftCommands,
  { token }: LeftEntry,
  reason = BULK_REASON,
): Message | undefined {
  if (token?.alternative === undefined) return undefined;
  const costs = ['any value is then accepted in its place', ...token.alternative.caveats].join('; ');
  return {
    text: `A value in the shell command looks like a secret token. To allow the shell command with a placeholder for the token (${costs}):`,
    commands: [toCommand(grant, token.alternative.settings, reason)],
  };
}

function toCommand(
  { policy, container, scope }: LeftCommands,
  settings: Settings,
  reason: string | undefined,
): Command {
  return settingsCommand(policy, container, settings, scope, reason);
}
