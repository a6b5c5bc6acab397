import { existsSync } from 'node:fs';
import { copyFile, mkdir, rename, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type ArchitectureName, architectureNamed } from '../../../tools/host/architecture.ts';
import { nodeRuntime } from '../../../tools/release/images/node-runtime.ts';
import { type Asset, cachedAsset, contentKey, fileDigest } from '../../../tools/host/cache.ts';
import { bootstrapDebian } from '../../../tools/host/debian.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { type ImageTar, importImages } from './image-import.ts';
import { NODE_BINARY } from '../../../tools/host/repository.ts';

const ROOT_RECIPE = '2';
const DISK_RECIPE = '2';
const PACKAGES = [
  'containerd',
  'runc',
  'crun',
  'containernetworking-plugins',
  'iproute2',
  'kmod',
  'libatomic1',
  'libbpf1',
  'libstdc++6',
  'procps',
  'util-linux',
];
/** crun reaches systemd only through the system bus. */
const SYSTEMD_PACKAGES = ['systemd', 'dbus'];
/** containerd uses neither of them unless the kernel's security module is active. */
const SECURITY_MODULE_PACKAGES = ['apparmor', 'selinux-policy-default'];
const SELINUX_FILE_CONTEXTS = '/etc/selinux/default/contexts/files/file_contexts';
/** The part of a minimal Debian that tests use, for a root file system that is unpacked and not installed. */
const BASE_PACKAGES = [
  'base-files',
  'base-passwd',
  'bash',
  'coreutils',
  'dash',
  'diffutils',
  'findutils',
  'grep',
  'gzip',
  'hostname',
  'mawk',
  'mount',
  'sed',
  'tar',
];
/** The image is sparse, so free space costs nothing on the host. */
const FREE_SPACE_MIB = 1_536;
const FILE_SYSTEM_OVERHEAD = 1.1;

export interface GuestSystem {
  readonly suite: 'forky' | 'trixie';
  readonly architecture: ArchitectureName;
  /** Adds AppArmor's parser and Debian's SELinux policy, and labels the files. amd64 only. */
  readonly hasSecurityModules?: true;
  /** Lets the file system survive a reset without a sync. By default it has no journal. */
  readonly hasJournal?: boolean;
}

export const DEFAULT_SYSTEM: GuestSystem = { suite: 'forky', architecture: 'amd64' };

/**
 * Builds a guest's disk: Debian with containerd, runc, crun, Node, and the given images in containerd's store. Guests
 * write to a temporary snapshot, never to the disk.
 *
 * @param kind names the disk in the cache
 * @returns the path of a raw ext4 image
 */
export async function diskAsset(
  images: readonly ImageTar[],
  kind: string,
  system = DEFAULT_SYSTEM,
): Promise<string> {
  const digests = await Promise.all(
    images.map(async ({ ref, tarPath }) => `${ref} ${await fileDigest(tarPath)}`),
  );
  if (system.hasJournal === true) digests.push('journal');
  const node = await stat(NODE_BINARY);
  const asset: Asset = {
    kind: `${kind}-${system.suite}-${system.architecture}`,
    key: contentKey([DISK_RECIPE, rootAsset(system).key, process.version, String(node.size), ...digests]),
    title: `a guest disk with ${images.length} container images`,
    make: async (directory) => await createDisk(system, images, directory),
  };
  return join(await cachedAsset(asset), 'disk.img');
}

function rootAsset({ suite, architecture, hasSecurityModules }: GuestSystem): Asset {
  const isNative = architecture === 'amd64';
  const packages = [...PACKAGES, ...(isNative ? SYSTEMD_PACKAGES : BASE_PACKAGES)];
  if (hasSecurityModules) packages.push(...SECURITY_MODULE_PACKAGES);
  return {
    kind: `guest-root-${suite}-${architecture}`,
    key: contentKey([ROOT_RECIPE, ...packages]),
    title: `the guest's root file system from Debian ${suite} for ${architecture}`,
    make: async (directory) =>
      await bootstrapDebian({
        suite,
        architecture,
        variant: isNative ? 'minbase' : 'extract',
        packages,
        target: join(directory, 'root.tar'),
      }),
  };
}

