// The verdicts in the preview of a switch to protect mode: three counts, and then every workload that is not ready,
// grouped by cause. A workload that waits has its own step, and the advice for the others ends their group.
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
import type { ListedStep } from '../../output/readiness.ts';
import { shellWord } from '../../output/shell-word.ts';
import { workloadOperand } from '../../rules/policy-exceptions.ts';
import { findUnlistable, findUnlistableCredential } from '../../views/shell-offer.ts';
import { clusterRecordingCommand, rulesFor } from '../../views/violation-remedies.ts';
import type { JudgedWorkload } from '../../views/workload-readiness.ts';
import { clusterScope } from './namespace-policy.ts';
import type { PreviewTarget } from './protection-preview.ts';
import type { ReadyAfter, Waiting } from './protection-round.ts';
import { adviseOnBulkGrant, WaitingGrants } from './waiting-grants.ts';
import { describeStep, type StepContext } from './waiting-steps.ts';
import { findFirstCommand, type TaskContext } from './workload-tasks.ts';

/** Each is followed by the number of its workloads. */
const HEADINGS: Readonly<Record<ReadinessCause, string>> = {
  intrusion: 'a dropped program or an injected shell command may have run in',
  file: 'protect mode would deny a file in',
  shell: 'protect mode would deny a shell command in',
  unconfirmed: 'the rules are not confirmed for',
  lostEvidence: 'rules have narrowed, or evidence was lost, for',
  unknownCommand: 'a shell command is not known in',
  notStarted: 'a start under these rules is missing for',
  tooShort: 'the time of --ready-after has not passed for',
};

/** A workload with the policy that its namespace will have. */
export interface PreviewedWorkload extends JudgedWorkload {
  readonly target: PreviewTarget;
}

