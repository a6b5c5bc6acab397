// What the containers may run according to `resolveRules`. The checks compare everything else with this.

import {
  type AppliedPolicy,
  type PolicyRole,
  selectAmong,
} from '@runtime-enforcer/api/policy/applied-policies';
import type { EffectiveRules } from '@runtime-enforcer/api/policy/effective-rules';
import { decide } from '@runtime-enforcer/api/policy/matcher';
import { isUntilReady } from '@runtime-enforcer/api/policy/exceptions/until-ready';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { toExecAttempt } from '../../harness/memory-cluster/exec-attempt.ts';
import type { Verdict } from '../../harness/memory-cluster/memory-kernel.ts';
import { SERVER } from '../../harness/memory-cluster/workload-objects.ts';
import {
  type Application,
  CONTAINER,
  type Exec,
  EXEC_NAMES,
  type ExecName,
  EXECS,
  imageOf,
} from './applications.ts';

/** One exec of one application. */
export interface Right {
  readonly application: Application;
  readonly exec: ExecName;
  /** Under each policy that applies. */
  readonly verdicts: ReadonlyMap<PolicyRole, Verdict>;
  readonly policyNames: ReadonlyMap<PolicyRole, string>;
  /** The policies under which the application waits for a further round of the switch. */
  readonly waitsUnder: readonly PolicyRole[];
  readonly isDenied: boolean;
}

/** A pod of an application, or its template. */
export interface Subject {
  readonly application: Application;
  readonly labels: Readonly<Record<string, string>> | undefined;
}

/** @param policies of all namespaces */
export function findApplied(
  { application, labels = {} }: Subject,
  policies: readonly WorkloadPolicy[],
  nowMs: number,
): readonly AppliedPolicy[] {
  const container = {
    container: CONTAINER,
    labels: new Map(Object.entries(labels)),
    workload: { kind: 'Deployment', name: application.name },
    image: imageOf(application),
    nowMs,
  };
  const own = policies.filter(({ metadata }) => metadata.namespace === application.namespace);
  return selectAmong(container, own).applied;
}

/** Always in the same order, so that two results can be compared by index. */
export function decideRights(subject: Subject, policies: readonly WorkloadPolicy[], nowMs: number): Right[] {
  const applied = findApplied(subject, policies, nowMs);
  const policyNames = new Map(applied.map(({ role, policy }) => [role, policy.metadata.name]));
  const waitsUnder = applied
    .filter(({ rules }) => rules.exceptions.some(isUntilReady))
    .map(({ role }) => role);
  return EXEC_NAMES.map((exec) => {
    const verdicts = new Map(applied.map(({ role, rules }) => [role, verdictUnder(rules, EXECS[exec])]));
    const isDenied = [...verdicts.values()].includes('denied');
    return { application: subject.application, exec, verdicts, policyNames, waitsUnder, isDenied };
  });
}

export function verdictUnder(rules: EffectiveRules, { path, facts }: Exec): Verdict {
  const decision = decide(rules, toExecAttempt(path, { caller: SERVER, ...facts }));
  if (decision.outcome !== 'violation') return 'allowed';
  return decision.action === 'protect' ? 'denied' : 'reported';
}

/** The rights that were denied, and are not any more. With swapped arguments, those that were lost. */
export function findGained(before: readonly Right[], after: readonly Right[]): Right[] {
  return after.filter((right, index) => !right.isDenied && before[index]?.isDenied === true);
}

export function isViolation({ verdicts }: Right, role: PolicyRole): boolean {
  return (verdicts.get(role) ?? 'allowed') !== 'allowed';
}

export function describeRight({ application, exec }: Right): string {
  return `${exec} (${EXECS[exec].path}) in ${application.namespace}/${application.name}`;
}

export function describeVerdicts(verdicts: ReadonlyMap<PolicyRole, Verdict>): string {
  return Array.from(verdicts, ([role, verdict]) => `${role}: ${verdict}`).join(', ') || 'no policy';
}
