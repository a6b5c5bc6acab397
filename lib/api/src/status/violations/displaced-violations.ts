// `status.displacedViolations`: the alerts that are missing, because the status had no room for their records. The
// controller of 0.2.0 discards a status with a new field, so a status has this one only while it counts something.
import type { ViolationRecord } from '../../resources/violation.ts';
import type { DisplacedViolations, WorkloadPolicyStatus } from '../../resources/workload-policy-status.ts';
import { later } from '../../schema/timestamp.ts';
import { alertKey, isRecent, severityOf } from './violation-alerts.ts';

/** What one write does to the records of a status. */
interface RecordChanges {
  readonly previous: readonly ViolationRecord[];
  /** New records of violations that had a record at an earlier time. */
  readonly resumed: readonly ViolationRecord[];
  readonly displaced: readonly ViolationRecord[];
}

/** The counts whose violations could still raise an alert. */
export function recentlyDisplaced(status: WorkloadPolicyStatus, nowMs: number): DisplacedViolations[] {
  return (status.displacedViolations ?? []).filter((each) => isRecent(each, nowMs));
}

/**
 * Counts the alerts that lose their last record. One that gets a record again is subtracted, so that violations which
 * keep displacing each other count once. The counts end when every record is allowed or acknowledged.
 */
export function withDisplaced(
  status: WorkloadPolicyStatus,
  { previous, resumed, displaced }: RecordChanges,
  nowMs: number,
): WorkloadPolicyStatus {
  const { displacedViolations: _previous, ...others } = status;
  const counted = recentlyDisplaced(status, nowMs);
  if (status.violations.length === 0 || counted.length + displaced.length === 0) return others;

  const acknowledged = status.acknowledgedViolations.map(({ violation }) => violation);
  const returned = alertsOnlyIn(resumed, [...previous, ...acknowledged]);
  const isAlerting = (record: ViolationRecord): boolean => isRecent(record, nowMs);
  const lost = alertsOnlyIn(displaced.filter(isAlerting), status.violations.filter(isAlerting));
  const displacedViolations: DisplacedViolations[] = [];
  for (const severity of ['critical', 'warning'] as const) {
    const hasSeverity = (record: ViolationRecord): boolean => severityOf(record) === severity;
    const earlier = counted.filter((each) => each.severity === severity);
    const own = lost.filter(hasSeverity);
    const count = Math.max(0, (earlier[0]?.count ?? 0) - returned.filter(hasSeverity).length) + own.length;
    if (count === 0) continue;
    const times = [...earlier, ...own].map(({ lastObservedTimestamp }) => lastObservedTimestamp);
    displacedViolations.push({ severity, count, lastObservedTimestamp: times.reduce(later) });
  }
  return displacedViolations.length === 0 ? others : { ...others, displacedViolations };
}

/** The first of `records` for each alert that has none among `others`. */
function alertsOnlyIn(
  records: readonly ViolationRecord[],
  others: readonly ViolationRecord[],
): ViolationRecord[] {
  const seen = new Set(others.map(alertKey));
  const firsts: ViolationRecord[] = [];
  for (const record of records) {
    const key = alertKey(record);
    if (!seen.has(key)) firsts.push(record);
    seen.add(key);
  }
  return firsts;
}
