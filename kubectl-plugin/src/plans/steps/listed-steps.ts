// Builds the list of workloads that the command `workloads` and the browser page show, each with its next step.
import { shortName } from '@runtime-enforcer/api/learning/promotion';
import type { LabelSelector } from '@runtime-enforcer/kube/label-selector';
import type { Printer } from '../../base/line.ts';
import type { Warning } from '../../base/terminal.ts';
import { warnOfDoubleShellRules } from '../../views/advice/wider-shell-rule.ts';
import { statusErrorOf } from '../../cluster/objects.ts';
import type { AbsentWorkload } from '../../forecast/absent-workloads.ts';
import { formatStep, type ListedStep } from '../../forecast/readiness-report.ts';
import { formatNotes, hasNote } from '../../model/workload-notes.ts';
import type { AdvisedWorkload } from '../../forecast/listed-workload.ts';
import { describeCommit } from './binding-step.ts';
import { listAbsentWorkloads, type NamedReadiness } from '../../forecast/listed-readiness.ts';
import {
  describeWorkloads,
  distinctViolations,
  type WorkloadDetails,
  workloadOfViolation,
} from '../../model/workload-rows.ts';
import { type AdvisedStep, findWaitingSteps } from './waiting-advice.ts';
import { isSelected } from './workload-steps.ts';
import { toPrintedMessage } from '../../output/paragraphs.ts';
import type { WaitingStep } from './waiting-choice.ts';
import { toWorkloadKey } from '../../model/workload.ts';
import { chooseNextStep } from './choice.ts';
import { type Risk, StepRisks } from './risks.ts';
import { listCommands, type Step } from './step.ts';
import { describeInNewPod, toEvidenceStep, toSuggestion } from './suggestion.ts';
import type { Namespace } from '../../model/namespace.ts';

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

/** The workloads of one namespace, each with its next step as it is printed. */
export class StepListing {
  readonly #namespace: Namespace;
  readonly #verdicts: readonly NamedReadiness[];
  readonly #workloads: readonly WorkloadDetails[];
  readonly #waiting: ReadonlyMap<NamedReadiness, AdvisedStep>;
  readonly #risks: StepRisks;
  readonly #printer: Printer;

  constructor(namespace: Namespace, verdicts: readonly NamedReadiness[], printer: Printer) {
    this.#printer = printer;
    this.#namespace = namespace;
    this.#verdicts = verdicts;
    this.#workloads = describeWorkloads(namespace);
    this.#waiting = findWaitingSteps(namespace, verdicts);
    this.#risks = new StepRisks(namespace, this.#workloads);
  }

  /** Lists the workloads by name, each with its number of violations and the command to run next. */
  list(selector?: LabelSelector): readonly AdvisedWorkload[] {
    const { policies } = this.#namespace;
    const violationsOf = Map.groupBy(distinctViolations(policies), ({ record }) =>
      workloadOfViolation(record),
    );
    const verdictsByKey = new Map(this.#verdicts.map((each) => [each.key, each]));
    return this.#workloads
      .filter((each) => isSelected(each, selector))
      .map((workload) => {
        const { key, row } = workload;
        const isUnreadable = workload.policies.some((each) => statusErrorOf(each) !== undefined);
        const violations = isUnreadable ? null : (violationsOf.get(key)?.length ?? 0);
        const verdict = verdictsByKey.get(key);
        const step = chooseNextStep(workload, { violations, verdict, policies });
        const isReasonNoted =
          verdict?.readiness.cause === 'unconfirmed' &&
          verdict.judged.problem?.kind === 'startedUnchecked' &&
          hasNote(workload, 'uncheckedStart');
        const withNote = (last = '') => {
          const notes = [...workload.notes, { text: describeNextCommit(step, workload) }, { text: last }];
          return { ...row, note: formatNotes(notes), notes, violations, isReasonNoted };
        };
        const waiting = verdict && this.#adviseWaiting(verdict);
        if (waiting !== undefined) return { ...withNote(), ...waiting };
        const { command, note = '' } =
          (step && toSuggestion(step, this.#risks.find(step, workload), row)) ?? {};
        const listed = {
          ...withNote(this.#printer.format(note)),
          nextStep: this.#printer.format(command?.short() ?? ''),
          advice: '',
        };
        return verdict === undefined ? listed : { ...listed, readiness: verdict.readiness };
      });
  }

  /** Warns of each workload whose shells are denied both by its own policy and by a wider policy. */
  warnOfShellRules(selector?: LabelSelector): Warning[] {
    return warnOfDoubleShellRules(this.#workloads.filter((each) => isSelected(each, selector)));
  }

  /**
   * Lists the workloads that `protect --ready-after` keeps in monitor mode but that `rows` lacks, such as a finished
   * Job. Each has the command to run next.
   */
  listAbsent(rows: readonly AdvisedWorkload[]): AbsentWorkload[] {
    return listAbsentWorkloads(this.#verdicts, rows).map((verdict) => {
      const { title, readiness } = verdict;
      return { title, readiness, nextStep: '', advice: '', ...this.#adviseWaiting(verdict) };
    });
  }

  /**
   * Returns the next step and its advice, if `protect --ready-after` has left the workload in monitor mode. If the step
   * has no command, for example because only time must pass, NEXT STEP is a preview of `protect --ready-after`.
   */
  #adviseWaiting(verdict: NamedReadiness): Omit<AbsentWorkload, 'title'> | undefined {
    const advised = this.#waiting.get(verdict);
    if (advised === undefined) return undefined;
    const { step, judged } = advised;
    const subject = { ...judged.workload, namespace: judged.namespace };
    const risk = this.#findWaitingRisk(advised, verdict);
    const { command } = toSuggestion(step, risk, subject);
    const [preview] = listCommands({ kind: 'readyAfter', policy: verdict.policy }, subject);

    let { advice } = advised;
    if (risk?.kind === 'denialInNewPod') {
      const text = `The workload must start a new pod before it can become ready for protect mode, but ${describeInNewPod(risk.denial)}. Check that program before you restart the workload:`;
      // The last message suggests the restart. An earlier message says that the advice is for another workload.
      advice = [
        ...advice.slice(0, -1),
        { text, commands: listCommands(toEvidenceStep(risk.denial), subject) },
      ];
    }
    const listed = {
      kind: LISTED_KINDS[step.kind],
      advice: advice.map((each) => toPrintedMessage(each, this.#printer)),
    };
    const pointer = risk?.kind === 'unknown' ? 'run NEXT STEP without --dry-run' : 'see NEXT STEP';
    const isReplaced = risk !== undefined && risk.kind !== 'unknown';
    return {
      nextStep: this.#printer.format(
        command?.short({ hasOptionsLast: isReplaced }) ?? preview?.with('--dry-run').short() ?? '',
      ),
      readiness: { ...verdict.readiness, step: listed },
      // A restart with an outage is not in the column NEXT STEP, so the advice must show that command itself.
      advice: risk?.kind === 'outage' ? formatStep(listed) : introduce(listed, pointer),
    };
  }

  #findWaitingRisk({ step, judged }: AdvisedStep, verdict: NamedReadiness): Risk | undefined {
    if (step.kind === 'restart') {
      const key = toWorkloadKey(judged.workload);
      return this.#risks.findForRestart(
        step,
        this.#workloads.find((each) => each.key === key),
      );
    }
    const switchesCluster = step.kind === 'readyAfter' && verdict.isClusterPolicyMonitoring;
    return switchesCluster || step.kind === 'protectAnyway' ? { kind: 'unknown' } : undefined;
  }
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
