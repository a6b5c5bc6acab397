// What the adviser is asked, and what a policy has for the container of each exec.
import { type EffectiveRules, rulesForRecord, withSettings } from '../policy/effective-rules.ts';
import { type NarrowScope, type PlacedContainer, scopeFor } from '../policy/exceptions/narrow-scope.ts';
import { asViolation, decideRecorded } from '../policy/recorded-exec.ts';
import { isEnabled, type Settings, toMarked } from '../resources/rule-settings.ts';
import type { ViolationRecord } from '../resources/violation.ts';
import type { WorkloadReference } from '../resources/workload.ts';
import type { WorkloadPolicy } from '../resources/workload-policy.ts';
import { isShell } from '../shell/known-programs.ts';
import { causeOf } from '../status/violations/violation-alerts.ts';
import { findRemedy, isOfSameContainer } from './remedy.ts';
import type { SuspectedExec } from './suspicion.ts';

/** A violation, a start that learning has seen, or an exec that a user asks about. */
export type AdvisedExec = SuspectedExec &
  PlacedContainer &
  Partial<Pick<ViolationRecord, 'id'>> & {
    readonly isLearned?: true;
    /** The spec of the pod starts the file. */
    readonly isInSpec?: true;
  };

/** What the proposals and the pods of a namespace add to its violations. */
export interface WorkloadEvidence {
  /** The shells that learning has seen, and the files that the policy does not allow. */
  readonly learned: readonly AdvisedExec[];
  /** See `judgeSession`. */
  readonly isEnteredOnlyBySessions: (exec: AdvisedExec) => boolean;
  /**
   * When the object of a workload, its pods and its proposals were created. Undefined if the object is missing, or if the
   * user may not list all of them.
   */
  readonly listCreationTimes: (workload: WorkloadReference) => readonly (string | undefined)[] | undefined;
}

export interface Question {
  /** The policy that would be changed. Its active violations show which texts and directories vary. */
  readonly policy: WorkloadPolicy;
  /** All policies of the namespace. Their violations show what has started an exec. */
  readonly policies: readonly WorkloadPolicy[];
  /** Without it, only violations show an intruder, and only a matched user shows a session. */
  readonly workloads?: WorkloadEvidence;
  /** The policy has no room for the extra entries that let a credential begin with a sign, so none are suggested. */
  readonly omitsSignedEntries?: boolean;
  readonly nowMs: number;
}

/** An exec, and what the policy has for its container. */
export interface Case<Exec extends AdvisedExec = AdvisedExec> extends Question {
  readonly exec: Exec;
  readonly scope: NarrowScope | undefined;
  readonly rules: EffectiveRules;
  /** For a shell that the allow-list lacks. Listing its path would allow every command, so it is restricted. */
  readonly restriction: Settings | undefined;
  readonly restricted: EffectiveRules;
  /** That listing, if it is the plain remedy. */
  readonly listing: Settings | undefined;
  /** The active violations of the policy, and all violations of the namespace. */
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
