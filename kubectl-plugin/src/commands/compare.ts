import { stat } from 'node:fs/promises';
import { proposalWorkload } from '@runtime-enforcer/api/learning/promotion';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { formatShellCommand } from '@runtime-enforcer/api/resources/shell-commands';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { comparePolicies, compareWithProposal, type PolicyDifference } from '../rules/policy-difference.ts';
import { describePodScope } from '@runtime-enforcer/api/policy/changes/compared-scopes';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import type { WrittenRules } from '@runtime-enforcer/api/policy/effective-rules';
import {
  hasTemporaryKey,
  isTemporary,
  lastingExceptions,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import { EXIT_FINDING, EXIT_OK, type ExitCode } from '../base/exit-code.ts';
import { readManifests } from '../base/manifest-files.ts';
import { UsageError } from '../base/plugin-error.ts';
import type { Terminal } from '../base/terminal.ts';
import type { RunCommand } from '../cluster/command-context.ts';
import { getProposal, policyOf } from '../cluster/objects.ts';
import { isClusterPolicy, isMeantAsPolicy, namespaceOf, policyFromFile } from '../cluster/policy-file.ts';
import { isClusterPolicyOperand, policyName, proposalName } from '../cluster/resource-names.ts';
import { counted } from '../output/named.ts';
import { isDataFormat, type OutputFormat, parseOutputFormat, printData } from '../output/print.ts';
import { findPolicy } from '../cluster/policy-lookup.ts';
import { diffFiles, warnOfSecondOwner, reportReview } from './compare-files.ts';
import { DOES_NOT_BELONG_IN_FILES } from '@runtime-enforcer/api/policy/changes/temporary-changes';
import { diffTemporaryExceptions } from '../rules/applied-exceptions.ts';
import { toSpecChange } from '../plans/changes.ts';

/** Implements `policy diff POLICY [PROPOSAL]`, which shows what a proposal or a file would change in a policy. */
export const diffPolicy: RunCommand = async (context, [operand = '', other], options) => {
  const { terminal, flags, connect } = context;
  const format = parseOutputFormat(options.text('output'), ['table', 'json', 'yaml']);
  const file = options.text('filename');
  const isWholeCluster = options.flag('all-namespaces');
  if (operand === '' && file !== undefined)
    return await diffFiles(context, { path: file, format, isWholeCluster });
  if (isWholeCluster)
    throw new UsageError('--all-namespaces requires --filename, and cannot be combined with a policy name');
  const name = policyName(operand);
  if (file !== undefined && other !== undefined)
    throw new UsageError('specify either a proposal or --filename');
  if (file !== undefined && (await namesClusterPolicy(file, operand)))
    return await diffFiles(context, { path: file, format, isWholeCluster, only: name });
  const given = file === undefined ? undefined : await policyFromFile(file, terminal, name);
  const own = await connect();
  const connection = given === undefined ? own : { ...own, namespace: namespaceOf(given, flags, own) };
  const stored = await findPolicy(connection, operand);
  const policy = policyOf(stored);
  const names = { from: `wp/${name}`, to: file ?? `wpp/${other ?? name}` };
  if (given === undefined) {
    const proposal = await getProposal(connection, proposalName(other ?? name));
    return printComparison(terminal, format, {
      ...names,
      differences: findProposedChanges(policy, proposal),
    });
  }
  warnOfSecondOwner(terminal, stored);
  const policies = [toSpecChange(policy, given.policy.spec)];
  await reportReview(terminal, { reader: connection.reader, policies });
  const differences = comparePolicies(
    lastingRules(policy),
    lastingRules(given.policy),
    context.now().getTime(),
  );
  const { metadata, spec } = given.policy;
  const written = hasTemporaryKey(metadata) ? (spec.exceptions ?? []).filter(isTemporary) : undefined;
  if (written !== undefined) terminal.note(`warning: ${DOES_NOT_BELONG_IN_FILES}`);
  const temporaryExceptions = diffTemporaryExceptions(stored, written, connection.namespace);
  return printComparison(terminal, format, { ...names, differences, temporaryExceptions });
};

/**
 * Returns the policy's spec without its temporary exceptions. Applying a file usually leaves temporary exceptions as
 * they are, so comparing them with the rest of the spec would show changes that will not happen.
 */
function lastingRules({ spec }: WorkloadPolicy): WrittenRules {
  return { ...spec, exceptions: lastingExceptions(spec.exceptions) };
}

function findProposedChanges({ spec }: WorkloadPolicy, proposal: WorkloadPolicyProposal) {
  return compareWithProposal(spec, proposal.spec.rulesByContainer, proposalWorkload(proposal));
}

interface Comparison {
  readonly from: string;
  readonly to: string;
  readonly differences: readonly PolicyDifference[];
  /** The temporary exceptions that the file would add or remove, as lines from {@link diffTemporaryExceptions}. */
  readonly temporaryExceptions?: readonly string[];
}

function printComparison(terminal: Terminal, format: OutputFormat, comparison: Comparison): ExitCode {
  const { temporaryExceptions = [], ...lasting } = comparison;
  const isEqual = lasting.differences.length + temporaryExceptions.length === 0;
  if (isDataFormat(format))
    printData(
      terminal,
      format,
      temporaryExceptions.length > 0 ? { ...lasting, temporaryExceptions } : lasting,
    );
  else if (isEqual) terminal.write('No differences found.\n');
  else printDifferences(terminal, comparison);
  return isEqual ? EXIT_OK : EXIT_FINDING;
}

function printDifferences(
  terminal: Terminal,
  { from, to, differences, temporaryExceptions = [] }: Comparison,
): void {
  const { red, green, bold } = terminal.colors;
  terminal.write(`${red(escapeUnprintable(`--- ${from}`))}\n${green(escapeUnprintable(`+++ ${to}`))}\n`);
  for (const { workload, image, from: start, until, ...difference } of differences) {
    const {
      containerName,
      container,
      added,
      removed,
      common,
      patterns,
      removedShellCommands = [],
      ...settings
    } = difference;
    const times = [start && ` from ${start}`, until && ` until ${until}`].join('');
    const title = `${containerName}${describePodScope({ workload, image })}${times}`;
    const only = container === 'both' ? `${counted(common, 'path')} in both` : `container ${container}`;
    terminal.write(`${bold(escapeUnprintable(title))} (${only})\n`);
    const minus = [...removed, ...(patterns?.removed ?? []).map((each) => `pattern ${each}`)];
    for (const each of removedShellCommands) minus.push(`shell command ${formatShellCommand(each)}`);
    const plus = [
      ...added,
      ...(patterns?.added ?? []).map((each) => `pattern ${each}`),
      ...Object.entries(settings).map(([name, value]) => `${name}: ${value}`),
    ];
    for (const line of minus) terminal.write(`${red(`- ${escapeUnprintable(line)}`)}\n`);
    for (const line of plus) terminal.write(`${green(`+ ${escapeUnprintable(line)}`)}\n`);
  }
  for (const line of temporaryExceptions) {
    const paint = line.startsWith('+') ? green : red;
    terminal.write(`${paint(escapeUnprintable(line))}\n`);
  }
}

/**
 * Returns whether the operand of `policy diff NAME -f PATH` refers to a cluster policy, judging by the operand's type
 * prefix or by the policies in the file. Standard input and pipes are not inspected, because they can be read only
 * once.
 */
async function namesClusterPolicy(path: string, operand: string): Promise<boolean> {
  if (isClusterPolicyOperand(operand)) return true;
  if (path === '-' || (await stat(path).catch(() => undefined))?.isFIFO() === true) return false;
  const manifests = await readManifests([path]).catch(() => []);
  const policies = manifests.filter(isMeantAsPolicy);
  const named = policies.filter(({ name }) => name === operand);
  const candidates = named.length > 0 ? named : policies;
  return candidates.length > 0 && candidates.every(isClusterPolicy);
}
