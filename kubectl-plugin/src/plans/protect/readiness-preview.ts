// The verdicts in the preview of a switch to protect mode: three counts, and then every workload that is not ready,
// grouped by cause. Each group ends with what to do.
import { RECORDING_COST } from '@runtime-enforcer/api/advice/adviser';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { isEnabled } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { describeGap } from '@runtime-enforcer/api/status/violations/evidence-gaps';
import { READINESS_CAUSES, type ReadinessCause } from '@runtime-enforcer/api/status/workloads/readiness';
import { formatAge } from '../../base/duration.ts';
import { indentLine, type Line } from '../../base/line.ts';
import { pluginPrefix } from '../../base/programs.ts';
import type { Note } from '../../base/terminal.ts';
import { type Paragraph, formatParagraphs, joinEqualParagraphs } from '../../output/paragraphs.ts';
import { counted } from '../../output/named.ts';
import { shellWord } from '../../output/shell-word.ts';
import { workloadOperand } from '../../rules/policy-exceptions.ts';
import { findUnlistable } from '../../views/shell-offer.ts';
import { clusterRecordingCommand, policyOperand, rulesFor } from '../../views/violation-remedies.ts';
import type { JudgedWorkload } from '../../views/workload-readiness.ts';
import { clusterScope } from './namespace-policy.ts';
import type { PreviewTarget } from './protection-preview.ts';
import type { Waiting } from './protection-round.ts';
import { findFirstCommand, type TaskContext } from './workload-tasks.ts';

/** Each is followed by the number of its workloads. */
const HEADINGS: Readonly<Record<ReadinessCause, string>> = {
  intrusion: 'a dropped program or an injected shell command may have run in',
  file: 'protect mode would deny a file in',
  shell: 'protect mode would deny a shell command in',
  unconfirmed: 'the rules are not confirmed for',
  lostEvidence: 'evidence was lost for',
  unknownCommand: 'a shell command is not known in',
  notStarted: 'a start under these rules is missing for',
  tooShort: 'the time of --ready-after has not passed for',
};

/** A workload with the policy that its namespace will have. */
export interface PreviewedWorkload extends JudgedWorkload {
  readonly target: PreviewTarget;
}

export function describeCounts(judged: readonly JudgedWorkload[]): string {
  const {
    ready = [],
    needsChange = [],
    cannotBeJudged = [],
  } = Object.groupBy(judged, ({ verdict }) => verdict);
  const isRepeat = judged.length > 0 && judged.every(({ waiting }) => waiting.length > 0);
  return (
    `Of ${counted(judged.length, isRepeat ? 'waiting workload' : 'workload')}, ` +
    `${ready.length} ${ready.length === 1 ? 'is' : 'are'} ready for protect mode, ` +
    `${needsChange.length} ${needsChange.length === 1 ? 'needs' : 'need'} a change, and ${cannotBeJudged.length} cannot be judged.`
  );
}

export function previewReadiness(
  judged: readonly PreviewedWorkload[],
  waiting: Waiting,
  context: TaskContext,
): Note[] {
  const byCause = Map.groupBy(judged, ({ obstacle }) => obstacle?.cause);
  const notes: Note[] = [];
  for (const cause of Object.keys(READINESS_CAUSES) as ReadinessCause[]) {
    const group = byCause.get(cause);
    if (group === undefined) continue;
    const lines = group.flatMap((each) => describeWorkload(each, waiting, context));
    const advice = joinEqualParagraphs(group.flatMap((each) => adviseOnCause(cause, each, waiting, context)));
    if (cause !== 'intrusion' && group.some((each) => waiting.has(each) && isLeftOver(each)))
      advice.push({ text: 'Where no pod is left, "policy protect" ends the waiting without a verdict.' });
    notes.push({
      warning: `${HEADINGS[cause]} ${counted(group.length, 'workload')}:`,
      details: [...lines, ...formatParagraphs(advice)].map(indentLine),
    });
  }
  const ready = byCause.get(undefined) ?? [];
  return [...notes, ...describeObservation(ready), ...describePastGaps(ready), ...describeSessions(judged)];
}

function describeWorkload(workload: PreviewedWorkload, waiting: Waiting, context: TaskContext): Line[] {
  const { title, obstacle, observedMs, scopes } = workload;
  const reason = obstacle?.cause === 'tooShort' ? `observed for ${formatAge(observedMs)}` : obstacle?.reason;
  const summary = `${title}${scopes.length === 0 ? ' (not found)' : ''}: ${reason}`;
  return [summary, ...describeRemedy(workload, waiting, context).map(indentLine)];
}

/** Only for a workload that the advice of its group does not serve, because advice takes time to compute. */
function describeRemedy(workload: PreviewedWorkload, waiting: Waiting, context: TaskContext): Line[] {
  const { obstacle, denied, target, records, scopes } = workload;
  const cause = obstacle?.cause;
  if (waiting.has(workload) && (cause === 'intrusion' || isLeftOver(workload)))
    return listProtectCommands(workload, waiting).map((verbatim) => ({ verbatim }));
  let [finding] = denied;
  if (cause === 'shell') {
    if (hasActiveCommand(workload) && !context.offersShells) return [];
    const unlistable = findUnlistable(target.policy, records);
    if (unlistable !== undefined) return [unlistable];
    finding = context.offersShells ? undefined : denied.find(({ exec }) => exec.arguments !== undefined);
  }
  if (finding === undefined || scopes.length === 0) return [];
  return findFirstCommand(finding, target, context).map((verbatim) => ({ verbatim }));
}

