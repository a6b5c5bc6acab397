// Builds the list of workloads that the command `workloads` and the browser page show, each with its next step.
import { shortName } from '@runtime-enforcer/api/learning/promotion';
import type { LabelSelector } from '@runtime-enforcer/kube/label-selector';
import { plugin } from '../../base/command.ts';
import { formatProse } from '../../base/prose.ts';
import { withoutPluginName } from '../../base/programs.ts';
import { statusErrorOf } from '../../cluster/objects.ts';
import type { AbsentWorkload } from '../../forecast/absent-workloads.ts';
import { formatStep, type ListedReadiness, type ListedStep } from '../../forecast/readiness-report.ts';
import { formatClusterCommand } from '../../output/shell-word.ts';
import { formatNotes, hasNote } from '../../model/workload-notes.ts';
import type { AdvisedWorkload } from '../../forecast/listed-workload.ts';
import { describeCommit } from '../../views/workloads/binding-step.ts';
import { listAbsentWorkloads, type NamedReadiness } from '../../forecast/listed-readiness.ts';
import {
  describeWorkloads,
  distinctViolations,
  type WorkloadDetails,
  workloadOfViolation,
} from '../../model/workload-rows.ts';
import { findRestart } from '../protect/readiness-steps.ts';
import { isSelected } from '../protect/workload-steps.ts';
import { chooseGradualStep, chooseNextStep } from './choice.ts';
import { StepRisks, underNamespacePolicy } from './risks.ts';
import { type Step, toReadyAfterWords, toWords } from './step.ts';
import { describeInNewPod, type Suggestion, toEvidenceStep, toSuggestion } from './suggestion.ts';
import type { Namespace } from '../../model/namespace.ts';

/** The workloads of one namespace, and what is needed to check their steps. */
interface Listing {
  readonly workloads: readonly WorkloadDetails[];
  readonly verdicts: readonly NamedReadiness[];
  readonly risks: StepRisks;
}

/** Lists the workloads of a namespace by name, each with its number of violations and the command to run next. */
export function listWorkloadSteps(
  facts: Namespace,
  verdicts: readonly NamedReadiness[],
  selector?: LabelSelector,
): readonly AdvisedWorkload[] {
  const violationsOf = Map.groupBy(distinctViolations(facts.policies), ({ record }) =>
    workloadOfViolation(record),
  );
  const verdictsByKey = new Map(verdicts.map((each) => [each.key, each]));
  const listing = createListing(facts, verdicts);
  return listing.workloads
    .filter((each) => isSelected(each, selector))
    .map((workload) => {
      const { key, row, policies } = workload;
      const isUnreadable = policies.some((each) => statusErrorOf(each) !== undefined);
      const violations = isUnreadable ? null : (violationsOf.get(key)?.length ?? 0);
      const verdict = verdictsByKey.get(key);
      const step = chooseNextStep(workload, { violations, verdict, policies: facts.policies });
      const isReasonNoted =
        verdict?.readiness.cause === 'unconfirmed' &&
        verdict.judged.problem?.kind === 'startedUnchecked' &&
        hasNote(workload, 'uncheckedStart');
      const withNote = (last = '') => {
        const notes = [...workload.notes, { text: describeNextCommit(step, workload) }, { text: last }];
        return { ...row, note: formatNotes(notes), notes, violations, isReasonNoted };
      };
      if (verdict?.readiness.step !== undefined)
        return { ...withNote(), ...adviseWaiting(verdict, verdict.readiness.step, listing) };
      const { nextStep = '', note } = (step && suggest(step, workload, verdict, listing)) ?? {};
      const listed = { ...withNote(note), nextStep, advice: '' };
      return verdict === undefined ? listed : { ...listed, readiness: verdict.readiness };
    });
}

/**
 * Lists the workloads that `protect --ready-after` keeps in monitor mode but that `rows` lacks, such as a finished Job.
 * Each has the command to run next.
 */
