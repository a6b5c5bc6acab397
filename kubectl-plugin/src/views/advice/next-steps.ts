// Writes the two kinds of advice that follow a violation: what to do if it is an attack, and what to do if the workload
// needs the program. `advise` chooses the rules to suggest, and this file words them as commands.
import { type Command, plugin } from '../../base/command.ts';
import { distinct, type Prose, prose, toKey } from '../../base/prose.ts';
import { type Advice, isSuspected, RECORDING_COST } from '../../advice/adviser.ts';
import { findApplied, listPrinted, type Outlet, withoutDoubted } from '../../advice/outlets.ts';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ViolationEvidence } from '../../evidence/violation-evidence.ts';
import { escapeLine, type Line, type Message } from '../../base/line.ts';
import { ATTACK_TITLE, type Branch, joinEqualParagraphs, NEED_TITLE } from '../../output/paragraphs.ts';
import { shortList } from '../../output/named.ts';
import { groupsOf } from '../../base/groups.ts';
import { adviseOnAttack, type NamespacePods } from './attack-response.ts';
import { fromViolationsCommand, optionCommand, policyOperand } from './violation-remedies.ts';
import { isTooLong } from './violation-summary.ts';
import { adviseNow } from '../../advice/present-advice.ts';

/**
 * For each policy, `violations` prints a command for at most this many programs. Shell commands and the files of init
 * containers are not counted.
 */
const MAX_OFFERED_PROGRAMS = 5;
const NO_COMMAND =
  'The plugin cannot suggest a command that allows this program. If the workload needs the program, edit the policy yourself.';

const GRAVEST_FIRST = ['injection', 'droppedProgram', 'applicationShell', 'startedBySuspect'] as const;

/**
 * The analysis of a violation: why the policy does not allow the exec, and which rules would allow it. The violation
 * comes from a policy's status, and so has an ID.
 */
export type StoredAdvice = Advice<ViolationRecord>;

/**
 * Returns two sets of instructions for an exec: one in case it is an attack, and one in case the workload needs the
 * program. The instructions for an attack come first only if a violation of the exec shows a sign of one, and then
 * name only the pods with such a violation.
 * @param steps the analysis of each violation of the exec; must not be empty
 */
export function toBranches(
  { records }: ViolationEvidence,
  steps: readonly StoredAdvice[],
  need: readonly Message[],
  pods: NamespacePods,
): Branch[] {
  // Use the most suspicious violation and not the latest, so a later harmless shell command cannot hide an injection.
  const suspected = steps.filter(isSuspected);
  const step = findGravest(suspected.length > 0 ? suspected : steps) ?? steps[0];
  const advice = step ? adviseOnAttack(step, narrowToSuspected(records, steps), pods) : [];
  const attack = { title: ATTACK_TITLE, advice };
  const needed = { title: NEED_TITLE, advice: need.length > 0 ? need : [{ text: NO_COMMAND }] };
  return suspected.length > 0 ? [attack, needed] : [needed, attack];
}

/** Returns those of `records` whose pod has a violation with a sign of an attack, or all if `steps` has none. */
export function narrowToSuspected(
  records: readonly ViolationRecord[],
  steps: readonly StoredAdvice[],
): readonly ViolationRecord[] {
  const pods = new Set(steps.filter(isSuspected).map(({ exec }) => exec.podName));
  return pods.size === 0 ? records : records.filter(({ podName }) => pods.has(podName));
}

/** Returns the violation that looks most like an attack, or undefined if none is suspicious. */
export function findGravest<Step extends Pick<Advice, 'suspicion' | 'exec'>>(
  steps: readonly Step[],
): Step | undefined {
  for (const kind of GRAVEST_FIRST) {
    const own = steps.filter(({ suspicion }) => suspicion?.kind === kind);
    // Among equally suspicious violations, prefer a program to a library. Many applications unpack libraries
    // themselves, and reporting such a library instead would hide an attacker's program.
    if (own.length > 0) return own.find(({ exec }) => exec.loadedAs !== 'Library') ?? own[0];
  }
  return undefined;
}

/**
 * Returns the commands that allow an exec, one for each policy that it violates. The list is empty if one policy has no
 * such command, because changing only the others would weaken them and still not allow the exec.
 * @param twin the path that the kernel sees if a directory is a symbolic link, such as `/usr/bin/id` for `/bin/id`
 */
