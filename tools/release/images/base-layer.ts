import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Architecture } from '../../host/architecture.ts';
import type { UnpackedPackages } from './debian-packages.ts';
import type { NodeRuntime } from './node-runtime.ts';
import { packageFiles, packagesOf } from './package-files.ts';
import { type PackagedFile, sharedLibraries } from './shared-libraries.ts';
import { type TarEntry, withParents, fileEntry } from './tar.ts';

export const NODE_IN_IMAGE = '/usr/local/bin/node';
export const CA_CERTIFICATES = '/etc/ssl/certs/ca-certificates.crt';
/** The user and group ID of unprivileged programs. */
export const NONROOT_ID = 65_532;

const MOZILLA_CERTIFICATES = 'usr/share/ca-certificates/mozilla';
const COMMON_LICENSES = 'usr/share/common-licenses';
const DIRECTORIES = ['dev', 'etc', 'proc', 'run', 'sys', 'usr/lib', 'usr/lib64', 'var'];
const LINKS = { lib: 'usr/lib', lib64: 'usr/lib64', 'var/run': '/run' };
const TEXT_FILES = {
  'etc/passwd': `root:x:0:0:root:/root:/nonexistent\nnonroot:x:${NONROOT_ID}:${NONROOT_ID}:nonroot:/nonexistent:/nonexistent\n`,
  'etc/group': `root:x:0:\nnonroot:x:${NONROOT_ID}:\n`,
  'etc/nsswitch.conf': 'passwd: files\ngroup: files\nhosts: files dns\n',
};

/** Files of an image, and the Debian packages that they come from. */
export interface ImagePart {
  readonly entries: readonly TarEntry[];
  readonly packages: readonly string[];
}

/** Returns the base layer that all images share: Node's libraries, the users and the CA certificates, but no shell. */
export async function createBaseLayer(
  node: NodeRuntime,
  architecture: Architecture,
  packages: UnpackedPackages,
): Promise<ImagePart> {
  const files: readonly PackagedFile[] = [
    { packageName: 'base-files', path: 'etc/os-release' },
    // Trivy recognises Debian only by this file.
    { packageName: 'base-files', path: 'etc/debian_version' },
    ...(await commonLicenses(packages)),
    ...(await sharedLibraries([node.program], architecture, packages)),
    // Including a file of this package makes the image also get that package's licence and version.
    { packageName: 'ca-certificates', path: 'usr/share/doc/ca-certificates/README.Debian' },
  ];
  const entries: readonly TarEntry[] = [
    ...DIRECTORIES.map((path): TarEntry => ({ kind: 'directory', path, mode: 0o755 })),
    { kind: 'directory', path: 'root', mode: 0o700 },
    { kind: 'directory', path: 'tmp', mode: 0o1777 },
    ...Object.entries(LINKS).map(([path, target]): TarEntry => ({ kind: 'symlink', path, target })),
    ...Object.entries(TEXT_FILES).map(([path, text]) => fileEntry(path, text)),
    fileEntry(CA_CERTIFICATES.slice(1), await authorities(packages)),
    ...(await packageFiles(files, packages)),
  ];
  return { entries: withParents(entries), packages: packagesOf(files) };
}

/** Returns the files of the layer that holds Node.js and its licence. npm is not included. */
export async function createNodeLayer({ program, license }: NodeRuntime): Promise<readonly TarEntry[]> {
  return withParents([
    fileEntry(NODE_IN_IMAGE.slice(1), await readFile(program), 0o755),
    fileEntry('usr/share/doc/node/LICENSE', await readFile(license)),
  ]);
}

/** Returns the common licence texts, such as the GPL, to which the copyright files of Debian packages refer. */
async function commonLicenses(packages: UnpackedPackages): Promise<readonly PackagedFile[]> {
  const names = await readdir(join(packages.directoryOf('base-files'), COMMON_LICENSES));
  return names.toSorted().map((name) => ({ packageName: 'base-files', path: `${COMMON_LICENSES}/${name}` }));
}

/** Returns Mozilla's CA certificates joined into one file, as update-ca-certificates would write it. */
async function authorities(packages: UnpackedPackages): Promise<string> {
  const directory = join(packages.directoryOf('ca-certificates'), MOZILLA_CERTIFICATES);
  const texts: string[] = [];
  for (const name of (await readdir(directory)).toSorted()) {
    texts.push(`${(await readFile(join(directory, name), 'utf8')).trimEnd()}\n`);
  }
  return texts.join('');
}
