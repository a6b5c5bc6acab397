/**
 * Decides which violations raise an alert, and with which severity. The result depends only on a namespace's policies
 * with their statuses, and on the time, so a new leader finds the same alerts as the previous one.
 */
import { generatedPattern } from '../../paths/generated-name.ts';
import { dangerOf } from '../../policy/dangerous-executables.ts';
import { rulesForRecord, type WrittenRules } from '../../policy/effective-rules.ts';
import { isOnWritableVolume, listablePath, mayBeDropped } from '../../policy/recorded-exec.ts';
import { kindOfCommand } from '../../policy/shell-command.ts';
import { structureOf, toShellCommand } from '../../policy/suggestions/command-structure.ts';
import type { PolicyMode } from '../../resources/container-rules.ts';
import { FIRST_PROGRAM, RUNTIME } from '../../resources/exec-origin.ts';
import { isPerRunKind, repositoryOfRecord, workloadOrPodOf } from '../../resources/pod-workload.ts';
import { fileUseOf, isConditionReason, type ViolationRecord } from '../../resources/violation.ts';
import type {
  AcknowledgedViolation,
  DisplacedViolations,
  WorkloadPolicyStatus,
} from '../../resources/workload-policy-status.ts';
import { hasShellName, isMultiCall, isShell } from '../../shell/known-programs.ts';
import { attributeExec, keepsRepeating } from './exec-attribution.ts';
import { findAlarmSigns } from './violation-rank.ts';
import { alertMsOf, firstMsOf, lastMsOf, STATUS_LAG_MS } from './violation-rows.ts';

/** How long an alert keeps firing after the last occurrence of its violation. The chart's rules use the same time. */
export const ALERT_WINDOW_MS = 3_600_000;
/** The longest time for which an acknowledgement keeps the repeats of a violation from raising an alert. */
const ACKNOWLEDGEMENT_COVERS_MS = 7 * 24 * 3_600_000;
/**
 * An acknowledgement also silences later repeats of a violation only if the violation had occurred at least this many
 * times. Otherwise the next occurrence raises an alert again.
 */
const MIN_REPEATS = 3;
/**
 * When several policies record the same exec, the times of their records are assumed to differ by at most this much.
 */
const SAME_EXEC_MS = 2_000;

/** The violation reasons which mean only that the rules do not list the program, its caller or its command. */
const UNLISTED_REASONS: ReadonlySet<string> = new Set(['Unlisted', 'UnlistedContainer', 'Caller', 'Command']);

/**
 * The causes by which alerts classify a violation, the most serious first.
 * - `droppedProgram`: the file is not from the image, and the container may have written it.
 * - `applicationShell`: the application started a shell.
 * - `other`: none of the other causes applies.
 * - `session`: an unlisted program of the image was started from outside, probably with `kubectl exec` or
 *   `kubectl debug`.
 */
export const ALERT_CAUSES = ['droppedProgram', 'applicationShell', 'other', 'session'] as const;

export type AlertCause = (typeof ALERT_CAUSES)[number];
export type AlertSeverity = 'critical' | 'warning';
export type ExecOutcome = 'denied' | 'ran';

/** The fields that describe a violation itself, without the id, the count and the times of its record. */
export type ViolationFacts = Omit<
  ViolationRecord,
  'id' | 'occurrences' | 'firstObservedTimestamp' | 'lastObservedTimestamp'
>;

/** The violations in the status of one policy. */
export interface PolicyViolations {
  readonly name: string;
  readonly isTrial: boolean;
  /** The policy's rules, or undefined if they cannot be parsed. */
  readonly spec?: WrittenRules | undefined;
  readonly violations: readonly ViolationRecord[];
  readonly acknowledgedViolations: readonly AcknowledgedViolation[];
}

type RecordLists = Pick<PolicyViolations, 'violations' | 'acknowledgedViolations'>;

/**
 * An alert about one program in one container of a workload. It covers all pods of the workload, and all generated
 * names of the file. Jobs and other one-off pods are grouped by their image instead of their workload, if the image is
 * known.
 */
export interface ViolationAlert {
  /** Identifies the alert within its namespace. */
  readonly key: string;
  readonly policyName: string;
  /**
   * The workload that caused the violation in `record`. If `image` is set, the same alert can also cover other Jobs and
   * one-off pods that use that image.
   */
  readonly workload: { readonly kind: string; readonly name: string };
  /** The image without its tag. It is set only for Jobs and other one-off pods. */
  readonly image: string | undefined;
  readonly outcome: ExecOutcome;
  readonly mode: PolicyMode;
  readonly cause: AlertCause;
  readonly severity: AlertSeverity;
  /** The earliest of the recent violations that raise this alert. */
  readonly record: ViolationRecord;
  /** The time of the first occurrence of `record`, in milliseconds since 1970. */
  readonly firstMs: number;
  readonly lastMs: number;
  /** The alert ends an hour after this time. It is later than `lastMs` if a violation was stored late. */
  readonly alertMs: number;
}

