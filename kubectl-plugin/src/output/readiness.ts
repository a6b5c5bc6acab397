// The words of `workloads`, `doctor` and the page for a workload's readiness for protect mode.
import type { Readiness, ReadinessCause } from '@runtime-enforcer/api/status/workloads/readiness';
import type { WaitingStep } from '@runtime-enforcer/api/status/workloads/waiting-step';
import { formatAge } from '../base/duration.ts';
import type { Paragraph } from './paragraphs.ts';

export interface ListedStep {
  readonly kind: WaitingStep['kind'];
  readonly advice: readonly Paragraph[];
}

export interface ListedReadiness {
  readonly verdict: Readiness['verdict'];
  /** Absent if it is ready. `unreadable`: the user cannot read all that the verdict needs. */
  readonly cause?: ReadinessCause | 'unreadable' | undefined;
  /** Why it is not ready, and when evidence was lost. It can quote a tenant's paths. */
  readonly reason: string;
  /** Since the latest of its creation, its last loss of evidence and the last narrowing of its rules. */
  readonly observedSeconds: number;
  /** `protect --ready-after` has left it in monitor mode. */
  readonly isWaiting: boolean;
  /** Only if it waits. */
  readonly step?: ListedStep;
}

export const VERDICT_NAMES: Readonly<Record<ListedReadiness['verdict'], string>> = {
  ready: 'ready',
  needsChange: 'needs a change',
  cannotBeJudged: 'cannot be judged',
};

export const VERDICTS = Object.keys(VERDICT_NAMES) as readonly ListedReadiness['verdict'][];

/** The gravest comes first. */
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

/** All sentences and commands of a step on one line. */
export function formatStep(step: ListedStep | undefined): string {
  return (step?.advice ?? [])
    .map(({ text, commands = [] }) => `${text} ${commands.join('; ')}`.trim())
    .join(' ');
}

/** Such as `ready, observed for 8d` or `waits: no start seen`. */
export function describeReadiness({ verdict, cause, observedSeconds, isWaiting }: ListedReadiness): string {
  if (cause !== undefined) return `${isWaiting ? 'waits' : VERDICT_NAMES[verdict]}: ${CAUSE_NAMES[cause]}`;
  return `${isWaiting ? 'waits: ' : ''}ready, observed for ${formatAge(observedSeconds * 1_000)}`;
}
