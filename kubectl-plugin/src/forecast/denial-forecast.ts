// Finds a recorded exec that would be denied after a policy has switched to protect mode, or after a workload's pods
// have been replaced. The recorded execs are the unacknowledged violations of all policies in the namespace, and the
// execs in the workload's proposal.
import { pathKey } from '@runtime-enforcer/api/learning/learned-paths';
import { isImplicit, selectAmong } from '@runtime-enforcer/api/policy/applied-policies';
import { AFTER_ALL_ENDS } from '@runtime-enforcer/api/policy/effective-rules';
import { subjectOf } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { asViolation, decideRecorded } from '@runtime-enforcer/api/policy/recorded-exec';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { EvidenceGaps } from '../evidence/evidence-gaps.ts';
import { findDenials, type KnownExec } from './denials.ts';
import { clusterNowMs } from '../base/cluster-clock.ts';
import { labelsOf } from '../base/kube-types.ts';
import { findUnreported } from './workload-findings.ts';
import { findEntered, rulesSinceOf } from './workload-readiness.ts';
import { type WorkloadDetails, workloadOfViolation } from '../model/workload-rows.ts';
import type { Namespace } from '../model/namespace.ts';

export interface ForecastDenial {
  /** The name of the policy that would deny the exec. */
  readonly policy: string;
  /** The program, for a message. A tenant chose this path. */
  readonly path: string;
  /** The name of the proposal that has the exec. It is undefined if the exec is known from a violation. */
  readonly proposal?: string;
}

/** The labels of a workload's pods and the policies of its namespace, as they would be after a command. */
interface Outlook {
  readonly labels: ReadonlyMap<string, string>;
  readonly policies: readonly WorkloadPolicy[];
  /** If set, only the denials of this policy count. */
  readonly only?: WorkloadPolicy;
}

export class DenialForecast {
  readonly #policies: readonly WorkloadPolicy[];
  readonly #workloads: readonly WorkloadDetails[];
  readonly #active: ReadonlyMap<string, readonly ViolationRecord[]>;
  readonly #acknowledged: ReadonlyMap<string, readonly ViolationRecord[]>;
  /** All workloads of a shared policy ask about the same switch, so its answer is computed only once. */
  readonly #switches = new Map<WorkloadPolicy, ForecastDenial | undefined>();

