// Decides the next step and its risk for each workload of a namespace. The results are values; step-wording.ts words them.
import type { NamedReadiness } from '../../forecast/listed-readiness.ts';
import type { Namespace } from '../../model/namespace.ts';
import { countViolations, describeWorkloads, type WorkloadDetails } from '../../model/workload-rows.ts';
import { toWorkloadKey } from '../../model/workload.ts';
import { chooseNextStep } from './choice.ts';
import { type Risk, StepRisks } from './risks.ts';
import type { Step } from './step.ts';
import { type AdvisedStep, findWaitingSteps } from './waiting-advice.ts';

/** The next step of a workload that `protect --ready-after` has left in monitor mode. */
export interface WaitingChoice extends AdvisedStep {
  readonly verdict: NamedReadiness;
  readonly risk: Risk | undefined;
}

export interface Choice {
  readonly workload: WorkloadDetails;
  /** The number of the workload's active violations, or null if they cannot be read. */
  readonly violations: number | null;
  readonly verdict: NamedReadiness | undefined;
  readonly step: Step | undefined;
  readonly risk: Risk | undefined;
  /** If this is set, it is suggested instead of `step`, and `risk` is not computed. */
  readonly waiting: WaitingChoice | undefined;
}

export class StepChoices {
  readonly workloads: readonly WorkloadDetails[];
  readonly #namespace: Namespace;
  readonly #verdicts: ReadonlyMap<string, NamedReadiness>;
  readonly #violations: ReadonlyMap<string, number | null>;
  readonly #waiting: ReadonlyMap<NamedReadiness, AdvisedStep>;
  readonly #risks: StepRisks;

  constructor(namespace: Namespace, verdicts: readonly NamedReadiness[]) {
    this.workloads = describeWorkloads(namespace);
    this.#namespace = namespace;
    this.#verdicts = new Map(verdicts.map((each) => [each.key, each]));
    this.#violations = countViolations(this.workloads, namespace);
    this.#waiting = findWaitingSteps(namespace, verdicts);
    this.#risks = new StepRisks(namespace, this.workloads);
  }

  choose(workload: WorkloadDetails): Choice {
    const violations = this.#violations.get(workload.key) ?? null;
    const verdict = this.#verdicts.get(workload.key);
    const step = chooseNextStep(workload, { violations, verdict, policies: this.#namespace.policies });
    const waiting = verdict && this.chooseWaiting(verdict);
    const risk = step && waiting === undefined ? this.#risks.find(step, workload) : undefined;
    return { workload, violations, verdict, step, risk, waiting };
  }

  /** Returns undefined unless `protect --ready-after` has left the workload of this readiness in monitor mode. */
  chooseWaiting(verdict: NamedReadiness): WaitingChoice | undefined {
    const advised = this.#waiting.get(verdict);
    return advised && { ...advised, verdict, risk: this.#findWaitingRisk(advised, verdict) };
  }

  #findWaitingRisk({ step, judged }: AdvisedStep, verdict: NamedReadiness): Risk | undefined {
    if (step.kind === 'restart') {
      const key = toWorkloadKey(judged.workload);
      return this.#risks.findForRestart(
        step,
        this.workloads.find((each) => each.key === key),
      );
    }
    const switchesCluster = step.kind === 'readyAfter' && verdict.isClusterPolicyMonitoring;
    return switchesCluster || step.kind === 'protectAnyway' ? { kind: 'unknown' } : undefined;
  }
}
