import { quote } from '@runtime-enforcer/api/schema/field-error';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { plugin } from '../base/command.ts';
import { type Prose, prose } from '../base/prose.ts';
import { reportError } from '../base/error-text.ts';
import { escapeLine } from '../base/line.ts';
import { UsageError } from '../base/plugin-error.ts';
import { type Warning, writeNote } from '../base/terminal.ts';
import type { RunCommand } from '../cluster/command-context.ts';
import { selectorOf } from '../cluster/resource-names.ts';
import {
  type AbsentWorkload,
  listAbsentNotes,
  summarizeAbsentWorkloads,
} from '../forecast/absent-workloads.ts';
import { formatCsv } from '../output/csv.ts';
import { inNamespace, shortList } from '../output/named.ts';
import { parseOutputFormat, printRows } from '../output/print.ts';
import {
  ADVICE_COLUMN,
  type AdvisedWorkload,
  createMonitorEndColumn,
  CSV_COLUMNS,
  type ListedWorkload,
  READINESS_COLUMNS,
  WORKLOAD_COLUMNS,
} from '../forecast/listed-workload.ts';
import { STATES, type WorkloadState } from '../model/workload-row.ts';
import type { Column } from '../output/table.ts';
import { hasNote } from '../model/workload-notes.ts';
import { fitWorkloadTable } from '../views/workloads/workload-table.ts';
import { StepListing } from '../plans/steps/listed-steps.ts';
import { fetchClusterPolicies, listReadiness } from '../forecast/listed-readiness.ts';
import { HIDDEN_EVENTS_WARNING } from '../views/workloads/reading-notes.ts';
import { UNLISTABLE_NOTE, withUnlistableNotes } from '../forecast/unlistable-workloads.ts';
import { describeRecentlyDisplaced } from '../views/violations/displaced-violations.ts';
import { EVERYTHING, readNamespaces } from '../model/namespace-reader.ts';

