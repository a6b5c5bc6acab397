import { rulesOf } from '@runtime-enforcer/api/policy/binding';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { MAX_PATH_TEXT_CHARACTERS } from '@runtime-enforcer/api/paths/executable-path';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { toFileFacts } from '@runtime-enforcer/api/resources/file-state';
import { isDnsLabel } from '@runtime-enforcer/api/schema/kubernetes-name';
import type { Decision } from '@runtime-enforcer/api/policy/matcher';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import {
  execsOfProposal,
  execsOfViolations,
  type RecordedExec,
  simulate,
  type SimulatedExec,
  type Simulation,
} from '@runtime-enforcer/api/learning/simulation';
import { decodeText } from '@runtime-enforcer/api/schema/text-file';
import { VIOLATION_REASONS } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { Connection } from '../cluster/connection.ts';
import { getPolicy, getProposal } from '../cluster/objects.ts';
import { policyName } from '../cluster/resource-names.ts';
import { modeOf, type RunCommand } from '../cluster/command-context.ts';
import { EXIT_FINDING, EXIT_OK } from '../base/exit-code.ts';
import { readInput } from '../base/input-file.ts';
import { textAt, fieldOf, recordAt } from '../base/json-field.ts';
import { counted } from '../output/named.ts';
import { isDataFormat, parseOutputFormat, printData } from '../output/print.ts';
import { formatTable } from '../output/table.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import type { Terminal } from '../base/terminal.ts';
import { connectionFor, policiesFromFile } from './policy-file.ts';

interface PolicySimulation extends Simulation {
  readonly policy: string;
  /** Set only if the file contains several policies. */
  readonly namespace?: string;
  readonly mode: PolicyMode;
}

/** `simulate POLICY`: evaluates recorded execs against a policy. Exit code 3 on violations. */
export const simulatePolicy: RunCommand = async ({ terminal, flags, connect }, [operand], options) => {
  const format = parseOutputFormat(options.text('output'), ['table', 'json', 'yaml', 'jsonpath']);
  const file = options.text('filename');
  if ((operand === undefined) === (file === undefined)) {
    throw new UsageError('specify either a policy or --filename FILE');
  }
  const recorded = options.text('recorded') ?? 'violations';
  const mode = modeOf(options);
  const named = operand === undefined ? undefined : policyName(operand);
  const files = file === undefined ? [undefined] : await policiesFromFile(file, terminal);
  const recording = ['violations', 'proposal'].includes(recorded) ? undefined : await readInput(recorded);
  const simulations: PolicySimulation[] = [];
  for (const given of files) {
    const policy = given?.policy ?? (await getPolicy(await connect(), named ?? ''));
    const { name } = policy.metadata;
    const namespace = files.length > 1 ? given?.writtenNamespace : undefined;
    const execs =
      recording === undefined
        ? await execsOfCluster(connectionFor(given, flags, await connect()), recorded, policy)
        : readRecording(
            recorded,
            recording,
            namespace === undefined ? undefined : { namespace, name },
            terminal.note,
          );
    const spec = { ...policy.spec, mode: mode ?? policy.spec.mode };
    const isAssumed = execs.some(({ containerName, fileState }) => {
      const { drift, imageFiles } = rulesOf(spec, containerName)?.executables ?? {};
      return fileState === undefined && (drift === 'Deny' || imageFiles === 'All');
    });
    if (isAssumed)
      terminal.note('warning: files whose state was not recorded count as unchanged files of the image');
    simulations.push({
      policy: name,
      ...(namespace !== undefined && namespace !== '' && { namespace }),
      mode: spec.mode,
      ...simulate(spec, execs),
    });
  }

  const [only] = simulations.length === 1 ? simulations : [];
  if (isDataFormat(format)) {
    printData(terminal, format, only === undefined ? simulations : { ...only });
  } else {
    for (const simulation of simulations) {
      const { namespace, policy } = simulation;
      const title = namespace === undefined ? policy : `${namespace}/${policy}`;
      if (only === undefined) terminal.write(`${terminal.colors.bold(title)}\n`);
      printSimulation(terminal, simulation, !options.flag('no-headers'));
    }
  }
  return simulations.some(({ violating }) => violating.execs > 0) ? EXIT_FINDING : EXIT_OK;
};

