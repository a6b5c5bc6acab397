import { dangerOf } from '../../policy/dangerous-executables.ts';
import { mayBeDropped, type RecordedExec } from '../../policy/recorded-exec.ts';
import type { PolicyMode } from '../../resources/container-rules.ts';
import { isChanged } from '../../resources/file-state.ts';
import type { ViolationRecord } from '../../resources/violation.ts';
import { attributeExec, keepsRepeating } from './exec-attribution.ts';

/**
 * The signs that an attacker or a person caused a violation, rather than an incomplete allow-list. The most serious
 * sign comes first.
 */
const ALARM_SIGNS = ['changedFile', 'writableFile', 'shell', 'session'] as const;

export type AlarmSign = (typeof ALARM_SIGNS)[number];

/**
 * Returns the signs that a violation was caused by an attacker or by a user, and not by the workload's normal work.
 * Examples are a changed file and a shell. The most serious sign comes first.
 */
export function findAlarmSigns(
  record: RecordedExec & Partial<Pick<ViolationRecord, 'matchedUsers' | 'occurrences'>>,
): readonly AlarmSign[] {
  const { reason, fileState, executablePath } = record;
  const signs: AlarmSign[] = [];
  if (reason === 'Changed' || isChanged(fileState)) signs.push('changedFile');
  else if (mayBeDropped(record)) signs.push('writableFile');
  if (dangerOf(executablePath)?.class === 'shell') signs.push('shell');
  if (attributeExec(record) !== 'noSession' && !keepsRepeating([record])) signs.push('session');
  return signs;
}

/**
 * A violation with the mode of its container's rules. The record's `action` is not enough, because it is always
 * `monitor` for a program that was found already running.
 */
export interface ViolationInMode {
  readonly record: ViolationRecord;
  readonly mode: PolicyMode;
}

/**
 * Whether a suspicious program ran although its container is in protect mode. That is so if an agent found the
 * program already running, and the container may have written the program's file.
 */
export function hasEscapedProtection({ record, mode }: ViolationInMode): boolean {
  return record.origin === 'snapshot' && mode === 'protect' && mayBeDropped(record);
}

/**
 * Compares violations so that the most serious sorts first. A suspicious program that was found running despite
 * protect mode comes first, because it may still be running. Then denied execs come before reported ones. Ties are
 * decided by the signs of an attack, then by the number of occurrences, and then by the time.
 */
export function compareViolations(one: ViolationInMode, other: ViolationInMode): number {
  const byEscape = Number(hasEscapedProtection(other)) - Number(hasEscapedProtection(one));
  return byEscape || compareRecords(one.record, other.record);
}

function compareRecords(one: ViolationRecord, other: ViolationRecord): number {
  return (
    Number(other.action === 'protect') - Number(one.action === 'protect') ||
    rankOfSigns(one) - rankOfSigns(other) ||
    other.occurrences - one.occurrences ||
    Date.parse(other.lastObservedTimestamp) - Date.parse(one.lastObservedTimestamp)
  );
}

function rankOfSigns(record: ViolationRecord): number {
  const [gravest] = findAlarmSigns(record);
  return gravest === undefined ? ALARM_SIGNS.length : ALARM_SIGNS.indexOf(gravest);
}
