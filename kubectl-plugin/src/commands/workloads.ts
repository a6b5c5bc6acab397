import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { reportError } from '../base/error-text.ts';
import { EXIT_OK } from '../base/exit-code.ts';
import { UsageError } from '../base/plugin-error.ts';
import type { Terminal } from '../base/terminal.ts';
import type { RunCommand } from '../cluster/command-context.ts';
import type { Connection } from '../cluster/connection.ts';
import {
  ignoreForbidden,
  listObjects,
  POLICIES,
  policyOf,
  proposalOf,
  PROPOSALS,
} from '../cluster/objects.ts';
import { findAgents, findContainerEvents } from '../cluster/protection-facts.ts';
import { listWorkloads } from '../cluster/workload-pods.ts';
import { distinctViolations, toWorkloadRows, workloadOfViolation } from '../cluster/workload-rows.ts';
import { formatCsv } from '../output/csv.ts';
import { isDataFormat, parseOutputFormat, printData, printTable } from '../output/print.ts';
import { shellWord } from '../output/shell-word.ts';
import type { Column } from '../output/table.ts';
import { STATE_NAMES, STATES, type WorkloadRow, type WorkloadState } from '../output/workload-row.ts';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';

interface ListedWorkload extends WorkloadRow {
  /** Active ones. An exec that violates several policies counts once. */
  readonly violations: number;
  /** The arguments of a command of the plugin; empty if nothing is left to do. */
  readonly nextStep: string;
}

const COLUMNS: readonly Column<ListedWorkload>[] = [
  { title: 'NAMESPACE', cell: ({ namespace }) => namespace },
  { title: 'KIND', cell: ({ kind }) => kind },
  { title: 'NAME', cell: ({ name }) => name },
  { title: 'PODS', cell: ({ pods }) => String(pods) },
  { title: 'STATE', cell: ({ state }) => STATE_NAMES[state] },
  { title: 'POLICIES', cell: ({ policies }) => policies.map(({ name }) => name).join(',') },
  { title: 'VIOLATIONS', cell: ({ violations }) => String(violations) },
  { title: 'NEXT STEP', cell: ({ nextStep }) => nextStep },
  { title: 'NOTE', wide: true, cell: ({ note }) => note },
];

/** `workloads`: lists every workload, the least protected first. */
export const workloads: RunCommand = async ({ terminal, connect }, _operands, options) => {
  const output = options.text('output');
  const format =
    output === 'csv'
      ? undefined
      : parseOutputFormat(output, ['table', 'wide', 'json', 'yaml', 'csv', 'jsonpath']);
  const wanted = options.texts('state').flatMap((text) => text.split(',').map(parseState));
  const policy = options.text('policy');
  const connection = await connect();
  const namespace = options.flag('all-namespaces') ? undefined : connection.namespace;
  const found = (await fetchWorkloads(terminal, connection, namespace)).filter(
    (row) =>
      (policy === undefined || row.policies.some(({ name }) => name === policy)) &&
      (!options.flag('with-violations') || row.violations > 0),
  );
  const states = STATES.filter((state) => wanted.length === 0 || wanted.includes(state));
  const rows = states.flatMap((state) => found.filter((row) => row.state === state));
  const headers = !options.flag('no-headers');
  if (format === undefined) terminal.write(formatCsv(rows, COLUMNS, { headers }));
  else if (isDataFormat(format)) printData(terminal, format, rows);
  else {
    printTable(terminal, format.kind === 'table' && format.wide, {
      rows,
      columns: namespace === undefined ? COLUMNS : COLUMNS.slice(1),
      headers,
      empty: `No workloads found${namespace === undefined ? '' : ` in namespace ${quote(namespace)}`}.`,
    });
  }
  return EXIT_OK;
};

