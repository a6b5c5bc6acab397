// The first question of the verdict: which known execs of a workload would protect mode begin to deny?
import { isDeepStrictEqual } from 'node:util';
import { AFTER_ALL_ENDS, rulesForRecord, type WrittenRules } from '../../policy/effective-rules.ts';
import type { PlacedContainer } from '../../policy/exceptions/narrow-scope.ts';
import {
  asViolation,
  decideRecorded,
  isHiddenByRedaction,
  type RecordedExec,
} from '../../policy/recorded-exec.ts';
import { listedTexts } from '../../policy/shell-offer/command-offer.ts';
import type { ViolationRecord } from '../../resources/violation.ts';
import { hasShellName, isMultiCall } from '../../shell/known-programs.ts';
import { judgeSession } from '../violations/session-verdict.ts';
import type { Monitoring } from './observation.ts';

/** The gravest comes first. */
const DENIAL_CAUSES = ['intrusion', 'file', 'shell'] as const;

export interface RuleChange extends Monitoring {
  /** The rules in force. What they deny already is no obstacle. */
  readonly before: WrittenRules | undefined;
  readonly after: WrittenRules;
  /** See `isIntrusion`. */
  readonly showsIntruder: (known: KnownExec) => boolean;
}

/** An exec of a workload, and how it is known. `host`: the spec enters the host, and names no file. */
export interface KnownExec {
  readonly source: 'spec' | 'host' | 'violation' | 'learning';
  readonly exec: RecordedExec &
    PlacedContainer &
    Partial<Pick<ViolationRecord, 'occurrences' | 'matchedUsers' | 'lastObservedTimestamp'>> & {
      readonly lastSeen?: string;
    };
}

/** A violation, active or acknowledged, of the policy that reports under the rules. */
interface ReportedExec {
  readonly source: 'violation';
  readonly exec: ViolationRecord;
}

export interface KnownExecs<Other extends KnownExec> {
  readonly records: readonly ViolationRecord[];
  /** From its spec, from learning, and from the violations of other policies. */
  readonly otherExecs: readonly Other[];
  /** The containers in which a probe, a hook or a neighbour's process has the same origin as `kubectl exec`. */
  readonly enteredContainers: ReadonlySet<string>;
}

export interface Denials<Other extends KnownExec> {
  /** What protect mode would deny, the gravest first. */
  readonly denied: readonly (Other | ReportedExec)[];
  /** What protect mode would deny to sessions of `kubectl exec`. That is no obstacle. */
  readonly sessions: readonly (Other | ReportedExec)[];
}

/** An exception with an end allows nothing here. A record that cannot be decided is no denial, but a gap. */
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

/** Leaves out what repeats another source. A file that the spec starts has the same remedy, whatever else has seen it. */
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
 * Learning and other policies also record the shells that these rules allow. Without its arguments, such a start counts
 * only if nothing can allow it: otherwise the policy's own violations show whether it passes.
 */
function isObstacle(change: RuleChange, known: KnownExec): boolean {
  const { exec } = known;
  if (!isNewlyDenied(change, exec)) return false;
  if (causeOf(change, known) !== 'shell') return true;
  const { executables } = rulesForRecord(change.after, exec, AFTER_ALL_ENDS);
  if (exec.arguments !== undefined) return !isHiddenByRedaction(executables, exec);
  // Busybox may have run as an applet that is no shell.
  if (isMultiCall(exec.executablePath) && Date.parse(exec.lastSeen ?? '') > change.rulesSinceMs) return false;
  const hasCommands = executables?.allowedCommands?.some(({ startedBy }) => startedBy === 'Anyone') === true;
  return !hasCommands && listedTexts(executables).length === 0;
}

function isSession({ exec }: KnownExec, enteredContainers: ReadonlySet<string>): boolean {
  return (
    judgeSession(exec, { isEnteredOnlyBySessions: !enteredContainers.has(exec.containerName) }) === 'session'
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

/** Equal for the records that several policies have of one exec. */
function callKey(known: KnownExec): string {
  return JSON.stringify([fileKey(known), known.exec.caller, known.exec.origin]);
}

/** The gravest cause, and a clause that can quote a tenant's paths. Undefined if nothing would be denied. */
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

/** The other shell commands of a container must not be counted as repetitions of the one that may be an attack. */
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