interface PreviewedRound {
  readonly waiting: Waiting;
  readonly readyAfter: ReadyAfter;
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

/** @param round undefined without `--ready-after` */
export function previewReadiness(
  judged: readonly PreviewedWorkload[],
  round: PreviewedRound | undefined,
  context: TaskContext,
): Note[] {
  const steps = listSteps(
    judged.filter(({ verdict }) => verdict !== 'ready'),
    round,
    context,
  );
  const byCause = Map.groupBy(judged, ({ obstacle }) => obstacle?.cause);
  const notes: Note[] = [];
  for (const cause of Object.keys(READINESS_CAUSES) as ReadinessCause[]) {
    const group = byCause.get(cause);
    if (group === undefined) continue;
    const lines = group.flatMap((each) => describeWorkload(each, steps.get(each)?.advice, context));
    // The advice on these two causes shows evidence, which no step does.
    const advised =
      cause === 'intrusion' || cause === 'file' ? group : group.filter((each) => !steps.has(each));
    const advice = joinEqualParagraphs(
      cause === 'shell'
        ? adviseOnShells(advised, context)
        : advised.flatMap((each) => adviseOnCause(cause, each)),
    );
    notes.push({
      warning: `${HEADINGS[cause]} ${counted(group.length, 'workload')}:`,
      details: [...lines, ...formatParagraphs(advice)].map(indentLine),
    });
  }
  if ([...steps].some(([{ waiting }, { kind }]) => kind === 'protect' && waiting.length === 0))
    notes.push('Run a "policy protect" command from above only after this switch.');
  const ready = byCause.get(undefined) ?? [];
  return [...notes, ...describeObservation(ready), ...describePastGaps(ready), ...describeSessions(judged)];
}

/** For the workloads that wait. */
function listSteps(
  unready: readonly PreviewedWorkload[],
  round: PreviewedRound | undefined,
  context: TaskContext,
): Map<PreviewedWorkload, ListedStep> {
  const steps = new Map<PreviewedWorkload, ListedStep>();
  if (round === undefined) return steps;
  for (const [target, own] of Map.groupBy(unready, (each) => each.target)) {
    const granting = createGrants(target, context);
    for (const each of own) {
      const exceptions = round.waiting.get(each);
      if (exceptions !== undefined)
        steps.set(each, describeStep(each, exceptions, { ...round, ...granting }));
    }
  }
  return steps;
}

function createGrants(target: PreviewTarget, context: TaskContext): Pick<StepContext, 'policy' | 'grants'> {
  const { name, namespace } = target.policy.metadata;
  const policy = target.policies.find(({ metadata }) => metadata.name === name) ?? target.policy;
  const facts = { ...target, name: namespace, proposals: context.proposals?.get(namespace) ?? [] };
  return { policy, grants: new WaitingGrants(facts, policy, context) };
}

function describeWorkload(
  workload: PreviewedWorkload,
  step: readonly Paragraph[] | undefined,
  context: TaskContext,
): Line[] {
  const { title, obstacle, observedMs, scopes } = workload;
  const reason = obstacle?.cause === 'tooShort' ? `observed for ${formatAge(observedMs)}` : obstacle?.reason;
  const summary = `${title}${scopes.length === 0 ? ' (not found)' : ''}: ${reason}`;
  const remedy = step === undefined ? describeRemedy(workload, context) : formatParagraphs(step);
  if (obstacle?.cause === 'shell' && !context.offersShells) {
    const change = findUnlistableCredential(workload.denied.map(({ exec }) => exec));
    if (change !== undefined) remedy.unshift(change);
  }
  return [summary, ...remedy.map(indentLine)];
}

/** Only for a workload that the advice of its group does not serve, because advice takes time to compute. */
function describeRemedy(workload: PreviewedWorkload, context: TaskContext): Line[] {
  const { obstacle, denied, target, records, scopes } = workload;
  let [finding] = denied;
  if (obstacle?.cause === 'shell') {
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

function adviseOnCause(cause: Exclude<ReadinessCause, 'shell'>, workload: PreviewedWorkload): Paragraph[] {
  const { policy } = workload.target;
  switch (cause) {
    case 'intrusion': {
      const { kind, name } = workload.workload;
      const operand = shellWord(workloadOperand({ kind, name }));
      const [first] = workload.denied;
      const words =
        first?.source === 'learning'
          ? `proposal review ${first.proposal}`
          : `violations --workload ${operand}`;
      const commands = [`${pluginPrefix()} ${words} -n ${workload.namespace}`];
      return [{ text: 'To see the evidence:', commands }];
    }
    case 'file': {
      const text =
        'Check each file before you allow it. To see all files, with their causes and the cost of each command:';
      return [{ text, commands: [`${pluginPrefix()} protect ${scopeOf(policy)} --dry-run`] }];
    }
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
          text: 'The observation of each begins again, and needs a new start. A status has room for 100 violations, so allow the expected ones first.',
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

/** The bulk grant is printed once for the group, and only if it writes something. It names what it leaves out. */
function adviseOnShells(group: readonly PreviewedWorkload[], context: TaskContext): Paragraph[] {
  if (context.offersShells) return [];
  const byTarget = Map.groupBy(group.filter(hasActiveCommand), ({ target }) => target);
  const hasBulkGrant = byTarget.entries().some(([target, own]) => {
    const { grants } = createGrants(target, context);
    return own.some((each) => grants.isServedInBulk(each));
  });
  return group.map((each) => adviseOnShell(each, { hasBulkGrant }));
}

function adviseOnShell(
  workload: PreviewedWorkload,
  { hasBulkGrant }: { readonly hasBulkGrant: boolean },
): Paragraph {
  const { target, denied, namespace } = workload;
  const { policy } = target;
  const manager = managerOf(policy);
  if (manager === undefined || (hasActiveCommand(workload) && !hasBulkGrant))
    return {
      text: 'To see how to allow their commands:',
      commands: [`${pluginPrefix()} violations -n ${namespace}`],
    };
  if (hasActiveCommand(workload))
    return {
      ...adviseOnBulkGrant(manager),
      text: 'To allow the plain commands, and to see which others are left out:',
    };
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
  const lines = ready.flatMap(({ title, observation: { gap } }) =>
    gap === undefined ? [] : `  ${title}: ${describeGap(gap)}`,
  );
  if (lines.length === 0) return [];
  return ['These have started again, and the time before does not count as observed:', ...lines];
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
