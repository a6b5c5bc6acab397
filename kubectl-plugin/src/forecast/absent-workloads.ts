// Describes the workloads that `protect --ready-after` keeps in monitor mode, but that have no row in the table of
// `workloads`, such as a finished Job. The caller must escape unprintable characters before printing.
import type { Line } from '../base/line.ts';
import { describeReadiness, formatStep, type ListedReadiness } from './readiness-report.ts';

/** The number of workloads that are named on a terminal. More lines would push the table off the screen. */
const SHOWN_ON_TERMINAL = 3;

export interface AbsentWorkload {
  /** The name of the workload in messages, such as `Job shop/migrate`. */
  readonly title: string;
  readonly readiness: ListedReadiness;
  /** The command for the workload's next step, in the form of the column NEXT STEP. */
  readonly nextStep: string;
  /** The sentences that lead up to `nextStep`. */
  readonly advice: string;
}

/** Returns the line that the browser page shows, which has the whole advice with its commands. */
export function describeAbsentWorkload(absent: AbsentWorkload): string {
  return describeInFull(absent, formatStep(absent.readiness.step));
}

/** Returns the notes of `workloads` with what a row would show in the columns REASON, ADVICE and NEXT STEP. */
export function listAbsentNotes(absent: AbsentWorkload): Line[] {
  const note = `note: ${describeInFull(absent, absent.advice)}`;
  return absent.nextStep === '' ? [note] : [note, { verbatim: `  NEXT STEP: ${absent.nextStep}` }];
}

/** Returns the short notes that `workloads` prints on a terminal, instead of those of {@link listAbsentNotes}. */
export function summarizeAbsentWorkloads(all: readonly AbsentWorkload[]): string[] {
  if (all.length === 0) return [];
  const notes = all.slice(0, SHOWN_ON_TERMINAL).map((each) => `note: ${describeBriefly(each)}`);
  const closing =
    all.length > notes.length
      ? `note: ${all.length} workloads without a running pod are kept in monitor mode. Add -o wide to see the next step for each.`
      : 'note: add -o wide to see the next step for each workload without a running pod.';
  return [...notes, closing];
}

function describeBriefly({ title, readiness }: AbsentWorkload): string {
  return `${title} (no running pod) ${describeReadiness(readiness)}`;
}

function describeInFull(absent: AbsentWorkload, advice: string): string {
  return [describeBriefly(absent), absent.readiness.reason, advice].filter(Boolean).join('; ');
}
