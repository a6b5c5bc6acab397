// Reads a status that another release or a person may have written. Records that cannot be read are kept, and written
// back.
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
/** These fields cannot be computed again. Every other field is derived from the nodes and pods, or ends within an hour. */
const HISTORY_FIELDS: ReadonlySet<string> = new Set([
  ...RECORD_LISTS,
  'violationCount',
  'lostEvidence',
  'mergedFrom',
  'mergedFromPacked',
]);

type RecordList = (typeof RECORD_LISTS)[number];

/** The status of a policy as any version, or a person, may have written it. */
export interface StoredStatus {
  /** What can be read. It carries unknown fields and values along. */
  readonly status: WorkloadPolicyStatus;
  /** The records that cannot be read. */
  readonly unreadable: Readonly<Partial<Record<RecordList, readonly unknown[]>>>;
  /** Set if a write would lose counts or records. */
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

/** Of two active records with one id, the second counts as unreadable. */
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

/** Serializes a status with the unreadable records of its predecessor. In a full list they displace the oldest others. */
export function toStatusObject(status: WorkloadPolicyStatus, { unreadable }: StoredStatus): PlainObject {
  const [violations = [], acknowledgedViolations] = RECORD_LISTS.map((list) => {
    const kept = unreadable[list] ?? [];
    return [...status[list].slice(0, Math.max(0, MAX_VIOLATION_RECORDS - kept.length)), ...kept];
  });
  const object = { ...workloadPolicyStatusObject(status), violations, acknowledgedViolations };
  if (unreadable.violations === undefined) return object;
  return { ...object, activeViolationCount: violations.length };
}
