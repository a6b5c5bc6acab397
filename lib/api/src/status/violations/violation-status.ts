// Merges the agents' violation logs into the status of a policy, and limits the size of that status. The status also
// stores how far each log has been read, so that an entry which is read twice is counted only once.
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

/**
 * The highest value of a violation count. The ids of new violations are taken from `violationCount`, so this limit is
 * well below the largest safe integer.
 */
const MAX_COUNT = 2 ** 52;

/**
 * The size limit of a status with `mergedFromPacked`, which large clusters need. The goal is 100 KB, and the margin is
 * for counts that are filled in after the size is measured.
 */
const MAX_PACKED_STATUS_BYTES = 99_000;
/** The size of a record with the longest path, caller and arguments. */
const LARGE_RECORD_BYTES = 12_000;
export const MAX_LOST_EVIDENCE_BYTES = 48 * 1024;
/**
 * In a size-limited status (one with `mergedFromPacked`), this many bytes are reserved for the active violations. The
 * remaining room is shared equally between the violations and `lostEvidence`.
 */
const RECORDS_FIRST_BYTES = 36_000;

const RULE_REASONS: ReadonlySet<string> = new Set([
  'Unlisted',
  'UnlistedContainer',
  'Denied',
  'Caller',
  'Command',
]);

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
 * Merges entries of the agents' violation logs into a policy's violations, without limiting their number. Each entry is
 * counted once, even if batches overlap. In the result, `added` has the new records, and `resumed` has those new
 * records whose violation was reported before.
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
   * Stored records that have the same key as an earlier one in the list. A newer release may distinguish them by a
   * field that is unknown here, so they are kept. Repeats are added to the first record, which is the newest.
   */
  const twins: ViolationRecord[] = [];
  for (const record of before.violations) {
    if (records.has(violationKey(record))) twins.push(record);
    else records.set(violationKey(record), record);
  }
  const resumedIds = new Set<number>();
  const cursors = readCursors(before);
  const moved: MergePosition[] = [];
  // Ids are normally taken from `violationCount`. If someone has lowered that count, an id must still not be reused.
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
 * Returns the new record for a log entry. If `previousCount` is above 0, the earlier occurrences were counted in a
 * record that has since been removed. The new record must not cover them, so it starts at the latest occurrence.
 */
function firstRecord({ violation, previousCount }: ViolationLogEntry, occurrences: number) {
  if (previousCount === 0) return { ...violation, occurrences };
  return { ...violation, occurrences, firstObservedTimestamp: violation.lastObservedTimestamp };
}

/**
 * Whether the policy's rules now allow the exec of a violation. A file whose state was not recorded is not assumed to
 * be an unchanged file of the image.
 */
export function isAllowedNow(
  record: ViolationRecord,
  spec: Pick<WorkloadPolicySpec, 'rulesByContainer' | 'defaultRules' | 'unlistedContainers' | 'exceptions'>,
  nowMs: number,
): boolean {
  const { reason = 'Unlisted' } = record;
  const isDecidable = record.fileState !== undefined || isHostFile(record) || RULE_REASONS.has(reason);
  // A record with a value from a newer release cannot be checked against the rules, so it counts as not allowed.
  return (
    isDecidable &&
    hasValidFacts({ ...record }) &&
    decideRecorded(rulesForRecord({ ...spec, mode: 'protect' }, record, nowMs), asViolation(record))
      .outcome !== 'violation'
  );
}

/** Splits violations into those that fit into a status, the newest first, and those that must be dropped. */
export function boundedRecords(
  records: readonly ViolationRecord[],
  nowMs: number,
  maxBytes = MAX_VIOLATION_RECORD_BYTES,
): { readonly kept: readonly ViolationRecord[]; readonly displaced: readonly ViolationRecord[] } {
  return withinLimits(latestFirst(records), toCandidate, nowMs, maxBytes);
}

/** Returns the acknowledged violations that fit into a status, in their original order. */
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

/** Splits entries into those that fit the limits on number and size, in their original order, and the others. */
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

/**
 * Returns the number of bytes that the active violations of a status may take. A status with `mergedFromPacked` has a
 * limit on its total size, so its other fields reduce this room.
 */
export function roomForRecords(status: WorkloadPolicyStatus): number {
  if (status.mergedFromPacked === undefined) return MAX_VIOLATION_RECORD_BYTES;
  return Math.max(roomBesideCursors(status) - roomForLostEvidence(status), LARGE_RECORD_BYTES);
}

/**
 * Returns the number of bytes that the entries of `lostEvidence` may take, apart from those for the whole namespace. A
 * limit in bytes is needed because tenants choose the length of their workloads' names.
 */
export function roomForLostEvidence(status: WorkloadPolicyStatus): number {
  if (status.mergedFromPacked === undefined) return MAX_LOST_EVIDENCE_BYTES;
  return Math.max(0, roomBesideCursors(status) - RECORDS_FIRST_BYTES) / 2;
}

function roomBesideCursors(status: WorkloadPolicyStatus): number {
  const others = { ...status, violations: [], acknowledgedViolations: [], lostEvidence: [] };
  return MAX_PACKED_STATUS_BYTES - bytesOf(workloadPolicyStatusObject(others));
}

/** Whether the list of active violations is so close to its limits that a further record may not have fitted. */
export function isFull(status: WorkloadPolicyStatus): boolean {
  const { violations } = status;
  return (
    violations.length >= MAX_VIOLATION_RECORDS ||
    bytesOf(violations) > roomForRecords(status) - LARGE_RECORD_BYTES
  );
}

/** Whether the list of acknowledged violations is so close to its limits that a further record may not have fitted. */
export function hasFullAcknowledgements({ acknowledgedViolations }: WorkloadPolicyStatus): boolean {
  return (
    acknowledgedViolations.length >= MAX_VIOLATION_RECORDS ||
    bytesOf(acknowledgedViolations) > MAX_VIOLATION_RECORD_BYTES - LARGE_RECORD_BYTES
  );
}

/** Returns as many entries from the start of a list as fit into `maxBytes` of JSON. */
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
