// Defines the input of `advise`, the function that suggests how to resolve violations. It also looks up the rules that
// a policy has for the container of each exec.
import {
  type EffectiveRules,
  rulesForRecord,
  withSettings,
} from '@runtime-enforcer/api/policy/effective-rules';
import { type NarrowScope, type WorkloadContainer, scopeFor } from '../evidence/narrow-scope.ts';
import { asViolation, decideRecorded } from '@runtime-enforcer/api/policy/recorded-exec';
import { isEnabled, type Settings, toMarked } from '@runtime-enforcer/api/resources/rule-settings';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { isShell } from '@runtime-enforcer/api/shell/known-programs';
import { causeOf } from '@runtime-enforcer/api/status/violations/violation-alerts';
import { findRemedy, isOfSameContainer } from '@runtime-enforcer/api/advice/remedy';
import type { SuspectedExec } from './suspicion.ts';

/** An exec on which advice is wanted: a violation, an exec that learning saw, or an exec that a user asks about. */
export type AdvisedExec = SuspectedExec &
  WorkloadContainer &
  Partial<Pick<ViolationRecord, 'id'>> & {
    readonly isLearned?: true;
    /** Set if the pod's spec itself starts this file. */
    readonly isInSpec?: true;
  };

/** What the proposals and pods of a namespace show about its workloads, in addition to the violations. */
export interface WorkloadEvidence {
  /** The execs that learning saw, reduced to the starts of shells and of files that the policy does not allow. */
  readonly learned: readonly AdvisedExec[];
  /**
   * Whether an exec that enters this container from outside is assumed to come from `kubectl exec`. It is not if the
   * container has an exec probe or hook, if it shares its process namespace, or if the pods could not be listed.
   */
  readonly isEnteredOnlyBySessions: (exec: AdvisedExec) => boolean;
  /**
   * Returns the creation times of a workload's object, its pods and its proposals. Returns undefined if the object is
   * missing, or if the user may not list all of them.
   */
  readonly listCreationTimes: (workload: WorkloadReference) => readonly (string | undefined)[] | undefined;
}

export interface Question {
  /**
   * The policy for which changes are suggested. Its unacknowledged violations are compared with each other, to find the
   * parts of shell commands and paths that vary.
   */
  readonly policy: WorkloadPolicy;
  /** The known policies of the namespace. Their violations show which program started an exec. */
  readonly policies: readonly WorkloadPolicy[];
  /**
   * Facts from the namespace's pods and proposals. Without them, attacks are looked for only among the violations. An
   * exec is then attributed to `kubectl exec` only if its violation names a user in `matchedUsers`.
   */
  readonly workloads?: WorkloadEvidence;
  /**
   * Set if the policy is close to its size limit, so that fewer rules are suggested. Normally, a rule with a
   * placeholder for a credential gets extra variants, which match a credential that begins with a sign such as `-`.
   * With this flag, those variants are left out, unless a recorded command needs them.
   */
  readonly omitsSignedEntries?: boolean;
  readonly nowMs: number;
}

/** An exec for which `advise` suggests a fix, together with the rules that the policy has for its container. */
export interface Case<Exec extends AdvisedExec = AdvisedExec> extends Question {
  readonly exec: Exec;
  readonly scope: NarrowScope | undefined;
  readonly rules: EffectiveRules;
  /**
   * The change that adds the exec's shell to `allowedInScripts`. It can be set if the exec started a shell that the
   * policy does not list, and is unset if the rules have `imageFiles: All`. The list `allowed` is not used, because a
   * shell in that list may run every command. The next field, `restricted`, holds the container's rules after this
   * change.
   */
  readonly restriction: Settings | undefined;
  readonly restricted: EffectiveRules;
  /** The change that puts the exec's shell on the allow-list. It is set only if that would resolve the violation. */
  readonly listing: Settings | undefined;
  /**
   * The unacknowledged violations of this policy. The next field, `all`, holds the violations of every policy in
   * `policies`, including the acknowledged ones.
   */
  readonly own: readonly ViolationRecord[];
  readonly all: readonly ViolationRecord[];
}

export function toCase<Exec extends AdvisedExec>(
  question: Question,
  exec: Exec,
  all: Case['all'],
): Case<Exec> {
  const { policy, nowMs } = question;
  const rules = rulesForRecord(policy.spec, exec, nowMs);
  const own = policy.status?.violations ?? [];
  const plain = { ...question, exec, scope: scopeFor(policy, exec), rules, restricted: rules, own, all };
  const unrestricted = { ...plain, restriction: undefined, listing: undefined };
  const isShellStart = isShell(exec.executablePath) && exec.loadedAs !== 'Library';
  if (!isShellStart || isEnabled(rules.executables, 'imageFiles')) return unrestricted;

  const remedy = findRemedy(rules, exec, own);
  const settings = remedy.kind === 'change' ? remedy.settings : {};
  const [listed] = settings.allowed ?? settings.allowedPatterns ?? [];
  const listing = listed === undefined || isEnabled(rules.executables, 'shells') ? undefined : settings;
  const decision = decideRecorded(rules, asViolation(exec));
  const isUnlisted = decision.outcome === 'violation' && decision.reason === 'Unlisted';
  if (listing === undefined && !(isUnlisted && causeOf(exec) === 'applicationShell')) return unrestricted;
  const restriction = { allowedInScripts: toMarked(listed ?? exec.executablePath) };
  return { ...plain, restriction, restricted: withSettings(rules, restriction), listing };
}

export function isSameExec(one: AdvisedExec, other: AdvisedExec): boolean {
  const callOf = (each: AdvisedExec) => JSON.stringify([each.executablePath, each.caller, each.arguments]);
  return isOfSameContainer(one, other) && callOf(one) === callOf(other);
}
