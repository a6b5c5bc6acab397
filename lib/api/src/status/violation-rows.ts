import { isDeepStrictEqual } from 'node:util';
import type { ViolationRecord } from '../resources/violation.ts';

/** A violation in the status of one policy. */
export interface PolicyViolation {
  readonly namespace: string;
  readonly policy: string;
  readonly record: ViolationRecord;
}

/** The records of one exec are written at nearly the same time. */
const TOLERANCE_MS = 2_000;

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
    for (const row of group.toSorted((one, other) => isDenied(other) - isDenied(one))) {
      const others = group
        .filter((first) => first.policy !== row.policy && mayBeSameExec(first.record, row.record))
        .map((first) => othersOf.get(first))
        .find((known) => known?.every(({ policy }) => policy !== row.policy));
      if (others === undefined) othersOf.set(row, []);
      else others.push(row);
    }
  }
  return rows.flatMap((row) => {
    const others = othersOf.get(row);
    return others === undefined ? [] : [{ ...row, others }];
  });
}

function isDenied({ record }: PolicyViolation): number {
  return Number(record.action === 'protect');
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
  const areBothRecorded = one.arguments !== undefined && other.arguments !== undefined;
  if (areBothRecorded && !isDeepStrictEqual(one.arguments, other.arguments)) return false;
  return (
    Math.abs(Date.parse(one.lastObservedTimestamp) - Date.parse(other.lastObservedTimestamp)) <= TOLERANCE_MS
  );
}
