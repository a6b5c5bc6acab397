// Maintains `status.displacedViolations`, which counts the alerts that cannot fire because the status had no room for
// their violations. The field is present only while it counts something.
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type {
  DisplacedViolations,
  WorkloadPolicyStatus,
} from '@runtime-enforcer/api/resources/workload-policy-status';
import { later } from '@runtime-enforcer/api/schema/timestamp';
import {
  alertKey,
  isRecent,
  severityOf,
  recentlyDisplaced,
} from '@runtime-enforcer/api/status/violations/violation-alerts';

/** How one update of a status changes its list of active violations. */
interface RecordChanges {
  readonly previous: readonly ViolationRecord[];
  /** The violations that return to the status in this update, after an earlier update had removed them. */
  readonly resumed: readonly ViolationRecord[];
  readonly displaced: readonly ViolationRecord[];
}

/**
 * Updates `status.displacedViolations`. When a status is full, it drops violations, and their alerts can no longer
 * fire. This field counts those alerts. If a dropped violation returns to the status, the count goes down again, so the
 * count does not grow while two violations keep replacing each other. The field is removed when no active violation is
 * left.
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
    times.push(...own.flatMap(({ receivedTimestamp }) => receivedTimestamp ?? []));
    displacedViolations.push({ severity, count, lastObservedTimestamp: times.reduce(later) });
  }
  return displacedViolations.length === 0 ? others : { ...others, displacedViolations };
}

/**
 * Finds the alerts that the violations in `records` raise, and that the violations in `others` do not raise. For each
 * such alert, returns the first of its violations in `records`.
 */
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
