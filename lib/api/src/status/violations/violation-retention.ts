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
 * How much more room urgent violations get than minor ones when a list of violations is full. For example, a workload
 * with urgent violations keeps four for each one that a workload of the same namespace with minor violations keeps. A
 * violation is minor if it is only a warning, is too old for an alert, or repeats the violation of another replica.
 */
const MINOR_WEIGHT = 4;

/** The facts about a violation that decide whether it stays in a list that is full. */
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
   * The keys of the groups to which the violation belongs, such as its namespace, its workload and its program. All
   * groups except the namespace are specific to one workload.
   */
  readonly groups: Readonly<Record<Level, string>>;
  readonly isRecent: boolean;
  readonly isCritical: boolean;
  readonly causeIndex: number;
  readonly precedenceMs: number;
  /**
   * The rank of this violation among the violations of the same exec in the workload's pods. The most important of them
   * has 0.
   */
  replica: number;
  /**
   * The violation's position within the group that is currently being sorted. For example, while the violations are
   * grouped by workload, the first violation of each workload has 0.
   */
  turn: number;
}

/**
 * Chooses which violations stay in a list of limited size (`kept`), and which are dropped (`displaced`). Both results
 * have the most important violation first.
 */
export function selectKept<T>(items: readonly T[], list: BoundedList<T>): { kept: T[]; displaced: T[] } {
  const ranked = items.map((item) => toRanked(item, list.describe(item), list.nowMs)).sort(byImportance);
  numberTurns(ranked, 'exec');
  for (const each of ranked) each.replica = each.turn;

  // Interleave the violations, so that many similar ones cannot fill the list. For example, the sort by `program` puts
  // one violation of each program first, then a second one of each program, and so on. Sorting is stable, so violations
  // that tie keep their order from the earlier sorts.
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
  // Treat all violations without a workload name as if they came from one workload, because their pods may all be
  // replicas of the same workload.
  const workload = `${namespace}${violation.workloadName ? workloadKey(violation) : '[]'}`;
  // A program that the container wrote, and that was found running, may still run. Such programs get their own share of
  // the room, because later denials in the same container would otherwise remove the record that `doctor` warns of.
  const mayStillRun = cause === 'droppedProgram' && violation.origin === 'snapshot';
  const kind = workload + JSON.stringify([violation.containerName, cause, isCritical, isRecent, mayStillRun]);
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
