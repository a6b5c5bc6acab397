import { reasonOf } from '@runtime-enforcer/api/resources/workload-policy-status';
import { describeExclusion } from '@runtime-enforcer/api/status/nodes/agent-placement';
import { compareText } from '@runtime-enforcer/api/base/text-order';
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { pathWarnings } from '@runtime-enforcer/api/policy/changes/path-warnings';
import { allRules, OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import { formatShellCommand } from '@runtime-enforcer/api/resources/shell-commands';
import { formatCommand } from '@runtime-enforcer/api/resources/allowed-command';
import { lastChangeOf } from '@runtime-enforcer/api/resources/authors';
import type { RulesByContainer, ContainerRules } from '@runtime-enforcer/api/resources/container-rules';
import { type PolicyKey, toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { SWITCH_NAMES } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { Condition } from '@runtime-enforcer/api/resources/condition';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { findEnforcementProblem } from '@runtime-enforcer/api/status/nodes/confirmation';
import { listExceptions } from '@runtime-enforcer/api/policy/exceptions/exception-list';
import { describeScope } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { describeException } from '@runtime-enforcer/api/policy/setting-texts';
import { plugin } from '../base/command.ts';
import { type Prose, prose } from '../base/prose.ts';
import { escapeLine, type Line } from '../base/line.ts';
import { printLine, type Terminal } from '../base/terminal.ts';
import { findInstallation } from '../cluster/agent-standings.ts';
import type { RunCommand } from '../cluster/command-context.ts';
import { POLICIES, policyOf, statusErrorOf, typeName, withReadStatus } from '../cluster/objects.ts';
import { policyName } from '../cluster/resource-names.ts';
import { counted, shortList } from '../output/named.ts';
import { parseOutputFormat, printObjects } from '../output/print.ts';
import { remedyNotes } from '../views/advice/next-steps.ts';
import { formatViolations } from '../views/violations/violation-table.ts';
import { findPolicy, listNeighbours } from '../cluster/policy-lookup.ts';
import { fetchPodCounts } from '../model/namespace-reader.ts';

const LABEL_WIDTH = 13;

export const showPolicy: RunCommand = async ({ terminal, connect, now }, [operand = ''], options) => {
  const format = parseOutputFormat(options.text('output'), ['table', 'json', 'yaml', 'name', 'jsonpath']);
  policyName(operand);
  const { reader, namespace } = await connect();
  const object = await findPolicy({ reader, namespace }, operand);
  if (format.kind === 'table') {
    const policy = policyOf(object);
    const { outage } = await findInstallation(reader);
    const problem = policy.status && findEnforcementProblem({ node: undefined, outage }, [policy]);
    if (problem !== undefined)
      terminal.note(`warning: the status of this policy may be out of date: ${problem.note}`);
    describePolicy(terminal, policy, await fetchPodCounts(reader, namespace), now());
    for (const note of remedyNotes(policy, await listNeighbours(reader, policy))) terminal.note(note);
    withReadStatus(policy);
  } else printObjects(terminal, format, { objects: [object], single: true, type: typeName(POLICIES) });
};

function describePolicy(
  terminal: Terminal,
  policy: WorkloadPolicy,
  podCounts: ReadonlyMap<PolicyKey, number> | undefined,
  now: Date,
): void {
  const { spec, status } = policy;
  const { bold } = terminal.colors;
  for (const text of headerLines(policy, podCounts)) writeLine(terminal, text);
  describeStatus(terminal, policy);
  if (isTrial(policy))
    writeLine(terminal, field('Trial', 'these rules only report violations, until the trial is adopted'));
  describeRules(terminal, allRules(spec));

  const exceptions = listExceptions(policy, now.getTime()).filter(({ hasEnded }) => !hasEnded);
  if (exceptions.length > 0) terminal.write(`\n${bold('Exceptions')}\n`);
  for (const each of exceptions) writeLine(terminal, `  ${describeScope(each)}: ${describeException(each)}`);

  const table = formatViolations(policy, now, terminal.screen?.widths.stdout);
  if (table === undefined) return;
  const { activeViolationCount = 0, violationCount = 0 } = status ?? {};
  terminal.write(`\n${bold('Violations')} (${activeViolationCount} active, ${violationCount} in total)\n`);
  terminal.write(table);
}

function writeLine(terminal: Terminal, line: Line): void {
  printLine(terminal, escapeLine(line));
}

function field(name: string, text: Prose): Line {
  return { label: `${name}:`.padEnd(LABEL_WIDTH), text };
}

function* headerLines(
  policy: WorkloadPolicy,
  podCounts: ReadonlyMap<PolicyKey, number> | undefined,
): Generator<Line> {
  const { metadata, spec } = policy;
  const { allPods, namespaceDefault, workload, autoBind } = spec.binding;
  const manager = managerOf(policy);
  const change = lastChangeOf(metadata);
  yield field('Name', metadata.name);
  yield field('Namespace', metadata.namespace);
  if (manager !== undefined) yield field('Managed by', `ClusterWorkloadPolicy ${manager}`);
  yield field('Mode', spec.mode);
  if (podCounts !== undefined)
    yield field('Pods', `${podCounts.get(toPolicyKey(metadata)) ?? 'no pod uses this policy'}`);
  if (allPods === true)
    yield field(
      'All pods',
      'this policy applies to every pod of the namespace, in addition to any other policy',
    );
  if (change !== undefined) yield field('Changed by', `${change.user}, at ${change.time}`);
  yield field('Others', `containers that are not named here ${describeOtherContainers(policy)}`);
  if (namespaceDefault === true)
    yield field('Default', 'this policy applies to the pods of the namespace that have no policy label');
  if (spec.allowPodMonitorUntil !== undefined)
    yield field('Canaries', `monitored until ${spec.allowPodMonitorUntil}`);
  if (workload !== undefined) yield field('Workload', `${workload.kind}/${workload.name}`);
  if (autoBind) yield field('Auto-bind', 'new pods of the workload get the policy label automatically');
}

function describeOtherContainers({ spec }: WorkloadPolicy): string {
  if (spec.defaultRules !== undefined) return `have the rules of ${OTHER_CONTAINERS}`;
  return spec.unlistedContainers === 'allow' ? 'may start anything' : 'may start nothing';
}

function describeStatus(terminal: Terminal, policy: WorkloadPolicy): void {
  const { status } = policy;
  if (status === undefined) {
    writeLine(terminal, field('Status', statusErrorOf(policy) ? 'cannot be read' : 'none yet'));
    return;
  }
  const { phase = '', successfulNodes, totalNodes } = status;
  writeLine(terminal, field('Status', `${phase} (${successfulNodes} of ${counted(totalNodes, 'node')})`));
  for (const [node, { code, message = '' }] of status.nodesWithIssues)
    printLine(terminal, `  ${terminal.colors.yellow(escapeUnprintable(`${node}: ${code} ${message}`))}`);
  const lost = status.nodesTransitioning.filter((each) => reasonOf(each) === 'Unreachable');
  if (lost.length > 0)
    writeLine(
      terminal,
      field(
        'Unreachable',
        shortList(
          lost.map(({ nodeName }) => nodeName),
          plugin`policy show -o yaml`,
        ),
      ),
    );
  for (const { reason, nodeNames } of status.nodesExcluded ?? [])
    writeLine(
      terminal,
      field(
        'Excluded',
        prose`${shortList(nodeNames, plugin`policy show -o yaml`)}: ${describeExclusion(reason)}`,
      ),
    );
  describeConditions(terminal, status.conditions);
}

function describeConditions(terminal: Terminal, conditions: readonly Condition[]): void {
  for (const { type, status, reason, message } of conditions)
    writeLine(terminal, field('Condition', `${type}=${status} (${reason}) ${message}`));
}

function describeRules(terminal: Terminal, rulesByContainer: RulesByContainer): void {
  const { bold } = terminal.colors;
  for (const [container, rules] of [...rulesByContainer].toSorted(([a], [b]) => compareText(a, b))) {
    terminal.write('\n');
    printLine(terminal, {
      label: `${bold(escapeUnprintable(container))} `,
      text: `(${summarizeRules(rules)})`,
    });
    for (const line of entryLines(rules)) terminal.write(`  ${line}\n`);
  }
  for (const warning of pathWarnings({ rulesByContainer }))
    terminal.note(escapeUnprintable(`warning: ${warning}`));
}

/** Summarizes a container's rules in one line, such as "4 paths, monitor mode, drift: Deny". */
function summarizeRules({ mode, executables }: ContainerRules): string {
  const parts = [counted(executables.allowed.length, 'path')];
  if (mode !== undefined) parts.push(`${mode} mode`);
  for (const name of SWITCH_NAMES) {
    const hasOwnWords = name === 'foreignRoot' || name === 'otherMountNamespaces';
    if (!hasOwnWords && executables[name] !== undefined) parts.push(`${name}: ${executables[name]}`);
  }
  if (executables.foreignRoot === 'Allow') parts.push('all host files');
  if (executables.otherMountNamespaces === 'unchecked') parts.push('other mount namespaces unchecked');
  return parts.join(', ');
}

/** Returns one line for each path, pattern and command in a container's rules. Unprintable characters are escaped. */
function entryLines({ executables }: ContainerRules): string[] {
  const labelled = (label: string, entries: readonly string[] = []) =>
    entries.map((entry) => `${label} ${escapeUnprintable(entry)}`);
  return [
    ...executables.allowed.toSorted().map((path) => escapeUnprintable(path)),
    ...labelled('pattern', executables.allowedPatterns?.toSorted()),
    ...labelled('library', executables.allowedLibraries),
    ...labelled('may drift', executables.allowedDrift),
    ...labelled('starts shells', executables.shellCallers),
    ...labelled('in scripts', executables.allowedInScripts?.toSorted()),
    ...(executables.allowedCommands ?? []).map((entry) => `command ${formatCommand(entry)}`),
    ...(executables.allowedShellCommands ?? []).map((entry) => `shell command ${formatShellCommand(entry)}`),
    ...labelled('denied', executables.denied),
  ];
}
