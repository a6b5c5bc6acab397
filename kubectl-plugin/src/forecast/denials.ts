// Finds the known execs of a workload that protect mode would begin to deny. This is the first part of the check
// whether a workload is ready for protect mode (see readiness.ts).
import { isDeepStrictEqual } from 'node:util';
import {
  AFTER_ALL_ENDS,
  rulesForRecord,
  type WrittenRules,
} from '@runtime-enforcer/api/policy/effective-rules';
import type { WorkloadContainer } from '../evidence/narrow-scope.ts';
import {
  asViolation,
  decideRecorded,
  isHiddenByRedaction,
  type RecordedExec,
} from '@runtime-enforcer/api/policy/recorded-exec';
import { listedCommands } from '@runtime-enforcer/api/policy/suggestions/command-suggestion';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { hasShellName, isMultiCall } from '@runtime-enforcer/api/shell/known-programs';
import { attributeExec } from '@runtime-enforcer/api/status/violations/exec-attribution';
import type { Monitoring } from '../evidence/observation.ts';

/**
 * The causes for which protect mode would deny an exec, the most serious first. `intrusion` is a suspected attack,
 * `file` is a program that is not allowed, and `shell` is a shell that its caller may not start.
 */
const DENIAL_CAUSES = ['intrusion', 'file', 'shell'] as const;

export interface RuleChange extends Monitoring {
  /** The rules that are in force now. An exec that they already deny does not keep a workload from being ready. */
  readonly before: WrittenRules | undefined;
  readonly after: WrittenRules;
  /** Whether an exec looks like an attack. See `isSuspectedAttack` in advice/suspected-attacks.ts. */
  readonly showsIntruder: (known: KnownExec) => boolean;
}

/**
 * An exec that a workload is known to make, and the source of that knowledge. The source `host` means that the pod's
 * spec shows that the container runs files of the host, but not which ones.
 */
export interface KnownExec {
  readonly source: 'spec' | 'host' | 'violation' | 'learning';
  readonly exec: RecordedExec &
    WorkloadContainer &
    Partial<Pick<ViolationRecord, 'occurrences' | 'matchedUsers' | 'lastObservedTimestamp'>> & {
      readonly lastSeen?: string;
    };
}

/**
 * An exec that is known from an active or acknowledged violation. The violation comes from the policy that monitors
 * the workload with the rules that protect mode would enforce.
 */
interface ReportedExec {
  readonly source: 'violation';
  readonly exec: ViolationRecord;
}

export interface KnownExecs<Other extends KnownExec> {
  readonly records: readonly ViolationRecord[];
  /** The execs that are known from the workload's spec, from learning, and from the violations of other policies. */
  readonly otherExecs: readonly Other[];
  /**
   * The containers in which a process can be started from outside by something other than `kubectl exec`. These are the
   * containers that have an exec probe or an exec hook, or that share a process namespace with their pod or the host.
   */
  readonly enteredContainers: ReadonlySet<string>;
}

export interface Denials<Other extends KnownExec> {
  /** The workload's execs that protect mode would deny, the most serious first. */
  readonly denied: readonly (Other | ReportedExec)[];
  /** The execs from `kubectl exec` that protect mode would deny. They do not keep the workload from being ready. */
  readonly sessions: readonly (Other | ReportedExec)[];
}

/**
 * Returns the known execs of a workload that run today, but that the rules in `change.after` would deny. Temporary
 * exceptions are ignored, because they will end. A violation that is too incomplete to be decided is skipped here, and
 * `EvidenceGaps` reports it. An example is a shell whose command was not recorded, if the rules list shell commands.
 */
export function findDenials<Other extends KnownExec>(
  change: RuleChange,
  workload: KnownExecs<Other>,
): Denials<Other> {
  const reported = workload.records
    .filter((record) => !change.gaps.isGap(record) && isNewlyDenied(change, asViolation(record)))
    .map((exec): ReportedExec => ({ source: 'violation', exec }));
  const others = workload.otherExecs.filter((each) => isObstacle(change, each));
  const byCause = Object.groupBy(joinSources(reported, others), (each) =>
    isSession(each, workload.enteredContainers) ? 'session' : causeOf(change, each),
  );
  return { denied: DENIAL_CAUSES.flatMap((cause) => byCause[cause] ?? []), sessions: byCause.session ?? [] };
}

/**
 * Combines the policy's violations (`reported`) with the execs that are known from other sources. Another policy's
 * violation is dropped if it duplicates one in `reported`. If the pod's spec shows that a file is started, all other
 * records of that file are dropped, because they need the same change of the policy.
 */
function joinSources<Other extends KnownExec>(
  reported: readonly ReportedExec[],
  others: readonly Other[],
): readonly (Other | ReportedExec)[] {
  if (others.length === 0) return reported;
  const declared = others.filter(({ source }) => source === 'spec' || source === 'host');
  const declaredFiles = new Set(declared.map(fileKey));
  const reportedCalls = new Set(reported.map(callKey));
  const unreported = others.filter((each) => each.source === 'learning' || !reportedCalls.has(callKey(each)));
  return [...declared, ...[...reported, ...unreported].filter((each) => !declaredFiles.has(fileKey(each)))];
}

