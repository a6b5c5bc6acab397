/**
 * Decides which violations raise an alert, and with which severity. The result depends only on the statuses of a
 * namespace and on the time, so a new leader finds the same alerts as the previous one.
 */
import { generatedPattern } from '../../paths/generated-name.ts';
import { dangerOf } from '../../policy/dangerous-executables.ts';
import { rulesForRecord, type WrittenRules } from '../../policy/effective-rules.ts';
import { isOnWritableVolume, listablePath, mayBeDropped } from '../../policy/recorded-exec.ts';
import { kindOfCommand } from '../../policy/shell-command.ts';
import { structureOf, toShellCommand } from '../../policy/shell-offer/text-structure.ts';
import type { PolicyMode } from '../../resources/container-rules.ts';
import { FIRST_PROGRAM, RUNTIME } from '../../resources/exec-origin.ts';
import { isPerRunKind, repositoryOfRecord, workloadOfRecord } from '../../resources/pod-workload.ts';
import { fileUseOf, isConditionReason, type ViolationRecord } from '../../resources/violation.ts';
import type { AcknowledgedViolation } from '../../resources/workload-policy-status.ts';
import { hasShellName, isMultiCall, isShell } from '../../shell/known-programs.ts';
import { judgeSession, keepsRepeating } from './session-verdict.ts';
import { findAlarmSigns } from './violation-rank.ts';
import { STATUS_LAG_MS } from './violation-rows.ts';

/** An alert ends this long after the last occurrence. The chart's rules state the same time. */
export const ALERT_WINDOW_MS = 3_600_000;
/** An acknowledgement covers the repeats of a violation for at most this long. */
const ACKNOWLEDGEMENT_COVERS_MS = 7 * 24 * 3_600_000;
/** A violation with fewer occurrences does not count as repeating, so its next occurrence raises an alert again. */
const MIN_REPEATS = 3;
/** The records that several policies have of one exec differ by at most this time. */
const SAME_EXEC_MS = 2_000;

/** Reasons that say only that the rules do not list the program, or not for this use. */
const UNLISTED_REASONS: ReadonlySet<string> = new Set(['Unlisted', 'UnlistedContainer', 'Caller', 'Command']);

/**
 * What a violation means, the gravest first.
 * - `droppedProgram`: the file is not from the image, and the container could write it.
 * - `applicationShell`: the application started a shell.
 * - `session`: an unlisted program of the image was started from outside, probably with `kubectl exec` or `kubectl debug`.
 */
export const ALERT_CAUSES = ['droppedProgram', 'applicationShell', 'other', 'session'] as const;

export type AlertCause = (typeof ALERT_CAUSES)[number];
export type AlertSeverity = 'critical' | 'warning';
export type ExecOutcome = 'denied' | 'ran';

/** What a node and a status both know of a violation. */
export type ViolationFacts = Omit<
  ViolationRecord,
  'id' | 'occurrences' | 'firstObservedTimestamp' | 'lastObservedTimestamp'
>;

/** The violations in the status of one policy. */
export interface PolicyViolations {
  readonly name: string;
  readonly isTrial: boolean;
  /** Undefined if the policy cannot be read. */
  readonly spec?: WrittenRules | undefined;
  readonly violations: readonly ViolationRecord[];
  readonly acknowledgedViolations: readonly AcknowledgedViolation[];
}

type RecordLists = Pick<PolicyViolations, 'violations' | 'acknowledgedViolations'>;

/**
 * One program in one container of a workload, in however many pods and under however many generated names. Pods that run
 * once count by their image.
 */
export interface ViolationAlert {
  /** Identifies the alert within its namespace. */
  readonly key: string;
  readonly policyName: string;
  /** With `image`, the run of `record`. */
  readonly workload: { readonly kind: string; readonly name: string };
  /** Set for pods that run once. It has no tag. */
  readonly image: string | undefined;
  readonly outcome: ExecOutcome;
  readonly mode: PolicyMode;
  readonly cause: AlertCause;
  readonly severity: AlertSeverity;
  /** The earliest of its recent records. */
  readonly record: ViolationRecord;
  /** Milliseconds since 1970. */
  readonly firstMs: number;
  readonly lastMs: number;
}