/**
 * Returns the cause under which a violation raises an alert, such as `applicationShell` (see {@link ALERT_CAUSES}). The
 * cause stays the same when the violation repeats, so that an acknowledgement can silence the repeats.
 */
export function causeOf(record: Omit<ViolationFacts, 'podName' | 'nodeName' | 'action'>): AlertCause {
  const { reason = 'Unlisted', fileState, origin, caller } = record;
  if (mayBeDropped(record)) return 'droppedProgram';
  if (attributeExec(record) !== 'noSession')
    return UNLISTED_REASONS.has(reason) && fileState !== 'Volume' ? 'session' : 'other';
  const isFromPodSpec = origin === 'snapshot' || caller === FIRST_PROGRAM || caller === RUNTIME;
  return findAlarmSigns(record).includes('shell') && !isFromPodSpec ? 'applicationShell' : 'other';
}

/**
 * Returns whether the exec of a violation was denied or ran. A program that an agent found already running (origin
 * `snapshot`) ran, whatever the mode of the policy.
 */
export function outcomeOf({ action, origin }: Pick<ViolationRecord, 'action' | 'origin'>): ExecOutcome {
  return action === 'protect' && origin !== 'snapshot' ? 'denied' : 'ran';
}

/**
 * Returns whether a violation occurred under monitor mode or protect mode. The record's `action` normally says that.
 * But `action` is always `monitor` for a program that the agent found already running (origin `snapshot`). For such a
 * program, the mode is looked up in the policy.
 */
export function modeOf(
  record: ViolationRecord,
  { spec, isTrial }: Pick<PolicyViolations, 'spec' | 'isTrial'>,
): PolicyMode {
  if (record.origin !== 'snapshot' || isTrial) return record.action;
  return spec === undefined ? 'protect' : rulesForRecord(spec, record, lastMsOf(record)).mode;
}

/**
 * Returns the severity that an alert would have if this were its only violation. The real alert can differ, because
 * this function takes the mode from the record's `action`, and does not know whether the policy is a trial. So a
 * program of the image that was found running under protect mode is only a warning here. A program that the container
 * may have written is critical in either mode.
 */
export function severityOf(record: ViolationFacts): AlertSeverity {
  return toSeverity(causeOfAlert(record, [record]), record.action);
}

/**
 * Returns the cause of an alert. An exec that looks like `kubectl exec` but keeps repeating gets the cause `other`,
 * because it is probably a probe or a hook, whose denial breaks the workload.
 */
function causeOfAlert(first: ViolationFacts, all: readonly ViolationFacts[]): AlertCause {
  const cause = causeOf(first);
  return cause === 'session' && keepsRepeating(all) ? 'other' : cause;
}

function toSeverity(cause: AlertCause, mode: PolicyMode): AlertSeverity {
  return cause === 'session' || (cause === 'other' && mode === 'monitor') ? 'warning' : 'critical';
}

/** Whether a violation last occurred, or was stored, recently enough to raise an alert. */
export function isRecent(record: Parameters<typeof alertMsOf>[0], nowMs: number): boolean {
  return nowMs - alertMsOf(record) < ALERT_WINDOW_MS;
}

/** When one policy first and last denied an exec, and last let it run. Milliseconds since 1970. */
interface Sightings {
  firstDeniedMs: number;
  deniedMs: number;
  ranMs: number;
}

/** Finds the alerts of one namespace. Call `add` for every policy of the namespace before calling `alertsOf`. */
export class NamespaceAlerts {
  readonly #nowMs: number;
  /** When each policy denied each exec or let it run, by `execKey` and then by policy name. Trials are left out. */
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
        workload: workloadOrPodOf(record),
        image: imageOfRun(record),
        outcome: outcomeOf(record),
        mode,
        cause,
        // A trial exists to report what its rules would break, so its violations are never critical.
        severity: policy.isTrial ? 'warning' : toSeverity(cause, mode),
        record,
        firstMs: firstMsOf(record),
        lastMs: Math.max(...open.map(lastMsOf)),
        alertMs: Math.max(...open.map(alertMsOf)),
      });
    }
    return alerts;
  }

  /**
   * Whether a violation in monitor mode needs no alert, because another policy has denied the same exec. If the
   * violation belongs to a trial, it also needs no alert when another policy has merely reported that exec.
   */
  #isReportedElsewhere(record: ViolationRecord, policy: PolicyViolations): boolean {
    if (outcomeOf(record) === 'denied' || record.origin === 'snapshot') return false;
    const others = [...(this.#sightings.get(execKey(record))?.values() ?? [])];
    const [firstMs, lastMs] = [firstMsOf(record), lastMsOf(record)];
    const isAsLate = (otherMs: number): boolean =>
      otherMs >= lastMs - SAME_EXEC_MS || otherMs >= this.#nowMs - STATUS_LAG_MS;
    if (policy.isTrial) return others.some(({ deniedMs, ranMs }) => isAsLate(Math.max(deniedMs, ranMs)));

    // This exec was only reported. It needs no alert if another policy was already denying the program at that time. If
    // the other policy's denials began later, this exec did run, and its process may still be running.
    const ranAtMs = this.#nowMs - firstMs < ALERT_WINDOW_MS ? firstMs : lastMs;
    return others.some(({ firstDeniedMs, deniedMs, ranMs }) => {
      // If a policy's records show that it let the program run at the time of this exec, that policy did not deny the
      // exec, even if it has denied the program at other times. This also rules out the policy of `record` itself.
      const hasLetItRun = ranMs >= lastMs - SAME_EXEC_MS;
      return !hasLetItRun && firstDeniedMs <= ranAtMs + SAME_EXEC_MS && isAsLate(deniedMs);
    });
  }
}

