import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Asset, cachedAsset, contentKey } from '../../host/cache.ts';
import { type DebianPackage, openPrivateApt } from '../../host/debian.ts';
import type { Architecture } from '../../host/architecture.ts';

const RECIPE = '1';
/** The Debian release from which the images take their files. It is Debian stable, which receives security updates. */
export const DEBIAN_SUITE = 'trixie';
const SUITES = [DEBIAN_SUITE, `${DEBIAN_SUITE}-security`];
/** The Debian packages that the images are made from. Each image takes only the files that it needs. */
const PACKAGES = [
  'base-files',
  'ca-certificates',
  'gcc-14-base',
  'libatomic1',
  'libbpf1',
  'libc6',
  'libelf1t64',
  'libgcc-s1',
  'libnanopb-dev',
  'libstdc++6',
  'libzstd1',
  'zlib1g',
];
const PACKAGE_LIST = 'packages.json';

/** Debian packages of one architecture, each unpacked into a directory of its own. */
export interface UnpackedPackages {
  readonly packages: readonly DebianPackage[];
  /** Returns the directory into which a package is unpacked. Throws if the package is not one of `packages`. */
  directoryOf(name: string): string;
}

/**
 * Downloads and unpacks the Debian packages that the images are made from. The packages stay cached, so to get Debian's
 * updates, set RUNTIME_ENFORCER_REFRESH_IMAGES to any new value, such as today's date.
 */
export async function debianPackages({
  name: architecture,
}: Pick<Architecture, 'name'>): Promise<UnpackedPackages> {
  const refresh = process.env['RUNTIME_ENFORCER_REFRESH_IMAGES'] ?? '';
  const asset: Asset = {
    kind: `image-packages-${architecture}`,
    key: contentKey([RECIPE, ...SUITES, ...PACKAGES, refresh]),
    title: `the images' packages from Debian ${DEBIAN_SUITE} for ${architecture}`,
    make: async (directory) => {
      const work = join(directory, 'apt');
      await mkdir(work);
      const apt = await openPrivateApt(work, SUITES, architecture);
      const unpacked = await apt.unpackEach(PACKAGES, directory);
      await rm(work, { recursive: true });
      const inOrder = unpacked.toSorted((left, right) => (left.name < right.name ? -1 : 1));
      await writeFile(join(directory, PACKAGE_LIST), JSON.stringify(inOrder));
    },
  };
  const directory = await cachedAsset(asset);
  const packages = JSON.parse(await readFile(join(directory, PACKAGE_LIST), 'utf8')) as DebianPackage[];
  return {
    packages,
    directoryOf(name) {
      if (packages.some((found) => found.name === name)) return join(directory, name);
      throw new Error(`the Debian package ${name} is not among those that images are made from`);
    },
  };
}

/** Returns the number of the Debian release to which the packages belong, such as `13.1`. */
export async function debianRelease(packages: UnpackedPackages): Promise<string> {
  return (await readFile(join(packages.directoryOf('base-files'), 'etc/debian_version'), 'utf8')).trim();
}
