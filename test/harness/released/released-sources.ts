import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { HostCommandError, runHostCommand } from '../../../tools/host/host-command.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import type { UntaggedRelease } from './releases.ts';

/** Build inputs that are not part of the commit. */
const BUILD_PACKAGES = ['esbuild', '@esbuild', 'node-addon-api', 'node-api-headers'];

/**
 * Extracts files of a release from this repository's history. The default is all files.
 *
 * @throws Error naming the remedy if the history of this clone does not reach back to the release
 */
export async function extractRelease(
  { commit }: UntaggedRelease,
  directory: string,
  paths: readonly string[] = [],
): Promise<void> {
  const archive = join(directory, 'sources.tar');
  try {
    await runHostCommand(['git', 'archive', `--output=${archive}`, commit, ...paths], { cwd: REPOSITORY });
  } catch (cause) {
    if (!(cause instanceof HostCommandError)) throw cause;
    const remedy = 'fetch the whole history: git fetch --unshallow';
    throw new Error(`commit ${commit} cannot be read; ${remedy}\n${cause.message}`, { cause });
  }
  await runHostCommand(['tar', '-xf', archive], { cwd: directory });
  await rm(archive);
}

/** Returns a directory with the sources of a release and the dependencies of its lock file. All builds share it. */
export async function releasedSources(release: UntaggedRelease): Promise<string> {
  const make = async (directory: string): Promise<void> => {
    await extractRelease(release, directory);
    const install = ['ci', '--omit=dev', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund'];
    await runHostCommand(['npm', ...install], { cwd: directory });
    for (const name of BUILD_PACKAGES) {
      const copy = join(directory, 'node_modules', name);
      await rm(copy, { recursive: true, force: true });
      await cp(join(REPOSITORY, 'node_modules', name), copy, { recursive: true });
    }
  };
  return await releasedAsset(release, { part: 'sources', inputs: BUILD_PACKAGES, make });
}

export interface ReleasedPart {
  /** Such as `controller`. */
  readonly part: string;
  /** A change of these builds the part again. */
  readonly inputs: readonly string[];
  readonly make: (directory: string) => Promise<void>;
}

/** Returns the directory of a part of a release, which is built once per machine. */
export async function releasedAsset(
  { name, commit }: UntaggedRelease,
  { part, inputs, make }: ReleasedPart,
): Promise<string> {
  const kind = `released-${commit.slice(0, 7)}-${part}`;
  const title = `the ${part} of release ${name}`;
  return await cachedAsset({ kind, key: contentKey([commit, ...inputs]), title, make });
}
