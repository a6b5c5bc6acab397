// Turns a step and its risk into the command of the column NEXT STEP. People and scripts run that column without reading
// anything else, so a step with a risk is replaced by a command that changes nothing.
import type { Command } from '../../base/command.ts';
import { type Prose, prose, withCommand } from '../../base/prose.ts';
import type { ForecastDenial, Risk } from './risks.ts';
import { listCommands, type Step, type StepSubject } from './step.ts';

export interface Suggestion {
  /** The first command of the step, or of the step that replaces it. A step that only waits has none. */
  readonly command: Command | undefined;
  /** Says why the step was replaced, such as a recorded exec. It can quote a tenant's path. */
  readonly note: Prose | undefined;
}

export function toSuggestion(step: Step, risk: Risk | undefined, subject: StepSubject): Suggestion {
  const suggest = (each: Step, note?: Prose): Suggestion => ({
    command: listCommands(each, subject)[0],
    note,
  });
  const preview: Step = { kind: 'preview', of: step };
  if (risk === undefined) return suggest(step);
  switch (risk.kind) {
    case 'unknown':
      return suggest(preview);
    case 'outage': {
      const { outage, readyFor: policy } = risk;
      const warning = withCommand(
        `but ${outage}. When you can accept that outage, run:`,
        suggest(step).command?.short(),
      );
      if (policy === undefined)
        return suggest({ kind: 'notes' }, prose`only a new pod gets the policy label, ${warning}`);
      return suggest(
        { kind: 'preview', of: { kind: 'readyAfter', policy } },
        prose`the workload must start a new pod to become ready for protect mode, ${warning}`,
      );
    }
    case 'denialInNewPod':
      return suggest(
        step.kind === 'restart' ? toEvidenceStep(risk.denial) : preview,
        describeInNewPod(risk.denial),
      );
    case 'denialAfterSwitch': {
      const { policy, path, workloadTitle, proposal } = risk.denial;
      const problem = `in protect mode, policy ${policy} would deny ${path}`;
      if (proposal === undefined) return suggest(preview, `${problem} in ${workloadTitle}`);
      // The preview of the switch reads no proposals, so it would show no problem.
      return suggest(
        { kind: 'review', proposal },
        `${problem}, which is in proposal ${proposal}. If that program is still needed, allow it with "policy allow". Otherwise remove it from the proposal with "proposal deny"`,
      );
    }
  }
}

/** Returns the step that shows the exec. `violations` would not list an exec that only learning has recorded. */
export function toEvidenceStep({ proposal }: ForecastDenial): Step {
  return proposal === undefined ? { kind: 'violations' } : { kind: 'review', proposal };
}

export function describeInNewPod({ policy, path }: ForecastDenial): string {
  return `policy ${policy} would deny ${path} in a new pod`;
}
