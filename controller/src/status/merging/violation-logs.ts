// Merges the agents' violation logs into the violations of a policy. The policy's status also stores how far each log has
// been read, so that an entry which is read twice is counted only once.
import type { MergePosition } from '@runtime-enforcer/api/resources/merge-position';
import {
  mergeViolation,
  violationKey,
  type ViolationRecord,
} from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicyStatus } from '@runtime-enforcer/api/resources/workload-policy-status';
import {
  advanceCursors,
  readCursors,
  type RecentNodes,
  type StoredCursors,
} from '@runtime-enforcer/api/status/violations/violation-cursors';
import { lastMsOf } from '@runtime-enforcer/api/status/violations/violation-rows';

/**
 * The highest value of a violation count. It is well below the largest safe integer, because the ids of new violations
 * are counted upwards from `violationCount`, and must stay safe integers too.
 */
const MAX_COUNT = 2 ** 52;

/** An occurrence that is older than this when it is stored would lose a noticeable part of its alert's hour. */
const LATE_MS = 5 * 60_000;

/**
 * An entry of an agent's violation log. `violation.occurrences` is a running total, so the number of new occurrences is
 * that total minus `previousCount`.
 */
export interface ViolationLogEntry {
  readonly sequence: number;
  readonly violation: Omit<ViolationRecord, 'id'>;
  readonly previousCount: number;
}

/**
 * The entries of one agent's violation log for one policy, in the order of their sequence numbers. `incarnation`
 * changes whenever the log restarts its numbering.
 */
export interface ViolationLogBatch {
  readonly nodeName: string;
  readonly incarnation: string;
  readonly entries: readonly ViolationLogEntry[];
}

type Counted = Pick<WorkloadPolicyStatus, 'violations' | 'violationCount'> & StoredCursors;

/**
 * Merges entries of the agents' violation logs into a policy's violations. It applies no size limit. Entries that
 * `before` has already counted are skipped, but two batches of one call must not overlap. In the result, `added` has
 * all new records. `resumed` has the new records for violations that were in the status before and had been removed.
 * @param nodeNames the nodes that have an agent
 */
export function mergeViolationLogs(
  before: Counted,
  batches: Iterable<ViolationLogBatch>,
  nodeNames?: Iterable<string>,
  recentNodes?: RecentNodes,
): Counted & Readonly<Record<'added' | 'resumed', readonly ViolationRecord[]>> {
  const known = new Set(before.violations.map(({ id }) => id));
  const records = new Map<string, ViolationRecord>();
  /**
   * The stored violations that look like duplicates, because an earlier record in the list has the same `violationKey`.
   * They are kept, because a newer release may tell them apart by a field that this release does not know. New
   * occurrences are counted only in the earlier record.
   */
  const twins: ViolationRecord[] = [];
  for (const record of before.violations) {
    if (records.has(violationKey(record))) twins.push(record);
    else records.set(violationKey(record), record);
  }
  const resumedIds = new Set<number>();
  const cursors = readCursors(before);
  const moved: MergePosition[] = [];
  // A new violation normally takes its id from `violationCount`. Start above the highest stored id too, so that no id
  // is reused if someone has lowered that count.
  let nextId = Math.max(0, ...[...known].map((id) => id + 1));
  let count = before.violationCount;
  for (const { nodeName, incarnation, entries } of batches) {
    let sequence = cursors.sequenceOf({ nodeName, incarnation });
    const start = sequence;
    for (const entry of entries) {
      if (entry.sequence <= sequence) continue;
      sequence = entry.sequence;
      const added = entry.violation.occurrences - entry.previousCount;
      const key = violationKey(entry.violation);
      const record = records.get(key);
      if (record !== undefined) {
        const merged = mergeViolation(record, { ...entry.violation, occurrences: added });
        records.set(key, { ...merged, occurrences: Math.min(merged.occurrences, MAX_COUNT) });
      } else if (added > 0) {
        const id = Math.max(nextId, count);
        nextId = id + 1;
        if (entry.previousCount > 0) resumedIds.add(id);
        records.set(key, { id, ...firstRecord(entry, added) });
      }
      count = Math.min(count + added, MAX_COUNT);
    }
    if (sequence > start) moved.push({ nodeName, incarnation, sequence });
  }
  const violations = [...records.values(), ...twins];
  return {
    violations,
    violationCount: count,
    ...advanceCursors(before, moved, nodeNames, recentNodes),
    added: violations.filter(({ id }) => !known.has(id)),
    resumed: violations.filter(({ id }) => resumedIds.has(id)),
  };
}

/**
 * Sets `receivedTimestamp` in the records whose latest occurrence is new in the status, but happened long ago. An
 * occurrence that an agent sends again does not count, because the stored record already has its time.
 */
export function markLateRecords(
  records: readonly ViolationRecord[],
  stored: readonly ViolationRecord[],
  now: string,
): ViolationRecord[] {
  const storedMs = new Map(stored.map((record) => [record.id, lastMsOf(record)]));
  return records.map((record) => {
    const lastMs = lastMsOf(record);
    const isLate = lastMs > (storedMs.get(record.id) ?? -Infinity) && Date.parse(now) - lastMs > LATE_MS;
    return isLate ? { ...record, receivedTimestamp: now } : record;
  });
}

/**
 * Creates the status record for a violation that an agent reports and that the status does not list. If `previousCount`
 * is above 0, the status once had a record with the earlier occurrences, which has been removed. The new record does
 * not count those again, so its `firstObservedTimestamp` is the time of the latest occurrence.
 */
function firstRecord({ violation, previousCount }: ViolationLogEntry, occurrences: number) {
  if (previousCount === 0) return { ...violation, occurrences };
  return { ...violation, occurrences, firstObservedTimestamp: violation.lastObservedTimestamp };
}