export function listAbsentSteps(
  facts: Namespace,
  verdicts: readonly NamedReadiness[],
  rows: readonly AdvisedWorkload[],
): AbsentWorkload[] {
  const absent = listAbsentWorkloads(verdicts, rows);
  if (absent.length === 0) return [];
  const listing = createListing(facts, verdicts);
  return absent.map((verdict) => {
    const { title, readiness } = verdict;
    if (readiness.step === undefined) return { title, readiness, nextStep: '', advice: '' };
    return { title, ...adviseWaiting(verdict, readiness.step, listing) };
  });
}

function createListing(facts: Namespace, verdicts: readonly NamedReadiness[]): Listing {
  const workloads = describeWorkloads(facts);
  return { workloads, verdicts, risks: new StepRisks(facts, workloads, verdicts) };
}

function suggest(
  step: Step,
  workload: WorkloadDetails,
  verdict: NamedReadiness | undefined,
  { risks }: Listing,
): Suggestion {
  const risk = risks.find(step, workload);
  const policy = risk?.kind === 'denialAfterSwitch' || risk?.kind === 'notReady' ? risk.policy : undefined;
  const own = verdict && underNamespacePolicy(verdict);
  const gradual = policy?.spec.binding.allPods === true && own ? chooseGradualStep(policy, own) : undefined;
  if (gradual === undefined) return toSuggestion(step, risk, workload.row);
  return toSuggestion(gradual, risks.find(gradual, workload), workload.row);
}

function describeNextCommit(step: Step | undefined, { row, object, intended }: WorkloadDetails): string {
  if (object?.tool === undefined || (step?.kind !== 'bind' && step?.kind !== 'exportProposal')) return '';
  return describeCommit(object.tool, intended?.metadata.name ?? shortName(row.proposal ?? ''));
}

/**
 * Returns the next step for a workload that `protect --ready-after` has left in monitor mode. That is usually the first
 * command of `step`. If the advice has no command, for example because only time must pass, the next step is a preview
 * of `protect --ready-after`. The same preview replaces a restart with an outage.
 */
function adviseWaiting(
  verdict: NamedReadiness,
  step: ListedStep,
  { workloads, verdicts, risks }: Listing,
): { nextStep: string; readiness: ListedReadiness; advice: string } {
  const advise = (nextStep: string, advice = introduce(step), shown = step) => ({
    nextStep,
    readiness: { ...verdict.readiness, step: shown },
    advice,
  });
  const preview = formatClusterCommand([...toReadyAfterWords(verdict.policy), '--dry-run']);
  const [advised] = step.advice.flatMap(({ commands = [] }) => commands);
  if (advised === undefined) return advise(preview);
  const command = withoutPluginName(advised);
  if (step.kind === 'protect' || (step.kind === 'round' && verdict.isClusterPolicyMonitoring))
    return advise(`${command} --dry-run`, introduce(step, 'run NEXT STEP without --dry-run'));
  if (step.kind !== 'restart') return advise(command);

  const key = verdict.stepKey ?? verdict.key;
  const restarted = workloads.find((each) => each.key === key);
  const denial = restarted && risks.findInRestart(restarted);
  if (restarted === undefined || denial === undefined) {
    const { judged } = verdicts.find((each) => each.key === key) ?? verdict;
    // A restart with an outage is not in the column NEXT STEP, so the advice must show that command itself.
    return findRestart(judged)?.outage === undefined ? advise(command) : advise(preview, formatStep(step));
  }
  const words = toWords(toEvidenceStep(denial), restarted.row);
  const warning = {
    text: `The workload must start a new pod before it can become ready for protect mode, but ${describeInNewPod(denial)}. Check that program before you restart the workload:`,
    commands: [formatProse(plugin`${words}`)],
  };
  // The last paragraph suggests the restart. An earlier paragraph says that the advice is for another workload.
  const warned = { ...step, advice: [...step.advice.slice(0, -1), warning] };
  return advise(formatClusterCommand(words), introduce(warned), warned);
}

/** Returns the sentences that lead up to the first command of the advice, with `pointer` in place of that command. */
function introduce({ advice }: ListedStep, pointer = 'see NEXT STEP'): string {
  const last = advice.findIndex(({ commands }) => commands !== undefined);
  const texts = advice.slice(0, last + 1).map(({ text }) => text);
  const hasCommand = (advice[last]?.commands?.length ?? 0) > 0;
  return (hasCommand ? [...texts, pointer] : texts).join(' ');
}
