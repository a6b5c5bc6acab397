// The directory of `export --directory`: the names of its files, and the files that an export leaves outdated.
import { existsSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join, resolve, sep } from 'node:path';
import { describeError } from '@runtime-enforcer/api/base/errors';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { listManifestFiles, quoteFile } from '../base/input-file.ts';
import { readManifests } from '../base/manifest-files.ts';
import { PluginError } from '../base/plugin-error.ts';
import type { Terminal } from '../base/terminal.ts';
import { specText, titleOfPolicy } from './compare-files.ts';

export interface ExportedPolicy {
  readonly policy: KubeObject;
  readonly text: string;
}

/** Writes one file for each policy. All files share one directory, so that `kubectl apply -f` needs no recursion. */
export async function writePolicyFiles(
  terminal: Terminal,
  directory: string,
  exported: readonly ExportedPolicy[],
): Promise<void> {
  try {
    await mkdir(directory, { recursive: true });
    for (const { policy, text } of exported) await writeFile(chooseFile(terminal, directory, policy), text);
  } catch (cause) {
    const message = `cannot write to ${quoteFile(directory)}: ${describeError(cause)}`;
    throw new PluginError(message, undefined, { cause });
  }
}

/**
 * Returns the path of a policy's file, whose name is `NAMESPACE.NAME.yaml`, or `cluster_NAME.yaml` for a cluster policy.
 * Different policies get different names, because a namespace contains neither a dot nor an underscore.
 */
function chooseFile({ note }: Terminal, directory: string, { metadata }: KubeObject): string {
  const name = encodeURIComponent(metadata.name);
  if (metadata.namespace !== undefined)
    return join(directory, `${encodeURIComponent(metadata.namespace)}.${name}.yaml`);
  // Releases up to 0.10.0 wrote this name. A file with the new name beside it would define the policy a second time.
  const earlier = join(directory, `_cluster.${name}.yaml`);
  if (!existsSync(earlier)) return join(directory, `cluster_${name}.yaml`);
  if (resolve(directory).split(sep).includes('templates'))
    note(
      `warning: Helm does not render ${quoteFile(earlier)}, because its name starts with an underscore. Rename the file to cluster_${name}.yaml`,
    );
  return earlier;
}

/** Returns the files of a directory that define one of these policies with another spec than the cluster has. */
export async function findOutdatedFiles(
  directory: string,
  policies: readonly KubeObject[],
): Promise<{ readonly file: string; readonly title: string }[]> {
  if (policies.length === 0) return [];
  const stored = new Map(policies.map((each) => [titleOfPolicy(each), each]));
  const outdated = [];
  for (const file of await listManifestFiles(directory).catch(skipUnreadable)) {
    try {
      for (const { kind, name, namespace, data } of await readManifests([file])) {
        const title = titleOfPolicy({ kind, metadata: { name, namespace } });
        const policy = stored.get(title);
        if (policy !== undefined && specText(policy) !== specText(data as KubeObject))
          outdated.push({ file, title });
      }
    } catch (error) {
      skipUnreadable(error);
    }
  }
  return outdated;
}

/** The directory can be empty, or can have files that are no manifests yet, such as the templates of a chart. */
function skipUnreadable(error: unknown): [] {
  if (!(error instanceof PluginError)) throw error;
  return [];
}
