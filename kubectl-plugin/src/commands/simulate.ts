import { isHiddenByRedaction } from '@runtime-enforcer/api/policy/recorded-exec';
import {
  execsOfProposal,
  execsOfViolations,
  type CountedExec,
  simulate,
  type SimulatedExec,
  type Simulation,
} from '@runtime-enforcer/api/learning/simulation';
import type { Decision } from '@runtime-enforcer/api/policy/matcher';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { isEnabled } from '@runtime-enforcer/api/resources/rule-settings';
import { isConditionReason } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import {
  rulesForRecord,
  type EffectiveRules,
  type WrittenRules,
} from '@runtime-enforcer/api/policy/effective-rules';
import { proposalWorkload } from '@runtime-enforcer/api/learning/promotion';
import { observationsOf } from '@runtime-enforcer/api/learning/call-graph';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { EXIT_FINDING, EXIT_OK } from '../base/exit-code.ts';
import { readInput } from '../base/input-file.ts';
import { UsageError } from '../base/plugin-error.ts';
import { printLine, type Terminal } from '../base/terminal.ts';
import { modeOf, type RunCommand } from '../cluster/command-context.ts';
import type { Connection } from '../cluster/connection.ts';
import {
  policyOf,
  getProposal,
  objectAt,
  POLICIES,
  policyStatusOf,
  withReadStatus,
} from '../cluster/objects.ts';
import { connectionFor, policiesFromFile } from '../cluster/policy-file.ts';
import { readProposalWorkload } from '../cluster/proposal-workload.ts';
import { policyName } from '../cluster/resource-names.ts';
import { counted } from '../output/named.ts';
import { isDataFormat, parseOutputFormat, printData, type OutputFormat } from '../output/print.ts';
import { formatTable, type Column } from '../output/table.ts';
import { ACTION_NAMES } from '../output/words.ts';
import { readRecording } from '../views/violations/violation-recording.ts';
import { argumentColumns, callerColumns, describeExecutable } from '../views/violations/violation-table.ts';
import { findPolicy } from '../cluster/policy-lookup.ts';
import { describeDisplaced } from '../views/violations/displaced-violations.ts';

interface PolicySimulation extends Simulation {
  readonly policy: string;
  /** The `metadata.namespace` of the simulated policy in its file. It is set only if the file has several policies. */
  readonly namespace: string | undefined;
  readonly mode: PolicyMode;
}

/**
 * Implements `simulate POLICY`, which evaluates recorded execs against a policy. The exit code is 3 if any exec would
 * be a violation.
 */
export const simulatePolicy: RunCommand = async ({ terminal, flags, connect, now }, [operand], options) => {
  const format = parseOutputFormat(options.text('output'), ['table', 'json', 'yaml', 'jsonpath']);
  const file = options.text('filename');
  if ((operand === undefined) === (file === undefined)) {
    throw new UsageError('specify either a policy or --filename FILE');
  }
  const recorded = options.text('recorded') ?? 'violations';
  const mode = modeOf(options);
  if (operand !== undefined) policyName(operand);
  const files = file === undefined ? [undefined] : await policiesFromFile(file, terminal);
  const recording = ['violations', 'proposal'].includes(recorded) ? undefined : await readInput(recorded);
  const simulations: PolicySimulation[] = [];
  for (const given of files) {
    const policy = given?.policy ?? policyOf(await findPolicy(await connect(), operand ?? ''));
    const { name } = policy.metadata;
    const namespace = files.length > 1 ? given?.writtenNamespace : undefined;
    const owner = namespace === undefined ? undefined : { namespace, name };
    const execs =
      recording === undefined
        ? await execsOfCluster(connectionFor(given, flags, await connect()), recorded, policy, terminal.note)
        : readRecording(recorded, recording, owner, terminal.note);
    const spec = { ...policy.spec, mode: mode ?? policy.spec.mode };
    const nowMs = now().getTime();
    const simulation = simulate(spec, execs, nowMs);
    for (const assumption of findAssumptions(spec, simulation, nowMs))
      terminal.note(`warning: ${assumption}`);
    simulations.push({
      policy: name,
      namespace: namespace === '' ? undefined : namespace,
      mode: spec.mode,
      ...simulation,
    });
  }

  printSimulations(terminal, format, simulations, { headers: !options.flag('no-headers') });
  return simulations.some(({ violating }) => violating.execs > 0) ? EXIT_FINDING : EXIT_OK;
};

/**
 * Yields warnings about what the simulation had to guess. For example, the record of an exec may not show whether the
 * file had been changed, or which program was the caller.
 */
function* findAssumptions(spec: WrittenRules, { execs }: Simulation, nowMs: number): Generator<string> {
  if (execs.some((exec) => isStateAssumed(rulesForRecord(spec, exec, nowMs), exec)))
    yield 'the records do not show whether some files were changed, so the simulation treats those files as unchanged files of the image';
  if (execs.some((exec) => isCallAssumed(rulesForRecord(spec, exec, nowMs), exec)))
    yield 'the caller or the arguments of some execs were not recorded, so the simulation assumes that no rule on callers and arguments allows them. To check such an exec, write a PolicyTest';
}

function isStateAssumed({ executables }: EffectiveRules, { fileState }: SimulatedExec): boolean {
  return fileState === undefined && (executables?.drift === 'Deny' || executables?.imageFiles === 'All');
}

