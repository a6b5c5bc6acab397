// Decides which violations stay in the status of a policy, and limits the size of that status.
import { MAX_VIOLATION_RECORD_BYTES, MAX_VIOLATION_RECORDS } from '../../resources/limits.ts';
import { workloadPolicyStatusObject } from '../../resources/plain-object.ts';
import { asViolation, decideRecorded } from '../../policy/recorded-exec.ts';
import { hasValidFacts, type ViolationRecord, isHostFile } from '../../resources/violation.ts';
import type { WorkloadPolicySpec } from '../../resources/workload-policy.ts';
import type { AcknowledgedViolation, WorkloadPolicyStatus } from '../../resources/workload-policy-status.ts';
import { type Candidate, selectKept } from './violation-retention.ts';
import { alertMsOf } from './violation-rows.ts';
import { rulesForRecord } from '../../policy/effective-rules.ts';

/**
 * The size limit of a status in a large cluster, where the status has `mergedFromPacked`. The status should stay below
 * 100 KB, not counting its acknowledged violations, which have a limit of their own. The last 1,000 bytes are left for
 * counts that are filled in after the size is measured.
 */
const MAX_PACKED_STATUS_BYTES = 99_000;
/** The approximate size of a record with the longest path, caller and arguments. */
const LARGE_RECORD_BYTES = 12_000;
export const MAX_LOST_EVIDENCE_BYTES = 48 * 1024;
/**
 * The bytes that are reserved for active violations in a status whose total size is limited. That limit applies in
 * large clusters, where the status has `mergedFromPacked`. The remaining room is shared equally between the violations
 * and `lostEvidence`.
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
 * Whether the policy's rules now allow the exec of a violation. If the violation does not say whether the file has
 * drifted, the file is not assumed to be an unchanged file of the image.
 */
export function isAllowedNow(
  record: ViolationRecord,
  spec: Pick<WorkloadPolicySpec, 'rulesByContainer' | 'defaultRules' | 'unlistedContainers' | 'exceptions'>,
  nowMs: number,
): boolean {
  const { reason = 'Unlisted' } = record;
  const isDecidable = record.fileState !== undefined || isHostFile(record) || RULE_REASONS.has(reason);
  // A newer release may have written a value, such as a file state, that this release does not know. Such a record
  // cannot be checked against the rules, so treat its exec as not allowed.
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
  const describe = ({ violation, acknowledgedAt, declaredHarmless }: AcknowledgedViolation): Candidate => ({
    ...toCandidate(violation),
    precedenceMs: Date.parse(declaredHarmless?.time ?? acknowledgedAt),
  });
  return withinLimits(entries, describe, nowMs, MAX_VIOLATION_RECORD_BYTES).kept;
}

/**
 * Splits violations into those that fit into a status (`kept`) and those that must be dropped (`displaced`). The kept
 * violations stay in their original order.
 */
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
  return { violation, lastMs: alertMsOf(violation) };
}

/**
 * Returns the number of bytes that the active violations of a status may take. In large clusters, where the status has
 * `mergedFromPacked`, the violations get what the other fields leave of {@link MAX_PACKED_STATUS_BYTES}, but at least
 * the room for one large record. Acknowledged violations do not reduce that room.
 */
export function roomForRecords(status: WorkloadPolicyStatus): number {
  if (status.mergedFromPacked === undefined) return MAX_VIOLATION_RECORD_BYTES;
  return Math.max(roomBesideCursors(status) - roomForLostEvidence(status), LARGE_RECORD_BYTES);
}

/**
 * Returns the number of bytes that `status.lostEvidence` may use. Its entries that cover the whole namespace do not
 * count. Limiting the number of entries would not be enough, because tenants can give their workloads long names.
 */
export function roomForLostEvidence(status: WorkloadPolicyStatus): number {
  if (status.mergedFromPacked === undefined) return MAX_LOST_EVIDENCE_BYTES;
  return Math.max(0, roomBesideCursors(status) - RECORDS_FIRST_BYTES) / 2;
}

function roomBesideCursors(status: WorkloadPolicyStatus): number {
  const others = { ...status, violations: [], acknowledgedViolations: [], lostEvidence: [] };
  return MAX_PACKED_STATUS_BYTES - bytesOf(workloadPolicyStatusObject(others));
}

/** Whether the list of active violations is full or nearly full, so that a record may have been dropped from it. */
export function isFull(status: WorkloadPolicyStatus): boolean {
  const { violations } = status;
  return (
    violations.length >= MAX_VIOLATION_RECORDS ||
    bytesOf(violations) > roomForRecords(status) - LARGE_RECORD_BYTES
  );
}

/**
 * Whether the list of acknowledged violations is full or nearly full, so that a record may have been dropped from it.
 */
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