function printSimulation(terminal: Terminal, simulation: PolicySimulation, headers: boolean): void {
  const { execs, mode, violating, passing } = simulation;
  const { red, yellow } = terminal.colors;
  if (execs.length > 0) {
    const table = formatTable<SimulatedExec>(
      execs,
      [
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
        { title: 'EXECUTABLE', cell: ({ executablePath }) => executablePath },
      ],
      { headers },
    );
    terminal.write(table);
  }
  const [action = mode, other] = new Set(
    execs.flatMap(({ decision }) => (decision.outcome === 'violation' ? decision.action : [])),
  );
  const verb =
    other === undefined ? { protect: 'denied', monitor: 'reported' }[action] : 'denied or reported';
  terminal.write(
    `${counted(violating.execs, 'executable')} (${counted(violating.occurrences, 'exec')}) would be ${verb}, ` +
      `${counted(passing.execs, 'executable')} (${counted(passing.occurrences, 'exec')}) would pass.\n`,
  );
}

async function execsOfCluster(
  connection: Connection,
  source: string,
  policy: WorkloadPolicy,
): Promise<readonly RecordedExec[]> {
  const { name } = policy.metadata;
  if (source === 'proposal') return execsOfProposal(await getProposal(connection, name));
  // A policy from a file is evaluated on the violations of the cluster's policy with the same name.
  const { status } = policy.status === undefined ? await getPolicy(connection, name) : policy;
  return execsOfViolations([
    ...(status?.violations ?? []),
    ...(status?.acknowledgedViolations ?? []).map(({ violation }) => violation),
  ]);
}

/**
 * Parses the agent's violation output: JSON lines with `containerName`, `executablePath`, and optionally
 * `occurrences` and `reason`. Other lines are skipped. Counts are cumulative, so the last line for each
 * `containerId`, path and `action` wins.
 *
 * @param policy skips the lines of other policies; an empty namespace matches any
 */
export function readRecording(
  file: string,
  content: Buffer,
  policy?: { readonly namespace: string; readonly name: string },
  note?: Terminal['note'],
): readonly RecordedExec[] {
  const execs = new Map<string, RecordedExec>();
  const { text, error } = decodeText(content);
  if (error)
    throw new PluginError(`${escapeUnprintable(file)}:${error.line}: ${error.message}`, 'save it as UTF-8');
  for (const [index, line] of text.split('\n').entries()) {
    if (line.trim() === '') continue;
    let json: unknown;
    try {
      json = JSON.parse(withoutCellQuotes(line.trim()));
    } catch (cause) {
      throw new PluginError(
        `${escapeUnprintable(file)}:${index + 1}: the line is not JSON; expected one object per line`,
        'set --recorded to a violation file written by the agent, "violations" or "proposal"',
        { cause },
      );
    }
    const warn = (problem: string): void =>
      note?.(`warning: ${escapeUnprintable(file)}:${index + 1}: ${problem}`);
    const containerName = textAt(json, 'containerName').trim();
    const executablePath = textAt(json, 'executablePath');
    if (executablePath !== '' && !isDnsLabel(containerName))
      warn(`containerName ${quote(containerName)} is not a container's name`);
    if (containerName === '' || executablePath === '' || executablePath.length > 2 * MAX_PATH_TEXT_CHARACTERS)
      continue;
    const isOther = (wanted: string | undefined, field: string): boolean =>
      wanted !== undefined && wanted !== '' && !['', wanted].includes(textAt(json, field));
    if (isOther(policy?.name, 'policyName') || isOther(policy?.namespace, 'namespace')) continue;
    const occurrences = fieldOf(json, 'occurrences') === undefined ? 1 : Number(textAt(json, 'occurrences'));
    const isCount = Number.isSafeInteger(occurrences) && occurrences > 0;
    if (!isCount) warn('occurrences is not a positive whole number; the line counts once');
    const reason = VIOLATION_REASONS.find((known) => known === textAt(json, 'reason'));
    const containerId = textAt(json, 'containerId');
    const key =
      containerId === ''
        ? String(index)
        : JSON.stringify([containerId, executablePath, textAt(json, 'action')]);
    execs.set(key, {
      containerName,
      executablePath,
      occurrences: isCount ? occurrences : 1,
      ...(reason !== undefined && { reason }),
      ...(fieldOf(json, 'foreignRoot') === true && { foreignRoot: true }),
      ...toFileFacts(recordAt(json)),
    });
  }
  return [...execs.values()];
}

/** A spreadsheet saves each line as a CSV cell: in quotes, with the inner quotes doubled. */
function withoutCellQuotes(line: string): string {
  return /^"(\{"".*\})"[,;]*$/.exec(line)?.[1]?.replaceAll('""', '"') ?? line;
}

function outcomeText(decision: Decision): string {
  if (decision.outcome !== 'violation') return decision.outcome;
  return `${decision.action === 'protect' ? 'denied' : 'reported'} (${decision.reason})`;
}
