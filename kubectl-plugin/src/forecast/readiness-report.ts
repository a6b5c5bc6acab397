// This file has the wording with which `workloads`, `doctor` and the browser page say whether a workload is ready for
// protect mode.
import type { Readiness, ReadinessCause } from './readiness.ts';
import { formatAge } from '../base/duration.ts';
import type { PrintedMessage } from '../output/paragraphs.ts';

/** The step of a workload that stays in monitor mode until it is ready, as `workloads -o json` prints it. */
export interface ListedStep {
  readonly kind: 'round' | 'grant' | 'restart' | 'start' | 'check' | 'date' | 'protect';
  readonly advice: readonly PrintedMessage[];
}

export interface ListedReadiness {
  readonly verdict: Readiness['verdict'];
  /**
   * Why the workload is not ready; absent if it is. `unreadable` means that the user cannot read all needed objects.
   */
  readonly cause?: ReadinessCause | 'unreadable' | undefined;
  /** A text that says why the workload is not ready, and when violations were lost. It can quote a tenant's paths. */
  readonly reason: string;
  /**
   * How long the workload has been monitored. The time counts from the workload's creation, from the start of the
   * current rules, or from the last loss of violations, whichever is latest.
   */
  readonly observedSeconds: number;
  /** Whether `protect --ready-after` has left the workload in monitor mode. */
  readonly isWaiting: boolean;
  /** What the user should do next for the workload. It is set only if `isWaiting` is true. */
  readonly step?: ListedStep;
}

export const READINESS_NAMES: Readonly<Record<ListedReadiness['verdict'], string>> = {
  ready: 'ready',
  needsChange: 'needs a change',
  cannotBeJudged: 'cannot be judged',
};

export const READINESS_VALUES = Object.keys(READINESS_NAMES) as readonly ListedReadiness['verdict'][];

/** The short text for each reason why a workload is not ready for protect mode, the most serious reason first. */
export const CAUSE_NAMES: Readonly<Record<NonNullable<ListedReadiness['cause']>, string>> = {
  intrusion: 'possible intruder',
  file: 'file not allowed',
  shell: 'shell command not allowed',
  unconfirmed: 'not confirmed',
  lostEvidence: 'lost evidence',
  unknownCommand: 'unknown shell command',
  notStarted: 'no start seen',
  tooShort: 'observed too briefly',
  unreadable: 'objects not readable',
};

/** Returns all sentences and commands of a workload's next step as one line. */
export function formatStep(step: ListedStep | undefined): string {
  return (step?.advice ?? [])
    .map(({ text, commands = [] }) => `${text} ${commands.join('; ')}`.trim())
    .join(' ');
}

/** Returns the cell of the READINESS column, such as `ready, observed for 8d` or `waits: no start seen`. */
export function describeReadiness({ verdict, cause, observedSeconds, isWaiting }: ListedReadiness): string {
  if (cause !== undefined) return `${isWaiting ? 'waits' : READINESS_NAMES[verdict]}: ${CAUSE_NAMES[cause]}`;
  return `${isWaiting ? 'waits: ' : ''}ready, observed for ${formatAge(observedSeconds * 1_000)}`;
}
