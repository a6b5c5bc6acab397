import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError } from '@runtime-enforcer/api/base/errors';
import { compareText } from '@runtime-enforcer/api/base/text-order';
import { promote } from '@runtime-enforcer/api/learning/promotion';
import { toExported } from '@runtime-enforcer/api/resources/exported-policy';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import { formatFieldError, quote } from '@runtime-enforcer/api/schema/field-error';
import { escapeInQuotes, escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import { quoteFile } from '../base/input-file.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import type { Terminal } from '../base/terminal.ts';
import type { RunCommand } from '../cluster/command-context.ts';
import { listAllPolicies, listOwnPolicies } from '../cluster/exported-policies.ts';
import { findTool, withoutMarks } from '../cluster/git-managers.ts';
import {
  CLUSTER_POLICIES,
  findObject,
  ignoreForbidden,
  listObjects,
  proposalOf,
  PROPOSALS,
} from '../cluster/objects.ts';
import { isClusterPolicyOperand, policyName } from '../cluster/resource-names.ts';
import { counted, named } from '../output/named.ts';

/** `export [POLICY...]`: prints policies for a repository, or writes one file for each. */
export const exportPolicies: RunCommand = async ({ terminal, connect }, operands, options) => {
  const names = operands.map(policyName);
  const directory = options.text('directory');
  if (directory === '') throw new UsageError('--directory: expected a path');
  const connection = await connect();
  const { client } = connection;
  const namespace = options.flag('all-namespaces') ? undefined : connection.namespace;
  const [policies, proposals] = await Promise.all([
    namespace === undefined ? listAllPolicies(client, terminal) : listOwnPolicies(client, namespace),
    options.flag('proposals') ? listObjects(client, PROPOSALS, namespace) : [],
  ]);
  const existing = new Set(policies.map(objectKey));
  const promoted = proposals.flatMap((each) => toPromoted(terminal, each, existing) ?? []);
  const all = [...policies, ...promoted];
  if (namespace !== undefined) await addClusterPolicies(client, all, operands);
  const missing = names.find((name) => !all.some(({ metadata }) => metadata.name === name));
  if (missing !== undefined) {
    throw new PluginError(
      `policy ${quote(missing)} not found`,
      'a proposal needs --proposals; managed policies are not exported',
    );
  }
  const files = all
    .filter((object) =>
      names.length === 0 ? isUnmanaged(terminal, object) : names.includes(object.metadata.name),
    )
    .map(withoutMarks)
    .map((object) => ({ file: fileNameOf(object), text: escapeInQuotes(yamlText(toExported(object))) }))
    .sort((one, other) => compareText(one.file, other.file));
  if (directory === undefined) {
    if (all.length === 0) terminal.note('No policies found.');
    terminal.write(files.map(({ text }) => text).join('---\n'));
    return;
  }
  try {
    await mkdir(directory, { recursive: true });
    for (const { file, text } of files) await writeFile(join(directory, file), text);
  } catch (cause) {
    throw new PluginError(`cannot write to ${quoteFile(directory)}: ${describeError(cause)}`, undefined, {
      cause,
    });
  }
  terminal.write(`Wrote ${counted(files.length, 'file')} to ${quoteFile(directory)}.\n`);
};

/** Adds the cluster policies that are named as such, or whose name no policy of the namespace has. */
async function addClusterPolicies(
  client: ApiClient,
  all: KubeObject[],
  operands: readonly string[],
): Promise<void> {
  for (const operand of operands) {
    const name = policyName(operand);
    const index = all.findIndex(({ metadata }) => metadata.name === name);
    if (index >= 0 && !isClusterPolicyOperand(operand)) continue;
    if (index >= 0) all.splice(index, 1);
    const object = await findObject(client, CLUSTER_POLICIES, { name }).catch(ignoreForbidden);
    if (object !== undefined) all.push({ ...object, kind: CLUSTER_POLICIES.kind });
  }
}

/** Warns about a policy that a tool manages: with a second source, the two would undo each other. */
function isUnmanaged({ note }: Terminal, object: KubeObject): boolean {
  const tool = findTool(object);
  if (tool === undefined) return true;
  const { kind = '', metadata } = object;
  const title = metadata.namespace === undefined ? metadata.name : objectKey(object);
  note(escapeUnprintable(`warning: ${kind} ${title} is left out: ${tool} manages it; name it to export it`));
  return false;
}

/** The policy that a promotion in monitor mode would create. Warns and returns undefined if it would fail. */
function toPromoted(
  { note }: Terminal,
  object: KubeObject,
  existing: ReadonlySet<string>,
): KubeObject | undefined {
  const proposal = proposalOf(object);
  const policy = promote(proposal, 'monitor');
  const promoted = policy.ok ? (workloadPolicyObject(policy.value) as KubeObject) : undefined;
  if (promoted !== undefined && !existing.has(objectKey(promoted))) return promoted;
  const why = policy.ok ? 'a policy has its name' : policy.errors.map(formatFieldError).join('; ');
  note(
    escapeUnprintable(`warning: ${named('WorkloadPolicyProposal', proposal.metadata)} is left out: ${why}`),
  );
  return undefined;
}

/** One directory, so that `kubectl apply -f` needs no recursion. No namespace has a dot or an underscore. */
function fileNameOf({ metadata: { namespace = '_cluster', name } }: KubeObject): string {
  return `${encodeURIComponent(`${namespace}.${name}`)}.yaml`;
}
