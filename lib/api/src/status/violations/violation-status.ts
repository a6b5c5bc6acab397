// Merges the violation logs of the agents into the status of a policy. The status stores a cursor for each log with the
// counts, so an entry that is read twice counts once.
import { MAX_VIOLATION_RECORD_BYTES, MAX_VIOLATION_RECORDS } from '../../resources/limits.ts';
import type { MergePosition } from '../../resources/merge-position.ts';
import { workloadPolicyStatusObject } from '../../resources/plain-object.ts';
import { asViolation, decideRecorded } from '../../policy/recorded-exec.ts';
import {
  hasValidFacts,
  mergeViolation,
  violationKey,
  type ViolationRecord,
  isHostFile,
} from '../../resources/violation.ts';
import type { WorkloadPolicySpec } from '../../resources/workload-policy.ts';
import type { AcknowledgedViolation, WorkloadPolicyStatus } from '../../resources/workload-policy-status.ts';
import { advanceCursors, readCursors, type RecentNodes, type StoredCursors } from './violation-cursors.ts';
import { type Candidate, selectKept } from './violation-retention.ts';
import { rulesForRecord } from '../../policy/effective-rules.ts';

/** Counts saturate here, which leaves safe integers for further ids. */
const MAX_COUNT = 2 ** 52;

/** Leaves a margin below 100 KB for the numbers that are set afterwards. */
const MAX_PACKED_STATUS_BYTES = 99_000;
/** The size of a record with the longest path, caller and arguments. */
const LARGE_RECORD_BYTES = 12_000;
export const MAX_LOST_EVIDENCE_BYTES = 48 * 1024;
/** Beside packed cursors, the records get this much room. They share the rest equally with `lostEvidence`. */
const RECORDS_FIRST_BYTES = 36_000;

const RULE_REASONS: ReadonlySet<string> = new Set([
  'Unlisted',
  'UnlistedContainer',
  'Denied',
  'Caller',
  'Command',
]);

/** A cumulative entry of a violation log: its occurrences minus `previousCount` are new. */
export interface ViolationLogEntry {
  readonly sequence: number;
  readonly violation: Omit<ViolationRecord, 'id'>;
  readonly previousCount: number;
}

/** Entries of one sequence that concern one policy, in order. */
export interface ViolationLogBatch {
  readonly nodeName: string;
  readonly incarnation: string;
  readonly entries: readonly ViolationLogEntry[];
}

type Counted = Pick<WorkloadPolicyStatus, 'violations' | 'violationCount'> & StoredCursors;

/**
 * Merges log entries, counting each once even if batches overlap. `added` are the new records, and `resumed` those of
 * them whose violation had a record before. Applies no limits to them.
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
  /** A newer version may separate records by a field that this one does not know. Repeats go to the newest. */
  const twins: ViolationRecord[] = [];
  for (const record of before.violations) {
    if (records.has(violationKey(record))) twins.push(record);
    else records.set(violationKey(record), record);
  }
  const resumedIds = new Set<number>();
  const cursors = readCursors(before);
  const moved: MergePosition[] = [];
  // A manually lowered count must not cause an id to be reused.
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

/** If the previous record was removed, only the latest time is known to belong to the new occurrences. */
function firstRecord({ violation, previousCount }: ViolationLogEntry, occurrences: number) {
  if (previousCount === 0) return { ...violation, occurrences };
  return { ...violation, occurrences, firstObservedTimestamp: violation.lastObservedTimestamp };
}

/** Whether the policy now allows the exec. A file of unknown state does not count as the image's. */
export function isAllowedNow(
  record: ViolationRecord,
  spec: Pick<WorkloadPolicySpec, 'rulesByContainer' | 'defaultRules' | 'unlistedContainers' | 'exceptions'>,
  nowMs: number,
): boolean {
  const { reason = 'Unlisted' } = record;
  const isDecidable = record.fileState !== undefined || isHostFile(record) || RULE_REASONS.has(reason);
  // A value of a newer version cannot be decided.
  return (
    isDecidable &&
    hasValidFacts({ ...record }) &&
    decideRecorded(rulesForRecord({ ...spec, mode: 'protect' }, record, nowMs), asViolation(record))
      .outcome !== 'violation'
  );
}

