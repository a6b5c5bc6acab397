// Words a chosen step for the columns NEXT STEP, NOTE and ADVICE of `workloads`, and for the browser page.
import { shortName } from '@runtime-enforcer/api/learning/promotion';
import type { Printer } from '../../base/line.ts';
import type { AbsentWorkload } from '../../forecast/absent-workloads.ts';
import type { AdvisedWorkload } from '../../forecast/listed-workload.ts';
import { formatStep, type ListedStep } from '../../forecast/readiness-report.ts';
import { formatNotes, hasNote } from '../../model/workload-notes.ts';
import type { WorkloadDetails } from '../../model/workload-rows.ts';
import { toPrintedMessage } from '../../output/paragraphs.ts';
import { describeCommit } from './binding-step.ts';
import type { Choice, WaitingChoice } from './step-choices.ts';
import { listCommands, type Step } from './step.ts';
import { describeInNewPod, toEvidenceStep, toSuggestion } from './suggestion.ts';
import type { WaitingStep } from './waiting-choice.ts';

/** The names of the steps in the field `readiness.step.kind` of `workloads -o json`. */
export const LISTED_KINDS: Readonly<Record<WaitingStep['kind'], ListedStep['kind']>> = {
  readyAfter: 'round',
  allow: 'grant',
  restart: 'restart',
  awaitRollout: 'restart',
  awaitStart: 'start',
  doctor: 'check',
  waitUntil: 'date',
  protectAnyway: 'protect',
};

export function toAdvisedWorkload(choice: Choice, printer: Printer): AdvisedWorkload {
  const { workload, violations, verdict, step, risk, waiting } = choice;
  const { row } = workload;
  const isReasonNoted =
    verdict?.readiness.cause === 'unconfirmed' &&
    verdict.judged.problem?.kind === 'startedUnchecked' &&
    hasNote(workload, 'uncheckedStart');
  const withNote = (last = '') => {
    const notes = [...workload.notes, { text: describeNextCommit(step, workload) }, { text: last }];
    return { ...row, note: formatNotes(notes), notes, violations, isReasonNoted };
  };
  if (waiting !== undefined) return { ...withNote(), ...describeWaiting(waiting, printer) };
  const { command, note = '' } = (step && toSuggestion(step, risk, row)) ?? {};
  const listed = {
    ...withNote(printer.format(note)),
    nextStep: printer.format(command?.short() ?? ''),
    advice: '',
  };
  return verdict === undefined ? listed : { ...listed, readiness: verdict.readiness };
}

/**
 * Words the step of a workload that `protect --ready-after` has left in monitor mode. If the step has no command, for
 * example because only time must pass, NEXT STEP is a preview of `protect --ready-after`.
 */
export function describeWaiting(advised: WaitingChoice, printer: Printer): Omit<AbsentWorkload, 'title'> {
  const { step, judged, verdict, risk } = advised;
  const subject = { ...judged.workload, namespace: judged.namespace };
  const { command } = toSuggestion(step, risk, subject);
  const [preview] = listCommands({ kind: 'readyAfter', policy: verdict.policy }, subject);

  let { advice } = advised;
  if (risk?.kind === 'denialInNewPod') {
    const text = `The workload must start a new pod before it can become ready for protect mode, but ${describeInNewPod(risk.denial)}. Check that program before you restart the workload:`;
    // The last message suggests the restart. An earlier message says that the advice is for another workload.
    advice = [...advice.slice(0, -1), { text, commands: listCommands(toEvidenceStep(risk.denial), subject) }];
  }
  const listed = {
    kind: LISTED_KINDS[step.kind],
    advice: advice.map((each) => toPrintedMessage(each, printer)),
  };
  const pointer = risk?.kind === 'unknown' ? 'run NEXT STEP without --dry-run' : 'see NEXT STEP';
  const isReplaced = risk !== undefined && risk.kind !== 'unknown';
  return {
    nextStep: printer.format(
      command?.short({ hasOptionsLast: isReplaced }) ?? preview?.with('--dry-run').short() ?? '',
    ),
    readiness: { ...verdict.readiness, step: listed },
    // A restart with an outage is not in the column NEXT STEP, so the advice must show that command itself.
    advice: risk?.kind === 'outage' ? formatStep(listed) : introduce(listed, pointer),
  };
}

function describeNextCommit(step: Step | undefined, { row, object, intended }: WorkloadDetails): string {
  if (object?.tool === undefined || (step?.kind !== 'bind' && step?.kind !== 'exportProposal')) return '';
  return describeCommit(object.tool, intended?.metadata.name ?? shortName(row.proposal ?? ''));
}

/** Returns the sentences that lead up to the first command of the advice, with `pointer` in place of that command. */
function introduce({ advice }: ListedStep, pointer: string): string {
  const last = advice.findIndex(({ commands }) => commands !== undefined);
  const texts = advice.slice(0, last + 1).map(({ text }) => text);
  const hasCommand = (advice[last]?.commands?.length ?? 0) > 0;
  return (hasCommand ? [...texts, pointer] : texts).join(' ');
}