export function listAllowCommands(steps: readonly Advice[], place: Outlet, twin?: ExecutablePath): Command[] {
  const commands = steps.flatMap((step) => {
    const option = listPrinted(step.options, place).find(
      ({ kind }) => kind !== 'record' && kind !== 'directory',
    );
    return option === undefined ? [] : optionCommand(step, option, twin);
  });
  return commands.length === steps.length ? commands : [];
}

/**
 * Returns the advice for a workload that needs the program: why each policy objects, and how to allow the program.
 * @param commands the result of {@link listAllowCommands}
 */
export function adviseOnNeed(
  steps: readonly Advice[],
  place: Outlet,
  commands: readonly Command[],
): Message[] {
  const causes = steps.flatMap(({ policy, cause }) =>
    cause === undefined ? [] : { text: `Cause in ${namePolicy(policy)}: ${cause}.` },
  );
  const allowing = commands.map((command, index) => {
    const policy = steps.length > 1 ? steps[index]?.policy : undefined;
    const where = policy === undefined ? '' : ` in ${namePolicy(policy)}`;
    return { text: `To allow it${where}:`, commands: [command] };
  });
  return [...causes, ...adviseOnRecording(steps, place), ...allowing, ...adviseOnDirectories(steps, place)];
}

/**
 * Suggests allowing the whole directory into which a container has written libraries. The user then does not have to
 * allow each library separately.
 */
export function adviseOnDirectories(steps: readonly Advice[], place: Outlet): Message[] {
  const advice = steps.flatMap((step) =>
    listPrinted(step.options, place)
      .filter(({ kind }) => kind === 'directory')
      .map((option) => ({
        text: `Java and compilers load further libraries later, under other names. To cover those libraries too, you can allow the whole directory. The risk is that ${option.costs.join(' and ')}:`,
        commands: [optionCommand(step, option)],
      })),
  );
  return joinEqualParagraphs(advice);
}

/** Names a policy in a message. The copy of a cluster policy is called by the name of the cluster policy. */
export function namePolicy(policy: WorkloadPolicy): string {
  const manager = managerOf(policy);
  if (manager === undefined) return `policy ${policy.metadata.name}`;
  return `cluster policy ${manager}${isTrial(policy) ? ' (trial)' : ''}`;
}

/** Returns the commands that start recording arguments, for the violations whose arguments were not recorded. */
export function adviseOnRecording(steps: readonly Advice[], place: Outlet): Message[] {
  const recordings = steps.flatMap((step) => {
    const option = listPrinted(step.options, place).find(({ kind }) => kind === 'record');
    return option === undefined ? [] : { ...step, option, command: optionCommand(step, option) };
  });
  return groupsOf(recordings, ({ command }) => toKey(command)).map((some) => ({
    text:
      some[0].option.extent === 'cluster'
        ? `To record the arguments of all violations in the whole cluster (${RECORDING_COST}):`
        : prose`To record the arguments of ${listPaths(some)} (${RECORDING_COST}):`,
    commands: [some[0].command],
  }));
}

/**
 * Returns the text below a list of violations: their known causes, and commands that allow the unsuspicious programs.
 * shell-suggestions.ts handles the shells that an application started.
 * @param steps the analysis of each listed violation
 * @param offered the part of `steps` for which commands are suggested. `violations` omits the programs that another
 *   policy has denied, and those whose denial is probably wanted.
 */
