// Decides whether a command may stand in the column NEXT STEP of `workloads` or `protect workloads`. People and scripts
// run that column without reading anything else, so a command that could break a workload is replaced by one that
// changes nothing. The decision uses only the objects that have already been read.
import { managerOf, summarizePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { pluginPrefix, withoutPluginName } from '../base/programs.ts';
import { statusErrorOf } from '../cluster/objects.ts';
import type { ListedStep } from '../output/readiness.ts';
import { formatClusterCommand, shellWord } from '../output/shell-word.ts';
import { findReplacement, type Replacement } from '../views/workloads/binding-step.ts';
import { DenialForecast, type ForecastDenial } from '../views/workloads/denial-forecast.ts';
import type { NamedReadiness } from '../views/workloads/listed-readiness.ts';
import type { WorkloadDetails, WorkloadFacts } from '../views/workloads/workload-rows.ts';
import {
  findRestart,
  needsRestart,
  toReadyAfterWords,
  USUAL_READY_AFTER,
} from './protect/readiness-steps.ts';
import { findMissedPods, reviewCommand, violationsCommand } from './protect/workload-steps.ts';

const DRY_RUN = '--dry-run';

export interface SafeStep {
  /** The arguments of the command for the column NEXT STEP. The list is empty if there is no command. */
  readonly words: readonly string[];
  /** Says why the suggested command was replaced, such as a recorded exec. It can quote a tenant's path. */
  readonly note?: string;
}

/** The next step of a workload that `protect --ready-after` has left in monitor mode. */
export interface SafeReadinessStep {
  readonly command: string;
  /** The advice that belongs to `command`. */
  readonly step: ListedStep;
}

/** Chooses the commands that the workloads of one namespace get as their next steps. */
export class SafeSteps {
  readonly #facts: WorkloadFacts;
  readonly #workloads: readonly WorkloadDetails[];
  readonly #verdicts: readonly NamedReadiness[];
  readonly #forecast: DenialForecast;
  /** A workload that is not ready for the protect mode of the namespace's policy with `allPods`, if there is one. */
  readonly #unready: NamedReadiness | undefined;

  constructor(
    facts: WorkloadFacts,
    workloads: readonly WorkloadDetails[],
    verdicts: readonly NamedReadiness[],
  ) {
    this.#facts = facts;
    this.#workloads = workloads;
    this.#verdicts = verdicts;
    this.#forecast = new DenialForecast(facts, workloads);
    const checked = verdicts.flatMap((each) => underNamespacePolicy(each) ?? []);
    // If every workload is scaled to zero, none can become ready, and `--ready-after` would never protect one. Such a
    // namespace is treated like an empty one, whose later workloads are protected from their first start too.
    this.#unready = checked.every(isScaledToZero)
      ? undefined
      : checked.find(({ readiness }) => readiness.verdict !== 'ready');
  }

  /**
   * Returns the next step for a workload that `protect --ready-after` has left in monitor mode. That is usually the
   * first command of `step`. If the advice has no command, for example because only time must pass, the next step is a
   * preview of `protect --ready-after`. The same preview replaces a restart that would stop all pods.
   */
  ofReadiness(verdict: NamedReadiness, step: ListedStep): SafeReadinessStep {
    const [advised] = step.advice.flatMap(({ commands = [] }) => commands);
    const preview = formatClusterCommand(toPreviewWords(verdict.policy));
    if (advised === undefined) return { command: preview, step };
    const command = withoutPluginName(advised);
    if (step.kind === 'protect' || (step.kind === 'round' && verdict.isClusterPolicyMonitoring))
      return { command: `${command} ${DRY_RUN}`, step };
    if (step.kind !== 'restart') return { command, step };

    const key = verdict.stepKey ?? verdict.key;
    const restarted = this.#workloads.find(({ row }) => `${row.kind}/${row.name}` === key);
    const denial = restarted && this.#forecastRestart(restarted);
    if (restarted === undefined || denial === undefined) {
      const { judged } = this.#verdicts.find((each) => each.key === key) ?? verdict;
      return { command: findRestart(judged)?.outage === undefined ? command : preview, step };
    }
    const words = toEvidenceWords(restarted, denial);
    const warning = {
      text: `The workload must start a new pod before it can become ready for protect mode, but ${describeInNewPod(denial)}. Check that program before you restart the workload:`,
      commands: [[pluginPrefix(), ...words.map(shellWord)].join(' ')],
    };
    // The last paragraph suggests the restart. An earlier paragraph says that the advice is for another workload.
    const advice = [...step.advice.slice(0, -1), warning];
    return { command: formatClusterCommand(words), step: { ...step, advice } };
  }

  /**
   * Returns the next step for any other workload.
   * @param words the arguments of the command that would bring the workload closer to protect mode
   */
  ofCommand(
    words: readonly string[],
    workload: WorkloadDetails,
    verdict: NamedReadiness | undefined,
  ): SafeStep {
    const [command, operand, name] = words;
    if (command === 'kubectl') {
      // The command replaces the pods that `autoBind` has missed.
      const replacement = findReplacement(workload.row, workload, findMissedPods(workload) ?? []);
      const purpose = 'only a new pod gets the policy label';
      const showNote = ['workloads', '-o', 'wide', '-n', workload.row.namespace];
      return this.#ofRestart({ command: words, outage: replacement?.outage }, workload, purpose, showNote);
    }
    if (command === 'bind') return this.#ofRollout(words, workload, name);
    if (command === 'policy' && operand === 'protect') return this.#ofSwitch(words, workload, name, verdict);
    if (command !== 'protect' || words.includes(DRY_RUN)) return toStep(words);
    if (operand === 'cluster') return this.#ofClusterSwitch(words);
    if (operand === 'namespace') return toStep(words);
    // The command is `protect WORKLOAD`. With `--mode protect`, it switches the workload's own policy. Without that
    // option, it binds the workload to a policy in monitor mode, which replaces the pods.
    if (words.join(' ').includes(' --mode protect'))
      return this.#ofSwitch(words, workload, workload.own?.metadata.name, verdict);
    return this.#ofRollout(words, workload, workload.intended?.metadata.name);
  }

  /**
   * A cluster policy also applies in namespaces that `workloads` may not have read, so the command that switches it or
   * adopts its trial is always a preview. The preview is that of `--ready-after`, which is the safer way to switch,
   * unless there is a trial. `--ready-after` refuses a policy with a trial.
   */
  #ofClusterSwitch(words: readonly string[]): SafeStep {
    const { clusterWide, clusterTrial } = summarizePolicies(this.#facts.policies);
    if (clusterWide === undefined || clusterTrial !== undefined) return toStep([...words, DRY_RUN]);
    return toStep(toPreviewWords(clusterWide));
  }

  /** Checks a command that switches the policy `name` of this namespace to protect mode. */
  #ofSwitch(
    words: readonly string[],
    workload: WorkloadDetails,
    name: string | undefined,
    verdict: NamedReadiness | undefined,
  ): SafeStep {
    const preview = [...words, DRY_RUN];
    const policy = this.#facts.policies.find(({ metadata }) => metadata.name === name);
    if (policy === undefined || !isReadable(policy) || statusErrorOf(policy) !== undefined)
      return toStep(preview);
    const denial = this.#forecast.afterSwitch(policy);
    const isForAllPods = policy.spec.binding.allPods === true;
    const unready = isForAllPods ? this.#unready : undefined;
    if (denial === undefined && unready === undefined) return toStep(words);
    const own = isForAllPods && verdict ? underNamespacePolicy(verdict) : undefined;
    // `--ready-after` protects this workload, and leaves the workloads that are not ready in monitor mode.
    if (isReadyForUsualTime(own)) return toStep(toReadyAfterWords(policy));
    const restart = own && needsRestart(own.judged) ? findRestart(own.judged) : undefined;
    if (restart !== undefined) {
      const purpose = 'the workload must start a new pod to become ready for protect mode';
      return this.#ofRestart(restart, workload, purpose, toPreviewWords(policy));
    }
    if (denial !== undefined) {
      const problem = `in protect mode, policy ${denial.policy} would deny ${denial.path}`;
      if (denial.proposal === undefined) return toStep(preview, problem);
      // The preview of the switch reads no proposals, so it would show no problem.
      return toStep(
        reviewCommand({ ...workload.row, proposal: denial.proposal }),
        `${problem}, which is in proposal ${denial.proposal}. If that program is still needed, allow it with "policy allow". Otherwise remove it from the proposal with "proposal deny"`,
      );
    }
    // The preview of `policy protect` does not check readiness. That of `--ready-after` says what each workload lacks.
    return toStep(
      toPreviewWords(policy),
      unready && `${unready.title} is not ready for the protect mode of policy ${policy.metadata.name}`,
    );
  }

  /** Checks a command that replaces the workload's pods by pods that name the policy `name` in their label. */
  #ofRollout(words: readonly string[], workload: WorkloadDetails, name: string | undefined): SafeStep {
    const denial = this.#forecast.inNewPod(workload, name);
    return denial ? toStep([...words, DRY_RUN], describeInNewPod(denial)) : toStep(words);
  }

  /**
   * Checks a kubectl command that replaces pods. Unlike the plugin's commands, it asks no question before it acts.
   * @param purpose a part of a sentence that says why the workload needs a new pod
   * @param harmless the arguments of the command to suggest instead if all pods would stop
   */
  #ofRestart(
    { command, outage }: Replacement,
    workload: WorkloadDetails,
    purpose: string,
    harmless: readonly string[],
  ): SafeStep {
    const denial = this.#forecastRestart(workload);
    if (denial !== undefined) return toStep(toEvidenceWords(workload, denial), describeInNewPod(denial));
    if (outage === undefined) return toStep(command);
    return toStep(
      harmless,
      `${purpose}, but ${outage}. When you can accept that outage, run: ${formatClusterCommand(command)}`,
    );
  }

  #forecastRestart(workload: WorkloadDetails): ForecastDenial | undefined {
    const isAutoBound = findMissedPods(workload) !== undefined;
    return this.#forecast.inNewPod(workload, isAutoBound ? workload.intended?.metadata.name : undefined);
  }
}

