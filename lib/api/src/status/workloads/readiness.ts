// The one verdict on whether protect mode can begin for a workload: it is ready, it needs a change, or it cannot be judged.
// The verdict promises only the tasks that have run, so it comes with the time of observation.
import { AFTER_ALL_ENDS, rulesForRecord, type WrittenRules } from '../../policy/effective-rules.ts';
import type { PlacedContainer } from '../../policy/exceptions/narrow-scope.ts';
import {
  asViolation,
  decideRecorded,
  isHiddenByRedaction,
  type RecordedExec,
} from '../../policy/recorded-exec.ts';
import { listedTexts } from '../../policy/shell-offer/command-offer.ts';
import { isChanged } from '../../resources/file-state.ts';
import type { ViolationRecord } from '../../resources/violation.ts';
import { hasShellName, isMultiCall } from '../../shell/known-programs.ts';
import type { EnforcementProblem } from '../nodes/confirmation.ts';
import {
  describeGap,
  type EvidenceGap,
  type EvidenceGaps,
  type EvidenceSubject,
} from '../violations/evidence-gaps.ts';
import { judgeSession } from '../violations/session-verdict.ts';

/** A new violation normally reaches the status within 3 seconds, and the times of a pod have whole seconds. */
const REPORT_DELAY_MS = 5_000;

/** Why a workload is not ready, in the order of precedence. */
export const READINESS_CAUSES = {
  intrusion: 'needsChange',
  file: 'needsChange',
  shell: 'needsChange',
  unconfirmed: 'cannotBeJudged',
  lostEvidence: 'cannotBeJudged',
  unknownCommand: 'cannotBeJudged',
  notStarted: 'cannotBeJudged',
  tooShort: 'cannotBeJudged',
} as const;

export type ReadinessCause = keyof typeof READINESS_CAUSES;

/** A change of one namespace's policy to protect mode. All times are milliseconds since 1970. */
export interface ProtectionChange {
  /** The rules in force. What they deny already is no obstacle. */
  readonly before: WrittenRules | undefined;
  readonly after: WrittenRules;
  /** Since when a policy reports under the rules of `after`. Infinity if none does. */
  readonly rulesSinceMs: number;
  /** Of that policy. */
  readonly gaps: EvidenceGaps;
  /** Its dropped programs, and its shell commands that add to another one. */
  readonly intrusions: ReadonlySet<RecordedExec>;
  readonly leastObservedMs: number;
  readonly nowMs: number;
}

export interface ObservedPod {
  readonly createdMs: number;
  /** When it became ready or succeeded. Undefined if it is neither. */
  readonly startedMs: number | undefined;
  readonly isRunning: boolean;
  /** Why its node may not report under these rules. */
  readonly problem: EnforcementProblem | undefined;
}

/** An exec of a workload, and how it is known. `host`: the spec enters the host, and names no file. */
export interface KnownExec {
  readonly source: 'spec' | 'host' | 'violation' | 'learning';
  readonly exec: RecordedExec &
    PlacedContainer &
    Partial<Pick<ViolationRecord, 'occurrences' | 'matchedUsers'>> & { readonly lastSeen?: string };
}

/** A violation, active or acknowledged, of the policy that reports under the rules. */
export interface ReportedExec {
  readonly source: 'violation';
  readonly exec: ViolationRecord;
}

export interface ObservedWorkload<Other extends KnownExec> extends Omit<EvidenceSubject, 'lastStartMs'> {
  /** 0 if it is not known. */
  readonly createdMs: number;
  readonly pods: readonly ObservedPod[];
  readonly records: readonly ViolationRecord[];
  /** From its spec, from learning, and from the violations of other policies. */
  readonly otherExecs: readonly Other[];
  /** The containers in which a probe, a hook or a neighbour's process has the same origin as `kubectl exec`. */
  readonly enteredContainers: ReadonlySet<string>;
}

interface Obstacle {
  readonly cause: ReadinessCause;
  /** A clause. It can quote a tenant's paths. */
  readonly reason: string;
}

export interface Readiness<Other extends KnownExec = KnownExec> {
  readonly verdict: 'ready' | (typeof READINESS_CAUSES)[ReadinessCause];
  /** Undefined if it is ready. */
  readonly obstacle: Obstacle | undefined;
  /** What protect mode would deny, beginning with the exec that the reason names. */
  readonly denied: readonly (Other | ReportedExec)[];
  /** What protect mode would deny to sessions of `kubectl exec`. That is no obstacle. */
  readonly sessions: readonly (Other | ReportedExec)[];
  /** Includes those after which the workload has started again. */
  readonly gaps: readonly EvidenceGap[];
  /** Since the rules began, or since the workload was created. */
  readonly observedMs: number;
}