/** Limits the records of a status. `kept` has the newest first. */
export function boundedRecords(
  records: readonly ViolationRecord[],
  nowMs: number,
  maxBytes = MAX_VIOLATION_RECORD_BYTES,
): { readonly kept: readonly ViolationRecord[]; readonly displaced: readonly ViolationRecord[] } {
  return withinLimits(latestFirst(records), toCandidate, nowMs, maxBytes);
}

/** Limits the acknowledged records of a status, and keeps their order. */
export function boundedAcknowledgements(
  entries: readonly AcknowledgedViolation[],
  nowMs: number,
): readonly AcknowledgedViolation[] {
  const describe = ({ violation, acknowledgedAt }: AcknowledgedViolation): Candidate => ({
    ...toCandidate(violation),
    precedenceMs: Date.parse(acknowledgedAt),
  });
  return withinLimits(entries, describe, nowMs, MAX_VIOLATION_RECORD_BYTES).kept;
}

/** `kept` has the order of `entries`. */
function withinLimits<T>(
  entries: readonly T[],
  describe: (entry: T) => Candidate,
  nowMs: number,
  maxBytes: number,
): Readonly<Record<'kept' | 'displaced', readonly T[]>> {
  if (entries.length <= MAX_VIOLATION_RECORDS && bytesOf(entries) <= maxBytes)
    return { kept: entries, displaced: [] };
  let count = 0;
  let bytes = 0;
  const take = (entry: T): boolean => {
    if (count === MAX_VIOLATION_RECORDS) return false;
    const size = bytesOf(entry);
    if (bytes + size > maxBytes) return false;
    count++;
    bytes += size;
    return true;
  };
  const { kept, displaced } = selectKept(entries, { describe, take, nowMs });
  return { kept: entries.filter((entry) => kept.includes(entry)), displaced };
}

function toCandidate(violation: ViolationRecord): Candidate {
  return { violation, lastMs: Date.parse(violation.lastObservedTimestamp) };
}

/** The bytes that the active records of a status may take. With packed cursors, they share a limit with its other fields. */
export function roomForRecords(status: WorkloadPolicyStatus): number {
  if (status.mergedFromPacked === undefined) return MAX_VIOLATION_RECORD_BYTES;
  return Math.max(roomBesideCursors(status) - roomForLostEvidence(status), LARGE_RECORD_BYTES);
}

/** The bytes for the entries of `lostEvidence` that name a workload. Tenants choose the length of the names. */
export function roomForLostEvidence(status: WorkloadPolicyStatus): number {
  if (status.mergedFromPacked === undefined) return MAX_LOST_EVIDENCE_BYTES;
  return Math.max(0, roomBesideCursors(status) - RECORDS_FIRST_BYTES) / 2;
}

function roomBesideCursors(status: WorkloadPolicyStatus): number {
  const others = { ...status, violations: [], acknowledgedViolations: [], lostEvidence: [] };
  return MAX_PACKED_STATUS_BYTES - bytesOf(workloadPolicyStatusObject(others));
}

/** Whether the status may have had no room for further records. */
export function isFull(status: WorkloadPolicyStatus): boolean {
  const { violations } = status;
  return (
    violations.length >= MAX_VIOLATION_RECORDS ||
    bytesOf(violations) > roomForRecords(status) - LARGE_RECORD_BYTES
  );
}

/** Whether the status may have had no room for further acknowledged records. */
export function hasFullAcknowledgements({ acknowledgedViolations }: WorkloadPolicyStatus): boolean {
  return (
    acknowledgedViolations.length >= MAX_VIOLATION_RECORDS ||
    bytesOf(acknowledgedViolations) > MAX_VIOLATION_RECORD_BYTES - LARGE_RECORD_BYTES
  );
}

/** The longest prefix of a list that fits in a status. */
export function withinBytes<T>(entries: readonly T[], maxBytes = MAX_VIOLATION_RECORD_BYTES): readonly T[] {
  let bytes = 0;
  const end = entries.findIndex((entry) => (bytes += bytesOf(entry)) > maxBytes);
  return end < 0 ? entries : entries.slice(0, end);
}

function bytesOf(value: unknown): number {
  return Buffer.byteLength(JSON.stringify(value)) + 1;
}

function latestFirst(records: readonly ViolationRecord[]): ViolationRecord[] {
  return records
    .map((record) => ({ record, lastMs: Date.parse(record.lastObservedTimestamp) }))
    .sort((one, other) => other.lastMs - one.lastMs || other.record.id - one.record.id)
    .map(({ record }) => record);
}
