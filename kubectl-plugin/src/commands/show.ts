import { describeExclusion } from '@runtime-enforcer/api/status/agent-placement';
import { compareText } from '@runtime-enforcer/api/base/text-order';
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { pathWarnings } from '@runtime-enforcer/api/policy/path-warnings';
import { allRules, OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/rule-changes';
import { formatShellCommand } from '@runtime-enforcer/api/resources/shell-commands';
import { formatCommand } from '@runtime-enforcer/api/resources/allowed-command';
import { lastChangeOf } from '@runtime-enforcer/api/resources/authors';
import type { RulesByContainer } from '@runtime-enforcer/api/resources/container-rules';
import { type PolicyKey, toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { SWITCH_NAMES } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { findDoubt } from '@runtime-enforcer/api/status/confirmation';
import { listExceptions } from '@runtime-enforcer/api/policy/exception-list';
import { describeScope } from '@runtime-enforcer/api/policy/exceptions';
import { describeException } from '@runtime-enforcer/api/policy/remedy';
import type { Terminal } from '../base/terminal.ts';
import type { RunCommand } from '../cluster/command-context.ts';
import {
  getObject,
  POLICIES,
  policyOf,
  proposalOf,
  PROPOSALS,
  statusErrorOf,
  typeName,
  withReadStatus,
} from '../cluster/objects.ts';
import { policyName, proposalName } from '../cluster/resource-names.ts';
import { counted, shortList } from '../output/named.ts';
import { parseOutputFormat, printObjects } from '../output/print.ts';
import { fetchPodCounts, findAgents } from '../views/protection-facts.ts';
import { remedyNotes } from '../views/violation-remedies.ts';
import { formatViolations } from '../views/violation-table.ts';
import { findPolicy } from '../cluster/policy-lookup.ts';

export const showPolicy: RunCommand = async ({ terminal, connect, now }, [operand = ''], options) => {
  const format = parseOutputFormat(options.text('output'), ['table', 'json', 'yaml', 'name', 'jsonpath']);
  policyName(operand);
  const { client, namespace } = await connect();
  const object = await findPolicy({ client, namespace }, operand);
  if (format.kind === 'table') {
    const policy = policyOf(object);
    const { outage } = await findAgents(client);
    const doubt = policy.status && findDoubt({ node: undefined, outage }, [policy]);
    if (doubt !== undefined) terminal.note(`warning: the status is not confirmed: ${doubt.note}`);
    describePolicy(terminal, policy, await fetchPodCounts(client, namespace), now());
    withReadStatus(policy);
  } else printObjects(terminal, format, { objects: [object], single: true, type: typeName(POLICIES) });
};

export const showProposal: RunCommand = async ({ terminal, connect }, [operand = ''], options) => {
  const format = parseOutputFormat(options.text('output'), ['table', 'json', 'yaml', 'name', 'jsonpath']);
  const name = proposalName(operand);
  const { client, namespace } = await connect();
  const object = await getObject(client, PROPOSALS, { namespace, name });
  if (format.kind === 'table') {
    const proposal = proposalOf(object);
    describeProposal(terminal, proposal);
    withReadStatus(proposal);
  } else printObjects(terminal, format, { objects: [object], single: true, type: typeName(PROPOSALS) });
};

function describePolicy(
  terminal: Terminal,
  shown: WorkloadPolicy,
  podCounts: ReadonlyMap<PolicyKey, number> | undefined,
  now: Date,
): void {
  const { metadata, spec, status } = shown;
  const { bold, yellow } = terminal.colors;
  const line = (text: string) => terminal.write(`${escapeUnprintable(text)}\n`);
  line(`Name:        ${metadata.name}`);
  line(`Namespace:   ${metadata.namespace}`);
  const manager = managerOf(shown);
  if (manager !== undefined) line(`Managed by:  ClusterWorkloadPolicy ${manager}`);
  line(`Mode:        ${spec.mode}`);
  if (podCounts !== undefined) line(`Pods:        ${podCounts.get(toPolicyKey(metadata)) ?? 'none uses it'}`);
  if (spec.binding.allPods === true) line('All pods:    it applies in addition to their own policies');
  const change = lastChangeOf(metadata);
  if (change !== undefined) line(`Changed by:  ${change.user}, at ${change.time}`);
  const others = spec.unlistedContainers === 'allow' ? 'anything' : 'nothing';
  const effect =
    spec.defaultRules === undefined ? `may start ${others}` : `have the rules of ${OTHER_CONTAINERS}`;
  line(`Others:      containers that are not named here ${effect}`);
  if (spec.binding.namespaceDefault === true)
    line('Default:     for the pods of the namespace that name no policy');
  if (spec.allowPodMonitorUntil !== undefined)
    line(`Canaries:    monitored until ${spec.allowPodMonitorUntil}`);
  const { workload } = spec.binding;
  if (workload !== undefined) line(`Workload:    ${workload.kind}/${workload.name}`);
  if (spec.binding.autoBind) line('Auto-bind:   new pods of the workload get the label');
  if (status === undefined) line(`Status:      ${statusErrorOf(shown) ? 'cannot be read' : 'none yet'}`);
  else {
    const { phase = '', successfulNodes, totalNodes } = status;
    line(`Status:      ${phase} (${successfulNodes} of ${counted(totalNodes, 'node')})`);
    for (const [node, issue] of status.nodesWithIssues) {
      terminal.write(yellow(escapeUnprintable(`  ${node}: ${issue.code} ${issue.message ?? ''}`)) + '\n');
    }
    for (const { reason, nodeNames } of status.nodesExcluded ?? [])
      line(`Excluded:    ${shortList(nodeNames)}: ${describeExclusion(reason)}`);
    for (const condition of status.conditions) {
      line(`Condition:   ${condition.type}=${condition.status} (${condition.reason}) ${condition.message}`);
    }
  }
  if (isTrial(shown)) line('Trial:       these rules only report, until the cluster policy adopts them');
  describeRules(terminal, allRules(spec));
  const exceptions = listExceptions(shown, now.getTime()).filter(({ hasEnded }) => !hasEnded);
  if (exceptions.length > 0) terminal.write(`\n${bold('Exceptions')}\n`);
  for (const each of exceptions) line(`  ${describeScope(each)}: ${describeException(each)}`);
  const table = formatViolations(shown, now);
  if (table === undefined) return;
  const { activeViolationCount = 0, violationCount = 0 } = status ?? {};
  terminal.write(`\n${bold('Violations')} (${activeViolationCount} active, ${violationCount} in total)\n`);
  terminal.write(table);
  for (const note of remedyNotes(shown, status?.violations ?? [])) terminal.note(note);
}

function describeProposal(terminal: Terminal, { metadata, spec, status }: WorkloadPolicyProposal): void {
  const line = (text: string) => terminal.write(`${escapeUnprintable(text)}\n`);
  line(`Name:        ${metadata.name}`);
  line(`Namespace:   ${metadata.namespace}`);
  const [owner] = metadata.ownerReferences;
  if (owner !== undefined) line(`Workload:    ${owner.kind}/${owner.name}`);
  for (const condition of status?.conditions ?? []) {
    line(`Condition:   ${condition.type}=${condition.status} (${condition.reason}) ${condition.message}`);
  }
  describeRules(terminal, spec.rulesByContainer);
}

function describeRules(terminal: Terminal, rules: RulesByContainer): void {
  const { bold } = terminal.colors;
  for (const [container, { mode, executables }] of [...rules].toSorted(([a], [b]) => compareText(a, b))) {
    const { allowed, allowedPatterns = [], otherMountNamespaces, foreignRoot } = executables;
    const note =
      (mode === undefined ? '' : `, ${mode} mode`) +
      SWITCH_NAMES.filter((name) => name !== 'foreignRoot' && name !== 'otherMountNamespaces')
        .map((name) => (executables[name] === undefined ? '' : `, ${name}: ${executables[name]}`))
        .join('') +
      (foreignRoot === 'Allow' ? ', all host files' : '') +
      (otherMountNamespaces === 'unchecked' ? ', other mount namespaces unchecked' : '');
    terminal.write(`\n${bold(escapeUnprintable(container))} (${counted(allowed.length, 'path')}${note})\n`);
    for (const path of allowed.toSorted()) terminal.write(`  ${escapeUnprintable(path)}\n`);
    for (const pattern of allowedPatterns.toSorted())
      terminal.write(`  pattern ${escapeUnprintable(pattern)}\n`);
    for (const library of executables.allowedLibraries ?? [])
      terminal.write(`  library ${escapeUnprintable(library)}\n`);
    for (const entry of executables.allowedDrift ?? [])
      terminal.write(`  may drift ${escapeUnprintable(entry)}\n`);
    for (const entry of executables.shellCallers ?? [])
      terminal.write(`  starts shells ${escapeUnprintable(entry)}\n`);
    for (const entry of executables.allowedInScripts?.toSorted() ?? [])
      terminal.write(`  in scripts ${escapeUnprintable(entry)}\n`);
    for (const entry of executables.allowedCommands ?? [])
      terminal.write(`  command ${formatCommand(entry)}\n`);
    for (const entry of executables.allowedShellCommands ?? [])
      terminal.write(`  shell command ${formatShellCommand(entry)}\n`);
    for (const entry of executables.denied ?? []) terminal.write(`  denied ${escapeUnprintable(entry)}\n`);
  }
  for (const warning of pathWarnings({ rulesByContainer: rules }))
    terminal.note(escapeUnprintable(`warning: ${warning}`));
}
