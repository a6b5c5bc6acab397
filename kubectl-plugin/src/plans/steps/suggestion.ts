// Turns a step and its risk into the text of the column NEXT STEP. People and scripts run that column without reading
// anything else, so a step with a risk is replaced by a command that changes nothing.
import { formatClusterCommand } from '../../output/shell-word.ts';
import type { WorkloadRow } from '../../model/workload-row.ts';
import type { ForecastDenial } from '../../forecast/denial-forecast.ts';
import type { Risk } from './risks.ts';
import { type Step, toWords } from './step.ts';

export interface Suggestion {
  /** The command for the column NEXT STEP. */
  readonly nextStep: string;
  /** Says why the step was replaced, such as a recorded exec. It can quote a tenant's path. */
  readonly note: string | undefined;
}

export function toSuggestion(step: Step, risk: Risk | undefined, row: WorkloadRow): Suggestion {
  const format = (each: Step): string => formatClusterCommand(toWords(each, row));
  const suggest = (each: Step, note?: string): Suggestion => ({ nextStep: format(each), note });
  const preview: Step = { kind: 'preview', of: step };
  if (risk === undefined) return suggest(step);
  switch (risk.kind) {
    case 'unknown':
      return suggest(preview);
    case 'outage': {
      const { outage, readyFor: policy } = risk;
      const warning = `but ${outage}. When you can accept that outage, run: ${format(step)}`;
      if (policy === undefined)
        return suggest({ kind: 'notes' }, `only a new pod gets the policy label, ${warning}`);
      return suggest(
        { kind: 'preview', of: { kind: 'readyAfter', policy } },
        `the workload must start a new pod to become ready for protect mode, ${warning}`,
      );
    }
    case 'denialInNewPod':
      return suggest(
        step.kind === 'restart' ? toEvidenceStep(risk.denial) : preview,
        describeInNewPod(risk.denial),
      );
    case 'denialAfterSwitch': {
      const { policy, path, proposal } = risk.denial;
      const problem = `in protect mode, policy ${policy} would deny ${path}`;
      if (proposal === undefined) return suggest(preview, problem);
      // The preview of the switch reads no proposals, so it would show no problem.
      return suggest(
        { kind: 'review', proposal },
        `${problem}, which is in proposal ${proposal}. If that program is still needed, allow it with "policy allow". Otherwise remove it from the proposal with "proposal deny"`,
      );
    }
    case 'notReady':
      // The preview of `policy protect` does not check readiness. That of `--ready-after` says what each workload lacks.
      return suggest(
        { kind: 'preview', of: { kind: 'readyAfter', policy: risk.policy } },
        `${risk.workloadTitle} is not ready for the protect mode of policy ${risk.policy.metadata.name}`,
      );
  }
}

/** Returns the step that shows the exec. `violations` would not list an exec that only learning has recorded. */
export function toEvidenceStep({ proposal }: ForecastDenial): Step {
  return proposal === undefined ? { kind: 'violations' } : { kind: 'review', proposal };
}

export function describeInNewPod({ policy, path }: ForecastDenial): string {
  return `policy ${policy} would deny ${path} in a new pod`;
}