/**
 * Returns the active violations that can raise an alert, the earliest first. It leaves out the repeats of an
 * acknowledged violation that was already repeating when it was acknowledged. Such repeats raise an alert again after a
 * pause of {@link ALERT_WINDOW_MS}, or when the acknowledgement expires.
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
  /** The last time that the acknowledged violation occurred, including repeats that raised no alert. */
  lastMs: number;
  readonly untilMs: number;
}

/**
 * Finds the acknowledged violations that raise no alert when they occur again, and returns until when that holds. The
 * keys of the map come from {@link repeatKey}.
 */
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

/**
 * The part of an exec that a violation's record does not show, such as the command of a shell. When such a violation
 * repeats, something else may have run. The repeat therefore raises an alert even if the violation was acknowledged.
 */
export type UnseenPart = 'program' | 'arguments' | 'shellText' | 'code' | 'command';

export function findUnseenPart(record: ViolationRecord): UnseenPart | undefined {
  const { executablePath } = record;
  if (executablePath === '') return 'program';
  if (record.argumentsTruncated === true) return 'arguments';
  const command = toShellCommand(record);
  if (command === undefined && dangerOf(executablePath)?.class === 'interpreter') return 'code';
  const applet = isMultiCall(executablePath) ? command?.command[0]?.replace(/^-/, '') : undefined;
  // A shell without `-c` reads its commands from a file or from its input, so the record does not show them.
  if (isShell(applet ?? executablePath))
    return command === undefined || structureOf(command).textIndex === undefined ? 'shellText' : undefined;
  // A wrapper such as `env`, or the dynamic loader, can start any program. Its record is therefore complete only if the
  // arguments show which program was started.
  if (!hasShellName(executablePath, 'restricted')) return undefined;
  return command !== undefined && kindOfCommand(command, executablePath) === 'fixed' ? undefined : 'command';
}

/** The effect that acknowledging some violations now would have on the alerts of their policy. */
export interface AcknowledgementEffect {
  /** The acknowledged violations that will raise no alert if they occur again. This ends at `untilMs` at the latest. */
  readonly silenced: readonly ViolationRecord[];
  readonly untilMs: number;
  /** The other active violations that raise the same alerts. The alerts keep firing because of these violations. */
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
 * Returns a key that is equal for the violations of a policy that share one alert. The exec's caller is part of the key
 * only if a rule on callers or arguments was violated. For other violations, one record can count several callers and
 * names only the latest, so the key would keep changing.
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

/**
 * Returns a pattern for the file's path, if the container wrote the file under a generated name, as with a temporary
 * file. All files that match the pattern then share one alert. The pattern is wrapped in an object, so that a tenant
 * cannot join that alert by naming a file like the pattern.
 */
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
 * Returns a key that is equal for a violation and for the repeats that its acknowledgement silences. If the container
 * wrote the program or the application started a shell, the same violation in a new pod must raise a new alert. The key
 * then includes the pod's name. For a StatefulSet or a bare pod it includes the container ID too, because a new pod can
 * have the same name.
 */
function repeatKey(record: ViolationRecord): string {
  const isOfPod = ['droppedProgram', 'applicationShell'].includes(causeOf(record));
  const keepsName = ['StatefulSet', 'Pod'].includes(workloadOrPodOf(record).kind);
  const pod = isOfPod ? [record.podName, keepsName && record.containerId] : [];
  return JSON.stringify([
    alertKey(record),
    record.executablePath,
    pod,
    record.arguments,
    record.argumentsTruncated === true,
  ]);
}

/** Returns a key for the workload of a violation. Jobs and other one-off pods share a key if they share an image. */
export function workloadKey(record: ViolationFacts): string {
  const { kind, name } = workloadOrPodOf(record);
  const image = imageOfRun(record);
  return JSON.stringify(image === undefined ? [kind, name] : [image]);
}

function imageOfRun(record: ViolationFacts): string | undefined {
  return isPerRunKind(workloadOrPodOf(record).kind) ? repositoryOfRecord(record) : undefined;
}

function execKey(record: ViolationRecord): string {
  return JSON.stringify([record.podName, record.containerName, record.executablePath, fileUseOf(record)]);
}

/** Returns the entries of `status.displacedViolations` that are recent enough to raise an alert. */
export function recentlyDisplaced(status: WorkloadPolicyStatus, nowMs: number): DisplacedViolations[] {
  return (status.displacedViolations ?? []).filter((each) => isRecent(each, nowMs));
}