export function adviseOnViolations(
  steps: readonly StoredAdvice[],
  offered: readonly StoredAdvice[],
  place: Outlet,
): Message[] {
  const advice: Message[] = [];
  for (const [text, some] of Map.groupBy(steps, ({ hint }) => hint)) {
    if (text !== undefined) advice.push({ text: prose`${listPaths(some)}: ${text}` });
  }
  advice.push(...adviseOnRecording(steps, place));
  const { writtenFile = [], suspectProgram = [] } = Object.groupBy(
    offered,
    ({ options }) => withoutDoubted(options, place)[0]?.kind ?? '',
  );
  if (writtenFile.length > 0)
    advice.push({
      text: prose`The container may have written ${listPaths(writtenFile)}. If you recognise such a file as part of the application, the command "explain" shows how to allow it.`,
    });
  if (suspectProgram.length > 0)
    advice.push({
      text: prose`A program that is itself a violation started ${listPaths(suspectProgram)}. If you expect both the caller and what it started, the command "explain" shows how to allow them.`,
    });

  advice.push(...adviseOnAdditions(steps), ...adviseOnLongCommands(steps));

  const narrow = offered.filter(({ options }) => listPrinted(options, place)[0]?.kind === 'program');
  const { ofInit = [], others = [] } = Object.groupBy(narrow, ({ options }) =>
    options[0]?.settings.initFiles === undefined ? 'others' : 'ofInit',
  );
  const commandsFor = (some: readonly Advice[]) =>
    distinct(some.flatMap((step) => listAllowCommands([step], place)));
  if (ofInit.length > 0)
    advice.push({
      text: prose`Init containers left ${listPaths(ofInit)}. To allow the files that init containers leave, as long as no other container changes them:`,
      commands: commandsFor(ofInit),
    });
  // Print a separate command for each program. An attacker may have started one of them, and it must not be allowed
  // along with a harmless one.
  const programs = [...Map.groupBy(others, ({ exec }) => exec.executablePath)];
  for (const [path, some] of programs.slice(0, MAX_OFFERED_PROGRAMS)) {
    const isByIds = some.every(
      ({ options }) => findApplied(options, '--from-violations --id') === options[0],
    );
    const records = some.map(({ exec }) => exec);
    const commands =
      isByIds && some[0] ? [fromViolationsCommand(some[0].policy, records, undefined)] : commandsFor(some);
    advice.push({ text: `To allow ${path}, if intended:`, commands });
  }
  const further = programs.slice(MAX_OFFERED_PROGRAMS).flatMap(([, some]) => some);
  if (further.length > 0)
    advice.push({
      text: prose`To allow ${listPaths(further)}, run "policy allow" with --from-violations, and with the ID of each violation after --id.`,
    });
  return advice;
}

/**
 * Warns of shell commands that extend a usual one, as `gzip a; id` extends `gzip a`. That may be harmless or an
 * injection, so the advice has no ready command: users may paste all printed commands without reading them.
 */
function adviseOnAdditions(steps: readonly StoredAdvice[]): Message[] {
  const additions = steps.filter((step) => step.suspicion?.kind === 'injection' && !isTooLong(step));
  const policy = additions[0]?.policy;
  if (policy === undefined) return [];
  const allowable = additions.filter(({ options }) => options[0]?.kind === 'injection');
  const allowing =
    allowable.length === 0
      ? ''
      : ` If the application itself runs the shell command of ID ${listIds(allowable)}, allow it by adding its ID to "policy allow ${policyOperand(policy)} --from-violations --id".`;
  const where = `${namePolicy(policy)} in namespace ${policy.metadata.namespace}`;
  return [
    {
      text: `Under ${where}, a usual shell command was started with something added to it, which may be an attack: ID ${listIds(additions)}. If such a violation was no attack, and its shell command can stay forbidden, end the suspicion by adding its ID to "policy ack ${policyOperand(policy)} --harmless --id".${allowing}`,
    },
  ];
}

/** Warns of shell commands that were recorded only in part. A long value then looks the same as a padded injection. */
function adviseOnLongCommands(steps: readonly StoredAdvice[]): Message[] {
  const long = steps.filter(isTooLong);
  const policy = long[0]?.policy;
  if (policy === undefined) return [];
  return [
    {
      text: `Under ${namePolicy(policy)} in namespace ${policy.metadata.namespace}, a shell command was too long to record in full, so no rule can allow it, and the plugin cannot rule out an attack: ID ${listIds(long)}. If the application only passed a long value, change it to pass that value in a file, and end the suspicion by adding the ID to "policy ack ${policyOperand(policy)} --harmless --id".`,
    },
  ];
}

function listIds(steps: readonly StoredAdvice[]): string {
  return steps.map(({ exec }) => exec.id).join(', ');
}

/** Returns the advice on all unacknowledged violations of one policy, as lines that are safe to print. */
export function remedyNotes(policy: WorkloadPolicy, policies: readonly WorkloadPolicy[]): readonly Line[] {
  const records = policy.status?.violations ?? [];
  const steps = adviseNow(policy, policies, records);
  return adviseOnViolations(steps, steps, 'policy show').map(escapeLine);
}

function listPaths(steps: readonly Advice[]): Prose {
  return shortList([...new Set(steps.map(({ exec }) => exec.executablePath))], plugin`violations`);
}

/** Removes the violations that have the same pod, container and executable as one of the violations in `blocking`. */
export function withoutBlocked(
  violations: readonly ViolationRecord[],
  blocking: readonly ViolationRecord[],
): readonly ViolationRecord[] {
  const keyOf = (each: ViolationRecord) =>
    JSON.stringify([each.podName, each.containerName, each.executablePath]);
  const intended = new Set(blocking.map(keyOf));
  return violations.filter((each) => !intended.has(keyOf(each)));
}
