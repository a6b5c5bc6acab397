/**
 * Decides which violations stay in a list of limited size. It serves the agent's list of a container's executables, the
 * records of a status, and the metric series for alerts.
 * A tenant can cause any number of violations, and must not push out those of others. The room is therefore shared
 * round-robin on each level: among namespaces, workloads, kinds of violations, programs, and shell commands.
 */
import { structureOf, toShellCommand } from '../../policy/suggestions/command-structure.ts';
import { executableKey, violationVariant } from '../../resources/violation.ts';
import {
  ALERT_CAUSES,
  ALERT_WINDOW_MS,
  causeOf,
  severityOf,
  type ViolationFacts,
  workloadKey,
} from './violation-alerts.ts';

/**
 * In a full list, a workload keeps this many urgent violations for each minor one that another workload keeps. A
 * violation is minor if it is only a warning, is too old for an alert, or repeats the violation of another replica.
 */
const MINOR_WEIGHT = 4;

/** The facts about a list item that decide whether the item is kept when the list is full. */
export interface Candidate {
  readonly violation: ViolationFacts;
  /** The namespace of the violation. It is needed only if the list covers several namespaces. */
  readonly namespace?: string;
  /** The last occurrence, in milliseconds since 1970. */
  readonly lastMs: number;
  /** The time that breaks ties: of two equally important items, the later one is kept. The default is `lastMs`. */
  readonly precedenceMs?: number;
}

export interface BoundedList<T> {
  readonly describe: (item: T) => Candidate;
  /** Reserves room for an item, or returns false if there is none. Called once per item, the most important first. */
  readonly take: (item: T) => boolean;
  readonly nowMs: number;
}

type Level = 'namespace' | 'workload' | 'kind' | 'program' | 'shape' | 'exec';

interface Ranked<T> {
  readonly item: T;
  /**
   * The key of the item's group on each level, from the namespace down to the single exec. Below the level `namespace`,
   * each key includes the workload.
   */
  readonly groups: Readonly<Record<Level, string>>;
  readonly isRecent: boolean;
  readonly isCritical: boolean;
  readonly causeIndex: number;
  readonly precedenceMs: number;
  /** The number of more important items that describe the same exec in other pods of the workload. */
  replica: number;
  /**
   * The item's position within its group on the level that is being sorted, such as 0 for the first item of a workload.
   */
  turn: number;
}

/** Splits items into those that fit into a limited list and those that do not, each with the most important first. */
export function selectKept<T>(items: readonly T[], list: BoundedList<T>): { kept: T[]; displaced: T[] } {
  const ranked = items.map((item) => toRanked(item, list.describe(item), list.nowMs)).sort(byImportance);
  numberTurns(ranked, 'exec');
  for (const each of ranked) each.replica = each.turn;

  // Each of the following sorts interleaves the groups of one level: first one item of each group, then a second one,
  // and so on. Sorting is stable, so items that tie keep the order from the earlier sorts.
  ranked.sort((one, other) => one.replica - other.replica);
  for (const level of ['shape', 'program', 'kind'] as const) {
    numberTurns(ranked, level);
    ranked.sort((one, other) => one.replica - other.replica || one.turn - other.turn);
  }
  numberTurns(ranked, 'workload');
  ranked.sort((one, other) => weightedTurn(one) - weightedTurn(other) || byImportance(one, other));
  numberTurns(ranked, 'namespace');
  ranked.sort((one, other) => one.turn - other.turn);

  const kept: T[] = [];
  const displaced: T[] = [];
  for (const { item } of ranked) {
    if (list.take(item)) kept.push(item);
    else displaced.push(item);
  }
  return { kept, displaced };
}

function toRanked<T>(item: T, candidate: Candidate, nowMs: number): Ranked<T> {
  const { violation, namespace = '', lastMs, precedenceMs = lastMs } = candidate;
  const cause = causeOf(violation);
  const isCritical = severityOf(violation) === 'critical';
  const isRecent = nowMs - lastMs < ALERT_WINDOW_MS;
  const command = violation.reason === 'Caller' ? toShellCommand(violation) : undefined;
  // Violations that name no workload share one group, because their pods may all be replicas of one workload.
  const workload = `${namespace}${violation.workloadName ? workloadKey(violation) : '[]'}`;
  const kind = `${workload}${JSON.stringify([violation.containerName, cause, isCritical, isRecent])}`;
  const executable = executableKey(violation);
  const program = `${kind}${executable}`;
  const shape = command === undefined ? program : `${program}${structureOf(command).shape}`;
  const exec = `${workload}${cause}${executable}${JSON.stringify(violationVariant(violation))}`;
  return {
    item,
    groups: { namespace, workload, kind, program, shape, exec },
    isRecent,
    isCritical,
    causeIndex: ALERT_CAUSES.indexOf(cause),
    precedenceMs,
    replica: 0,
    turn: 0,
  };
}

function numberTurns(ranked: readonly Ranked<unknown>[], level: Level): void {
  const counts = new Map<string, number>();
  for (const each of ranked) {
    const group = each.groups[level];
    each.turn = counts.get(group) ?? 0;
    counts.set(group, each.turn + 1);
  }
}

function weightedTurn({ turn, isRecent, isCritical, replica }: Ranked<unknown>): number {
  const isUrgent = isRecent && isCritical && replica === 0;
  return (turn + 1) * (isUrgent ? 1 : MINOR_WEIGHT);
}

function byImportance(one: Ranked<unknown>, other: Ranked<unknown>): number {
  return (
    Number(other.isCritical) - Number(one.isCritical) ||
    Number(other.isRecent) - Number(one.isRecent) ||
    one.causeIndex - other.causeIndex ||
    other.precedenceMs - one.precedenceMs
  );
}
