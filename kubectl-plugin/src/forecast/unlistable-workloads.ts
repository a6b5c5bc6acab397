// Adds a note to the output of `workloads` for each workload whose shell commands vary too much for a rule. Finding
// these workloads means deriving a rule for each recorded shell command, which is slow.
import { recordsOf } from '../evidence/links.ts';
import { scopeFor } from '../evidence/narrow-scope.ts';
import { suggestCommands } from '@runtime-enforcer/api/policy/suggestions/command-suggestion';
import { toShellCommand } from '@runtime-enforcer/api/policy/suggestions/command-structure';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { groupsOf } from '../base/groups.ts';
import { formatNotes, type WorkloadNote } from '../model/workload-notes.ts';
import type { AdvisedWorkload } from './listed-workload.ts';
import type { Namespace } from '../model/namespace.ts';
import { toWorkloadKey } from '../model/workload.ts';
import { findUnlistable, rulesFor } from '../advice/present-advice.ts';

export const UNLISTABLE_NOTE =
  'its shell commands vary too much for a rule to allow them, so protect mode denies them';

/**
 * Adds {@link UNLISTABLE_NOTE} to the workloads whose shell commands vary too much for a rule.
 * @param showsNote whether the caller prints a workload's note. The slow check is skipped for the other workloads.
 */
export function withUnlistableNotes(
  rows: readonly AdvisedWorkload[],
  namespace: Namespace,
  showsNote: (row: AdvisedWorkload) => boolean = () => true,
): AdvisedWorkload[] {
  const asked = new Set(rows.filter(showsNote).map(toWorkloadKey));
  const found = new Set(
    namespace.policies
      .filter(isReadable)
      .flatMap((policy) => findUnlistableWorkloads(namespace, policy, asked)),
  );
  return rows.map((row) => {
    if (!found.has(toWorkloadKey(row))) return row;
    const notes: WorkloadNote[] = [...row.notes, { kind: 'unlistable', text: UNLISTABLE_NOTE }];
    return { ...row, note: formatNotes(notes), notes };
  });
}

function findUnlistableWorkloads(
  namespace: Namespace,
  policy: WorkloadPolicy,
  asked: ReadonlySet<string>,
): string[] {
  const workloadOf = (record: ViolationRecord): string => namespace.workloadOfRecord(record).key;
  const doubtful: ViolationRecord[] = [];
  const callerKey = (record: ViolationRecord): string =>
    JSON.stringify([scopeFor(policy, record), record.containerName, record.caller]);
  for (const records of groupsOf(recordsOf(policy), callerKey)) {
    const wanted = records.filter((record) => asked.has(workloadOf(record)));
    if (wanted.length === 0) continue;
    // The full check, `findUnlistable`, is slow because it compiles every suggested rule. So first ask
    // `suggestCommands`, which is cheaper. Only if it finds a shell command for which it suggests no rule do these
    // violations get the full check.
    const seen = records
      .flatMap((record) => toShellCommand(record) ?? [])
      .map((each) => ({ ...each, count: 1 }));
    const offers = suggestCommands(seen, rulesFor(policy, records[0]).executables);
    if (offers.some(({ kind }) => kind !== 'listed')) doubtful.push(...wanted);
  }
  const byWorkload = Map.groupBy(doubtful, workloadOf);
  return [...byWorkload].flatMap(([key, own]) => (findUnlistable(policy, own) === undefined ? [] : key));
}