function isCallAssumed({ executables }: EffectiveRules, exec: SimulatedExec): boolean {
  const { decision, caller } = exec;
  if (decision.outcome !== 'violation' || !isConditionReason(decision.reason)) return false;
  const hasCommands =
    isEnabled(executables, 'allowedCommands') || isEnabled(executables, 'allowedShellCommands');
  return (
    caller === undefined ||
    (exec.arguments === undefined && hasCommands) ||
    isHiddenByRedaction(executables, exec)
  );
}

/** Prints the results. If there is only one policy, its table has no title, and its JSON is not wrapped in a list. */
function printSimulations(
  terminal: Terminal,
  format: OutputFormat,
  simulations: readonly PolicySimulation[],
  { headers }: { readonly headers: boolean },
): void {
  const isSingle = simulations.length === 1;
  if (isDataFormat(format)) {
    printData(terminal, format, isSingle ? { ...simulations[0] } : simulations);
    return;
  }
  for (const simulation of simulations) {
    const { namespace, policy, execs } = simulation;
    const title = namespace === undefined ? policy : `${namespace}/${policy}`;
    if (!isSingle) terminal.write(`${terminal.colors.bold(title)}\n`);
    const layout = { headers, width: terminal.screen?.widths.stdout };
    if (execs.length > 0) terminal.write(formatTable(execs, execColumns(execs, terminal.colors), layout));
    printLine(terminal, describeResult(simulation));
  }
}

function execColumns(
  execs: readonly SimulatedExec[],
  { red, yellow }: Terminal['colors'],
): Column<SimulatedExec>[] {
  const columns: Column<SimulatedExec>[] = [
    { title: 'CONTAINER', cell: ({ containerName }) => containerName },
    { title: 'COUNT', cell: ({ occurrences }) => String(occurrences) },
    {
      title: 'OUTCOME',
      cell: ({ decision }) => outcomeText(decision),
      paint: (text, { decision }) => {
        if (decision.outcome !== 'violation') return text;
        return decision.action === 'protect' ? red(text) : yellow(text);
      },
    },
    ...callerColumns(execs, (exec) => exec),
    { title: 'EXECUTABLE', overflow: 'verbatim', cell: describeExecutable },
    ...argumentColumns(execs, (exec) => exec),
  ];
  if (execs.some(describeExcepted)) columns.push({ title: 'EXCEPTION FOR', cell: describeExcepted });
  // `simulate` has no `-o wide`, so the columns that other commands show only with that option are always shown.
  return columns.map((column) => ({ ...column, wide: false }));
}

function describeResult({ execs, mode }: PolicySimulation): string {
  const [action = mode, other] = new Set(
    execs.flatMap(({ decision }) => (decision.outcome === 'violation' ? decision.action : [])),
  );
  const verb = other === undefined ? ACTION_NAMES[action] : 'denied or reported';
  const { failing = [], others = [] } = Object.groupBy(execs, ({ decision }) =>
    decision.outcome === 'violation' ? 'failing' : 'others',
  );
  return `${describeTotal(failing)} would be ${verb}, ${describeTotal(others)} would pass.`;
}

/**
 * Returns the workload and the image of a simulated exec as text, such as `Deployment/web, nginx`. The text is empty if
 * the exec has neither.
 */
function describeExcepted({ workloadKind, workloadName, image }: SimulatedExec): string {
  const workload = workloadName && `${workloadKind ?? ''}/${workloadName}`;
  return [workload, image].filter(Boolean).join(', ');
}

/** Counts the execs for the summary line, as in "2 executables (5 execs) and 1 library (3 loads)". */
function describeTotal(execs: readonly SimulatedExec[]): string {
  const uses = [...Map.groupBy(execs, ({ loadedAs = 'Program' }) => loadedAs)].map(([use, group]) => {
    const occurrences = group.reduce((sum, each) => sum + each.occurrences, 0);
    if (use === 'Program') return `${counted(group.length, 'executable')} (${counted(occurrences, 'exec')})`;
    const files =
      use === 'Library' && group.length > 1
        ? `${group.length} libraries`
        : counted(group.length, use.toLowerCase());
    return `${files} (${counted(occurrences, 'load')})`;
  });
  return uses.join(' and ') || '0 executables (0 execs)';
}

async function execsOfCluster(
  connection: Connection,
  source: string,
  policy: WorkloadPolicy,
  note: Terminal['note'],
): Promise<readonly CountedExec[]> {
  const { name } = policy.metadata;
  if (source === 'proposal') {
    const proposal = withReadStatus(await getProposal(connection, name));
    const workload = proposalWorkload(proposal);
    const { podSpec } = await readProposalWorkload(connection, proposal);
    return execsOfProposal(proposal, podSpec).map((exec) => ({
      ...exec,
      workloadKind: workload?.kind ?? '',
      workloadName: workload?.name ?? '',
      image: latestImage(proposal, exec.containerName) ?? '',
    }));
  }
  // A policy from a file usually has no status. The violations then come from the policy of the same name in the
  // cluster.
  const status = policy.status ?? policyStatusOf(await objectAt(connection, POLICIES, name).get());
  const metadata = { namespace: connection.namespace, name };
  for (const line of describeDisplaced([{ metadata, status }])) note(`warning: ${line}`);
  const { violations, acknowledgedViolations } = status;
  return execsOfViolations([...violations, ...acknowledgedViolations.map(({ violation }) => violation)]);
}

function latestImage(proposal: WorkloadPolicyProposal, container: string): string | undefined {
  return observationsOf(proposal, container)
    .flatMap(({ images = [] }) => images)
    .at(-1);
}

function outcomeText(decision: Decision): string {
  if (decision.outcome !== 'violation') return decision.outcome;
  return `${ACTION_NAMES[decision.action]} (${decision.reason})`;
}
