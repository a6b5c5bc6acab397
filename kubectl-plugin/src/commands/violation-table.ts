import { describeFileViolation } from '@runtime-enforcer/api/resources/file-state';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { formatAge } from '../base/duration.ts';
import type { Column } from '../output/table.ts';

export interface ViolationRow {
  readonly namespace: string;
  readonly policy: string;
  readonly record: ViolationRecord;
  /** The reason given in the acknowledgement. */
  readonly reason?: string;
}

/** The executable comes last because it can be long. */
export function violationColumns(
  now: Date,
  shown: { readonly places: boolean; readonly namespaces?: boolean; readonly reasons?: boolean },
): readonly Column<ViolationRow>[] {
  const age = (time: string) => formatAge(now.getTime() - Date.parse(time));
  return [
    ...(shown.namespaces === true
      ? [{ title: 'NAMESPACE', cell: (row: ViolationRow) => row.namespace }]
      : []),
    ...(shown.places ? [{ title: 'POLICY', cell: (row: ViolationRow) => row.policy }] : []),
    { title: 'ID', cell: ({ record }) => String(record.id) },
    { title: 'LAST SEEN', cell: ({ record }) => age(record.lastObservedTimestamp) },
    { title: 'FIRST SEEN', wide: true, cell: ({ record }) => age(record.firstObservedTimestamp) },
    { title: 'COUNT', cell: ({ record }) => String(record.occurrences) },
    { title: 'ACTION', cell: ({ record }) => record.action },
    { title: 'POD', cell: ({ record }) => record.podName },
    { title: 'CONTAINER', cell: ({ record }) => record.containerName },
    { title: 'WHY', wide: true, cell: ({ record }) => record.reason ?? '' },
    { title: 'ORIGIN', wide: true, cell: ({ record }) => record.origin ?? '' },
    { title: 'PARENT', wide: true, cell: ({ record }) => record.parentName ?? '' },
    { title: 'NODE', wide: true, cell: ({ record }) => record.nodeName },
    ...(shown.reasons === true ? [{ title: 'REASON', cell: ({ reason = '' }: ViolationRow) => reason }] : []),
    { title: 'EXECUTABLE', cell: ({ record }) => record.executablePath },
  ];
}

/** The cause and remedy of each violation by a file that is not from the image. */
export function fileViolationNotes(records: readonly ViolationRecord[]): readonly string[] {
  const notes = records.flatMap((record) => {
    const text = describeFileViolation(record);
    return text === undefined ? [] : [`${record.containerName}: ${record.executablePath}: ${text}`];
  });
  return [...new Set(notes)].map(escapeUnprintable);
}
