import { compareText } from '@runtime-enforcer/api/base/text-order';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { RunCommand } from '../cluster/command-context.ts';
import { ignoreForbidden, listObjects, statusErrorOf } from '../cluster/objects.ts';
import { CRON_JOBS } from '../cluster/workloads.ts';
import { listStateWarnings } from '../views/workloads/reading-notes.ts';
import { inNamespace } from '../output/named.ts';
import { parseOutputFormat, printRows } from '../output/print.ts';
import type { Column } from '../output/table.ts';
import { type PodAndState, policyNamesOf } from '../model/pod-protection.ts';
import { toWorkloadObject } from '../model/workload-object.ts';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import { STATE_FACTS, readNamespaces } from '../model/namespace-reader.ts';

/** One line in the output of `policy show protection`. A workload with several policies has one line for each. */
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

/** The command `policy show protection`, which lists workloads with their policies. */
export const showProtection: RunCommand = async ({ terminal, connect }, _operands, options) => {
  const format = parseOutputFormat(options.text('output'), ['table', 'json', 'yaml', 'jsonpath']);
  const connection = await connect();
  const namespace = options.flag('all-namespaces') ? undefined : connection.namespace;
  const facts = await readNamespaces(connection.reader, namespace, STATE_FACTS);
  for (const line of listStateWarnings(facts)) terminal.note(line);
  const rows = new Map<string, WorkloadRow>();
  // A CronJob has no pod between its runs, so use its pod template to list it anyway.
  const cronJobs = (await listObjects(connection.reader, CRON_JOBS, namespace).catch(ignoreForbidden)) ?? [];
  const templates = cronJobs.map((each) => toWorkloadObject(each, CRON_JOBS).template);
  const states = [...facts.statesOf(facts.pods), ...facts.statesOf(templates)];
  for (const row of states.filter(({ isBound }) => isBound).flatMap(rowsOf)) {
    // The name alone is not a unique key: during a rollout a workload can have pods of two policies, and workloads of
    // different kinds can share a name.
    const key = JSON.stringify([row.workload, row.kind, row.policy, row.mode]);
    if (!rows.has(key)) rows.set(key, row);
  }
  const sorted = [...rows.values()].toSorted(
    (one, other) =>
      compareText(one.workload, other.workload) ||
      compareText(one.kind, other.kind) ||
      compareText(one.policy, other.policy),
  );
  printRows(terminal, format, {
    rows: sorted,
    columns: COLUMNS,
    headers: !options.flag('no-headers'),
    empty: `No workloads protected by a policy${inNamespace(namespace)}`,
  });
};

function rowsOf(pod: PodAndState): readonly WorkloadRow[] {
  const names = policyNamesOf(pod);
  return (names.length > 0 ? names : ['']).map((name) => {
    const applied = pod.policies.find(({ policy }) => policy.metadata.name === name);
    const policy = applied?.policy ?? pod.policy;
    const mode = applied?.mode ?? policy?.spec.mode;
    return {
      workload: `${pod.namespace}/${pod.workloadName}`,
      kind: pod.workloadKind,
      policy: name,
      mode: mode === undefined ? 'Unknown' : MODES[mode],
      status: statusOf(policy),
    };
  });
}

function statusOf(policy: WorkloadPolicy | undefined): string {
  if (policy === undefined) return 'Missing';
  if (!isReadable(policy) || statusErrorOf(policy)) return 'Unreadable';
  return policy.status?.phase ?? '';
}
