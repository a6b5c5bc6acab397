import { quote } from '@runtime-enforcer/api/schema/field-error';
import { pathWarnings } from '@runtime-enforcer/api/policy/changes/path-warnings';
import {
  CLUSTER_WORKLOAD_POLICY_KIND,
  GROUP,
  WORKLOAD_POLICY_KIND,
  WORKLOAD_POLICY_PROPOSAL_KIND,
} from '@runtime-enforcer/api/resources/api-names';
import { POLICY_TEST_KIND } from '../explain/policy-test.ts';
import { formatDocumentError, parseResources } from '@runtime-enforcer/api/resources/policy-document';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quoteFile } from '../base/input-file.ts';
import type { Connection } from './connection.ts';
import type { KubeFlags } from './kube-flags.ts';
import { type Manifest, readManifests } from '../base/manifest-files.ts';
import { counted } from '../output/named.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import type { Terminal } from '../base/terminal.ts';

export interface FilePolicy {
  readonly policy: WorkloadPolicy;
  /**
   * The namespace that the file sets. If the file sets none, this is empty and `policy` has the namespace `default`.
   */
  readonly writtenNamespace: string;
}

/**
 * Reads the WorkloadPolicies of a file or a directory, and skips objects of other kinds. Warns about cluster policies,
 * about allowed paths that probably name no file, and about rules that do less than they seem to.
 * @param file `-` for standard input
 * @throws PluginError if the file contains no WorkloadPolicy, or if a WorkloadPolicy is invalid
 */
export async function policiesFromFile(
  file: string,
  terminal: Pick<Terminal, 'note' | 'screen'>,
): Promise<readonly FilePolicy[]> {
  return policiesAmong(await readManifests([file]), file, terminal);
}

/** Like {@link policiesFromFile}, for a file whose objects have been read already. */
export function policiesAmong(
  all: readonly Manifest[],
  file: string,
  { note, screen }: Pick<Terminal, 'note' | 'screen'>,
): readonly FilePolicy[] {
  screen?.keepWhole(all);
  const clusterWide = all.filter(isClusterPolicy);
  const objects = all.filter((each) => !isClusterPolicy(each));
  const found = objects.filter(isMeantAsPolicy);
  if (found.length === 0 && clusterWide.length > 0) {
    throw new PluginError(
      `${quoteFile(file)} contains no ${WORKLOAD_POLICY_KIND}, and this command does not read a ${CLUSTER_WORKLOAD_POLICY_KIND}`,
      'for a cluster policy, use "check -f" to check it, "policy diff -f" without a name to compare it, or "kubectl apply -f" to create it',
    );
  }
  for (const { name } of clusterWide)
    note(
      `warning: ${CLUSTER_WORKLOAD_POLICY_KIND} ${quote(name)} is ignored by this command. In the namespaces that it selects, a program must be allowed by that cluster policy too`,
    );
  // If the file has no policy, its first object is parsed anyway, so that the error names the kind that was found.
  const manifests = found.length > 0 ? found : objects.slice(0, 1);
  const parsed = parseResources(manifests, parseWorkloadPolicy, file === '-' ? 'standard input' : file);
  if (!parsed.ok) throw new PluginError(parsed.errors.map(formatDocumentError).join('\n'));
  if (objects.length > found.length)
    note(
      `skipped ${counted(objects.length - found.length, 'object')} of other kinds than ${WORKLOAD_POLICY_KIND}`,
    );
  for (const { metadata, spec } of parsed.values) {
    for (const warning of pathWarnings(spec))
      note(escapeUnprintable(`warning: policy ${quote(metadata.name)}, ${warning}`));
  }
  return parsed.values.map((policy, index) => ({
    policy,
    writtenNamespace: manifests[index]?.namespace ?? '',
  }));
}

export function isClusterPolicy({ group, kind }: Manifest): boolean {
  return group === GROUP && kind === CLUSTER_WORKLOAD_POLICY_KIND;
}

/**
 * Returns whether a manifest looks like a WorkloadPolicy or a cluster policy. That includes a manifest in which either
 * the kind or the API version is mistyped or missing, so that validation reports the mistake instead of skipping the
 * manifest.
 */
export function isMeantAsPolicy({ group, kind }: Manifest): boolean {
  if (kind === WORKLOAD_POLICY_PROPOSAL_KIND || kind === POLICY_TEST_KIND) return false;
  return group === GROUP || kind === '' || kind.toLowerCase() === WORKLOAD_POLICY_KIND.toLowerCase();
}

/**
 * Reads one policy from a file. If the file has several policies, the policy called `name` is chosen. Throws a
 * PluginError if the file is invalid, or if none of its several policies has that name.
 */
export async function policyFromFile(
  file: string,
  terminal: Pick<Terminal, 'note' | 'screen'>,
  name: string,
): Promise<FilePolicy> {
  const policies = await policiesFromFile(file, terminal);
  const [first] = policies;
  const found = policies.length === 1 ? first : policies.find(({ policy }) => policy.metadata.name === name);
  if (found !== undefined) return found;
  throw new PluginError(
    `${quoteFile(file)} contains ${policies.length} policies, and none is named ${quote(name)}`,
    'pass a file with one policy',
  );
}

/**
 * Returns the namespace that a policy file sets, or else that of `--namespace` or of the current context. Throws a
 * UsageError if the file and `--namespace` disagree.
 */
export function namespaceOf(
  { writtenNamespace: written }: Pick<FilePolicy, 'writtenNamespace'>,
  { namespace: flag }: KubeFlags,
  { namespace: current }: Pick<Connection, 'namespace'>,
): string {
  if (written === '' || written === flag) return flag ?? current;
  if (flag === undefined) return written;
  throw new UsageError(
    `namespace ${quote(written)} in the file does not match --namespace ${quote(flag)}`,
    'remove the namespace from the file, or leave out --namespace',
  );
}
