import type { PodPolicy, PodShell, PodState } from '@runtime-enforcer/api/status/workloads/workload-state';
import { formatRelative } from '../base/duration.ts';
import { describeReadiness, type ListedReadiness } from './readiness.ts';
import type { Column } from './table.ts';

/** `learning`: without a policy, and with a proposal. */
export type WorkloadState = PodState | 'learning';

/** The words of the commands and the page, from the least protected state to the most. */
export const STATE_NAMES: Readonly<Record<WorkloadState, string>> = {
  notEnforceable: 'not enforceable',
  unknown: 'not confirmed',
  withoutPolicy: 'without a policy',
  learning: 'learning',
  monitored: 'monitored',
  protected: 'protected',
  exempt: 'exempt',
};

export const STATES = Object.keys(STATE_NAMES) as readonly WorkloadState[];

export interface WorkloadPolicyUse extends Pick<PodPolicy, 'role' | 'mode'> {
  readonly name: string;
}

export interface WorkloadRow {
  readonly namespace: string;
  readonly kind: string;
  readonly name: string;
  readonly state: WorkloadState;
  readonly note: string;
  readonly pods: number;
  /** The existing policies that its pods use. */
  readonly policies: readonly WorkloadPolicyUse[];
  readonly proposal: string | undefined;
  /** A policy that was made for it, and that its pod template does not name. */
  readonly unboundPolicy: string | undefined;
  /** How far its own allow-list has come, whatever other policies apply. Once it is bound, its mode. */
  readonly allowList: 'none' | 'learning' | 'unbound' | WorkloadPolicyUse['mode'];
  /** Whether its application can start a shell. */
  readonly shell: PodShell;
  /** When its opening ends (RFC 3339). Absent if it has none. */
  readonly openUntil?: string;
}

export interface ListedWorkload extends WorkloadRow {
  /**
   * The number of active violations. An exec that violates several policies counts once. Null if a status cannot be
   * read.
   */
  readonly violations: number | null;
  /** The arguments of a command of the plugin; empty if nothing is left to do. */
  readonly nextStep: string;
  /** Absent unless a policy for all pods monitors it. */
  readonly readiness?: ListedReadiness;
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

export function createOpeningColumn(nowMs: number): Column<ListedWorkload> {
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

/** The sentences up to the command that NEXT STEP has. */
export const ADVICE_COLUMN: Column<ListedWorkload> = {
  title: 'ADVICE',
  cell({ readiness }) {
    const advice = readiness?.step?.advice ?? [];
    const last = advice.findIndex(({ commands }) => commands !== undefined);
    const texts = advice.slice(0, last + 1).map(({ text }) => text);
    return texts.join(' ').replace(/:$/, ': see NEXT STEP');
  },
};

/** Programs read these, so `unknown` keeps its released name. */
export const CSV_COLUMNS = WORKLOAD_COLUMNS.map((column): Column<ListedWorkload> => ({
  ...column,
  cell: (row) => (column.title === 'STATE' && row.state === 'unknown' ? row.state : column.cell(row)),
}));