/** Creates a directory with the root file system of a guest, without Node and images. */
export async function unpackRoot(system: GuestSystem, root: string): Promise<void> {
  const tar = join(await cachedAsset(rootAsset(system)), 'root.tar');
  const excluded = ['dev', 'var/cache/apt', 'var/lib/apt/lists'].map((path) => `--exclude=./${path}/*`);
  await mkdir(root);
  await runHostCommand(['tar', '-C', root, '-xpf', tar, ...excluded]);
}

/** Does the work of Debian's installation scripts, which cannot run for a foreign architecture. */
async function configureForeignRoot(root: string): Promise<void> {
  await mkdir(join(root, 'usr/local/bin'), { recursive: true });
  await mkdir(join(root, 'mnt'), { recursive: true });
  await rm(join(root, 'var/run'), { recursive: true, force: true });
  await symlink('/run', join(root, 'var/run'));
  await symlink('mawk', join(root, 'usr/bin/awk'));
  for (const name of ['passwd', 'group']) {
    await copyFile(join(root, `usr/share/base-passwd/${name}.master`), join(root, 'etc', name));
  }
  await writeFile(join(root, 'etc/resolv.conf'), '');
}

async function createDisk(
  system: GuestSystem,
  images: readonly ImageTar[],
  directory: string,
): Promise<void> {
  const { suite, architecture } = system;
  const root = join(directory, 'root');
  await unpackRoot(system, root);
  if (architecture === 'amd64') {
    await copyFile(NODE_BINARY, join(root, 'usr/local/bin/node'));
    if (images.length > 0) await importImages(root, images, architecture);
  } else {
    await configureForeignRoot(root);
    const node = await nodeRuntime(architectureNamed(architecture));
    await copyFile(node.program, join(root, 'usr/local/bin/node'));
    if (images.length > 0) {
      // The host can run only the amd64 containerd. Its store has the same format on both architectures.
      const importer = join(directory, 'importer');
      await unpackRoot({ suite, architecture: 'amd64' }, importer);
      await importImages(importer, images, architecture);
      await rename(join(importer, 'var/lib/containerd'), join(root, 'var/lib/containerd'));
      await rm(importer, { recursive: true });
    }
  }
  const disk = join(directory, 'disk.img');
  await packDisk(root, disk);
  if (system.hasJournal === true) await runHostCommand(['tune2fs', '-O', 'has_journal', disk]);
}

/** Writes the files' SELinux labels, if the system has a policy. The host's kernel needs no SELinux for that. */
async function labelFiles(root: string): Promise<void> {
  if (!existsSync(join(root, SELINUX_FILE_CONTEXTS))) return;
  const inRoot = ['unshare', '--pid', '--kill-child', `--root=${root}`, '--mount-proc'] as const;
  await runHostCommand([
    ...inRoot,
    '/usr/sbin/setfiles',
    '-F',
    '-m',
    '-e',
    '/proc',
    SELINUX_FILE_CONTEXTS,
    '/',
  ]);
}

/** Makes a bootable disk of a root file system, and removes the directory. */
export async function packDisk(root: string, disk: string, freeMib = FREE_SPACE_MIB): Promise<void> {
  await mkdir(join(root, 'usr/lib/modules'), { recursive: true });
  await writeFile(join(root, 'etc/hostname'), 'guest\n');
  await writeFile(join(root, 'etc/hosts'), '127.0.0.1 localhost guest\n');
  await writeFile(join(root, 'etc/machine-id'), `${'0123456789abcdef'.repeat(2)}\n`);
  await labelFiles(root);
  const usedMib = Number((await runHostCommand(['du', '-sm', '--apparent-size', root])).split('\t')[0]);
  const sizeMib = Math.ceil(usedMib * FILE_SYSTEM_OVERHEAD) + freeMib;
  await runHostCommand([
    'mke2fs',
    '-q',
    '-t',
    'ext4',
    '-O',
    '^has_journal',
    '-m',
    '0',
    '-d',
    root,
    disk,
    `${sizeMib}M`,
  ]);
  await rm(root, { recursive: true });
}
