// The advice of `explain` on a denied shell command: the signs of an attack, the command that allows the shell
// command, and who may run that. The plugin can miss an attack, so nothing here calls a shell command safe.
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { type Advice, isInjection } from '../../advice/adviser.ts';
import { findOmission, type Omission } from '../../advice/bulk-allowance.ts';
import { findCoveredAttack } from '../../advice/doubts.ts';
import { listPrinted } from '../../advice/outlets.ts';
import { adviseNow } from '../../advice/present-advice.ts';
import type { Message } from '../../base/line.ts';
import { describeUserRole } from '../../base/error-text.ts';
import { groupsOf } from '../../base/groups.ts';
import { CLUSTER_POLICIES, POLICIES } from '../../cluster/objects.ts';
import { counted } from '../../output/named.ts';
import { recordsOf } from '../../evidence/links.ts';
import { describeAttack } from '../exceptions/left-commands.ts';
import { adviseOnNeed, listAllowCommands, namePolicy } from './next-steps.ts';
import { optionCommand } from './violation-remedies.ts';

const SIGNS: Readonly<Record<Exclude<Omission, 'intrusion'>, string>> = {
  writtenFile: 'the container may have written the shell',
  writtenCaller: 'a file that the container may have written has started the shell',
  possibleInjection: 'the shell command has a pipe, a redirection or a second command',
};
const NO_SIGN =
  'The plugin cannot tell whether the application was meant to run this shell command, so check it with somebody who knows the application.';

/** The most shell commands that get advice of their own. */
const MAX_ADVISED_COMMANDS = 5;

/**
 * Returns the advice for a workload that needs a shell command which was denied and recorded. Returns undefined for
 * another exec, or if one of the policies has no rule for it.
 * @param steps the analysis of the exec under each policy that it violates
 */
export function adviseOnDeniedCommand(steps: readonly Advice[]): Message[] | undefined {
  const advice = adviseOnCommand(steps);
  return advice && [...advice, ...describePermissions(steps)];
}

/**
 * Returns the advice on each of several recorded shell commands, with the suspected injections last. Shell commands
 * that one rule allows count as one. Returns undefined unless there are at least two.
 * @param steps the analysis of each violation of a shell under each policy that it violates
 */
export function adviseOnEachCommand(steps: readonly Advice[]): Message[] | undefined {
  const open = steps.filter(({ isAllowed, exec }) => !isAllowed && exec.arguments !== undefined);
  const byExec = groupsOf(open, ({ exec }) => JSON.stringify([exec.caller, exec.arguments]))
    .map((same) => groupsOf(same, ({ policy }) => policy.metadata.name).map(([first]) => first))
    .filter((ofExec) => ofExec.some(({ entry }) => entry !== undefined));
  const textOf = (ofExec: readonly Advice[]) =>
    ofExec.find(({ entry }) => entry !== undefined)?.entry?.text ?? '';
  const commands = groupsOf(byExec, textOf).map(([latest]) => latest);
  if (commands.length < 2) return undefined;
  commands.sort((one, other) => Number(one.some(isInjection)) - Number(other.some(isInjection)));

  const messages: Message[] = [];
  for (const ofExec of commands.slice(0, MAX_ADVISED_COMMANDS)) {
    messages.push({ text: `For the shell command \`${textOf(ofExec)}\`:` });
    const advice = adviseOnCommand(ofExec) ?? adviseOnNeed(ofExec, 'explain', []);
    const hasSaidNoSign = messages.some(({ text }) => text === NO_SIGN);
    messages.push(...advice.filter(({ text }) => text !== NO_SIGN || !hasSaidNoSign));
  }
  const further = commands.length - MAX_ADVISED_COMMANDS;
  if (further > 0)
    messages.push({
      text: `The command "violations" has advice on ${counted(further, 'further shell command')}.`,
    });
  return [...messages, ...describePermissions(open)];
}

function adviseOnCommand(steps: readonly Advice[]): Message[] | undefined {
  if (steps.some(({ entry, exec }) => entry === undefined || exec.arguments === undefined)) return undefined;
  const signs = [...new Set(steps.flatMap(listSigns))].map((sign) => `Sign of an attack: ${sign}.`);
  const remarks = (signs.length > 0 ? signs : [NO_SIGN]).map((text) => ({ text }));
  // Each policy compares the shell command with its own rules, so only one of them may recognize an injection. None of
  // them gets a command then, because a responder may paste every printed command.
  const injections = steps.filter(isInjection);
  if (injections.length > 0) return [...remarks, ...adviseOnNeed(injections, 'explain', [])];
  const allowing = steps.flatMap(
    (step) => adviseOnAllowing(step, steps.length > 1 ? ` in ${namePolicy(step.policy)}` : '') ?? [],
  );
  if (allowing.length < steps.length) return undefined;
  return [...adviseOnNeed(steps, 'explain', []), ...remarks, ...allowing];
}

/** @param where the words that name the policy, or nothing if the exec violates only one */
function adviseOnAllowing(step: Advice, where: string): Message | undefined {
  const commands = listAllowCommands([step], 'explain');
  if (commands.length > 0) return { text: `To allow it${where}:`, commands };
  if (step.options.some(({ kind }) => kind === 'injection')) return undefined;
  // The shell commands may vary too much for a common rule. Without the other violations, the adviser compares the
  // shell command with nothing, and suggests a rule for this one alone.
  const { policy, exec } = step;
  const [alone] = adviseNow({ metadata: policy.metadata, spec: policy.spec }, [], [exec]);
  const option = listPrinted(alone?.options ?? [], 'explain').find(({ kind }) => kind === 'text');
  return (
    option && {
      text: `To allow only this one shell command${where}:`,
      commands: [optionCommand(step, option)],
    }
  );
}

/** Returns the signs of an attack beyond the fact that the application has started a shell, each as a clause. */
function listSigns(step: Advice): string[] {
  const { entry, suspicion, policies } = step;
  if (suspicion?.kind === 'injection') return [suspicion.why];
  if (entry?.kind === 'leftOut') return [`the shell command may have been injected, because ${entry.why}`];
  const omission = findOmission(step, { doubts: ['denied'] });
  const signs = omission === undefined || omission === 'intrusion' ? [] : [SIGNS[omission]];
  const attack = findCoveredAttack({ ...step, all: policies.flatMap(recordsOf) });
  return attack === undefined ? signs : [...signs, describeAttack(attack)];
}

function describePermissions(steps: readonly Advice[]): Message[] {
  return [...new Set(steps.map(({ policy }) => describePermission(policy)))].map((text) => ({ text }));
}

function describePermission(policy: WorkloadPolicy): string {
  const [object, resource] =
    managerOf(policy) === undefined
      ? [`the WorkloadPolicies of namespace ${policy.metadata.namespace}`, POLICIES]
      : ['the cluster policy', CLUSTER_POLICIES];
  return `To allow a shell command, you need the permission to update ${object}, for example through ${describeUserRole('update', resource.plural)}.`;
}
