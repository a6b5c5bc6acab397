import { lstat, readFile, readlink } from 'node:fs/promises';
import { basename, dirname, join, normalize } from 'node:path';
import type { UnpackedPackages } from './debian-packages.ts';
import type { PackagedFile } from './shared-libraries.ts';
import { type TarEntry, fileEntry } from './tar.ts';

/** The directory in which vulnerability scanners look for the list of packages if an image has no dpkg. */
const STATUS_DIRECTORY = 'var/lib/dpkg/status.d';

/**
 * Returns the tar entries for the given files of Debian packages. It adds the targets of symbolic links, and the
 * licence and the dpkg status file of each package.
 */
export async function packageFiles(
  files: readonly PackagedFile[],
  packages: UnpackedPackages,
): Promise<readonly TarEntry[]> {
  // The target of a link can also be among `files`, or be the target of another link. It is added only once.
  const byPath = new Map<string, TarEntry>();
  for (const { packageName, path } of files) {
    for (const entry of await fileWithLinks(packages.directoryOf(packageName), path)) {
      byPath.set(entry.path, entry);
    }
  }
  const entries = [...byPath.values()];
  for (const name of packagesOf(files)) entries.push(...(await packageNotice(name, packages)));
  return entries;
}

/** Returns the sorted, unique package names. */
export function packagesOf(files: readonly PackagedFile[]): readonly string[] {
  return [...new Set(files.map(({ packageName }) => packageName))].toSorted();
}

async function fileWithLinks(root: string, path: string): Promise<readonly TarEntry[]> {
  const file = join(root, path);
  const found = await lstat(file);
  if (!found.isSymbolicLink()) {
    return [fileEntry(path, await readFile(file), found.mode & 0o777)];
  }
  const target = await readlink(file);
  const next = normalize(join(dirname(path), target));
  // Do not follow a link that leads out of the directory into which the package is unpacked.
  const rest = next.startsWith('..') ? [] : await fileWithLinks(root, next);
  return [{ kind: 'symlink', path, target }, ...rest];
}

/** Returns the tar entries for the licence and the dpkg status file of a package. */
export async function packageNotice(name: string, packages: UnpackedPackages): Promise<readonly TarEntry[]> {
  const described = packages.packages.find((found) => found.name === name);
  return [
    fileEntry(`usr/share/doc/${name}/copyright`, await copyright(name, packages)),
    fileEntry(`${STATUS_DIRECTORY}/${name}`, described?.control ?? ''),
  ];
}

/**
 * Returns a package's copyright file. If its documentation directory links to that of another package, it follows the
 * link.
 */
async function copyright(name: string, packages: UnpackedPackages): Promise<Buffer> {
  const documents = join(packages.directoryOf(name), 'usr/share/doc', name);
  const isLink = (await lstat(documents)).isSymbolicLink();
  if (!isLink) return await readFile(join(documents, 'copyright'));
  return await copyright(basename(await readlink(documents)), packages);
}
