// Formats the readiness of workloads for the preview of a switch to protect mode. The preview counts the workloads, and
// then lists those that are not ready, grouped by cause. A workload that `--ready-after` leaves in monitor mode gets
// its own next step, and the advice for the others follows at the end of their group.
import { plugin } from '../../base/command.ts';
import { toKey } from '../../base/prose.ts';
import { RECORDING_COST } from '../../advice/adviser.ts';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { isEnabled } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { describeGap } from '../../evidence/evidence-gaps.ts';
import { READINESS_CAUSES, type ReadinessCause } from '../../forecast/readiness.ts';
import { formatAge } from '../../base/duration.ts';
import { indentLine, type Line, type Message, toCommandLine } from '../../base/line.ts';
import type { Note } from '../../base/terminal.ts';
import { joinEqualParagraphs } from '../../output/paragraphs.ts';
import { counted } from '../../output/named.ts';
import { workloadOperand } from '../../rules/policy-exceptions.ts';
import { hasBulkAllow } from '../../evidence/narrow-scope.ts';
import type { WorkloadCheck } from '../../forecast/workload-readiness.ts';
import { groupsOf } from '../../base/groups.ts';
import { clusterWords } from '../policies/namespace-policy.ts';
import type { PreviewTarget } from '../policies/protection-preview.ts';
import type { ReadyAfter, StillMonitored } from '../steps/gradual-protection.ts';
import { adviseOnBulkAllow, ReadinessAdvice } from '../steps/readiness-advice.ts';
import { type AdvisedStep, describeStep, type StepContext } from '../steps/waiting-advice.ts';
import { findFirstCommand, findAllowCommand, type TaskContext } from '../steps/workload-tasks.ts';
import { findUnlistable, findUnlistableCredential, rulesFor } from '../../advice/present-advice.ts';

/**
 * The heading above the workloads that are not ready for protect mode, for each cause. The caller appends a count, as
 * in "protect mode would deny a file in 3 workloads".
 */
const HEADINGS: Readonly<Record<ReadinessCause, string>> = {
  intrusion:
    'a file that the container may have written, or a usual shell command with something added to it, was started. This may be an attack in',
  file: 'protect mode would deny a file in',
  shell: 'protect mode would deny a shell command in',
  unconfirmed: 'the nodes have not confirmed that they apply the current rules to',
  lostEvidence: 'violations may be missing, because some were lost or the rules have become stricter, for',
  unknownCommand: 'a shell was started, but its command was not recorded, in',
  notStarted: 'no pod has started under the current rules, so it is not known what runs at start-up, in',
  tooShort: '--ready-after asks for a longer time in monitor mode than has passed for',
};

/**
 * A workload with its readiness for protect mode. `target` has the policy that its namespace will have after `protect`.
 */
export interface PreviewedWorkload extends WorkloadCheck {
  readonly target: PreviewTarget;
}

interface PreviewedRound {
  readonly waiting: StillMonitored;
  readonly readyAfter: ReadyAfter;
}

export function describeCounts(judged: readonly WorkloadCheck[]): string {
  const {
    ready = [],
    needsChange = [],
    cannotBeJudged = [],
  } = Object.groupBy(judged, ({ verdict }) => verdict);
  const isRepeat = judged.length > 0 && judged.every(({ waiting }) => waiting.length > 0);
  return (
    `Of ${counted(judged.length, 'workload')}${isRepeat ? ' still in monitor mode' : ''}, ` +
    `${ready.length} ${ready.length === 1 ? 'is' : 'are'} ready for protect mode, ` +
    `${needsChange.length} ${needsChange.length === 1 ? 'needs' : 'need'} a change, and ${cannotBeJudged.length} cannot be checked yet.`
  );
}

/**
 * Returns the part of the preview of `protect` that lists the workloads which are not ready for protect mode. They are
 * grouped by cause, and each group says what the user can do.
 * @param round the workloads that `--ready-after` leaves in monitor mode, or undefined without that option
 */