/** Does not depend on the number of occurrences, so an acknowledgement also covers the first repeats. */
export function causeOf(record: Omit<ViolationFacts, 'podName' | 'nodeName' | 'action'>): AlertCause {
  const { reason = 'Unlisted', fileState, origin, caller } = record;
  if (mayBeDropped(record)) return 'droppedProgram';
  if (judgeSession(record) !== 'noSession')
    return UNLISTED_REASONS.has(reason) && fileState !== 'Volume' ? 'session' : 'other';
  const isFromPodSpec = origin === 'snapshot' || caller === FIRST_PROGRAM || caller === RUNTIME;
  return findAlarmSigns(record).includes('shell') && !isFromPodSpec ? 'applicationShell' : 'other';
}

/** A program that an agent found running was not denied, whatever the mode of the policy. */
export function outcomeOf({ action, origin }: Pick<ViolationRecord, 'action' | 'origin'>): ExecOutcome {
  return action === 'protect' && origin !== 'snapshot' ? 'denied' : 'ran';
}

/** The `action` of a program that was found running is always `monitor`, so only the rules show its mode. */
export function modeOf(
  record: ViolationRecord,
  { spec, isTrial }: Pick<PolicyViolations, 'spec' | 'isTrial'>,
): PolicyMode {
  if (record.origin !== 'snapshot' || isTrial) return record.action;
  return spec === undefined ? 'protect' : rulesForRecord(spec, record, lastMsOf(record)).mode;
}

/** The severity of an alert that has only this record. */
export function severityOf(record: ViolationFacts): AlertSeverity {
  return toSeverity(causeOfAlert(record, [record]), record.action);
}

/** What looks like a session and keeps repeating is probably a probe or a hook, whose denial breaks the workload. */
function causeOfAlert(first: ViolationFacts, all: readonly ViolationFacts[]): AlertCause {
  const cause = causeOf(first);
  return cause === 'session' && keepsRepeating(all) ? 'other' : cause;
}

function toSeverity(cause: AlertCause, mode: PolicyMode): AlertSeverity {
  return cause === 'session' || (cause === 'other' && mode === 'monitor') ? 'warning' : 'critical';
}

/** Whether the record is recent enough for an alert. */
export function isRecent(record: Pick<ViolationRecord, 'lastObservedTimestamp'>, nowMs: number): boolean {
  return nowMs - lastMsOf(record) < ALERT_WINDOW_MS;
}

/** When one policy first and last denied an exec, and last let it run. Milliseconds since 1970. */
interface Sightings {
  firstDeniedMs: number;
  deniedMs: number;
  ranMs: number;
}

/** Finds the alerts of one namespace. Add all of its policies before asking for the alerts of one. */
export class NamespaceAlerts {
  readonly #nowMs: number;
  /** By exec, what each policy other than a trial has recorded of it. */
  readonly #sightings = new Map<string, Map<string, Sightings>>();

  constructor(nowMs: number) {
    this.#nowMs = nowMs;
  }

  add(policy: PolicyViolations): void {
    if (policy.isTrial) return;
    const acknowledged = policy.acknowledgedViolations.map(({ violation }) => violation);
    for (const record of [...policy.violations, ...acknowledged]) {
      const key = execKey(record);
      const byPolicy = this.#sightings.get(key) ?? new Map<string, Sightings>();
      const seen = byPolicy.get(policy.name) ?? {
        firstDeniedMs: Infinity,
        deniedMs: -Infinity,
        ranMs: -Infinity,
      };
      if (outcomeOf(record) === 'denied') {
        seen.firstDeniedMs = Math.min(seen.firstDeniedMs, firstMsOf(record));
        seen.deniedMs = Math.max(seen.deniedMs, lastMsOf(record));
      } else {
        seen.ranMs = Math.max(seen.ranMs, lastMsOf(record));
      }
      this.#sightings.set(key, byPolicy.set(policy.name, seen));
    }
  }