/** Accepts `without-policy` and `withoutPolicy`. */
function parseState(text: string): WorkloadState {
  const state = STATES.find((each) => each.toLowerCase() === text.toLowerCase().replaceAll('-', ''));
  if (state !== undefined) return state;
  throw new UsageError(`invalid state ${quote(text)}, expected one of ${STATES.join(', ')}`);
}

async function fetchWorkloads(
  { note }: Terminal,
  { client }: Connection,
  namespace: string | undefined,
): Promise<readonly ListedWorkload[]> {
  const [policyObjects, proposalObjects, listed, agents, events] = await Promise.all([
    listObjects(client, POLICIES, namespace),
    listObjects(client, PROPOSALS, namespace).catch(ignoreForbidden),
    listWorkloads(client, namespace),
    findAgents(client),
    findContainerEvents(client, namespace),
  ]);
  const forbidden = [...listed.forbidden, ...(proposalObjects ? [] : [PROPOSALS.plural])];
  if (forbidden.length > 0)
    note(`warning: you may not list ${forbidden.join(', ')}, so this list is incomplete`);
  const byNamespace = <T extends { metadata: { namespace: string } }>(
    objects: readonly KubeObject[],
    parse: (object: KubeObject) => T,
  ) =>
    Map.groupBy(
      objects.flatMap((object) => {
        try {
          return [parse(object)];
        } catch (error) {
          note(reportError(error).text);
          return [];
        }
      }),
      ({ metadata }) => metadata.namespace,
    );
  const policiesIn = byNamespace(policyObjects, policyOf);
  const proposalsIn = byNamespace(proposalObjects ?? [], proposalOf);
  const eventsIn = events && Map.groupBy(events, ({ podNamespace }) => podNamespace);
  return [...new Set([...listed.namespaces, ...proposalsIn.keys()])].sort().flatMap((name) => {
    const policies = policiesIn.get(name) ?? [];
    const violationsOf = Map.groupBy(distinctViolations(policies), ({ record }) =>
      workloadOfViolation(record),
    );
    const containerEvents = eventsIn === undefined ? undefined : (eventsIn.get(name) ?? []);
    const facts = {
      ...listed.of(name),
      ...agents,
      name,
      policies,
      proposals: proposalsIn.get(name) ?? [],
      containerEvents,
    };
    return toWorkloadRows(facts).map((row) => {
      const violations = violationsOf.get(`${row.kind}/${row.name}`)?.length ?? 0;
      return {
        ...row,
        violations,
        nextStep: findNextStep(row, violations, policies).map(shellWord).join(' '),
      };
    });
  });
}

function findNextStep(
  row: WorkloadRow,
  violations: number,
  policies: readonly WorkloadPolicy[],
): readonly string[] {
  const { namespace, kind, name, state, proposal, unboundPolicy } = row;
  const where = ['-n', namespace];
  if (state === 'exempt') return [];
  if (state === 'notEnforceable' || state === 'unknown') return ['status', '--pods', ...where];
  if (violations > 0) return ['violations', ...where];
  // The template of a Job cannot be changed.
  if (unboundPolicy !== undefined && kind !== 'Job')
    return ['bind', `${kind.toLowerCase()}/${name}`, unboundPolicy, ...where];
  if (state === 'learning' && proposal !== undefined) return ['proposal', 'review', proposal, ...where];
  if (state === 'withoutPolicy') return ['protect', 'namespace', namespace];
  const monitoring = policies.find(
    ({ metadata }) => metadata.name === row.policies.find(({ mode }) => mode !== 'protect')?.name,
  );
  if (monitoring === undefined) return [];
  // A container's own mode, an exception or a canary overrides the mode of the policy.
  if (monitoring.spec.mode === 'protect') return ['policy', 'show', monitoring.metadata.name, ...where];
  const manager = managerOf(monitoring);
  return manager === undefined
    ? ['policy', 'protect', monitoring.metadata.name, ...where]
    : ['protect', 'cluster', '--name', manager, '--mode', 'protect'];
}