/** Returns the arguments of the command that previews `protect --ready-after` for a policy. */
export function toPreviewWords(policy: WorkloadPolicy): string[] {
  return [...toReadyAfterWords(policy), DRY_RUN];
}

function toStep(words: readonly string[], note?: string): SafeStep {
  return note === undefined ? { words } : { words, note };
}

function underNamespacePolicy(verdict: NamedReadiness): NamedReadiness | undefined {
  return managerOf(verdict.policy) === undefined ? verdict : verdict.underNamespacePolicy;
}

/** Whether the workload has no pod, starts none on a schedule, and has no other reason against protect mode. */
function isScaledToZero({ judged, readiness }: NamedReadiness): boolean {
  return readiness.cause === 'notStarted' && judged.pods.length === 0 && judged.workload.kind !== 'CronJob';
}

function isReadyForUsualTime(verdict: NamedReadiness | undefined): boolean {
  return verdict?.readiness.verdict === 'ready' && verdict.judged.observedMs >= USUAL_READY_AFTER.ms;
}

/** Returns the command that shows the exec. `violations` would not list an exec that only learning has recorded. */
function toEvidenceWords({ row }: WorkloadDetails, { proposal }: ForecastDenial): readonly string[] {
  return proposal === undefined ? violationsCommand(row) : reviewCommand(row);
}

function describeInNewPod({ policy, path }: ForecastDenial): string {
  return `policy ${policy} would deny ${path} in a new pod`;
}