  alertsOf(policy: PolicyViolations): ViolationAlert[] {
    const alerts: ViolationAlert[] = [];
    const unsilenced = withoutAcknowledgedRepeats(policy);
    for (const [key, records] of Map.groupBy(unsilenced, (each) => alertKey(each) + modeOf(each, policy))) {
      const open = records.filter(
        (record) => isRecent(record, this.#nowMs) && !this.#isReportedElsewhere(record, policy),
      );
      const [record] = open;
      if (record === undefined) continue;
      const mode = modeOf(record, policy);
      const cause = causeOfAlert(record, open);
      alerts.push({
        key: `${policy.name}${key}${cause}`,
        policyName: policy.name,
        workload: workloadOf(record),
        image: imageOfRun(record),
        outcome: outcomeOf(record),
        mode,
        cause,
        // A trial is expected to report what its rules would break.
        severity: policy.isTrial ? 'warning' : toSeverity(cause, mode),
        record,
        firstMs: firstMsOf(record),
        lastMs: Math.max(...open.map(lastMsOf)),
      });
    }
    return alerts;
  }

  /**
   * Every policy that objects to an exec has a record of it. If any of these policies denied the exec, it did not run.
   */
  #isReportedElsewhere(record: ViolationRecord, policy: PolicyViolations): boolean {
    if (outcomeOf(record) === 'denied' || record.origin === 'snapshot') return false;
    const others = [...(this.#sightings.get(execKey(record))?.values() ?? [])];
    const [firstMs, lastMs] = [firstMsOf(record), lastMsOf(record)];
    const isAsLate = (otherMs: number): boolean =>
      otherMs >= lastMs - SAME_EXEC_MS || otherMs >= this.#nowMs - STATUS_LAG_MS;
    if (policy.isTrial) return others.some(({ deniedMs, ranMs }) => isAsLate(Math.max(deniedMs, ranMs)));

    // A later denial does not undo an exec that ran, whose process may still be running.
    const ranAtMs = this.#nowMs - firstMs < ALERT_WINDOW_MS ? firstMs : lastMs;
    return others.some(({ firstDeniedMs, deniedMs, ranMs }) => {
      // That includes the record's own policy.
      const hasLetItRun = ranMs >= lastMs - SAME_EXEC_MS;
      return !hasLetItRun && firstDeniedMs <= ranAtMs + SAME_EXEC_MS && isAsLate(deniedMs);
    });
  }
}

/**
 * The next occurrence of an acknowledged violation becomes a new record. If the violation was repeating, the records
 * that continue it without a pause of {@link ALERT_WINDOW_MS} raise no alert.
 *
 * @returns the other records, the earliest first
 */
function withoutAcknowledgedRepeats(policy: RecordLists): ViolationRecord[] {
  const sorted = policy.violations.toSorted(
    (one, other) => firstMsOf(one) - firstMsOf(other) || one.id - other.id,
  );
  const silences = findSilences(policy.acknowledgedViolations);
  if (silences.size === 0) return sorted;
  const open: ViolationRecord[] = [];
  for (const record of sorted) {
    const silence = silences.get(repeatKey(record));
    const isCovered =
      silence !== undefined &&
      firstMsOf(record) - silence.lastMs < ALERT_WINDOW_MS &&
      lastMsOf(record) < silence.untilMs;
    if (isCovered) silence.lastMs = Math.max(silence.lastMs, lastMsOf(record));
    else open.push(record);
  }
  return open;
}

interface Silence {
  /** The last occurrence that it covers so far. */
  lastMs: number;
  readonly untilMs: number;
}

/** By {@link repeatKey}, the acknowledged violations that were repeating. */
function findSilences(acknowledged: readonly AcknowledgedViolation[]): Map<string, Silence> {
  const silences = new Map<string, Silence>();
  const known = acknowledged.filter(({ violation }) => findUnseenPart(violation) === undefined);
  for (const [key, own] of Map.groupBy(known, ({ violation }) => repeatKey(violation))) {
    const lastMs = Math.max(...own.map(({ violation }) => lastMsOf(violation)));
    let occurrences = 0;
    let acknowledgedMs = -Infinity;
    for (const { violation, acknowledgedAt } of own) {
      if (lastMs - lastMsOf(violation) >= ALERT_WINDOW_MS) continue;
      occurrences += violation.occurrences;
      acknowledgedMs = Math.max(acknowledgedMs, Date.parse(acknowledgedAt));
    }
    if (occurrences >= MIN_REPEATS)
      silences.set(key, { lastMs, untilMs: acknowledgedMs + ACKNOWLEDGEMENT_COVERS_MS });
  }
  return silences;
}

/** What a record does not show of its execs. The next one may then be any other, so no acknowledgement covers it. */
export type UnseenPart = 'program' | 'arguments' | 'shellText' | 'code' | 'command';

export function findUnseenPart(record: ViolationRecord): UnseenPart | undefined {
  const { executablePath } = record;
  if (executablePath === '') return 'program';
  if (record.argumentsTruncated === true) return 'arguments';
  const command = toShellCommand(record);
  if (command === undefined && dangerOf(executablePath)?.class === 'interpreter') return 'code';
  const applet = isMultiCall(executablePath) ? command?.command[0]?.replace(/^-/, '') : undefined;
  // Without -c, a shell reads its text from a file or from its input.
  if (isShell(applet ?? executablePath))
    return command === undefined || structureOf(command).textIndex === undefined ? 'shellText' : undefined;
  // A wrapper or the loader can start any program, also a shell.
  if (!hasShellName(executablePath, 'restricted')) return undefined;
  return command !== undefined && kindOfCommand(command, executablePath) === 'fixed' ? undefined : 'command';
}

/** What acknowledging some records of a policy now does to its alerts. */
export interface AcknowledgementEffect {
  /** Those of the records whose repeats raise no alert, and the time at which that ends at the latest. */
  readonly silenced: readonly ViolationRecord[];
  readonly untilMs: number;
  /** Other records, which keep the same alerts firing. */
  readonly remaining: readonly ViolationRecord[];
}

export function findAcknowledgementEffect(
  policy: RecordLists,
  records: readonly ViolationRecord[],
  nowMs: number,
): AcknowledgementEffect {
  const acknowledgedAt = new Date(nowMs).toISOString();
  const acknowledgedViolations = [
    ...records.map((violation) => ({ violation, reason: '', acknowledgedAt })),
    ...policy.acknowledgedViolations,
  ];
  const silences = findSilences(acknowledgedViolations);
  const ids = new Set(records.map(({ id }) => id));
  const alerts = new Set(records.map(alertKey));
  const violations = policy.violations.filter((each) => !ids.has(each.id) && alerts.has(alertKey(each)));
  return {
    silenced: records.filter((each) => isRecent(each, nowMs) && silences.has(repeatKey(each))),
    untilMs: nowMs + ACKNOWLEDGEMENT_COVERS_MS,
    remaining: withoutAcknowledgedRepeats({ violations, acknowledgedViolations }).filter((each) =>
      isRecent(each, nowMs),
    ),
  };
}

/**
 * Equal for the records of a policy that share an alert. The caller counts only where a condition depends on it.
 * Otherwise a record has that of its latest occurrence.
 */
export function alertKey(record: ViolationRecord): string {
  return JSON.stringify([
    workloadKey(record),
    record.containerName,
    findGeneratedName(record) ?? record.executablePath,
    fileUseOf(record),
    record.action,
    outcomeOf(record),
    causeOf(record),
    isConditionReason(record.reason) ? record.caller : undefined,
  ]);
}

/** A tenant can name a file like a pattern, so the result is no string. */
function findGeneratedName(record: ViolationRecord): { readonly pattern: string } | undefined {
  const path = mayBeDropped(record) ? listablePath(record) : undefined;
  if (path === undefined) return undefined;
  const pattern = generatedPattern(path, {
    isCreated: record.fileState === 'Created',
    hasSiblings: record.loadedAs === 'Library',
    isOnWritableVolume: isOnWritableVolume(record),
  });
  return pattern === undefined ? undefined : { pattern };
}

/**
 * Equal for the records that one acknowledgement can cover. A dropped program or an application's shell in a new pod is a
 * return. The next pod of a StatefulSet has the same name, so only its container shows that.
 */
function repeatKey(record: ViolationRecord): string {
  const isOfPod = ['droppedProgram', 'applicationShell'].includes(causeOf(record));
  const keepsName = ['StatefulSet', 'Pod'].includes(workloadOf(record).kind);
  const pod = isOfPod ? [record.podName, keepsName && record.containerId] : [];
  return JSON.stringify([
    alertKey(record),
    record.executablePath,
    pod,
    record.arguments,
    record.argumentsTruncated === true,
  ]);
}

/** Equal for the pods of a workload, and for the pods of an image that run once. */
export function workloadKey(record: ViolationFacts): string {
  const { kind, name } = workloadOf(record);
  const image = imageOfRun(record);
  return JSON.stringify(image === undefined ? [kind, name] : [image]);
}

function imageOfRun(record: ViolationFacts): string | undefined {
  return isPerRunKind(workloadOf(record).kind) ? repositoryOfRecord(record) : undefined;
}

function execKey(record: ViolationRecord): string {
  return JSON.stringify([record.podName, record.containerName, record.executablePath, fileUseOf(record)]);
}

function workloadOf(record: ViolationFacts): ViolationAlert['workload'] {
  return workloadOfRecord(record) ?? { kind: 'Pod', name: record.podName };
}

function firstMsOf(record: ViolationRecord): number {
  return Date.parse(record.firstObservedTimestamp);
}

function lastMsOf(record: Pick<ViolationRecord, 'lastObservedTimestamp'>): number {
  return Date.parse(record.lastObservedTimestamp);
}
