import { truncate } from '@runtime-enforcer/api/base/truncate';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { listExceptions, type ListedException } from '@runtime-enforcer/api/policy/exceptions/exception-list';
import { describeScope } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { SWITCHES } from '@runtime-enforcer/api/resources/rule-settings';
import { describeException } from '@runtime-enforcer/api/policy/setting-texts';
import { withOnlyRequestedPauses } from '@runtime-enforcer/api/policy/exceptions/requested-pauses';
import { formatRelative } from '../base/duration.ts';
import type { RunCommand } from '../cluster/command-context.ts';
import {
  clusterPolicyOrOutlineOf,
  ignoreForbidden,
  listObjects,
  policyOrOutlineOf,
  POLICIES,
} from '../cluster/objects.ts';
import { listClusterPolicies } from '../cluster/policy-lookup.ts';
import { inNamespace } from '../output/named.ts';
import { parseOutputFormat, printRows } from '../output/print.ts';
import type { Column } from '../output/table.ts';
import { fetchCheckedContainers, findCovered } from '../model/exception-coverage.ts';

/** The length to which CHANGE is cut in a pipe. One exception can list many shell commands, and would widen every row. */
const MAX_PIPED_CHANGE = 60;

interface ExceptionRow extends ListedException {
  /** The number of containers that the exception covers now. It is absent if the user may not list pods. */
  readonly containers?: number;
}

function describeEnd({ until, hasEnded }: ListedException, nowMs: number): string {
  if (until === undefined) return 'never';
  return `${hasEnded ? 'ended ' : ''}${formatRelative(until, nowMs)}`;
}

function describeCount({ containers }: ExceptionRow): string {
  return containers === 0 ? 'none' : String(containers ?? 'unknown');
}

function describeChange({ until: _shown, ...exception }: ListedException): string {
  return describeException(exception);
}

const createColumns = (nowMs: number, maxChange: number): readonly Column<ExceptionRow>[] => [
  { title: 'POLICY', cell: ({ policy, trial }) => (trial ? `${policy} (trial)` : policy) },
  { title: 'COVERS', overflow: 'note', cell: describeScope },
  { title: 'GRANTED BY', overflow: 'verbatim', cell: ({ grantedBy = 'not recorded' }) => grantedBy },
  { title: 'ENDS', cell: (row) => describeEnd(row, nowMs) },
  { title: 'REASON', overflow: 'shorten', cell: ({ reason = '' }) => reason },
  { title: 'CHANGE', overflow: 'verbatim', cell: (row) => truncate(describeChange(row), maxChange) },
  { title: 'CONTAINERS', cell: describeCount },
];

/** Implements `policy exceptions`, which lists the exceptions of cluster policies and of WorkloadPolicies. */
export const exceptions: RunCommand = async ({ terminal, connect, now }, _operands, options) => {
  const format = parseOutputFormat(options.text('output'), ['table', 'wide', 'json', 'yaml', 'jsonpath']);
  const { reader, namespace: own } = await connect();
  const namespace = options.flag('all-namespaces') ? undefined : own;
  const [ofCluster, objects] = await Promise.all([
    listClusterPolicies(reader).catch(ignoreForbidden),
    listObjects(reader, POLICIES, namespace),
  ]);
  const sources = (ofCluster ?? []).map(clusterPolicyOrOutlineOf);
  const policies = objects.map(policyOrOutlineOf);
  for (const { unreadable } of [...sources, ...policies])
    if (unreadable)
      terminal.note(
        escapeUnprintable(
          `warning: ${unreadable.cause}. Only the temporary exceptions of that policy are shown`,
        ),
      );
  if (ofCluster === undefined)
    terminal.note(
      'warning: you may not list cluster policies, so an exception of a cluster policy is shown only if it names a workload or an image, or has an end time',
    );
  const managers = new Set(policies.map(managerOf));
  const holders = [
    ...sources

      .filter(({ metadata }) => namespace === undefined || managers.has(metadata.name)),
    ...policies.map((each) =>
      ofCluster === undefined || managerOf(each) === undefined ? each : withOnlyRequestedPauses(each),
    ),
  ];
  for (const { metadata, exceptionProblem } of holders) {
    if (exceptionProblem !== undefined)
      terminal.note(escapeUnprintable(`warning: policy ${metadata.name}: ${exceptionProblem}`));
  }
  const listed = holders
    .flatMap((policy) => listExceptions(policy, now().getTime()))
    .filter((each) => namespace === undefined || (each.namespace ?? namespace) === namespace);
  const containers = listed.length > 0 ? await fetchCheckedContainers(reader, namespace) : undefined;
  const rows = listed.map((each): ExceptionRow =>
    containers ? { ...each, containers: findCovered(containers, each, each).length } : each,
  );
  const empty = `No exceptions found${inNamespace(namespace)}.`;
  // A terminal gets the whole CHANGE, which moves below its row if it does not fit.
  const isPiped = format.kind === 'table' && !format.wide && terminal.screen?.widths.stdout === undefined;
  const maxChange = isPiped ? MAX_PIPED_CHANGE : Infinity;
  printRows(terminal, format, {
    rows,
    data: rows.map(withServerDefault),
    columns: createColumns(now().getTime(), maxChange),
    headers: !options.flag('no-headers'),
    empty,
  });
  if (rows.some((row) => describeChange(row).length > maxChange))
    terminal.note(
      'Some cells of the column CHANGE are shortened. To see all that the exceptions allow, add -o wide.',
    );
};

/**
 * Fills in the default of `otherMountNamespaces`. The API server does that for exceptions in a spec, but not for
 * temporary exceptions, which are stored in an annotation. Both kinds should print with the same fields.
 */
function withServerDefault(row: ExceptionRow): ExceptionRow {
  if (row.executables === undefined) return row;
  const { otherMountNamespaces = SWITCHES.otherMountNamespaces.off } = row.executables;
  return { ...row, executables: { ...row.executables, otherMountNamespaces } };
}
