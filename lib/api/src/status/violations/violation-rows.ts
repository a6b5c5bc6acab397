import { isDeepStrictEqual } from 'node:util';
import { MANAGED_POLICY_NAME, TRIAL_POLICY_NAME } from '../../policy/cluster-policy.ts';
import { isConditionReason, type ViolationRecord } from '../../resources/violation.ts';

/** A violation in the status of one policy. */
export interface PolicyViolation {
  readonly namespace: string;
  readonly policy: string;
  readonly record: ViolationRecord;
}

/** The records of one exec are written at nearly the same time. */
const TOLERANCE_MS = 2_000;
/** Statuses are written one by one, so the record of one policy can lag behind that of another. */
export const STATUS_LAG_MS = 120_000;

/**
 * Shows an exec once although each policy that objects has a record of it. The record that was denied stands for the
 * others, which are in `others`. Keeps the order.
 */
export function mergeAcrossPolicies<T extends PolicyViolation>(
  rows: readonly T[],
): (T & { readonly others: readonly T[] })[] {
  const othersOf = new Map<T, T[]>();
  const groups = Map.groupBy(rows, ({ namespace, record }) =>
    JSON.stringify([
      namespace,
      record.podName,
      record.containerName,
      record.executablePath,
      record.loadedAs ?? 'Program',
    ]),
  );
  for (const group of groups.values()) {
    for (const row of group.toSorted((one, other) => rankOf(one) - rankOf(other))) {
      const others = group
        .filter((first) => first.policy !== row.policy && mayBeSameExec(first.record, row.record))
        .map((first) => othersOf.get(first))
        .find((known) => known?.every(({ policy }) => policy !== row.policy));
      const enforced = group.find((first) => othersOf.has(first) && isTrialOf(first, row));
      const joined = others ?? (enforced && othersOf.get(enforced));
      if (joined === undefined) othersOf.set(row, []);
      else joined.push(row);
    }
  }
  return rows.flatMap((row) => {
    const others = othersOf.get(row);
    return others === undefined ? [] : [{ ...row, others }];
  });
}

/** The row with the lowest rank stands for the others. */
function rankOf({ policy, record }: PolicyViolation): number {
  if (record.action === 'protect') return 0;
  return policy === TRIAL_POLICY_NAME ? 2 : 1;
}

/**
 * Whether a trial has recorded execs of a row of its cluster policy. The two statuses are written at different times,
 * and a trial can begin later and record arguments, so neither counts nor times need to agree.
 */
function isTrialOf({ policy, record }: PolicyViolation, trial: PolicyViolation): boolean {
  if (policy !== MANAGED_POLICY_NAME || trial.policy !== TRIAL_POLICY_NAME) return false;
  const other = trial.record;
  if (record.reason !== other.reason) return false;
  // Under a condition, one call of a program can be denied while another one runs.
  const isSameCall = record.caller === other.caller && isDeepStrictEqual(record.arguments, other.arguments);
  if (isConditionReason(record.reason) && !isSameCall) return false;
  const [firstMs, lastMs] = [
    Date.parse(other.firstObservedTimestamp),
    Date.parse(other.lastObservedTimestamp),
  ];
  return (
    firstMs <= Date.parse(record.lastObservedTimestamp) + STATUS_LAG_MS &&
    lastMs >= Date.parse(record.firstObservedTimestamp) - TOLERANCE_MS
  );
}

/** The record with the arguments that any of the policies has recorded for its latest exec. */
export function withRecordedArguments(
  record: ViolationRecord,
  others: readonly ViolationRecord[],
): ViolationRecord {
  if (record.arguments !== undefined) return record;
  const source = others.find(
    (each) => each.arguments !== undefined && each.podName === record.podName && mayBeSameExec(record, each),
  );
  if (source?.arguments === undefined) return record;
  return { ...record, arguments: source.arguments, argumentsTruncated: source.argumentsTruncated === true };
}

/** Records whose latest occurrences differ describe different execs, one of which the other policy let pass. */
function mayBeSameExec(one: ViolationRecord, other: ViolationRecord): boolean {
  // A process that was found running is no exec that another policy has denied.
  if ((one.origin === 'snapshot') !== (other.origin === 'snapshot')) return false;
  const areBothRecorded = one.arguments !== undefined && other.arguments !== undefined;
  if (areBothRecorded && !isDeepStrictEqual(one.arguments, other.arguments)) return false;
  return (
    Math.abs(Date.parse(one.lastObservedTimestamp) - Date.parse(other.lastObservedTimestamp)) <= TOLERANCE_MS
  );
}