  constructor({ policies }: Namespace, workloads: readonly WorkloadDetails[]) {
    const statuses = policies.flatMap(({ status }) => status ?? []);
    this.#policies = policies;
    this.#workloads = workloads;
    this.#active = Map.groupBy(
      statuses.flatMap(({ violations }) => violations),
      workloadOfViolation,
    );
    this.#acknowledged = Map.groupBy(
      statuses.flatMap(({ acknowledgedViolations }) => acknowledgedViolations.map((each) => each.violation)),
      workloadOfViolation,
    );
  }

  /** Returns a recorded exec of any workload that `policy` would deny in protect mode. */
  afterSwitch(policy: WorkloadPolicy): ForecastDenial | undefined {
    if (!this.#switches.has(policy)) this.#switches.set(policy, this.#findAfterSwitch(policy));
    return this.#switches.get(policy);
  }

  /**
   * Returns a recorded exec of the workload that a policy would deny in the workload's next pod. That includes an exec
   * which is already forbidden, because a running pod may have made it at its start, before protect mode began.
   * @param boundTo the policy that the next pod names in its label, if that label differs from the pod template's
   */
  inNewPod(workload: WorkloadDetails, boundTo: string | undefined): ForecastDenial | undefined {
    const labels = templateLabelsOf(workload);
    if (boundTo !== undefined) labels.set(POLICY_LABEL, boundTo);
    return this.#findIn(workload, { labels, policies: this.#policies });
  }

  #findAfterSwitch(stored: WorkloadPolicy): ForecastDenial | undefined {
    const only: WorkloadPolicy = { ...stored, spec: { ...stored.spec, mode: 'protect' } };
    const policies = this.#policies.map((each) => (each === stored ? only : each));
    const labels = new Map([[POLICY_LABEL, only.metadata.name]]);
    // The policy's own violations include those of workloads that are not listed now, such as a finished Job.
    const own = findAmongViolations(stored.status?.violations ?? [], { labels, policies: [only] });
    if (own !== undefined) return own;
    for (const workload of this.#workloads.filter((each) => each.policies.includes(stored))) {
      const denial = this.#findIn(workload, {
        labels: isImplicit(only) ? templateLabelsOf(workload) : labels,
        policies,
        only,
      });
      if (denial !== undefined) return denial;
    }
    return undefined;
  }

  #findIn(workload: WorkloadDetails, outlook: Outlook): ForecastDenial | undefined {
    const { key } = workload;
    return (
      findAmongViolations(this.#active.get(key) ?? [], outlook) ??
      this.#findAmongLearned(key, workload, outlook)
    );
  }

  #findAmongLearned(key: string, workload: WorkloadDetails, outlook: Outlook): ForecastDenial | undefined {
    const { object, pods, proposal } = workload;
    if (proposal === undefined) return undefined;
    const { labels, policies } = outlook;
    // A proposal has no acknowledgements. If a violation of the same file is acknowledged, the user knows of the exec.
    const acknowledged = new Set(this.#acknowledged.get(key)?.map(pathKey));
    const subject = { ref: workload.ref, pods, template: object?.template };
    const candidates = policies.filter(
      (each) => isImplicit(each) || each.metadata.name === labels.get(POLICY_LABEL),
    );
    for (const policy of candidates) {
      const otherExecs = findUnreported({ policy, policies }, subject, proposal).filter(
        ({ source, exec }) =>
          source === 'learning' &&
          !acknowledged.has(pathKey(exec)) &&
          listProtecting(exec, outlook).some((each) => each.policy === policy),
      );
      if (otherExecs.length === 0) continue;
      const change = {
        before: undefined,
        after: policy.spec,
        rulesSinceMs: workload.policies.some(({ metadata }) => metadata === policy.metadata)
          ? rulesSinceOf(policy)
          : Infinity,
        gaps: new EvidenceGaps(undefined, policy.spec),
        showsIntruder: () => false,
        nowMs: clusterNowMs(),
      };
      const enteredContainers = findEntered(object === undefined ? pods : [object.template, ...pods]);
      const [denied] = findDenials(change, { records: [], otherExecs, enteredContainers }).denied;
      if (denied !== undefined) return { ...toDenial(policy, denied.exec), proposal: proposal.metadata.name };
    }
    return undefined;
  }
}

function findAmongViolations(
  records: readonly ViolationRecord[],
  outlook: Outlook,
): ForecastDenial | undefined {
  for (const exec of records) {
    for (const { policy, rules } of listProtecting(exec, outlook)) {
      const decision = decideRecorded(rules, asViolation(exec));
      if (decision.outcome === 'violation' && decision.action === 'protect') return toDenial(policy, exec);
    }
  }
  return undefined;
}

/** Returns the policies that would be in protect mode for the container of an exec, once all exceptions have ended. */
function listProtecting(exec: KnownExec['exec'], { labels, policies, only }: Outlook) {
  const { applied } = selectAmong({ ...subjectOf(exec, AFTER_ALL_ENDS), labels }, policies);
  return applied.filter(({ policy, mode }) => mode === 'protect' && (only ?? policy) === policy);
}

function templateLabelsOf({ object, pods }: WorkloadDetails): Map<string, string> {
  const pod = object?.template ?? pods[0];
  return new Map(pod && labelsOf(pod));
}

function toDenial({ metadata }: WorkloadPolicy, exec: KnownExec['exec']): ForecastDenial {
  return { policy: metadata.name, path: exec.executablePath || 'a file without a path' };
}