/** Implements `workloads`, which lists every workload with its state, the least protected first. */
export const workloads: RunCommand = async ({ terminal, connect, now }, _operands, options) => {
  const output = options.text('output');
  const format =
    output === 'csv'
      ? undefined
      : parseOutputFormat(output, ['table', 'wide', 'json', 'yaml', 'csv', 'jsonpath']);
  const wanted = options.texts('state').flatMap((text) => text.split(',').map(parseState));
  const policy = options.text('policy');
  const selector = selectorOf(options);
  const connection = await connect();
  const namespace = options.flag('all-namespaces') ? undefined : connection.namespace;
  const [{ all: namespaces, forbidden, unreadable }, clusterPolicies] = await Promise.all([
    readNamespaces(connection.reader, namespace, EVERYTHING),
    fetchClusterPolicies(connection.reader),
  ]);
  for (const error of unreadable) terminal.note(reportError(error).text);
  const outage = namespaces[0]?.agents.outage;
  if (outage !== undefined) terminal.note(`warning: ${outage}`);
  if (forbidden.length > 0)
    terminal.note(`warning: you may not list ${forbidden.join(', ')}, so this list is incomplete`);
  if (namespaces.some(({ containerEvents }) => containerEvents === undefined))
    terminal.note(HIDDEN_EVENTS_WARNING);
  for (const line of describeRecentlyDisplaced(
    namespaces.flatMap(({ policies }) => policies),
    now().getTime(),
  ))
    terminal.note(`warning: ${line}`);
  const states = STATES.filter((state) => wanted.length === 0 || wanted.includes(state));
  const showsAllMonitored =
    states.includes('monitored') && (policy ?? options.text('selector')) === undefined;
  // Finding out that a workload runs shell commands which no policy can list is slow. So that check runs only if its
  // result would be printed, and `showsNote` decides this. The result is always printed, except in the default table
  // for a workload whose readiness for protect mode is shown.
  const showsNote = ({ readiness }: ListedWorkload): boolean =>
    format?.kind !== 'table' || format.wide || readiness === undefined;
  const absent: AbsentWorkload[] = [];
  const shellWarnings: Warning[] = [];
  const found = namespaces
    .flatMap((facts) => {
      const managed = facts.policies.filter((each) => managerOf(each) === policy);
      const names = [policy, ...managed.map(({ metadata }) => metadata.name)];
      const steps = new StepListing(facts, listReadiness(facts, clusterPolicies), terminal.printer);
      const listed = steps.list(selector);
      shellWarnings.push(...steps.warnOfShellRules(selector));
      if (showsAllMonitored) absent.push(...steps.listAbsent(listed));
      return withUnlistableNotes(listed, facts, showsNote).filter(
        (row) => policy === undefined || row.policies.some(({ name }) => names.includes(name)),
      );
    })
    .filter((row) => !options.flag('with-violations') || row.violations !== 0);
  const rows = states.flatMap((state) => found.filter((row) => row.state === state));
  for (const row of rows.filter((each) => hasNote(each, 'unlistable')))
    terminal.note(escapeUnprintable(`warning: ${row.kind} ${row.namespace}/${row.name}: ${UNLISTABLE_NOTE}`));
  const urgent = ['uncheckedStart', 'waitsForAgent', 'renamed'] as const;
  for (const row of rows.filter((each) => urgent.some((kind) => hasNote(each, kind))))
    terminal.note(escapeUnprintable(`warning: ${row.kind} ${row.namespace}/${row.name}: ${row.note}`));
  for (const row of rows.filter(({ pods, state }) => pods === 0 && state === 'notEnforceable'))
    terminal.note(
      escapeUnprintable(
        `warning: ${row.kind} ${row.namespace}/${row.name}, which has no pod now: ${row.note}`,
      ),
    );
  for (const warning of shellWarnings) writeNote(terminal, warning);
  const headers = !options.flag('no-headers');
  const width = format?.kind === 'table' && !format.wide ? terminal.screen?.widths.stdout : undefined;
  const absentNotes =
    width === undefined ? absent.flatMap(listAbsentNotes) : summarizeAbsentWorkloads(absent);
  for (const line of absentNotes) terminal.note(escapeLine(line));
  if (format === undefined) terminal.write(formatCsv(rows, CSV_COLUMNS, { headers }));
  else {
    // Show the column OWN ALLOW-LIST only if a namespace-wide policy or a cluster policy applies to some workload.
    // Otherwise that column would mostly repeat the column STATE.
    const hasSharedPolicy = rows.some(({ policies }) => policies.some(({ role }) => role !== 'named'));
    const columns: Column<AdvisedWorkload>[] = WORKLOAD_COLUMNS.slice(namespace === undefined ? 0 : 1).filter(
      ({ title }) => hasSharedPolicy || title !== 'OWN ALLOW-LIST',
    );
    if (rows.some(({ openUntil }) => openUntil !== undefined))
      columns.push(createMonitorEndColumn(now().getTime()));
    if (rows.some(({ readiness }) => readiness !== undefined)) columns.push(...READINESS_COLUMNS);
    if (rows.some(({ readiness }) => readiness?.step !== undefined)) columns.push(ADVICE_COLUMN);
    if (width !== undefined && rows.length > 0) {
      const { text, hiddenTitles } = fitWorkloadTable(rows, columns, { headers, width });
      terminal.write(text);
      if (headers)
        for (const note of describeFittedTable(rows, hiddenTitles)) terminal.note(escapeLine(note));
      return;
    }
    printRows(terminal, format, {
      rows,
      data: rows.map(
        ({ advice: _advice, notes: _notes, isReasonNoted: _isNoted, ...listed }): ListedWorkload => listed,
      ),
      columns,
      headers,
      empty: `No workloads found${inNamespace(namespace)}.`,
    });
  }
};

/** Returns the notes to print below a table that was fitted to the terminal, such as which columns were hidden. */
function describeFittedTable(rows: readonly ListedWorkload[], hiddenTitles: readonly string[]): Prose[] {
  const notes: Prose[] = [];
  const partlyMonitored = rows
    .filter(({ state, readiness }) => state === 'protected' && readiness !== undefined)
    .map(({ namespace, name }) => `${namespace}/${name}`);
  if (partlyMonitored.length > 0)
    notes.push(
      prose`One policy protects ${shortList(partlyMonitored, plugin`workloads -o wide`)}, while a policy of the namespace or the cluster is still in monitor mode there. READINESS refers to the policy in monitor mode.`,
    );
  if (hiddenTitles.length > 0)
    notes.push(`Add -o wide to see the columns that do not fit this terminal: ${hiddenTitles.join(', ')}.`);
  return notes;
}

/** Parses a value of `--state`, ignoring case and hyphens. `not-confirmed` is accepted for the state `unknown`. */
function parseState(text: string): WorkloadState {
  const word = text.toLowerCase().replaceAll('-', '').replace('notconfirmed', 'unknown');
  const state = STATES.find((each) => each.toLowerCase() === word);
  if (state !== undefined) return state;
  throw new UsageError(`invalid state ${quote(text)}, expected one of ${STATES.join(', ')}`);
}
