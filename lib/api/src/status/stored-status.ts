// Reads a policy's status that another release or a person may have written. Violation records that cannot be parsed
// are set aside, so that they can be written back unchanged.
import { MAX_VIOLATION_RECORDS } from '../resources/limits.ts';
import { type PlainObject, workloadPolicyStatusObject } from '../resources/plain-object.ts';
import {
  NO_STATUS,
  workloadPolicyStatus,
  type WorkloadPolicyStatus,
} from '../resources/workload-policy-status.ts';
import { formatFieldError } from '../schema/field-error.ts';
import { isObject, parseWith, preserving } from '../schema/validators.ts';

const RECORD_LISTS = ['violations', 'acknowledgedViolations'] as const;
/** The fields of a status that hold the history of violations, which cannot be computed again once it is lost. */
const HISTORY_FIELDS: ReadonlySet<string> = new Set([
  ...RECORD_LISTS,
  'violationCount',
  'lostEvidence',
  'mergedFrom',
  'mergedFromPacked',
]);

type RecordList = (typeof RECORD_LISTS)[number];

/** A policy's stored status, split into the part that this release can parse and the records that it cannot. */
export interface StoredStatus {
  /** The part of the status that could be parsed. Unknown fields and values are preserved in it. */
  readonly status: WorkloadPolicyStatus;
  /** The violation records that could not be parsed, by the list in which they were found. */
  readonly unreadable: Readonly<Partial<Record<RecordList, readonly unknown[]>>>;
  /**
   * The error from parsing the stored status. It is set if writing `status` back could lose history, such as counts,
   * violation records or `lostEvidence`.
   */
  readonly problem?: string;
}

const parse = (input: unknown) => parseWith(preserving(workloadPolicyStatus), input);

export function readStoredStatus(input: unknown): StoredStatus {
  const whole = parse(input ?? {});
  if (whole.ok) return { status: whole.value, unreadable: {} };
  if (!isObject(input)) return { status: NO_STATUS, unreadable: {}, problem: 'the status is not an object' };
  const readable: [string, unknown][] = [];
  const unreadable: Partial<Record<RecordList, unknown[]>> = {};
  let problem: string | undefined;
  for (const [field, value] of Object.entries(input)) {
    const list = RECORD_LISTS.find((each) => each === field);
    if (list !== undefined && Array.isArray(value)) {
      const { read = [], unread = [] } = splitRecords(list, value);
      readable.push([field, read]);
      unreadable[list] = unread;
      continue;
    }
    const parsed = parse({ [field]: value });
    if (parsed.ok) readable.push([field, value]);
    else if (HISTORY_FIELDS.has(field)) problem ??= parsed.errors.map(formatFieldError)[0];
  }
  const parsed = parse(Object.fromEntries(readable));
  if (!parsed.ok) problem ??= parsed.errors.map(formatFieldError)[0];
  const status = parsed.ok ? parsed.value : NO_STATUS;
  return problem === undefined ? { status, unreadable } : { status, unreadable, problem };
}

/**
 * Splits violation records into those that can be parsed (`read`) and the others (`unread`). If two active records have
 * the same id, the second counts as unread.
 */
function splitRecords(list: RecordList, records: readonly unknown[]) {
  const ids = new Set<number>();
  return Object.groupBy(records, (record) => {
    const parsed = parse({ [list]: [record] });
    if (!parsed.ok) return 'unread';
    const id = parsed.value.violations[0]?.id;
    if (id !== undefined && ids.has(id)) return 'unread';
    if (id !== undefined) ids.add(id);
    return 'read';
  });
}

/**
 * Serializes a status for the API server, and appends the records of the stored status that could not be parsed. If a
 * list would become too long, its last readable records are dropped to make room.
 */
export function toStatusObject(status: WorkloadPolicyStatus, { unreadable }: StoredStatus): PlainObject {
  const [violations = [], acknowledgedViolations] = RECORD_LISTS.map((list) => {
    const kept = unreadable[list] ?? [];
    return [...status[list].slice(0, Math.max(0, MAX_VIOLATION_RECORDS - kept.length)), ...kept];
  });
  const object = { ...workloadPolicyStatusObject(status), violations, acknowledgedViolations };
  if (unreadable.violations === undefined) return object;
  return { ...object, activeViolationCount: violations.length };
}