/** `violations` and `policy allow --from-violations` offer entries only for the active violations. */
function hasActiveCommand({ target, denied }: PreviewedWorkload): boolean {
  const active: readonly object[] = target.policies.flatMap(({ status }) => status?.violations ?? []);
  return denied.some(({ exec }) => exec.arguments !== undefined && active.includes(exec));
}

/** Whether only a pod that may never come can make it ready. */
function isLeftOver({ object, pods, denied, scopes }: JudgedWorkload): boolean {
  return object === undefined && pods.length === 0 && (denied.length === 0 || scopes.length === 0);
}

/** The commands that end the waiting of a workload, whatever its verdict. */
function listProtectCommands(judged: PreviewedWorkload, waiting: Waiting): string[] {
  const { namespace, target } = judged;
  return (waiting.get(judged) ?? []).map(({ workload, image, container }) => {
    const words = ['policy', 'protect', policyOperand(target.policy)];
    if (workload !== undefined) words.push('--workload', workloadOperand(workload));
    if (image !== undefined) words.push('--image', image);
    if (container !== undefined) words.push('--container', container);
    return `${pluginPrefix()} ${[...words, '-n', namespace].map(shellWord).join(' ')}`;
  });
}

function adviseOnCause(
  cause: ReadinessCause,
  workload: PreviewedWorkload,
  waiting: Waiting,
  context: TaskContext,
): Paragraph[] {
  const { policy } = workload.target;
  switch (cause) {
    case 'intrusion': {
      const { kind, name } = workload.workload;
      const operand = shellWord(workloadOperand({ kind, name }));
      const lead = waiting.has(workload)
        ? 'After the switch, the command below a workload protects it at once. '
        : '';
      const [first] = workload.denied;
      const words =
        first?.source === 'learning'
          ? `proposal review ${first.proposal}`
          : `violations --workload ${operand}`;
      const commands = [`${pluginPrefix()} ${words} -n ${workload.namespace}`];
      return [{ text: `${lead}To see the evidence:`, commands }];
    }
    case 'file': {
      const text =
        'Check each file before you allow it. To see all files, with their causes and the cost of each command:';
      return [{ text, commands: [`${pluginPrefix()} protect ${scopeOf(policy)} --dry-run`] }];
    }
    case 'shell':
      return context.offersShells ? [] : [adviseOnShell(workload)];
    case 'unconfirmed':
      return [
        {
          text: 'An edit takes a few seconds, and a pod that ran unchecked needs a new start. To check the nodes:',
          commands: [`${pluginPrefix()} doctor`],
        },
      ];
    case 'lostEvidence':
      return [
        {
          text: 'A status has room for 100 violations. Allow the expected ones; each workload can then be judged after its next start.',
        },
      ];
    case 'unknownCommand':
      return [
        {
          text: 'That command may fit an entry. Each workload can be judged once it has started again without repeating it.',
        },
      ];
    case 'notStarted':
      return [{ text: 'Each can be judged after its next rollout or run.' }];
    case 'tooShort':
      return [];
  }
}

function adviseOnShell(workload: PreviewedWorkload): Paragraph {
  const { target, denied, namespace } = workload;
  const { policy } = target;
  const manager = managerOf(policy);
  if (manager === undefined)
    return {
      text: 'To see how to allow their commands:',
      commands: [`${pluginPrefix()} violations -n ${namespace}`],
    };
  if (hasActiveCommand(workload)) {
    const commands = [`${pluginPrefix()} policy allow ${manager} --from-violations -A`];
    return { text: 'To review the recorded commands, and allow them:', commands };
  }
  if (denied.some(({ exec }) => exec.arguments !== undefined))
    return { text: 'Read a shell command before you allow it.' };
  if (denied.every(({ exec }) => isEnabled(rulesFor(policy, exec).executables, 'violationArguments')))
    return { text: 'A command from before the recording can be allowed once it has run again.' };
  const text = `To record the arguments of all violations (${RECORDING_COST}):`;
  return { text, commands: [clusterRecordingCommand(manager, 'Record')] };
}

function scopeOf(policy: WorkloadPolicy): string {
  const manager = managerOf(policy);
  return manager === undefined ? `namespace ${policy.metadata.namespace}` : clusterScope(manager);
}

function describeObservation(ready: readonly JudgedWorkload[]): string[] {
  const sorted = ready.toSorted((one, other) => one.observedMs - other.observedMs);
  const [youngest, oldest] = [sorted[0], sorted.at(-1)];
  if (youngest === undefined || oldest === undefined) return [];
  const [least, most] = [formatAge(youngest.observedMs), formatAge(oldest.observedMs)];
  const time = least === most ? least : `between ${least} (${youngest.title}) and ${most}`;
  return [
    `The ready workloads were observed for ${time}. A task that did not run in that time may still be denied.`,
  ];
}

function describePastGaps(ready: readonly JudgedWorkload[]): string[] {
  const lines = ready
    .filter(({ gaps }) => gaps.length > 0)
    .map(({ title, gaps }) => `  ${title}: ${gaps.map(describeGap).join('; ')}`);
  if (lines.length === 0) return [];
  return [
    'These are ready because they have started again. A rare task from before may still be denied:',
    ...lines,
  ];
}

function describeSessions(judged: readonly JudgedWorkload[]): string[] {
  const lines = judged
    .filter(({ sessions }) => sessions.length > 0)
    .map(
      ({ title, sessions }) =>
        `  ${title}: ${[...new Set(sessions.map(({ exec }) => exec.executablePath))].join(', ')}`,
    );
  if (lines.length === 0) return [];
  return [
    'Protect mode also denies what these sessions of kubectl exec ran. That holds no workload back:',
    ...lines,
  ];
}