function isNewlyDenied({ before, after }: RuleChange, exec: KnownExec['exec']): boolean {
  const denies = (spec: WrittenRules): boolean => {
    const rules = rulesForRecord(spec, exec, AFTER_ALL_ENDS);
    return rules.mode === 'protect' && decideRecorded(rules, exec).outcome === 'violation';
  };
  return denies(after) && !(before !== undefined && denies(before));
}

/**
 * Whether an exec keeps a workload from being ready for protect mode. The exec is known from the pod's spec, from
 * learning or from another policy. These sources often show that a shell ran, but not its command. Such a shell is
 * ignored if the new rules list any shell command, because the shell may have run a listed command. If it ran another
 * command, the policy's own violations will show that.
 */
function isObstacle(change: RuleChange, known: KnownExec): boolean {
  const { exec } = known;
  if (!isNewlyDenied(change, exec)) return false;
  if (causeOf(change, known) !== 'shell') return true;
  const { executables } = rulesForRecord(change.after, exec, AFTER_ALL_ENDS);
  if (exec.arguments !== undefined) return !isHiddenByRedaction(executables, exec);
  // A multi-call program such as busybox may have run as a harmless tool and not as a shell. If it last ran while the
  // policy was already monitoring, ignore it, because a shell would have caused a violation of that policy.
  if (isMultiCall(exec.executablePath) && Date.parse(exec.lastSeen ?? '') > change.rulesSinceMs) return false;
  const hasCommands = executables?.allowedCommands?.some(({ startedBy }) => startedBy === 'Anyone') === true;
  return !hasCommands && listedCommands(executables).length === 0;
}

function isSession({ exec }: KnownExec, enteredContainers: ReadonlySet<string>): boolean {
  return (
    attributeExec(exec, { isEnteredOnlyBySessions: !enteredContainers.has(exec.containerName) }) === 'session'
  );
}

function causeOf({ after, showsIntruder }: RuleChange, known: KnownExec): (typeof DENIAL_CAUSES)[number] {
  const { exec } = known;
  if (showsIntruder(known)) return 'intrusion';
  if (!hasShellName(exec.executablePath, 'restricted')) return 'file';
  const decision = decideRecorded(rulesForRecord(after, exec, AFTER_ALL_ENDS), exec);
  return decision.outcome === 'violation' && decision.reason === 'Caller' ? 'shell' : 'file';
}

function fileKey({ exec }: KnownExec): string {
  return `${exec.containerName} ${exec.executablePath}`;
}

/** Returns a key that is equal for the violations that several policies recorded for one exec. */
function callKey(known: KnownExec): string {
  return JSON.stringify([fileKey(known), known.exec.caller, known.exec.origin]);
}

/**
 * Explains why protect mode would break a workload. Returns the cause of the most serious exec in `denied`, and a
 * description such as "container app starts /bin/sh". Returns undefined if `denied` is empty. The description can
 * contain paths that a tenant chose, so escape it before you print it.
 */
export function describeDenials(
  change: RuleChange,
  denied: readonly KnownExec[],
): { readonly cause: (typeof DENIAL_CAUSES)[number]; readonly reason: string } | undefined {
  const [first] = denied;
  if (first === undefined) return undefined;
  const cause = causeOf(change, first);
  const { containerName, executablePath, loadedAs, reason } = first.exec;
  let file = first.source === 'host' ? 'files of the host' : executablePath || 'a file without a path';
  if (cause === 'intrusion')
    file +=
      reason === 'Caller'
        ? ' with a shell command that extends another one and may be an attack'
        : ', which the container may have written';
  const parts = [
    `container ${containerName} ${loadedAs === 'Library' ? 'loads' : 'starts'} ${file}`,
    describeSource(
      first,
      cause === 'intrusion' ? denied.filter((each) => hasSameArguments(each, first)) : denied,
    ),
  ];
  const further = new Set(denied.map(fileKey)).size - 1;
  if (further > 0) parts.push(`and ${further} more ${further === 1 ? 'file' : 'files'}`);
  return { cause, reason: parts.join(', ') };
}

/**
 * Whether the exec `one` has the arguments needed to count as a repeat of the suspected attack `other`. The arguments
 * must be equal only if that attack is a program, such as a shell, that was denied to its caller (reason `Caller`).
 * Without this check, every shell command of the container would be counted as part of the attack.
 */
function hasSameArguments({ exec: one }: KnownExec, { exec: other }: KnownExec): boolean {
  return other.reason !== 'Caller' || isDeepStrictEqual(one.arguments, other.arguments);
}

function describeSource(first: KnownExec, denied: readonly KnownExec[]): string {
  if (first.source === 'learning') return 'as learning has seen';
  if (first.source !== 'violation') return 'as its spec shows';
  if (first.exec.origin === 'snapshot') return 'found running';
  const isRepeat = (each: KnownExec): boolean =>
    each.source === 'violation' && fileKey(each) === fileKey(first);
  const count = denied.filter(isRepeat).reduce((sum, { exec }) => sum + (exec.occurrences ?? 1), 0);
  return count === 1 ? 'seen once' : `seen ${count} times`;
}