export function judgeReadiness<Other extends KnownExec>(
  change: ProtectionChange,
  workload: ObservedWorkload<Other>,
): Readiness<Other> {
  const reported = workload.records
    .filter((record) => !change.gaps.isGap(record) && isNewlyDenied(change, asViolation(record)))
    .map((exec): ReportedExec => ({ source: 'violation', exec }));
  const others = workload.otherExecs.filter((each) => isObstacle(change, each));
  // A file that the spec starts has the same remedy, whatever else has seen it.
  const { declared = [], seen = [] } = Object.groupBy(others, ({ source }) =>
    source === 'spec' || source === 'host' ? 'declared' : 'seen',
  );
  const isUndeclared = (each: KnownExec): boolean => !declared.some((one) => fileKey(one) === fileKey(each));
  const reportedCalls = new Set(seen.length > 0 ? reported.map(callKey) : []);
  const isUnreported = (each: KnownExec): boolean =>
    each.source === 'learning' || !reportedCalls.has(callKey(each));
  const { sessions = [], own = [] } = Object.groupBy(
    [...declared, ...[...reported, ...seen.filter(isUnreported)].filter(isUndeclared)],
    (each) => (isSession(each, workload.enteredContainers) ? 'sessions' : 'own'),
  );
  const { intrusion = [], file = [], shell = [] } = Object.groupBy(own, (each) => causeOf(change, each));
  const denied = [...intrusion, ...file, ...shell];

  const starts = workload.pods
    .filter((pod) => isObservedStart(change, pod))
    .map(({ createdMs }) => createdMs);
  const lastStartMs = starts.length === 0 ? undefined : Math.max(...starts);
  const gaps = change.gaps.of({ ...workload, lastStartMs });
  const observedMs = Math.max(0, change.nowMs - Math.max(change.rulesSinceMs, workload.createdMs));
  let obstacle = findNeed(change, denied, gaps) ?? findUncertainty(change, workload.pods, gaps);
  if (obstacle === undefined && observedMs < change.leastObservedMs)
    obstacle = { cause: 'tooShort', reason: 'it was not observed for long enough' };
  const verdict = obstacle === undefined ? 'ready' : READINESS_CAUSES[obstacle.cause];
  return { verdict, obstacle, denied, sessions, gaps, observedMs };
}

function isNewlyDenied({ before, after }: ProtectionChange, exec: KnownExec['exec']): boolean {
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
function isObstacle(change: ProtectionChange, known: KnownExec): boolean {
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

function causeOf(
  { after, intrusions }: ProtectionChange,
  { exec }: KnownExec,
): 'intrusion' | 'file' | 'shell' {
  // Learning, or another policy, can have seen a dropped program that is older than these rules.
  if (intrusions.has(exec) || (exec.loadedAs !== 'Library' && isChanged(exec.fileState))) return 'intrusion';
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

function findNeed(
  change: ProtectionChange,
  denied: readonly KnownExec[],
  gaps: readonly EvidenceGap[],
): Obstacle | undefined {
  const [first] = denied;
  if (first === undefined) return undefined;
  const cause = causeOf(change, first);
  const { containerName, executablePath, loadedAs, reason } = first.exec;
  let file = first.source === 'host' ? 'files of the host' : executablePath || 'a file without a path';
  if (cause === 'intrusion')
    file += reason === 'Caller' ? ' with a command that looks injected' : ', which it may have written';
  const parts = [
    `container ${containerName} ${loadedAs === 'Library' ? 'loads' : 'starts'} ${file}`,
    describeSource(first, denied),
  ];
  const further = new Set(denied.map(fileKey)).size - 1;
  if (further > 0) parts.push(`and ${further} more ${further === 1 ? 'file' : 'files'}`);
  const unknown = gaps.filter(({ isBlocking }) => isBlocking).map(describeGap);
  return { cause, reason: [parts.join(', '), ...unknown].join('; ') };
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

function findUncertainty(
  change: ProtectionChange,
  pods: readonly ObservedPod[],
  gaps: readonly EvidenceGap[],
): Obstacle | undefined {
  const hasStarted = pods.some((pod) => isObservedStart(change, pod));
  // A node that does not answer can hold violations that no other replica has.
  const problem = pods.find((pod) =>
    hasStarted ? pod.isRunning && pod.problem?.kind === 'notConfirmed' : pod.problem && isNew(change, pod),
  )?.problem;
  if (problem !== undefined) return { cause: 'unconfirmed', reason: problem.note };
  const gap = gaps.find(({ isBlocking }) => isBlocking);
  if (gap !== undefined)
    return {
      cause: gap.cause === 'shellCommand' ? 'unknownCommand' : 'lostEvidence',
      reason: describeGap(gap),
    };
  return hasStarted ? undefined : { cause: 'notStarted', reason: describeMissingStart(change, pods) };
}

function describeMissingStart(change: ProtectionChange, pods: readonly ObservedPod[]): string {
  if (pods.length === 0) return 'it has no pod';
  const recent = pods.filter((pod) => isNew(change, pod));
  if (recent.length === 0) return 'its pods are older than these rules';
  if (recent.some(({ startedMs }) => startedMs !== undefined)) return 'its pod started only seconds ago';
  return 'no new pod has become ready or has succeeded';
}

function isObservedStart(change: ProtectionChange, pod: ObservedPod): boolean {
  const { problem, startedMs = Infinity } = pod;
  return isNew(change, pod) && problem === undefined && startedMs + REPORT_DELAY_MS <= change.nowMs;
}

/** Both times have whole seconds, so a pod of the same second can be older than the rules. */
function isNew({ rulesSinceMs }: ProtectionChange, { createdMs }: ObservedPod): boolean {
  return createdMs > rulesSinceMs;
}