export function previewReadiness(
  judged: readonly PreviewedWorkload[],
  round: PreviewedRound | undefined,
  context: TaskContext,
): Note[] {
  const steps = listSteps(
    judged.filter(({ verdict }) => verdict !== 'ready'),
    round,
  );
  const byCause = Map.groupBy(judged, ({ obstacle }) => obstacle?.cause);
  const notes: Note[] = [];
  const printed = new PrintedCommands();
  for (const cause of Object.keys(READINESS_CAUSES) as ReadinessCause[]) {
    const group = byCause.get(cause);
    if (group === undefined) continue;
    const lines = describeGroup(group, steps, context, printed);
    // Choose the workloads that get the general advice for this cause. Those in `steps` already have their own
    // suggestion from `--ready-after`, so they are left out. For a suspected attack or a denied file, they stay in,
    // because only the general advice says how to see what was recorded.
    const advised =
      cause === 'intrusion' || cause === 'file' ? group : group.filter((each) => !steps.has(each));
    const advice = joinEqualParagraphs(
      cause === 'shell'
        ? adviseOnShells(advised, context)
        : advised.flatMap((each) => adviseOnCause(cause, each)),
    );
    notes.push({
      warning: `${HEADINGS[cause]} ${counted(group.length, 'workload')}:`,
      details: [...lines, ...printed.format(advice, group)].map(indentLine),
    });
  }
  if ([...steps].some(([{ waiting }, { step }]) => step.kind === 'protectAnyway' && waiting.length === 0))
    notes.push(
      'First switch the whole policy to protect mode, with the command that you are running now. Only then can a "policy protect" command from above protect a single workload.',
    );
  const ready = byCause.get(undefined) ?? [];
  return [...notes, ...describeObservation(ready), ...describePastGaps(ready)];
}

/**
 * Returns what the user should do next for each workload that `--ready-after` leaves in monitor mode. The result is
 * empty if that option was not given.
 */
function listSteps(
  unready: readonly PreviewedWorkload[],
  round: PreviewedRound | undefined,
): Map<PreviewedWorkload, AdvisedStep> {
  const steps = new Map<PreviewedWorkload, AdvisedStep>();
  if (round === undefined) return steps;
  for (const [target, own] of Map.groupBy(unready, (each) => each.target)) {
    const granting = createGrants(target);
    for (const each of own) {
      const exceptions = round.waiting.get(each);
      if (exceptions !== undefined)
        steps.set(each, describeStep(each, exceptions, { ...round, ...granting }));
    }
  }
  return steps;
}

function createGrants({ namespace, policy: planned }: PreviewTarget): Pick<StepContext, 'policy' | 'grants'> {
  const policy =
    namespace.policies.find(({ metadata }) => metadata.name === planned.metadata.name) ?? planned;
  return { policy, grants: new ReadinessAdvice(namespace, policy) };
}

/**
 * Formats the workloads that are not ready for the same reason. Workloads with the same advice are listed above it
 * together.
 */
function describeGroup(
  group: readonly PreviewedWorkload[],
  steps: ReadonlyMap<PreviewedWorkload, AdvisedStep>,
  context: TaskContext,
  printed: PrintedCommands,
): Line[] {
  const advised = group.map((workload) => ({
    workload,
    advice: [
      ...adviseOnCredential(workload, context),
      ...(steps.get(workload)?.advice ?? adviseOnRemedy(workload, context)),
    ],
  }));
  const lines: Line[] = [];
  for (const alike of groupsOf(advised, ({ advice }) => JSON.stringify(advice.map(({ text }) => text)))) {
    const workloads = alike.map(({ workload }) => workload);
    const advice = joinEqualParagraphs(alike.flatMap((each) => each.advice));
    lines.push(...workloads.map(describeObstacle));
    if (workloads.length > 1 && advice.length > 0)
      lines.push(`For each of the ${workloads.length} workloads above:`);
    lines.push(...printed.format(advice, workloads).map(indentLine));
  }
  return lines;
}

/** Remembers the commands of a preview, so that later advice refers to a command instead of repeating it. */
class PrintedCommands {
  /** For each command, the first workload for which it was printed. */
  readonly #titles = new Map<string, string>();

