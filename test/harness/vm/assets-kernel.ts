import { existsSync } from 'node:fs';
import { copyFile, readFile, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ArchitectureName } from '../../../tools/host/architecture.ts';
import { type Asset, cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import {
  findMirrors,
  fromMirrorOrArchive,
  type Mirrors,
  type PrivateApt,
  openPrivateApt,
} from '../../../tools/host/debian.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { GUEST_MODULES, copyGuestModules } from './kernel-modules.ts';
import { type KernelSeries, kernelPackages, newestImage, newestVersion } from './kernel-series.ts';
import { archiveTree } from './archive-tree.ts';

const RECIPE = '2';
/** Debian deletes the security updates of a suite that has ended, so its kernel is that of the last point release. */
const ENDED_SUITE = 'bullseye';
const SUITES: Readonly<Record<KernelSeries, readonly string[]>> = {
  '5.10': [ENDED_SUITE],
  '6.1': ['bookworm', 'bookworm-security'],
  '6.12': ['trixie', 'trixie-security'],
  '6.18': ['trixie-backports'],
  '7': ['trixie-backports', 'forky'],
};

export interface GuestKernel {
  /** `uname -r` */
  release: string;
  /** The compressed kernel image that QEMU boots. */
  image: string;
  /** A cpio archive with the modules that guests load, under `lib/modules`. */
  modulesArchive: string;
}

/**
 * Fetches Debian's newest cloud kernel of a series. It stays cached until the value of
 * `RUNTIME_ENFORCER_REFRESH_KERNELS` (any text, such as a date) changes.
 */
export async function kernelAsset(
  series: KernelSeries,
  architecture: ArchitectureName = 'amd64',
): Promise<GuestKernel> {
  const refresh = process.env['RUNTIME_ENFORCER_REFRESH_KERNELS'] ?? '';
  const asset: Asset = {
    kind: `kernel-${series}-${architecture}`,
    key: contentKey([RECIPE, ...SUITES[series], ...GUEST_MODULES, refresh]),
    title: `Debian's kernel ${series} for ${architecture}`,
    make: async (directory) => {
      const mirrors = await findMirrors();
      const fetchFrom = (source: Mirrors): Promise<void> =>
        fetchKernel(series, architecture, directory, source);
      if (SUITES[series].includes(ENDED_SUITE)) await fromMirrorOrArchive(mirrors, fetchFrom);
      else await fetchFrom(mirrors);
    },
  };
  return await readGuestKernel(await cachedAsset(asset));
}

/** Reads a directory with the files `release`, `vmlinuz` and `modules.cpio`. */
export async function readGuestKernel(directory: string): Promise<GuestKernel> {
  return {
    release: (await readFile(join(directory, 'release'), 'utf8')).trim(),
    image: join(directory, 'vmlinuz'),
    modulesArchive: join(directory, 'modules.cpio'),
  };
}

async function fetchKernel(
  series: KernelSeries,
  architecture: ArchitectureName,
  directory: string,
  source: Mirrors,
): Promise<void> {
  const work = join(directory, 'work');
  await rm(work, { recursive: true, force: true });
  const apt = await openPrivateApt(join(work, 'apt'), SUITES[series], architecture, source);
  // The metapackage of the backports has moved on to 7.x.
  const image = series === '6.18' ? newestImage(await apt.query('pkgnames'), series) : undefined;
  const name = image ?? `linux-image-cloud-${architecture}`;
  const version = newestVersion(await apt.query('madison', name), series);
  const unpacked = join(work, 'root');
  await apt.unpack(await packagesOf(apt, name, version), unpacked);
  await copyKernel(unpacked, directory);
  await runHostCommand(['rm', '-rf', work]);
}

async function packagesOf(apt: PrivateApt, first: string, version: string): Promise<string[]> {
  const found = new Set<string>();
  let frontier = [`${first}=${version}`];
  while (frontier.length > 0) {
    const depends = await apt.query('show', ...frontier);
    const lines = depends.split('\n').filter((line) => line.startsWith('Depends:'));
    frontier = lines
      .flatMap((line) => kernelPackages(line.slice('Depends:'.length), version))
      .filter((name) => !found.has(name));
    for (const name of frontier) found.add(name);
  }
  // A metapackage holds no kernel, and an image without such dependencies holds all of it.
  return found.size > 0 ? [...found] : [`${first}=${version}`];
}

async function copyKernel(unpacked: string, target: string): Promise<void> {
  // Newer packages install below /usr; depmod and the guest's modprobe look below /lib.
  const merged = join(unpacked, 'usr/lib/modules');
  const modules = existsSync(merged) ? merged : join(unpacked, 'lib/modules');
  const [release, ...others] = await readdir(modules);
  if (release === undefined || others.length > 0) {
    throw new Error(`expected one kernel release in ${modules}, found ${[release, ...others].join(', ')}`);
  }
  if (modules === merged) {
    await runHostCommand(['cp', '-al', join(unpacked, 'usr/lib/.'), join(unpacked, 'lib')]);
  }
  await copyGuestModules(join(unpacked, 'lib/modules', release), join(unpacked, 'guest'));
  await writeFile(join(target, 'modules.cpio'), await archiveTree(join(unpacked, 'guest'), '/'));
  const images = [
    join(unpacked, 'boot', `vmlinuz-${release}`),
    join(unpacked, 'lib/modules', release, 'vmlinuz'),
  ];
  const image = images.find((path) => existsSync(path));
  if (image === undefined) throw new Error(`expected the kernel ${release} at ${images.join(' or ')}`);
  await copyFile(image, join(target, 'vmlinuz'));
  await writeFile(join(target, 'release'), `${release}\n`);
}
