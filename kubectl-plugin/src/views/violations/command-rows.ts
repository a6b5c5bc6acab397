// Shortens the table of `violations` for a terminal. A policy stores one violation for each value of a shell command,
// such as `gzip a.log` and `gzip b.log`, and the table shows one row for all of them.
import {
  type CommandStructure,
  structureOf,
  toShellCommand,
} from '@runtime-enforcer/api/policy/suggestions/command-structure';
import { groupsOf } from '../../base/groups.ts';
import { formatArguments } from '../../base/shell-word.ts';
import { workloadOfViolation } from '../../model/workload-rows.ts';
import { recordedIn, type ViolationRow } from './violation-table.ts';

/**
 * Joins the rows of a container whose shell commands differ only in their values. The joined row is the newest of them,
 * with the sum of their counts. A command with a further program, option or operator keeps its own row, so an injected
 * `; id` stays visible.
 * @param rows the violations, newest first
 */
export function joinShellCommands(rows: readonly ViolationRow[]): ViolationRow[] {
  const joined = new Map<ViolationRow, ViolationRow[]>();
  for (const [newest, ...older] of groupsOf(rows, (row) => toCommandKey(row) ?? row)) {
    const all = [newest, ...older];
    const values = new Set(all.map((row) => formatArguments(recordedIn(row)))).size;
    if (values === 1) continue;
    const occurrences = all.reduce((sum, { record }) => sum + record.occurrences, 0);
    joined.set(newest, [{ ...newest, record: { ...newest.record, occurrences }, values }]);
    for (const row of older) joined.set(row, []);
  }
  return rows.flatMap((row) => joined.get(row) ?? row);
}

/** Returns a key that is equal for the rows that may be joined, or undefined if the row has no shell command. */
function toCommandKey(row: ViolationRow): string | undefined {
  const { namespace, record, others = [], deniedBy, reason, acknowledgedBy } = row;
  const command = toShellCommand(recordedIn(row));
  const structure = command && structureOf(command);
  if (structure?.textIndex === undefined) return undefined;
  return JSON.stringify([
    [namespace, workloadOfViolation(record), record.containerName],
    [row, ...others].map(({ policy }) => policy),
    [
      record.action,
      deniedBy,
      record.reason,
      reason,
      acknowledgedBy,
      row.harmless,
      row.declaredHarmless?.user,
    ],
    [record.executablePath, record.fileState, record.caller, record.origin, record.matchedUsers],
    shapesOf(structure),
  ]);
}

/** Returns the shape of a command, followed by those of the commands that it passes to nested shells. */
function shapesOf({ shape, inner }: CommandStructure): string[] {
  return inner === undefined ? [shape] : [shape, ...shapesOf(inner)];
}
