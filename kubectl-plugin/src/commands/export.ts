import { compareText } from '@runtime-enforcer/api/base/text-order';
import { escapeLine } from '../base/line.ts';
import { plugin } from '../base/command.ts';
import { prose, withCommand } from '../base/prose.ts';
import { describeListedCredentials } from '../rules/listed-credentials.ts';
import { toProposalVersion } from '@runtime-enforcer/api/learning/covered-proposal';
import { promote, shortName } from '@runtime-enforcer/api/learning/promotion';
import { EXPORTED_FROM_ANNOTATION, POLICY_NAME_ANNOTATION } from '@runtime-enforcer/api/resources/api-names';
import { toExported } from '../cluster/exported-policy.ts';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { escapeInQuotes, escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ignoreApiError } from '@runtime-enforcer/kube/api-error';
import { type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import { EXIT_FINDING, EXIT_OK } from '../base/exit-code.ts';
import { quoteFile } from '../base/input-file.ts';
import { PluginError, UsageError, validValue } from '../base/plugin-error.ts';
import { type Note, type Terminal, writeNote } from '../base/terminal.ts';
import { describeApplyLimit } from '../cluster/applied-fields.ts';
import type { RunCommand } from '../cluster/command-context.ts';
import type { Connection } from '../cluster/connection.ts';
import { findTool, withoutTracking } from '../cluster/git-managers.ts';
import {
  CLUSTER_POLICIES,
  findObject,
  ignoreForbidden,
  listObjects,
  proposalOf,
  PROPOSALS,
} from '../cluster/objects.ts';
import { listAllPolicies, listOwnPolicies } from '../cluster/policy-lookup.ts';
import { isClusterPolicyOperand, policyName } from '../cluster/resource-names.ts';
import { listPodSpecs, type PodSpecOf } from '../model/namespace-reader.ts';
import { counted, named } from '../output/named.ts';
import { preparePromotion, type Promotion } from '../plans/proposals/promotion.ts';
import { summarizeProposal } from '../review/proposal-summary.ts';
import { findUnusualPaths } from '../review/unusual-paths.ts';
import { describeCommit } from '../plans/steps/binding-step.ts';
import { titleOfPolicy } from './compare-files.ts';
import { findSourceFiles, hasUsualName, type SourceFile, writePolicyFiles } from './export-directory.ts';
import { readPromotion } from './promote.ts';

/** The options that `export --proposals` shares with `promote`. They affect how a proposal becomes a policy. */
const CHOICES = [
  'mode',
  'deny-drift',
  'restrict',
  'patterns',
  'hook-commands',
  'compare-draft',
  'add-draft',
  'name',
];

/** Implements `export [POLICY...]`, which prints policies as YAML to commit, or writes one file for each policy. */
export const exportPolicies: RunCommand = async ({ terminal, connect }, operands, options) => {
  const names = operands.map(policyName);
  const directory = options.text('directory');
  if (directory === '') throw new UsageError('--directory: expected a path');
  const hasChoices = CHOICES.some((name) => options.flag(name) || options.text(name) !== undefined);
  const promotion = hasChoices ? readPromotion(terminal, options) : undefined;
  if (hasChoices && !options.flag('proposals'))
    throw new UsageError(
      'options such as --mode, --restrict and --deny-drift apply only to proposals, so they require --proposals',
    );
  if (promotion?.policyName !== undefined && names.length !== 1)
    throw new UsageError('--name requires exactly one proposal');
  const connection = await connect();
  const { reader } = connection;
  const namespace = options.flag('all-namespaces') ? undefined : connection.namespace;
  const [policies, proposals] = await Promise.all([
    namespace === undefined ? listAllPolicies(reader, terminal) : listOwnPolicies(reader, namespace),
    options.flag('proposals') ? listObjects(reader, PROPOSALS, namespace) : [],
  ]);
  // Without options, the workloads are read only for warnings, so an error from the API server must not fail the export.
  const podSpecOf =
    hasChoices || proposals.length === 0
      ? undefined
      : await listPodSpecs(reader, namespace).catch(ignoreApiError);
  const existing = new Set(policies.map(objectKey));
  const all = [...policies];
  for (const proposal of proposals) {
    const index = names.findIndex((name) => isNamed(proposal, name));
    if (names.length > 0 && index < 0) continue;
    const policy = await toPolicy(connection, terminal, proposal, promotion, existing, podSpecOf).catch(
      (error: unknown) => {
        if (!(error instanceof PluginError) || (index >= 0 && hasChoices)) throw error;
        const title = named('WorkloadPolicyProposal', proposalOf(proposal).metadata);
        terminal.note(escapeUnprintable(`warning: ${title} is left out: ${error.message}`));
        return undefined;
      },
    );
    if (policy === undefined) continue;
    all.push(policy);
    if (index >= 0) names[index] = policy.metadata.name;
  }
  // Options such as `--mode` apply only to proposals. So fail if they are given and a name matches no proposal.
  // Otherwise an existing policy of that name would be exported with those options silently ignored.
  const unproposed = operands.map(policyName).find((name) => !proposals.some((each) => isNamed(each, name)));
  if (hasChoices && unproposed !== undefined)
    throw new PluginError(
      `proposal ${quote(unproposed)} not found`,
      'to export an existing policy, leave out the options that apply only to proposals, such as --mode, --restrict and --deny-drift',
    );
  if (namespace !== undefined) await addClusterPolicies(reader, all, operands);
  const missing = names.find((name, index) => !all.some((each) => isSelected(each, name, operands[index])));
  if (missing !== undefined) {
    throw new PluginError(
      `policy ${quote(missing)} not found`,
      'to export a proposal, add --proposals. The copy of a cluster policy in a namespace cannot be exported, so name the cluster policy instead',
    );
  }
  const selected = all.filter(
    (object) => names.length === 0 || names.some((name, index) => isSelected(object, name, operands[index])),
  );
  const sources = directory === undefined ? [] : await findSourceFiles(directory, selected);
  const replaced = new Map(
    sources.flatMap((source) => (source.obstacle === undefined ? [[source.policy, source]] : [])),
  );
  const sourcesByPolicy = Map.groupBy(sources, ({ policy }) => policy);
  const exported = selected.filter((object) => {
    const own = sourcesByPolicy.get(object);
    if (own === undefined) return names.length > 0 || isUnmanaged(terminal, object);
    // A named policy overwrites its usual file. Beside a file of another name, it would be defined a second time.
    return replaced.has(object) || (names.length > 0 && own.some(hasUsualName));
  });
  for (const object of exported) {
    for (const warning of describeApplyLimit(object)) writeNote(terminal, { warning });
    for (const clause of describeListedCredentials(object['spec']))
      terminal.note(escapeUnprintable(`warning: ${titleOfPolicy(object)}: ${clause}`));
  }
  const files = exported
    .map((object) => {
      const { file, omitsNamespace = false } = replaced.get(object) ?? {};
      const policy = withoutTracking(object, { dropsHooks: file === undefined });
      const { namespace: _namespace, ...metadata } = policy.metadata;
      const written = toExported(omitsNamespace ? { ...policy, metadata } : policy);
      return { policy, file, text: escapeInQuotes(yamlText(written)) };
    })
    .sort((one, other) => compareText(sortKeyOf(one.policy), sortKeyOf(other.policy)));
  if (directory === undefined) {
    if (all.length === 0) terminal.note('No policies found.');
    terminal.write(files.map(({ text }) => text).join('---\n'));
    return EXIT_OK;
  }
  await writePolicyFiles(terminal, directory, files);
  terminal.write(`Wrote ${counted(files.length, 'file')} to ${quoteFile(directory)}.\n`);
  const written = new Set(exported);
  const outdated = sources.filter(({ policy, differs }) => differs && !written.has(policy));
  for (const source of outdated) writeNote(terminal, describeOutdatedFile(source));
  return outdated.length > 0 ? EXIT_FINDING : EXIT_OK;
};

function describeOutdatedFile({ policy, file, obstacle = '' }: SourceFile): Note {
  const { name, namespace } = policy.metadata;
  const operands = namespace === undefined ? `cwp/${name}` : [name, '-n', namespace];
  const warning = escapeUnprintable(
    `${titleOfPolicy(policy)} differs from its file ${quoteFile(file)}, so the next sync of that file can undo changes in the cluster. The file was not replaced, because ${obstacle}. Print the policy, and copy the changes into the file:`,
  );
  return { warning: withCommand(warning, plugin`export ${operands}`) };
}

/**
 * Fetches the cluster policies that the user asked to export, and adds them to `all`. An operand of the form `cwp/NAME`
 * always means a cluster policy. A plain name means a cluster policy only if `all` has no policy of that name.
 */
async function addClusterPolicies(
  client: ApiClient,
  all: KubeObject[],
  operands: readonly string[],
): Promise<void> {
  for (const operand of operands) {
    const name = policyName(operand);
    if (all.some((each) => isSelected(each, name, operand))) continue;
    const object = await findObject(client, CLUSTER_POLICIES, { name }).catch(ignoreForbidden);
    if (object !== undefined) all.push({ ...object, kind: CLUSTER_POLICIES.kind });
  }
}

/** Returns whether the policy has this name, and is a cluster policy if the operand has the form `cwp/NAME`. */
function isSelected({ kind, metadata }: KubeObject, name: string, operand = ''): boolean {
  return metadata.name === name && (kind === CLUSTER_POLICIES.kind || !isClusterPolicyOperand(operand));
}

/**
 * Returns whether no tool such as Argo CD or Helm manages the policy. For a managed policy, it also prints a warning
 * that the export skips the policy. An exported file would be a second source for that policy, and the two sources
 * would overwrite each other.
 */
function isUnmanaged({ note }: Terminal, object: KubeObject): boolean {
  const tool = findTool(object);
  if (tool === undefined) return true;
  note(
    escapeUnprintable(
      `warning: ${titleOfPolicy(object)} is left out, because ${tool} manages it. To export that policy anyway, pass its name`,
    ),
  );
  return false;
}

/** Returns whether `name` refers to this proposal, by the proposal's name or by the name that its policy gets. */
function isNamed({ metadata }: KubeObject, name: string): boolean {
  return [metadata.name, shortName(metadata.name), metadata.annotations?.[POLICY_NAME_ANNOTATION]].includes(
    name,
  );
}

/**
 * Returns the policy that promoting the proposal would create, and prints the warnings about that policy. Throws a
 * PluginError if the promotion would fail.
 */
async function toPolicy(
  connection: Connection,
  terminal: Terminal,
  object: KubeObject,
  promotion: Omit<Promotion, 'name'> | undefined,
  existing: ReadonlySet<string>,
  podSpecOf: PodSpecOf | undefined,
): Promise<KubeObject> {
  const { name, namespace = '' } = object.metadata;
  let proposal = proposalOf(object);
  let policy: WorkloadPolicy;
  let gaps: readonly string[];
  let notes: Note[] = [];
  if (promotion === undefined) {
    policy = validValue(promote(proposal, 'monitor'), (problems) => new PluginError(problems));
    gaps = summarizeProposal(proposal, podSpecOf?.(proposal)).gaps;
  } else {
    const mode = promotion.mode ?? 'monitor';
    const result = await preparePromotion({ ...connection, namespace }, object, {
      ...promotion,
      name,
      mode,
    });
    gaps = summarizeProposal(result.proposal, result.prepared.podSpec).gaps;
    // `--add-draft` is the remedy for what learning may have missed on a persistent volume.
    if (promotion.addsDraft === true) gaps = gaps.filter((gap) => gap !== 'persistent volume');
    proposal = result.strengthened;
    policy = result.policy;
    notes = result.notes;
    if (result.tool !== undefined) notes.push(`${describeCommit(result.tool, policy.metadata.name)}.`);
  }
  const annotations = new Map([[EXPORTED_FROM_ANNOTATION, toProposalVersion(proposalOf(object))]]);
  const promoted = workloadPolicyObject({
    ...policy,
    metadata: { ...policy.metadata, annotations },
  }) as KubeObject;
  if (existing.has(objectKey(promoted)))
    throw new PluginError('a policy with the same name already exists', 'choose another name with --name');
  warnOfGaps(terminal, object, gaps);
  for (const note of notes) writeNote(terminal, note);
  for (const [container, paths] of findUnusualPaths(proposal))
    terminal.note(
      escapeUnprintable(
        `warning: ${titleOfPolicy(promoted)}: container ${container} may start ${paths.join(', ')}. Before you commit the exported policy, remove the paths that the container does not need`,
      ),
    );
  return promoted;
}

/** Prints a warning that names the proposal, if there are signs that learning has missed some of its programs. */
function warnOfGaps(terminal: Terminal, proposal: KubeObject, gaps: readonly string[]): void {
  if (gaps.length === 0) return;
  const { name, namespace = '' } = proposal.metadata;
  terminal.note(
    escapeLine(
      prose`warning: ${PROPOSALS.kind} ${objectKey(proposal)}: learning is incomplete: ${gaps.join(', ')}. In protect mode, the exported policy may deny programs that the workload needs. To see what to do: ${plugin`proposal review ${name} -n ${namespace}`}`,
    ),
  );
}

/** The order of the printed policies must stay the same between releases, because users commit the output. */
function sortKeyOf({ metadata: { namespace = '_cluster', name } }: KubeObject): string {
  return `${namespace}.${name}.yaml`;
}
