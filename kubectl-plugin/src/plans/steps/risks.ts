// Finds out whether a step could break a workload. It uses only the objects that have already been read.
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { statusErrorOf } from '../../cluster/objects.ts';
import { describeFile } from '../../forecast/denial-causes.ts';
import { type Denial, forecast, forecastSwitch } from '../../forecast/forecast.ts';
import type { WorkloadDetails } from '../../model/workload-rows.ts';
import { findMissedPods } from './workload-steps.ts';
import type { Step } from './step.ts';
import type { Namespace } from '../../model/namespace.ts';

export interface ForecastDenial {
  /** The name of the policy that would deny the exec. */
  readonly policy: string;
  /** The program, for a message. A tenant chose this path. */
  readonly path: string;
  /** The workload that made the exec, such as `Deployment shop/web`. */
  readonly workloadTitle: string;
  /** The name of the proposal that has the exec. It is undefined if the exec is known from a violation. */
  readonly proposal?: string;
}

export type Risk =
  | { readonly kind: 'outage'; readonly outage: string; readonly readyFor: WorkloadPolicy | undefined }
  | { readonly kind: 'denialInNewPod'; readonly denial: ForecastDenial }
  | { readonly kind: 'denialAfterSwitch'; readonly denial: ForecastDenial }
  /** The step's effect depends on objects that were not read, or on workloads that were not checked. */
  | { readonly kind: 'unknown' };

/** Checks the steps for the workloads of one namespace. */
export class StepRisks {
  readonly #namespace: Namespace;
  readonly #workloads: readonly WorkloadDetails[];
  /** All workloads of a shared policy ask about the same switch, so its forecast is computed only once. */
  readonly #switches = new Map<WorkloadPolicy, ForecastDenial | undefined>();

  constructor(facts: Namespace, workloads: readonly WorkloadDetails[]) {
    this.#namespace = facts;
    this.#workloads = workloads;
  }

  find(step: Step, workload: WorkloadDetails): Risk | undefined {
    const { own, intended } = workload;
    if (step.kind === 'restart') return this.findForRestart(step, workload);
    if (step.kind === 'bind' && step.tool === undefined) return this.#findInRollout(workload, step.policy);
    if (step.kind === 'switch' && step.mode === 'protect') return this.#findInSwitch(step.policy);
    if (step.kind === 'protect' && step.mode === 'protect') return this.#findInSwitch(own?.metadata.name);
    if (step.kind === 'protect') return this.#findInRollout(workload, intended?.metadata.name);
    // A cluster policy also applies in namespaces that may not have been read.
    if (step.kind === 'protectCluster') return { kind: 'unknown' };
    if (step.kind === 'readyAfter' && managerOf(step.policy) !== undefined) return { kind: 'unknown' };
    return undefined;
  }

  /**
   * Checks a restart. The plugin's commands warn of an outage and ask before they act, but kubectl does neither.
   * @param workload undefined for a workload that has no running pod
   */
  findForRestart(
    { outage, readyFor }: Step & { kind: 'restart' },
    workload: WorkloadDetails | undefined,
  ): Risk | undefined {
    const denial = workload && this.findInRestart(workload);
    if (denial !== undefined) return { kind: 'denialInNewPod', denial };
    return outage === undefined ? undefined : { kind: 'outage', outage, readyFor };
  }

  /** Returns a recorded exec that a policy would deny after a restart of the workload. */
  findInRestart(workload: WorkloadDetails): ForecastDenial | undefined {
    const isAutoBound = findMissedPods(workload) !== undefined;
    return this.#findInNewPod(workload, isAutoBound ? workload.intended?.metadata.name : undefined);
  }

  /** Checks the replacement of the workload's pods by pods that name `policy` in their label. */
  #findInRollout(workload: WorkloadDetails, policy: string | undefined): Risk | undefined {
    const denial = this.#findInNewPod(workload, policy);
    return denial && { kind: 'denialInNewPod', denial };
  }

  /**
   * Returns a recorded exec that a policy would deny in the workload's next pod. That includes an exec which is already
   * forbidden, because a running pod may have made it at its start, before protect mode began.
   */
  #findInNewPod({ ref }: WorkloadDetails, boundTo: string | undefined): ForecastDenial | undefined {
    const workloads = [this.#namespace.workload(ref)];
    return findRecorded(forecast(this.#namespace, { workloads, rollout: { boundTo } }));
  }

  #findAfterSwitch(policy: WorkloadPolicy): ForecastDenial | undefined {
    const namespace = this.#namespace;
    // The policy's own violations include those of workloads that are not listed now, such as a finished Job.
    const workloads = new Set([
      ...(policy.status?.violations ?? []).map((record) => namespace.workloadOfRecord(record)),
      ...this.#workloads
        .filter((each) => each.policies.includes(policy))
        .map(({ ref }) => namespace.workload(ref)),
    ]);
    return findRecorded(forecastSwitch(namespace, policy, [...workloads]));
  }

  /** Checks the switch of a policy of this namespace to protect mode. */
  #findInSwitch(name: string | undefined): Risk | undefined {
    const policy = this.#namespace.policies.find(({ metadata }) => metadata.name === name);
    if (policy === undefined || !isReadable(policy) || statusErrorOf(policy) !== undefined)
      return { kind: 'unknown' };
    const denial = this.#switches.getOrInsertComputed(policy, () => this.#findAfterSwitch(policy));
    if (denial !== undefined) return { kind: 'denialAfterSwitch', denial };
    // The switch of a policy for all pods also affects workloads that have not been monitored for long enough.
    return policy.spec.binding.allPods === true ? { kind: 'unknown' } : undefined;
  }
}

/** Returns the first denial that is known from a violation or from learning, and that the user has not acknowledged. */
function findRecorded(denials: readonly Denial[]): ForecastDenial | undefined {
  for (const denial of denials) {
    if (denial.begins === 'never' || denial.isAcknowledged === true) continue;
    const found = {
      policy: denial.policy.metadata.name,
      path: describeFile(denial),
      workloadTitle: denial.workload.title,
    };
    if (denial.source === 'violation') return found;
    if (denial.source !== 'learning' || denial.role === 'session' || denial.certainty !== 'certain') continue;
    if (denial.proposal !== undefined) return { ...found, proposal: denial.proposal };
  }
  return undefined;
}
