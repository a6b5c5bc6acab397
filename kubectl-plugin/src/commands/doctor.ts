import { findPlatformExclusion } from '@runtime-enforcer/api/status/nodes/agent-placement';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { kubectl } from '../base/command.ts';
import type { Prose } from '../base/prose.ts';
import { escapeLine } from '../base/line.ts';
import { printLine } from '../base/terminal.ts';
import { EXIT_FINDING, EXIT_OK } from '../base/exit-code.ts';
import { labelsOf } from '../base/kube-types.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import type { CommandContext, CommandOptions, RunCommand } from '../cluster/command-context.ts';
import { listObjects, NODES } from '../cluster/objects.ts';
import { runtimeLines } from '../doctor/agent-checks.ts';
import { bySeverity, diagnose } from '../doctor/diagnose.ts';
import { type Finding, itemsOf } from '../doctor/facts.ts';
import { gatherFacts } from '../doctor/gather-facts.ts';
import { checkNodes, mergeNodeFindings } from '../doctor/node-check.ts';
import { toPrintedFinding } from '../doctor/printed-finding.ts';
import { checkRollback, fieldsAfter } from '../doctor/rollback-check.ts';
import { rebootLines, startupLines } from '../doctor/startup-checks.ts';
import { checkUncheckedContainers } from '../doctor/unchecked-containers.ts';
import { counted } from '../output/named.ts';
import { isDataFormat, parseOutputFormat, printData } from '../output/print.ts';

const DEFAULT_IMAGE = `localhost/runtime-enforcer/agent:${PRODUCT_VERSION}`;
const LINUX_NODES = 'kubernetes.io/os=linux';
const AGENT_CHECKS = new Set(['agents', 'agent-metrics']);

interface Report {
  readonly findings: readonly Finding[];
  /** Further lines to print below the findings. Output as JSON or YAML leaves them out. */
  readonly lines: readonly Prose[];
}

/** Implements `doctor`, which prints findings with their repair commands. An error or warning causes exit code 3. */
export const doctor: RunCommand = async (context, _operands, options) => {
  const { terminal } = context;
  const format = parseOutputFormat(options.text('output'), ['table', 'wide', 'json', 'yaml', 'jsonpath']);
  const examine = chooseExamination(options);
  if (terminal.interactive) terminal.note('Checking the cluster...');
  const report = await examine(context, options);
  const findings = report.findings
    .toSorted(bySeverity)
    .map((each) => toPrintedFinding(each, terminal.printer));
  const wrong = findings.filter(({ severity }) => severity !== 'note').length;
  const exitCode = wrong > 0 ? EXIT_FINDING : EXIT_OK;
  if (isDataFormat(format)) {
    printData(terminal, format, findings);
    return exitCode;
  }
  const { red, yellow, dim, green } = terminal.colors;
  const paint = { error: red, warning: yellow, note: dim };
  for (const { severity, subject, message, repair } of findings) {
    const label = `${paint[severity](severity.padEnd(7))} `;
    printLine(terminal, { label, text: escapeUnprintable(`${subject}: ${message}`) });
    if (repair !== undefined) terminal.write(`        ${escapeUnprintable(repair)}\n`);
  }
  for (const line of report.lines) printLine(terminal, escapeLine(line));
  terminal.write(wrong === 0 ? `${green('No problems found.')}\n` : `${counted(wrong, 'problem')} found.\n`);
  return exitCode;
};

type Examine = (context: CommandContext, options: CommandOptions) => Promise<Report>;

function chooseExamination(options: CommandOptions): Examine {
  const isRollback = options.text('rollback-to') !== undefined;
  if (options.flag('nodes')) {
    if (isRollback) throw new UsageError('--nodes and --rollback-to cannot be combined');
    return examineNodes;
  }
  for (const name of ['image', 'selector'])
    if (options.text(name) !== undefined) throw new UsageError(`--${name} needs --nodes`);
  return isRollback ? examineRollback : examineInstallation;
}

const examineInstallation: Examine = async ({ connect }, options) => {
  const connection = await connect();
  const facts = await gatherFacts(connection);
  const findings = diagnose(facts, connection.namespace);
  const isOfNodes = findings.some(({ check, severity }) => AGENT_CHECKS.has(check) && severity !== 'note');
  if (isOfNodes) return { findings, lines: [...startupLines(facts), ...runtimeLines(facts)] };
  const waiting = itemsOf(facts.pods).filter(
    ({ state, noteKind, enforcement }) =>
      state === 'unknown' && noteKind !== 'hiddenEvents' && enforcement.state !== 'finished',
  );
  const isQuiet = waiting.length === 0 || findings.some(({ severity }) => severity === 'error');
  const rollout = `A rollout is in progress, so the nodes have not yet confirmed the policies of ${counted(waiting.length, 'pod')}.`;
  // `startupLines` says whether pods can start before the agent on a new or rebooted node. That text rarely changes
  // between runs. So if the agents have no problem, it is printed in full only with `-o wide`, or if some containers
  // run unchecked.
  const isWanted = options.text('output') === 'wide' || checkUncheckedContainers(facts).length > 0;
  const startup = isWanted ? startupLines(facts) : rebootLines(facts);
  return { findings, lines: isQuiet ? startup : [...startup, rollout] };
};

const examineRollback: Examine = async ({ connect }, options) => {
  const fields = fieldsAfter(options.text('rollback-to') ?? '');
  return { findings: await checkRollback((await connect()).client, fields), lines: [] };
};

const examineNodes: Examine = async ({ connect, flags, interruption }, options) => {
  const { client } = await connect();
  const selector = [LINUX_NODES, options.text('selector')].filter(Boolean).join(',');
  const listed = await listObjects(client, NODES, undefined, selector);
  const nodes = listed.filter((node) => findPlatformExclusion(labelsOf(node)) === undefined);
  if (nodes.length === 0) {
    const others = listed.length === 0 ? '' : ', except nodes of Fargate or of a virtual kubelet';
    throw new PluginError(`no node matches ${selector}${others}`, kubectl`get nodes --show-labels`);
  }
  // The pods that check the nodes get the agent's capabilities and the node's PID namespace, so their image is never
  // copied from an agent pod in the cluster. Otherwise a tenant could label a pod as an agent, and have its image run
  // with those privileges.
  const image = options.text('image') ?? DEFAULT_IMAGE;
  const signal = interruption();
  const results = await checkNodes(nodes, { client, image, namespace: flags.namespace, signal }).catch(
    (error: unknown) => {
      throw signal.aborted
        ? new PluginError('interrupted', 'run the command again', { cause: error })
        : error;
    },
  );
  const usable = results.filter(({ findings }) => findings.every(({ severity }) => severity !== 'error'));
  const line = `${usable.length} of ${counted(nodes.length, 'node')} can run the agent.`;
  return { findings: mergeNodeFindings(results), lines: [line] };
};
