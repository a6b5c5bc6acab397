import { setTimeout as sleep } from 'node:timers/promises';
import { mergeAcrossPolicies } from '@runtime-enforcer/api/status/violations/violation-rows';
import { type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import { createObjectStore } from '@runtime-enforcer/kube/object-store';
import { createReflector } from '@runtime-enforcer/kube/reflector';
import { CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { readStoredStatus } from '@runtime-enforcer/api/status/stored-status';
import { prose } from '../base/prose.ts';
import { escapeLine, type Line } from '../base/line.ts';
import { reportError } from '../base/error-text.ts';
import { EXIT_ERROR, EXIT_OK } from '../base/exit-code.ts';
import { UsageError } from '../base/plugin-error.ts';
import type { Terminal } from '../base/terminal.ts';
import { findAgents } from '../cluster/agent-standings.ts';
import type { CommandContext, CommandOptions, RunCommand } from '../cluster/command-context.ts';
import type { Connection } from '../cluster/connection.ts';
import {
  ignoreForbidden,
  isMissingKind,
  listObjects,
  POLICIES,
  policyStatusOf,
  parsePolicy,
} from '../cluster/objects.ts';
import { policyName } from '../cluster/resource-names.ts';
import { inNamespace } from '../output/named.ts';
import { isDataFormat, parseOutputFormat, printData, printRows } from '../output/print.ts';
import { formatTable } from '../output/table.ts';
import { ACTION_NAMES } from '../views/words.ts';
import { joinShellCommands } from '../views/violations/command-rows.ts';
import { describeRecentlyDisplaced } from '../views/violations/displaced-violations.ts';
import { readViolationFilter, type ViolationFilter } from '../model/violation-filter.ts';
import { describeNextSteps } from './violation-advice.ts';
import { violationColumns, type ViolationRow } from '../views/violations/violation-table.ts';
import { findPolicies, listPolicyCopies } from '../cluster/policy-lookup.ts';

interface Wanted {
  /** The selectors that limit `--watch` to the policy that the user named, or to the copies of that cluster policy. */
  readonly selectors: { readonly fieldSelector?: string; readonly labelSelector?: string };
  /** The namespace to list, or undefined for all namespaces. */
  readonly namespace: string | undefined;
  readonly filter: ViolationFilter | undefined;
  readonly acknowledged: boolean;
}

/**
 * Implements `violations`, which lists the violations in the statuses of policies, newest first. With `-w`, it then
 * keeps printing new violations.
 */
export const listViolations: RunCommand = async (context, [operand], options) => {
  const { terminal, now } = context;
  const format = parseOutputFormat(options.text('output'), ['table', 'wide', 'json', 'yaml', 'jsonpath']);
  const named = options.text('policy') ?? operand;
  const policy = named === undefined ? undefined : policyName(named);
  const everywhere = options.flag('all-namespaces');
  const filter = await readViolationFilter(context, options);
  const watching = options.flag('watch');
  if (watching && format.kind !== 'table') throw new UsageError('--watch supports only table output');
  const connection = await context.connect();
  const namespace = everywhere ? undefined : connection.namespace;
  const [neighbours, objects, { outage }] = await Promise.all([
    policy === undefined ? [] : listObjects(connection.reader, POLICIES, namespace).catch(ignoreForbidden),
    listNamedPolicies(connection, namespace, named),
    findAgents(connection.reader),
  ]);
  const isOfCluster = policy !== undefined && objects.some((each) => each.metadata.name !== policy);
  const wanted: Wanted = {
    selectors: toSelectors(policy, isOfCluster ? 'clusterPolicy' : 'policy'),
    namespace,
    filter,
    acknowledged: options.flag('acknowledged'),
  };
  if (outage !== undefined) terminal.note(`warning: ${outage}`);
  const { rows, others, isComplete } = readRows(objects, neighbours ?? [], wanted, terminal.note);
  if (!wanted.acknowledged) {
    const stored = objects.map(({ metadata, status }) => ({
      metadata,
      status: readStoredStatus(status).status,
    }));
    for (const line of describeRecentlyDisplaced(stored, now().getTime())) terminal.note(`warning: ${line}`);
  }
  const exitCode = isComplete ? EXIT_OK : EXIT_ERROR;
  if (isDataFormat(format)) {
    printData(terminal, format, rows.map(plainRow));
    return exitCode;
  }

  const merged = mergeAcrossPolicies(rows);
  const headers = !options.flag('no-headers');
  if (merged.length > 0 && !wanted.acknowledged && headers) terminal.note(describeActions(merged));
  const isWide = format.kind === 'table' && format.wide;
  const isForReader = terminal.screen?.widths.stdout !== undefined && headers && !isWide;
  const shown = isForReader ? joinShellCommands(merged) : merged;
  if (shown.length < merged.length)
    terminal.note(
      'The values of one shell command share a row. To list every value with its ID, add -o wide.',
    );
  printRows(terminal, format, {
    rows: shown,
    columns: violationColumns(now(), rows, {
      places: true,
      namespaces: everywhere,
      reasons: wanted.acknowledged,
    }),
    headers,
    empty: isComplete ? describeNone(wanted) : `Not all violations${inNamespace(namespace)} could be read.`,
  });
  if (!wanted.acknowledged) {
    const byKey = new Map([...objects, ...(neighbours ?? [])].map((each) => [objectKey(each), each]));
    const policies = Array.from(byKey.values(), parsePolicy);
    const listing = { policies, rows, others, isOfWorkload: options.text('workload') !== undefined };
    const countLines = isWide ? undefined : createLineCounter(terminal);
    try {
      for (const line of await describeNextSteps(connection.reader, listing, countLines))
        terminal.note(escapeLine(line));
    } catch (error) {
      // The advice sends requests of its own. A watch must outlast an outage of the API server during those requests too.
      if (!watching) throw error;
      terminal.note(reportError(error).text);
    }
  }
  if (watching) await watchViolations(context, connection, { ...wanted, printed: rows }, options);
  return exitCode;
};

/**
 * Reads the violations of the policies. In the result, `rows` has the requested violations of the `listed` policies,
 * newest first. `others` has the violations of the remaining policies, which may have denied the same execs.
 * `isComplete` is false if the status of a listed policy could not be read.
 */
function readRows(
  listed: readonly KubeObject[],
  neighbours: readonly KubeObject[],
  wanted: Wanted,
  note: (line: Line) => void,
) {
  const byPolicy = listed.map((object) => rowsOf(object, wanted, note));
  const listedKeys = new Set(listed.map(objectKey));
  const others = neighbours
    .filter((object) => !listedKeys.has(objectKey(object)))
    .flatMap((object) => rowsOf(object, { ...wanted, filter: undefined }, () => undefined) ?? []);
  const rows = withDenials(byPolicy.flatMap((each) => each ?? []).sort(newestFirst), others);
  return { rows, others, isComplete: !byPolicy.includes(undefined) };
}

/** Returns a function that counts how many screen lines some notes take, or undefined if stderr is not a terminal. */
function createLineCounter({ screen }: Terminal): ((lines: readonly Line[]) => number) | undefined {
  const width = screen?.widths.stderr;
  if (screen === undefined || width === undefined) return undefined;
  return (lines) => screen.countLines(lines.map(escapeLine), width);
}

function describeActions(rows: readonly ViolationRow[]): string {
  const denied = rows.filter(({ record, deniedBy }) => record.action === 'protect' || deniedBy).length;
  const reported = rows.length - denied;
  return `${denied} ${ACTION_NAMES.protect} (ACTION protect), ${reported} ${ACTION_NAMES.monitor} (ACTION monitor).`;
}

function describeNone({ namespace, acknowledged }: Wanted): string {
  const latest = acknowledged ? 'An acknowledgement' : 'A new violation';
  return `No violations found${inNamespace(namespace)}. ${latest} can take some seconds to appear.`;
}

/**
 * Returns the policies that the operand names, or all policies if there is no operand.
 * @param namespace undefined means all namespaces, in which case the operand must name a cluster policy
 */
async function listNamedPolicies(
  { reader }: Connection,
  namespace: string | undefined,
  operand: string | undefined,
): Promise<readonly KubeObject[]> {
  if (operand === undefined) return await listObjects(reader, POLICIES, namespace);
  if (namespace !== undefined) return await findPolicies({ reader, namespace }, operand);
  const managed = await listPolicyCopies(reader, policyName(operand), undefined);
  if (managed.length > 0) return managed;
  throw new UsageError('--policy cannot be combined with --all-namespaces, unless it names a cluster policy');
}

function toSelectors(name: string | undefined, kind: 'policy' | 'clusterPolicy'): Wanted['selectors'] {
  if (name === undefined) return {};
  return kind === 'policy'
    ? { fieldSelector: `metadata.name=${name}` }
    : { labelSelector: `${CLUSTER_POLICY_LABEL}=${name}` };
}

/**
 * Marks the violations that a policy in monitor mode let pass, but that a second policy in protect mode denied. Each
 * such row gets the name of the second policy in `deniedBy`.
 * @param others the violations of the policies that are not being listed
 */
function withDenials(
  rows: readonly ViolationRow[],
  others: readonly ViolationRow[],
): readonly ViolationRow[] {
  const deniers = new Map(
    mergeAcrossPolicies(others.length === 0 ? [] : [...rows, ...others])
      .filter(({ record }) => record.action === 'protect')
      .flatMap((denied) => denied.others.map((row) => [row, denied.policy] as const)),
  );
  return rows.map((row) => {
    const deniedBy = row.record.action === 'monitor' ? deniers.get(row) : undefined;
    return deniedBy === undefined ? row : { ...row, deniedBy };
  });
}

/**
 * Returns the violations of one policy that match the user's filters. If the policy's status cannot be parsed, it
 * passes an error message to `note` and returns undefined. The spec is not parsed, so the violations are listed even if
 * a newer release wrote a spec field that this plugin does not know.
 */
function rowsOf(object: KubeObject, wanted: Wanted, note: (line: Line) => void): ViolationRow[] | undefined {
  try {
    const status = policyStatusOf(object);
    const place = { namespace: object.metadata.namespace ?? '', policy: object.metadata.name };
    const rows: readonly ViolationRow[] = wanted.acknowledged
      ? status.acknowledgedViolations.map(
          ({ violation, reason, acknowledgedBy, harmless, declaredHarmless }) => ({
            ...place,
            record: violation,
            reason,
            acknowledgedBy,
            harmless,
            declaredHarmless,
          }),
        )
      : status.violations.map((record) => ({ ...place, record }));
    return rows.filter(({ record }) => wanted.filter?.(record) ?? true);
  } catch (error) {
    // One unreadable policy must not hide the violations of all others.
    note(reportError(error).text);
    return undefined;
  }
}

/** Prints each new or repeated violation until SIGINT or SIGTERM. */
async function watchViolations(
  { terminal, now, interruption }: CommandContext,
  { client }: Connection,
  wanted: Wanted & { readonly printed: readonly ViolationRow[] },
  options: CommandOptions,
): Promise<void> {
  const seen = new Map(wanted.printed.map((row) => [rowKey(row), row]));
  const shown = { places: true, namespaces: wanted.namespace === undefined, reasons: wanted.acknowledged };
  const printChanges = (object: KubeObject): void => {
    const changed = (rowsOf(object, wanted, terminal.note) ?? []).filter(
      (row) => seen.get(rowKey(row))?.record.occurrences !== row.record.occurrences,
    );
    if (changed.length === 0) return;
    for (const row of changed) seen.delete(rowKey(row));
    // One exec can violate several policies, and should normally be printed once. It is printed again if a later record
    // takes precedence, for example if the first line came from a policy in monitor mode, and another policy now turns
    // out to have denied the exec.
    const rows = mergeAcrossPolicies([...seen.values(), ...changed]).filter((row) => !seen.has(rowKey(row)));
    for (const row of changed) seen.set(rowKey(row), row);
    if (rows.length === 0) return;
    const wide = options.text('output') === 'wide';
    const oldestFirst = rows.toSorted(newestFirst).reverse();
    const layout = { wide, headers: false, width: terminal.screen?.widths.stdout };
    terminal.write(formatTable(oldestFirst, violationColumns(now(), rows, shown), layout));
  };
  const scope = wanted.namespace === undefined ? {} : { namespace: wanted.namespace };
  const reflector = createReflector({
    client,
    resource: POLICIES,
    store: createObjectStore<KubeObject>({ transform: (object) => object }),
    ...scope,
    ...wanted.selectors,
    onChange: (change) => {
      if (change.type !== 'deleted') printChanges(change.value);
    },
    onError: (error, waitMs) => {
      const again = waitMs > 0 ? ` (trying again in ${Math.ceil(waitMs / 1_000)} s)` : '';
      terminal.note(prose`${reportError(error).text}${isMissingKind(error) ? '' : again}`);
    },
  });
  const signal = interruption();
  reflector.start();
  // Sleep until the user interrupts. Without a pending timer, Node could exit between two watch requests.
  while (!signal.aborted) await sleep(2 ** 31 - 1, undefined, { signal }).catch(() => undefined);
  await reflector.stop();
}

function rowKey({ namespace, policy, record }: ViolationRow): string {
  return JSON.stringify([namespace, policy, record.id]);
}

function newestFirst({ record: one }: ViolationRow, { record: other }: ViolationRow): number {
  return Date.parse(other.lastObservedTimestamp) - Date.parse(one.lastObservedTimestamp) || other.id - one.id;
}

function plainRow({
  namespace,
  policy,
  record,
  reason,
  acknowledgedBy,
  harmless,
  declaredHarmless,
  deniedBy,
}: ViolationRow): object {
  return {
    namespace,
    policy,
    ...record,
    deniedBy,
    acknowledgedReason: reason,
    acknowledgedBy,
    harmless,
    declaredHarmless,
  };
}
