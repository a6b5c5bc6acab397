// This file implements `policy diff -f PATH` for whole files. It compares the spec of each policy in the files with the
// spec that is stored in the cluster, line by line.
import { compareText } from '@runtime-enforcer/api/base/text-order';
import { API_VERSION, WORKLOAD_POLICY_KIND } from '@runtime-enforcer/api/resources/api-names';
import {
  clusterWorkloadPolicyObject,
  parseClusterWorkloadPolicy,
} from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { withCommand, prose } from '../base/prose.ts';
import { toPlainText } from '../base/line.ts';
import { toComparableText } from '../cluster/exported-policy.ts';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import { formatDocumentError, parseResources } from '@runtime-enforcer/api/resources/policy-document';
import { parseWorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { quoteFile } from '../base/input-file.ts';
import { EXIT_FINDING, EXIT_OK, type ExitCode } from '../base/exit-code.ts';
import { readManifests, type Manifest } from '../base/manifest-files.ts';
import { PluginError } from '../base/plugin-error.ts';
import { type Terminal, writeNote } from '../base/terminal.ts';
import { toHandoverCommand } from '../cluster/applied-fields.ts';
import type { CommandContext } from '../cluster/command-context.ts';
import { clusterPolicyOf, clusterPolicyOrOutlineOf, policyOf } from '../cluster/objects.ts';
import { isClusterPolicy, isMeantAsPolicy, namespaceOf } from '../cluster/policy-file.ts';
import { describeHeldFields, findHeldFields } from '../cluster/second-owners.ts';
import { diffLines } from '../output/line-diff.ts';
import { isDataFormat, type OutputFormat, printData } from '../output/print.ts';
import { DOES_NOT_BELONG_IN_FILES } from '@runtime-enforcer/api/policy/changes/temporary-changes';
import {
  readStoredExceptions,
  storedExceptionsOf,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import { listAllPolicies, listClusterPolicies, listOwnPolicies } from '../cluster/policy-lookup.ts';
import { diffTemporaryExceptions } from '../rules/applied-exceptions.ts';
import { type Changes, type PolicyChange, toSpecChange } from '../plans/changes.ts';
import { reviewChanges } from '../plans/checks/review-changes.ts';
import { listClusterChanges } from '../plans/policies/cluster-changes.ts';
import { describeUnknownDenials } from '../views/advice/denial-warning.ts';
import { printNotes } from '../plans/apply-plan.ts';

interface FileComparison {
  readonly path: string;
  readonly format: OutputFormat;
  readonly isWholeCluster: boolean;
  /** If this is set, only the cluster policy with this name is compared. */
  readonly only?: string;
}

/**
 * Compares the specs of the policies in a file or directory with those in the cluster, and prints the differences. It
 * also reports policies that exist only in the cluster. It looks for those in the namespaces of the files'
 * WorkloadPolicies, and among the cluster policies if the files contain one. With `-A`, it looks at the whole cluster.
 */
export async function diffFiles(
  { terminal, flags, connect }: CommandContext,
  { path, format, isWholeCluster, only }: FileComparison,
): Promise<ExitCode> {
  const policies = (await readManifests([path])).filter(isMeantAsPolicy);
  if (policies.length === 0) throw new PluginError(`${quoteFile(path)} contains no policy`);
  const manifests = only === undefined ? policies : findClusterPolicy(policies, only, path);
  validatePolicies(manifests, path);

  const connection = await connect();
  const given = manifests.map((manifest) => {
    const object = manifest.data as KubeObject;
    if (isClusterPolicy(manifest)) return object;
    const namespace = namespaceOf({ writtenNamespace: manifest.namespace }, flags, connection);
    return { ...object, metadata: { ...object.metadata, namespace } };
  });
  const { reader } = connection;
  const ofCluster = manifests.some(isClusterPolicy) ? await listClusterPolicies(reader) : [];
  const stored = ofCluster.filter(({ metadata }) => only === undefined || metadata.name === only);
  if (isWholeCluster) {
    stored.push(...(await listAllPolicies(reader, terminal)));
  } else {
    for (const namespace of namespacesOf(given)) stored.push(...(await listOwnPolicies(reader, namespace)));
  }

  for (const object of given.filter(({ metadata }) => storedExceptionsOf(metadata) !== undefined))
    terminal.note(escapeUnprintable(`warning: ${titleOfPolicy(object)}: ${DOES_NOT_BELONG_IN_FILES}`));
  const titles = new Set(given.map(titleOfPolicy));
  for (const object of new Map(stored.map((each) => [titleOfPolicy(each), each])).values()) {
    if (titles.has(titleOfPolicy(object))) warnOfSecondOwner(terminal, object);
  }
  const differences = findFileDifferences(stored, given);
  if (isDataFormat(format)) {
    printData(terminal, format, differences);
  } else {
    printFileDifferences(terminal, path, differences);
    if (!isWholeCluster)
      terminal.note(
        'Namespaces that the files do not name were not compared. To compare the whole cluster, add -A.',
      );
  }
  const differing = new Set(differences.map(({ policy }) => policy));
  const changed = given.filter((each) => differing.has(titleOfPolicy(each)));
  await reportReview(terminal, {
    reader,
    policies: await listApplied(terminal, reader, [...ofCluster, ...stored], changed),
  });
  return differences.length === 0 ? EXIT_OK : EXIT_FINDING;
}

/** Returns the changes that applying the files of the `changed` policies would make. */
async function listApplied(
  terminal: Terminal,
  client: ApiClient,
  stored: readonly KubeObject[],
  changed: readonly KubeObject[],
): Promise<PolicyChange[]> {
  const inCluster = new Map(stored.map((each) => [titleOfPolicy(each), each]));
  const isNamespaced = ({ kind }: KubeObject): boolean => kind === WORKLOAD_POLICY_KIND;
  const changes = changed.filter(isNamespaced).map((file) => {
    const current = inCluster.get(titleOfPolicy(file));
    const after = policyOf(toBare(file));
    return current === undefined ? { before: undefined, after } : toSpecChange(policyOf(current), after.spec);
  });
  if (changed.every(isNamespaced)) return changes;
  const parse = (objects: readonly KubeObject[]) =>
    objects.filter((each) => !isNamespaced(each)).map((each) => clusterPolicyOrOutlineOf(toBare(each)));
  const before = parse([...inCluster.values()]);
  const after = new Map([...before, ...parse(changed)].map((each) => [each.metadata.name, each]));
  const ofCopies = await listClusterChanges(client, before, [...after.values()]);
  if (ofCopies === undefined)
    writeNote(terminal, {
      warning: describeUnknownDenials('you may not list the namespaces or their policies'),
    });
  return [...changes, ...(ofCopies ?? [])];
}

/** Prints what the review finds in the changes that the user's files would make. A refusal becomes a warning. */
export async function reportReview(terminal: Terminal, changes: Changes): Promise<void> {
  const { warnings, refusal } = await reviewChanges(changes);
  const all = refusal === undefined ? warnings : [...warnings, { warning: refusal.problem }];
  printNotes(
    terminal,
    all.map((each) => ({ ...each, warning: prose`after you apply these files, ${each.warning}` })),
  );
}

function toBare(object: KubeObject): KubeObject {
  return { ...object, apiVersion: API_VERSION, status: undefined };
}

/** Returns the manifests of the cluster policy called `name`. Throws a PluginError if there is none. */
function findClusterPolicy(policies: readonly Manifest[], name: string, path: string): readonly Manifest[] {
  const named = policies.filter((each) => isClusterPolicy(each) && each.name === name);
  if (named.length > 0) return named;
  const others = policies.map((each) => escapeUnprintable(`${each.kind} ${quote(each.name)}`)).join(', ');
  throw new PluginError(
    `${quoteFile(path)} contains no cluster policy named ${quote(name)}, only ${others}`,
    'to compare every policy of the file with the cluster, leave out the name',
  );
}

/**
 * Warns if fields of the policy belong to another field manager than the tool that applies the policy's file. That tool
 * cannot remove such a field from the cluster, so the warning suggests `policy handover`.
 */
export function warnOfSecondOwner(terminal: Terminal, policy: KubeObject): void {
  const held = findHeldFields(policy);
  if (held === undefined) return;
  const warning = escapeUnprintable(`${titleOfPolicy(policy)}: ${describeHeldFields(held)}. To repair that:`);
  writeNote(terminal, { warning: withCommand(warning, toHandoverCommand(policy)) });
}

/** Validates all policies, and throws one PluginError that lists every error found. */
function validatePolicies(manifests: readonly Manifest[], path: string): void {
  const namespaced = manifests.filter((manifest) => !isClusterPolicy(manifest));
  const clusterWide = manifests.filter(isClusterPolicy);
  const results = [];
  if (namespaced.length > 0) results.push(parseResources(namespaced, parseWorkloadPolicy, path));
  if (clusterWide.length > 0) results.push(parseResources(clusterWide, parseClusterName, path));
  const errors = results.flatMap((parsed) => (parsed.ok ? [] : parsed.errors));
  if (errors.length > 0) throw new PluginError(errors.map(formatDocumentError).join('\n'));
}

function namespacesOf(objects: readonly KubeObject[]): ReadonlySet<string | undefined> {
  const namespaced = objects.filter(({ kind }) => kind === WORKLOAD_POLICY_KIND);
  return new Set(namespaced.map(({ metadata }) => metadata.namespace));
}

interface FileDifference {
  readonly policy: string;
  readonly difference: 'only in the files' | 'only in the cluster' | 'differs';
  readonly lines: readonly string[];
}

function findFileDifferences(stored: readonly KubeObject[], given: readonly KubeObject[]): FileDifference[] {
  const inCluster = new Map(stored.map((each) => [titleOfPolicy(each), each]));
  const inFiles = new Map(given.map((each) => [titleOfPolicy(each), each]));
  const titles = [...new Set([...inCluster.keys(), ...inFiles.keys()])].sort(compareText);
  return titles.flatMap((policy): FileDifference[] => {
    const from = inCluster.get(policy);
    const to = inFiles.get(policy);
    if (to === undefined) return [{ policy, difference: 'only in the cluster', lines: [] }];
    const written = storedExceptionsOf(to.metadata) && readStoredExceptions(to.metadata).exceptions;
    const temporary = diffTemporaryExceptions(from, written, to.metadata.namespace).map((line) =>
      escapeUnprintable(line),
    );
    if (from === undefined) return [{ policy, difference: 'only in the files', lines: temporary }];
    const lines = [...diffLines(specText(from), specText(to)).map((line) => toPlainText(line)), ...temporary];
    return lines.length === 0 ? [] : [{ policy, difference: 'differs', lines }];
  });
}

function printFileDifferences(
  terminal: Terminal,
  path: string,
  differences: readonly FileDifference[],
): void {
  if (differences.length === 0) {
    terminal.write('No differences found.\n');
    return;
  }
  const { red, green, bold } = terminal.colors;
  const paint = (line: string): string => {
    if (line.startsWith('-')) return red(line);
    return line.startsWith('+') ? green(line) : line;
  };
  terminal.write(`${red('--- cluster')}\n${green(escapeUnprintable(`+++ ${path}`))}\n`);
  for (const { policy, difference, lines } of differences) {
    terminal.write(`${bold(escapeUnprintable(policy))}: ${difference}\n`);
    for (const line of lines) terminal.write(`${paint(line)}\n`);
  }
}

function parseClusterName(input: unknown) {
  const parsed = parseClusterWorkloadPolicy(input);
  return parsed.ok
    ? { ...parsed, value: { metadata: { ...parsed.value.metadata, namespace: 'cluster' } } }
    : parsed;
}

export function titleOfPolicy({ kind = '', metadata: { namespace = '', name } }: KubeObject): string {
  return kind === WORKLOAD_POLICY_KIND ? `${kind} ${namespace}/${name}` : `${kind} ${name}`;
}

/** Returns a policy's spec as YAML that is equal for equivalent specs. Throws a PluginError for an invalid policy. */
export function specText(object: KubeObject): string {
  const bare = toBare(object);
  if (object.kind === WORKLOAD_POLICY_KIND) return toComparableText(workloadPolicyObject(policyOf(bare)));
  return toComparableText(clusterWorkloadPolicyObject(clusterPolicyOf(bare)));
}
