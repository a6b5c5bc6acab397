// The directory of `export --directory`: the names of its files, and the files in it from which a tool such as Flux
// applies a policy.
import { existsSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { basename, dirname, join, posix, resolve, sep } from 'node:path';
import { describeError } from '@runtime-enforcer/api/base/errors';
import { WORKLOAD_POLICY_KIND } from '@runtime-enforcer/api/resources/api-names';
import { type KubeObject, stringsOf } from '@runtime-enforcer/kube/kube-object';
import { listManifestFiles, quoteFile } from '../base/input-file.ts';
import { recordOf, textOf } from '../base/kube-types.ts';
import { type Manifest, readManifests } from '../base/manifest-files.ts';
import { PluginError } from '../base/plugin-error.ts';
import type { Terminal } from '../base/terminal.ts';
import { findTool } from '../cluster/git-managers.ts';
import { specText, titleOfPolicy } from './compare-files.ts';

const KUSTOMIZATION = /^kustomization\.ya?ml$/;

export interface ExportedPolicy {
  readonly policy: KubeObject;
  readonly text: string;
  /** The existing file that the policy replaces. Without it, the file's name follows from the policy's name. */
  readonly file: string | undefined;
}

/** A file that defines a policy which a tool such as Flux manages. */
export interface SourceFile {
  readonly policy: KubeObject;
  readonly file: string;
  /** Whether the file has another spec than the cluster. */
  readonly differs: boolean;
  /** Whether the file leaves the policy's namespace to Kustomize or to the tool that applies it. */
  readonly omitsNamespace: boolean;
  /** Why the export must not replace the file, such as `it has comments`. It is undefined if the export may. */
  readonly obstacle: string | undefined;
}

/** Writes one file for each policy. All files share one directory, so that `kubectl apply -f` needs no recursion. */
export async function writePolicyFiles(
  terminal: Terminal,
  directory: string,
  exported: readonly ExportedPolicy[],
): Promise<void> {
  try {
    await mkdir(directory, { recursive: true });
    for (const { policy, text, file } of exported)
      await writeFile(file ?? chooseFile(terminal, directory, policy), text);
  } catch (cause) {
    const message = `cannot write to ${quoteFile(directory)}: ${describeError(cause)}`;
    throw new PluginError(message, undefined, { cause });
  }
}

/**
 * Returns the path of a policy's file, whose name is `NAMESPACE.NAME.yaml`, or `cluster_NAME.yaml` for a cluster policy.
 * Different policies get different names, because a namespace contains neither a dot nor an underscore.
 */
function usualFileOf(directory: string, { metadata }: KubeObject): string {
  const name = encodeURIComponent(metadata.name);
  if (metadata.namespace !== undefined)
    return join(directory, `${encodeURIComponent(metadata.namespace)}.${name}.yaml`);
  // Releases up to 0.10.0 wrote this name. A file with the new name beside it would define the policy a second time.
  const earlier = join(directory, `_cluster.${name}.yaml`);
  return existsSync(earlier) ? earlier : join(directory, `cluster_${name}.yaml`);
}

/** Whether a file has the name that the export itself gives to its policy's file. */
export function hasUsualName({ policy, file }: SourceFile): boolean {
  return basename(file) === basename(usualFileOf(dirname(file), policy));
}

function chooseFile({ note }: Terminal, directory: string, policy: KubeObject): string {
  const file = usualFileOf(directory, policy);
  if (basename(file).startsWith('_') && resolve(directory).split(sep).includes('templates'))
    note(
      `warning: Helm does not render ${quoteFile(file)}, because its name starts with an underscore. Rename the file to cluster_${encodeURIComponent(policy.metadata.name)}.yaml`,
    );
  return file;
}

/** Returns the files of a directory that define those of the policies that a tool such as Flux manages. */
export async function findSourceFiles(
  directory: string,
  policies: readonly KubeObject[],
): Promise<SourceFile[]> {
  const managed = policies.filter((each) => findTool(each) !== undefined);
  if (managed.length === 0) return [];
  const files = await readDirectory(directory);
  const kustomizations = files
    .flat()
    .flatMap(({ file, data }) => (KUSTOMIZATION.test(basename(file)) ? [data] : []));
  const commonNamespace = textOf(recordOf(kustomizations[0])['namespace']);
  const managedByName = Map.groupBy(managed, ({ kind, metadata }) => `${kind} ${metadata.name}`);
  const sources: SourceFile[] = [];
  const mentions = new Map<KubeObject, number>();
  for (const manifests of files) {
    for (const { file, kind, name, namespace: written, data } of manifests) {
      const omitsNamespace = kind === WORKLOAD_POLICY_KIND && written === '';
      const namespace = written || commonNamespace;
      // Without a namespace, the file can be a base that several namespaces share, each with its own changes.
      const isUnplaced = omitsNamespace && namespace === '';
      const title = titleOfPolicy({ kind, metadata: { name, namespace } });
      for (const policy of managedByName.get(`${kind} ${name}`) ?? []) {
        if (!isUnplaced && titleOfPolicy(policy) !== title) continue;
        // The count comes first, because `specText` throws for a file that has only a part of the policy.
        mentions.set(policy, (mentions.get(policy) ?? 0) + 1);
        try {
          const differs = specText(policy) !== specText(data as KubeObject);
          let obstacle = manifests.length > 1 ? 'it has other objects too' : await findObstacle(file, policy);
          if (isUnplaced) obstacle ??= 'it names no namespace';
          sources.push({ policy, file, differs, omitsNamespace, obstacle });
        } catch (error) {
          skipUnreadable(error);
        }
      }
    }
  }
  const patches = new Set(kustomizations.flatMap(listPatches));
  const hasPatchedPolicies = kustomizations.some(patchesPolicies);
  // Kustomize can merge several files into one policy, so none of those files may get the whole policy.
  return sources.map((source) => {
    if (patches.has(basename(source.file))) return { ...source, obstacle: 'it is a patch for Kustomize' };
    if (hasPatchedPolicies) return { ...source, obstacle: 'its kustomization.yaml patches policies' };
    const isOnlyFile = mentions.get(source.policy) === 1;
    return isOnlyFile ? source : { ...source, obstacle: 'another file names that policy too' };
  });
}

/** Returns the objects of each readable file in a directory. */
async function readDirectory(directory: string): Promise<(readonly Manifest[])[]> {
  // `resolve` keeps a directory that is named `-` from being read as standard input.
  const path = directory === '-' ? resolve(directory) : directory;
  const files: (readonly Manifest[])[] = [];
  for (const file of await listManifestFiles(path).catch(skipUnreadable))
    files.push(await readManifests([file]).catch(skipUnreadable));
  return files;
}

/** Returns the paths of the patch files that a `kustomization.yaml` names, relative to its directory. */
function listPatches(kustomization: unknown): string[] {
  const { patches, patchesStrategicMerge } = recordOf(kustomization);
  const paths = [patches].flat().map((patch) => recordOf(patch)['path']);
  return [...stringsOf(paths), ...stringsOf(patchesStrategicMerge)].map((path) => posix.normalize(path));
}

/**
 * Whether a `kustomization.yaml` has a patch whose target or text names a kind of policy. The stored policy already
 * contains that patch, so a file with the stored policy would be patched twice.
 */
function patchesPolicies(kustomization: unknown): boolean {
  const { patches, patchesJson6902, patchesStrategicMerge } = recordOf(kustomization);
  return JSON.stringify([patches, patchesJson6902, patchesStrategicMerge]).includes(WORKLOAD_POLICY_KIND);
}

/** Returns why the stored policy cannot replace a file that defines nothing but that policy, if there is a reason. */
async function findObstacle(file: string, policy: KubeObject): Promise<string | undefined> {
  if (file.endsWith('.json')) return 'it is not YAML';
  const text = await readFile(file, 'utf8');
  if (/(?:^|\s)#/.test(text)) return 'it has comments';
  const isSubstituted =
    findTool(policy) === 'Flux' &&
    policy.metadata.annotations?.['kustomize.toolkit.fluxcd.io/substitute'] !== 'disabled';
  if (text.includes('{{') || (isSubstituted && /\$[${]/.test(text))) return 'it has variables';
  return undefined;
}

/** The directory can be empty, or can have files that are no manifests yet, such as the templates of a chart. */
function skipUnreadable(error: unknown): [] {
  if (!(error instanceof PluginError)) throw error;
  return [];
}
