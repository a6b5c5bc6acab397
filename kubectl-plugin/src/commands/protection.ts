import { quote } from '@runtime-enforcer/api/schema/field-error';
import { fetchProtectionFacts } from '../cluster/protection-facts.ts';
import type { RunCommand } from '../cluster/command-context.ts';
import { EXIT_OK } from '../base/exit-code.ts';
import { compareText } from '../output/named.ts';
import { isDataFormat, parseOutputFormat, printData, printTable } from '../output/print.ts';
import type { Column } from '../output/table.ts';
import { type PodProtection, podProtections } from '../cluster/pod-protection.ts';

/** One workload under one policy. */
interface WorkloadRow {
  readonly workload: string;
  readonly kind: string;
  readonly policy: string;
  readonly mode: 'Monitor' | 'Protect' | 'Mixed' | 'Unknown';
  readonly status: string;
}

const MODES = { monitor: 'Monitor', protect: 'Protect', mixed: 'Mixed' } as const;

const COLUMNS: readonly Column<WorkloadRow>[] = [
  { title: 'WORKLOAD', cell: ({ workload }) => workload },
  { title: 'KIND', cell: ({ kind }) => kind },
  { title: 'POLICY', cell: ({ policy }) => policy },
  { title: 'MODE', cell: ({ mode }) => mode },
  { title: 'STATUS', cell: ({ status }) => status },
];

/** `policy show protection`: lists workloads with their policies. */
export const showProtection: RunCommand = async ({ terminal, connect }, _operands, options) => {
  const format = parseOutputFormat(options.text('output'), ['table', 'json', 'yaml', 'jsonpath']);
  const connection = await connect();
  const namespace = options.flag('all-namespaces') ? undefined : connection.namespace;
  const facts = await fetchProtectionFacts(connection, namespace, terminal.note);
  const rows = new Map<string, WorkloadRow>();
  for (const pod of podProtections(facts)) {
    const row = rowOf(pod);
    // During a rollout a workload has pods of two policies, and two workloads of different kinds may share a name.
    const key = JSON.stringify([row.workload, row.kind, row.policy, row.mode]);
    if (!rows.has(key)) rows.set(key, row);
  }
  const sorted = [...rows.values()].toSorted(
    (one, other) =>
      compareText(one.workload, other.workload) ||
      compareText(one.kind, other.kind) ||
      compareText(one.policy, other.policy),
  );
  if (isDataFormat(format)) {
    printData(terminal, format, sorted);
    return EXIT_OK;
  }
  const where = namespace === undefined ? '' : ` in namespace ${quote(namespace)}`;
  printTable(terminal, false, {
    rows: sorted,
    columns: COLUMNS,
    headers: !options.flag('no-headers'),
    empty: `No workloads protected by a policy${where}`,
  });
  return EXIT_OK;
};

function rowOf({
  namespace,
  workloadName,
  workloadKind,
  policyName,
  policy,
  mode,
}: PodProtection): WorkloadRow {
  return {
    workload: `${namespace}/${workloadName}`,
    kind: workloadKind,
    policy: policyName,
    mode: mode === undefined ? 'Unknown' : MODES[mode],
    status: policy === undefined ? 'Missing' : (policy.status?.phase ?? ''),
  };
}
