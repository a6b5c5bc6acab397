import { dangerOf } from '../learning/dangerous-executables.ts';
import { isChanged } from '../resources/file-state.ts';
import type { ViolationRecord } from '../resources/violation.ts';

/** What suggests an intruder or a person, and not a gap in the allow-list. */
export type AlarmSign = 'changedFile' | 'shell' | 'session';

export function findAlarmSigns(record: ViolationRecord): readonly AlarmSign[] {
  const { reason, fileState, executablePath, origin, matchedUsers = [] } = record;
  const signs: AlarmSign[] = [];
  if (reason === 'Changed' || isChanged(fileState)) signs.push('changedFile');
  if (dangerOf(executablePath)?.class === 'shell') signs.push('shell');
  if (origin === 'exec' || matchedUsers.length > 0) signs.push('session');
  return signs;
}

/**
 * Sorts the worst violation first: denied before reported, then those with an alarm sign, then the most frequent, and
 * then the most recent.
 */
export function compareViolations(one: ViolationRecord, other: ViolationRecord): number {
  return (
    Number(other.action === 'protect') - Number(one.action === 'protect') ||
    Number(findAlarmSigns(other).length > 0) - Number(findAlarmSigns(one).length > 0) ||
    other.occurrences - one.occurrences ||
    Date.parse(other.lastObservedTimestamp) - Date.parse(one.lastObservedTimestamp)
  );
}
