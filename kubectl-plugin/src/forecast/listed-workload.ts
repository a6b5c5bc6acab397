import type { PodShell } from '@runtime-enforcer/api/status/workloads/workload-state';
import { formatRelative } from '../base/duration.ts';
import { describeReadiness, type ListedReadiness } from './readiness-report.ts';
import type { Column } from '../output/table.ts';
import { formatNotes, type WorkloadNote } from '../model/workload-notes.ts';
import { STATE_NAMES, type WorkloadRow } from '../model/workload-row.ts';

export interface ListedWorkload extends WorkloadRow {
  /**
   * The number of active violations, or null if a policy's status cannot be read. An exec that violates several
   * policies counts once.
   */
  readonly violations: number | null;
  /**
   * The command for the workload's next step, or "" if there is no command to suggest. For a command of the plugin, the
   * leading `kubectl runtime-enforcer` is left out. A command that could break a workload is only a preview.
   */
  readonly nextStep: string;
  /**
   * Whether the workload is ready for protect mode. It is set only while a cluster policy or a namespace-wide policy
   * has the workload in monitor mode.
   */
  readonly readiness?: ListedReadiness;
}

/** A listed workload with the facts that tables and the browser page need, but that JSON and YAML leave out. */
export interface AdvisedWorkload extends ListedWorkload {
  /** The sentences that lead up to `nextStep`. It is empty unless `readiness.step` is set. */
  readonly advice: string;
  /** The parts of `note`. */
  readonly notes: readonly WorkloadNote[];
  /** Whether `readiness.reason` is about a container that started unchecked, which `notes` reports too. */
  readonly isReasonNoted?: boolean;
}

/**
 * Returns the text with which the browser page explains a workload's state: why it is or is not ready for protect mode,
 * followed by its notes. The end of a temporary monitor mode is left out, because a badge already shows it.
 */
export function explainState(
  workload: Pick<AdvisedWorkload, 'notes' | 'openUntil' | 'readiness' | 'isReasonNoted'>,
  length: 'short' | 'full' = 'full',
): string {
  const { notes, openUntil, readiness, isReasonNoted = false } = workload;
  const reason = length === 'short' && isReasonNoted ? '' : (readiness?.reason ?? '');
  const shown = notes
    .filter(({ kind }) => kind !== 'monitorEnd' || openUntil === undefined)
    .map(({ text, shortText = text }) => ({ text: length === 'short' ? shortText : text }));
  return formatNotes([{ text: reason }, ...shown]);
}

export function describeShell(shell: PodShell): string {
  return shell === 'unknown' ? STATE_NAMES.unknown : shell;
}

export const WORKLOAD_COLUMNS: readonly Column<ListedWorkload>[] = [
  { title: 'NAMESPACE', cell: ({ namespace }) => namespace },
  { title: 'KIND', cell: ({ kind }) => kind },
  { title: 'NAME', cell: ({ name }) => name },
  { title: 'PODS', cell: ({ pods }) => String(pods) },
  { title: 'STATE', cell: ({ state }) => STATE_NAMES[state] },
  {
    title: 'POLICIES',
    overflow: 'verbatim',
    cell: ({ policies }) => policies.map(({ name }) => name).join(','),
  },
  { title: 'VIOLATIONS', cell: ({ violations }) => String(violations ?? 'unknown') },
  { title: 'NEXT STEP', overflow: 'verbatim', cell: ({ nextStep }) => nextStep },
  { title: 'NOTE', wide: true, cell: ({ note }) => note },
  { title: 'OWN ALLOW-LIST', overflow: 'verbatim', cell: ({ allowList }) => allowList },
  { title: 'SHELL', overflow: 'verbatim', cell: ({ shell }) => describeShell(shell) },
];

export function createMonitorEndColumn(nowMs: number): Column<ListedWorkload> {
  return {
    title: 'OPENING',
    overflow: 'verbatim',
    cell: ({ openUntil }) => (openUntil === undefined ? '' : `ends ${formatRelative(openUntil, nowMs)}`),
  };
}

export const READINESS_COLUMNS: readonly Column<ListedWorkload>[] = [
  {
    title: 'READINESS',
    overflow: 'verbatim',
    cell: ({ readiness }) => (readiness ? describeReadiness(readiness) : ''),
  },
  { title: 'REASON', wide: true, cell: ({ readiness }) => readiness?.reason ?? '' },
];

export const ADVICE_COLUMN: Column<AdvisedWorkload> = { title: 'ADVICE', cell: ({ advice }) => advice };

/**
 * The columns of `workloads -o csv`. Programs read this output, so the state `unknown` keeps that released name instead
 * of becoming "not confirmed".
 */
export const CSV_COLUMNS = WORKLOAD_COLUMNS.map((column): Column<ListedWorkload> => ({
  ...column,
  cell: (row) => (column.title === 'STATE' && row.state === 'unknown' ? row.state : column.cell(row)),
}));
