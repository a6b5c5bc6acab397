/**
 * Decides which violations a bounded list keeps: the executables of a container on its node, the records of a status,
 * and the series of the alerts. Tenants can cause any number of violations, so each group takes turns with the others:
 * namespaces, the workloads of a namespace, the kinds of violations in a workload, their programs, and a shell's texts.
 */
import { structureOf, toShellCommand } from '../../policy/shell-offer/text-structure.ts';
import { executableKey, violationVariant } from '../../resources/violation.ts';
import {
  ALERT_CAUSES,
  ALERT_WINDOW_MS,
  causeOf,
  severityOf,
  type ViolationFacts,
  workloadKey,
} from './violation-alerts.ts';

/** A warning, a violation that is too old for an alert, and one of a further replica count as this many turns. */
const MINOR_WEIGHT = 4;

/** What the decision needs to know of an item. */
export interface Candidate {
  readonly violation: ViolationFacts;
  /** For a list that spans namespaces. */
  readonly namespace?: string;
  /** The last occurrence, in milliseconds since 1970. */
  readonly lastMs: number;
  /** Of two items that are otherwise equal, the one with the later time stays. The default is `lastMs`. */
  readonly precedenceMs?: number;
}

export interface BoundedList<T> {
  readonly describe: (item: T) => Candidate;
  /** Gives an item its place, if there is room. It is called once for each item, the most important first. */
  readonly take: (item: T) => boolean;
  readonly nowMs: number;
}

type Level = 'namespace' | 'workload' | 'kind' | 'program' | 'shape' | 'exec';

interface Ranked<T> {
  readonly item: T;
  /** Its group on each level. Groups of different workloads have different names. */
  readonly groups: Readonly<Record<Level, string>>;
  readonly isRecent: boolean;
  readonly isCritical: boolean;
  readonly causeIndex: number;
  readonly precedenceMs: number;
  /** How many other pods come before it with the same exec. */
  replica: number;
  /** Its place in its group on the current level, from 0. */
  turn: number;
}

/** Splits items into those that a list keeps and the others, each with the most important first. */
export function selectKept<T>(items: readonly T[], list: BoundedList<T>): { kept: T[]; displaced: T[] } {
  const ranked = items.map((item) => toRanked(item, list.describe(item), list.nowMs)).sort(byImportance);
  numberTurns(ranked, 'exec');
  for (const each of ranked) each.replica = each.turn;

  // Sorting is stable, so each level keeps the order of the levels below within a turn.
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
  // The pods of records without a workload may all be replicas of one.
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