  format(advice: readonly Message[], workloads: readonly PreviewedWorkload[]): Line[] {
    const lines: Line[] = [];
    for (const { text, commands = [] } of advice) {
      lines.push(text);
      const earlier = new Set(commands.flatMap((command) => this.#titles.get(toKey(command)) ?? []));
      for (const title of earlier) lines.push(`  Use the command that is shown above for ${title}.`);
      for (const command of commands.filter((each) => !this.#titles.has(toKey(each)))) {
        this.#titles.set(toKey(command), workloads[0]?.title ?? '');
        lines.push(toCommandLine(command));
      }
    }
    return lines;
  }
}

function describeObstacle({ title, obstacle, observedMs, scopes }: PreviewedWorkload): string {
  const reason = obstacle?.cause === 'tooShort' ? `monitored for ${formatAge(observedMs)}` : obstacle?.reason;
  return `${title}${scopes.length === 0 ? ' (not found)' : ''}: ${reason}`;
}

function adviseOnCredential({ obstacle, denied }: PreviewedWorkload, context: TaskContext): Message[] {
  if (obstacle?.cause !== 'shell' || context.offersShells) return [];
  const text = findUnlistableCredential(denied.map(({ exec }) => exec));
  return text === undefined ? [] : [{ text }];
}

/**
 * Suggests a command for the first exec that would be denied in a workload. The command allows the exec if possible,
 * and otherwise shows its details. Finding the command is slow, so this is skipped for a shell command if the preview
 * already suggests one command for the shells of all workloads.
 */
function adviseOnRemedy(workload: PreviewedWorkload, context: TaskContext): Message[] {
  const { obstacle, denied, target, records, scopes } = workload;
  let [finding] = denied;
  if (obstacle?.cause === 'shell') {
    if (hasActiveCommand(workload) && !context.offersShells) return [];
    const unlistable = findUnlistable(target.policy, records);
    if (unlistable !== undefined) return [{ text: unlistable }];
    finding = context.offersShells ? undefined : denied.find(({ exec }) => exec.arguments !== undefined);
  }
  if (finding === undefined || scopes.length === 0) return [];
  const allowing = findAllowCommand(finding, target);
  if (allowing !== undefined)
    return [{ text: allowing.text, commands: allowing.commands?.slice(0, 1) ?? [] }];
  const commands = findFirstCommand(finding, target);
  return commands.length === 0 ? [] : [{ text: 'To see the details, and how to respond:', commands }];
}

/**
 * Returns whether an unacknowledged violation has recorded a shell command of the workload that would be denied. The
 * commands `violations` and `policy allow --from-violations` suggest no rule for an acknowledged violation.
 */
function hasActiveCommand({ target, denied }: PreviewedWorkload): boolean {
  const active: readonly object[] = target.namespace.policies.flatMap(
    ({ status }) => status?.violations ?? [],
  );
  return denied.some(({ exec }) => exec.arguments !== undefined && active.includes(exec));
}

function adviseOnCause(cause: Exclude<ReadinessCause, 'shell'>, workload: PreviewedWorkload): Message[] {
  const { policy } = workload.target;
  switch (cause) {
    case 'intrusion': {
      const { kind, name } = workload.workload;
      const operand = workloadOperand({ kind, name });
      const [first] = workload.denied;
      const words =
        first?.source === 'learning' && first.proposal !== undefined
          ? ['proposal', 'review', first.proposal]
          : ['violations', '--workload', operand, ...(first?.isAcknowledged ? ['--acknowledged'] : [])];
      const commands = [plugin`${words} -n ${workload.namespace}`];
      const text =
        'If a violation is harmless, "policy ack --harmless --id ID" ends the suspicion. To see what was recorded for each workload:';
      return [{ text, commands }];
    }
    case 'file': {
      const text =
        'Check each file before you allow it. The following command lists the files that protect mode would deny, with the rule that would allow each file and the risk of that rule:';
      return [{ text, commands: [plugin`protect ${scopeOf(policy)} --dry-run`] }];
    }
    case 'unconfirmed':
      return [
        {
          text: 'After an edit of the policy, the nodes need a few seconds to confirm it. A pod that ran unchecked for a time must be restarted. If neither explains the problem, check the nodes:',
          commands: [plugin`doctor`],
        },
      ];
    case 'lostEvidence':
      return [
        {
          text: 'Some violations of these workloads were lost. The time in monitor mode begins again for these workloads, and each workload must start a new pod. The status of a policy holds at most 100 violations, so first allow the programs that you expect.',
        },
      ];
    case 'unknownCommand':
      return [
        {
          text: 'A shell command of the workload was not recorded in full, so it is not known whether the policy allows that shell command. The workload can become ready for protect mode only after it has started a new pod whose shell commands are all recorded in full.',
        },
      ];
    case 'notStarted':
      return [
        {
          text: 'The plugin can check whether each of these workloads is ready for protect mode after its next rollout, or after its next Job has run.',
        },
      ];
    case 'tooShort':
      return [];
  }
}

/**
 * Returns the advice for workloads whose shell commands would be denied. It suggests
 * `policy allow --from-violations -A` only if that command would allow something for at least one of them.
 */
function adviseOnShells(group: readonly PreviewedWorkload[], context: TaskContext): Message[] {
  if (context.offersShells) return [];
  const byTarget = Map.groupBy(group.filter(hasActiveCommand), ({ target }) => target);
  const hasBulkGrant = byTarget.entries().some(([target, own]) => {
    const { grants } = createGrants(target);
    return own.some((each) => grants.isServedInBulk(each));
  });
  return group.map((each) => adviseOnShell(each, { hasBulkGrant }));
}

function adviseOnShell(
  workload: PreviewedWorkload,
  { hasBulkGrant }: { readonly hasBulkGrant: boolean },
): Message {
  const { target, denied, namespace } = workload;
  const { policy } = target;
  if (!hasBulkAllow(policy) || (hasActiveCommand(workload) && !hasBulkGrant))
    return {
      text: 'To see how to allow the shell commands of these workloads:',
      commands: [plugin`violations -n ${namespace}`],
    };
  if (hasActiveCommand(workload))
    return {
      ...adviseOnBulkAllow(policy),
      text: 'To review the recorded shell commands and allow them, run this command. It also lists the shell commands that it does not allow:',
    };
  if (denied.some(({ exec }) => exec.arguments !== undefined))
    return { text: 'Read a shell command before you allow it.' };
  if (denied.every(({ exec }) => isEnabled(rulesFor(policy, exec).executables, 'violationArguments')))
    return {
      text: 'These shells started before the policy began to record arguments, so their shell commands are not known. You can allow a shell command after it has run again.',
    };
  const text = `To record the arguments of all violations (${RECORDING_COST}):`;
  return { text, commands: [plugin`protect ${scopeOf(policy)} --record`] };
}

function scopeOf(policy: WorkloadPolicy): string[] {
  const manager = managerOf(policy);
  return manager === undefined ? ['namespace', policy.metadata.namespace] : clusterWords(manager);
}

function describeObservation(ready: readonly WorkloadCheck[]): string[] {
  const sorted = ready.toSorted((one, other) => one.observedMs - other.observedMs);
  const [youngest, oldest] = [sorted[0], sorted.at(-1)];
  if (youngest === undefined || oldest === undefined) return [];
  const [least, most] = [formatAge(youngest.observedMs), formatAge(oldest.observedMs)];
  const time = least === most ? least : `between ${least} (${youngest.title}) and ${most}`;
  return [
    `The ready workloads were monitored for ${time}. Protect mode may still deny a task that did not run in that time.`,
  ];
}

function describePastGaps(ready: readonly WorkloadCheck[]): string[] {
  const lines = ready.flatMap(({ title, observation: { gap } }) =>
    gap === undefined ? [] : `  ${title}: ${describeGap(gap)}`,
  );
  if (lines.length === 0) return [];
  return [
    'Violations of these ready workloads may be missing for an earlier period, so only the time since then counts as monitored:',
    ...lines,
  ];
}
