import { dangerOf } from '../../policy/dangerous-executables.ts';
import { mayBeDropped, type RecordedExec } from '../../policy/recorded-exec.ts';
import { isChanged } from '../../resources/file-state.ts';
import type { ViolationRecord } from '../../resources/violation.ts';
import { judgeSession, keepsRepeating } from './session-verdict.ts';

/** The signs that suggest an intruder or a person, and not a gap in the allow-list. The gravest comes first. */
const ALARM_SIGNS = ['changedFile', 'writableFile', 'shell', 'session'] as const;

export type AlarmSign = (typeof ALARM_SIGNS)[number];

/** The gravest sign comes first. */
export function findAlarmSigns(
  record: RecordedExec & Partial<Pick<ViolationRecord, 'matchedUsers' | 'occurrences'>>,
): readonly AlarmSign[] {
  const { reason, fileState, executablePath } = record;
  const signs: AlarmSign[] = [];
  if (reason === 'Changed' || isChanged(fileState)) signs.push('changedFile');
  else if (mayBeDropped(record)) signs.push('writableFile');
  if (dangerOf(executablePath)?.class === 'shell') signs.push('shell');
  if (judgeSession(record) !== 'noSession' && !keepsRepeating([record])) signs.push('session');
  return signs;
}

/**
 * Sorts the worst violation first: denied before reported, then by the gravest alarm sign, then the most frequent,
 * and then the most recent.
 */
export function compareViolations(one: ViolationRecord, other: ViolationRecord): number {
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
