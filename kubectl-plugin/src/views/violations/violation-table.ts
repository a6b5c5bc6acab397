import type { RecordedExec } from '@runtime-enforcer/api/policy/recorded-exec';
import { nameFileFacts } from '@runtime-enforcer/api/resources/file-state';
import { isConditionReason, type ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { AcknowledgedViolation } from '@runtime-enforcer/api/resources/workload-policy-status';
import {
  type PolicyViolation,
  withRecordedArguments,
} from '@runtime-enforcer/api/status/violations/violation-rows';
import { formatAge } from '../../base/duration.ts';
import { formatArguments } from '../../base/shell-word.ts';
import { type Column, formatTable } from '../../output/table.ts';

export interface ViolationRow extends PolicyViolation {
  /** The violations that other policies have recorded for the same exec. */
  readonly others?: readonly PolicyViolation[];
  /** The reason given in the acknowledgement. */
  readonly reason?: string;
  readonly acknowledgedBy?: string | undefined;
  readonly harmless?: boolean | undefined;
  readonly declaredHarmless?: AcknowledgedViolation['declaredHarmless'];
  /** The name of another policy that denied the exec, if the listed policy only reported it. */
  readonly deniedBy?: string;
  /** If the row stands for several violations of one shell command, the number of that command's different values. */
  readonly values?: number;
}

/** Returns the violation of a row, with the arguments that any of the row's policies has recorded. */
export function recordedIn({ record, others = [] }: ViolationRow): ViolationRecord {
  return withRecordedArguments(
    record,
    others.map((each) => each.record),
  );
}

/**
 * Returns the columns of a table of violations. Add a new column at the end, even after the long executable and
 * arguments, because scripts count the columns. A column of user names appears only if one of the `rows` has a name.
 */
export function violationColumns(
  now: Date,
  rows: readonly ViolationRow[],
  shown: { readonly places: boolean; readonly namespaces?: boolean; readonly reasons?: boolean },
): readonly Column<ViolationRow>[] {
  const age = (time: string) => formatAge(now.getTime() - Date.parse(time));
  const only = (isShown: boolean | undefined, column: Column<ViolationRow>) => (isShown ? [column] : []);
  const joined = (textOf: (each: PolicyViolation) => string | number) => (row: ViolationRow) =>
    [row, ...(row.others ?? [])].map(textOf).join();
  const hasAcknowledgers = rows.some(({ acknowledgedBy }) => acknowledgedBy !== undefined);
  const hasUsers = rows.some(({ record }) => record.matchedUsers !== undefined);
  const hasCallers = rows.some(({ record }) => record.caller !== undefined);
  // Only `-o wide` shows the callers, unless a rule on callers or arguments caused one of the violations.
  const isCallerRelevant = rows.some(({ record }) => isConditionReason(record.reason));
  const hasArguments = rows.some((row) => recordedIn(row).arguments !== undefined);
  return [
    ...only(shown.namespaces, { title: 'NAMESPACE', cell: ({ namespace }) => namespace }),
    ...only(shown.places, { title: 'POLICY', cell: joined(({ policy }) => policy) }),
    { title: 'ID', cell: joined(({ record }) => record.id) },
    { title: 'LAST SEEN', cell: ({ record }) => age(record.lastObservedTimestamp) },
    { title: 'FIRST SEEN', wide: true, cell: ({ record }) => age(record.firstObservedTimestamp) },
    { title: 'COUNT', cell: ({ record }) => String(record.occurrences) },
    { title: 'ACTION', cell: ({ record, deniedBy }) => (deniedBy === undefined ? record.action : 'protect') },
    { title: 'POD', overflow: 'verbatim', cell: ({ record }) => record.podName },
    { title: 'CONTAINER', cell: ({ record }) => record.containerName },
    {
      title: 'WHY',
      wide: true,
      cell: ({ record }) => [record.reason ?? [], nameFileFacts(record)].flat().join(),
    },
    { title: 'ORIGIN', wide: true, cell: ({ record }) => record.origin ?? '' },
    { title: 'PARENT', wide: true, cell: ({ record }) => record.parentName ?? '' },
    { title: 'NODE', wide: true, cell: ({ record }) => record.nodeName },
    ...only(shown.reasons, { title: 'REASON', overflow: 'shorten', cell: ({ reason = '' }) => reason }),
    ...only(hasAcknowledgers, {
      title: 'ACKNOWLEDGED BY',
      overflow: 'verbatim',
      cell: (row) => row.acknowledgedBy ?? '-',
    }),
    ...only(
      rows.some(({ harmless }) => harmless),
      { title: 'HARMLESS', cell: ({ harmless }) => (harmless ? 'yes' : 'no') },
    ),
    ...only(
      rows.some(({ declaredHarmless }) => declaredHarmless?.user !== undefined),
      { title: 'DECLARED BY', overflow: 'verbatim', cell: (row) => row.declaredHarmless?.user ?? '-' },
    ),
    ...only(hasUsers, {
      title: 'LIKELY USER',
      overflow: 'verbatim',
      cell: ({ record }) => record.matchedUsers?.join() ?? '-',
    }),
    ...only(hasCallers, {
      title: 'CALLER',
      wide: !isCallerRelevant,
      overflow: 'verbatim',
      cell: ({ record }) => record.caller ?? '-',
    }),
    { title: 'EXECUTABLE', overflow: 'verbatim', cell: ({ record }) => describeExecutable(record) },
    ...only(hasArguments, { title: 'ARGUMENTS', overflow: 'verbatim', cell: describeArguments }),
  ];
}

/** Formats the unacknowledged violations of one policy as a table. Returns undefined if there are none. */
export function formatViolations(
  { metadata, status }: WorkloadPolicy,
  now: Date,
  width?: number,
): string | undefined {
  const { namespace, name: policy } = metadata;
  const rows = (status?.violations ?? []).map((record) => ({ namespace, policy, record }));
  return rows.length === 0
    ? undefined
    : formatTable(rows, violationColumns(now, rows, { places: false }), { width });
}

function describeArguments(row: ViolationRow): string {
  const text = formatArguments(recordedIn(row)) || '-';
  return row.values === undefined ? text : `${text} (newest of ${row.values} values)`;
}

/** Returns the path of an executable. If it was not started as a program, a suffix such as "(library)" says how. */
export function describeExecutable({ executablePath, loadedAs = 'Program' }: RecordedExec): string {
  return loadedAs === 'Program' ? executablePath : `${executablePath} (${loadedAs.toLowerCase()})`;
}
