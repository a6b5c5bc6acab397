import { copyFile, mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { type Asset, cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { bootstrapDebian } from '../../../tools/host/debian.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { archiveTree } from './archive-tree.ts';
import { type GuestKernel, readGuestKernel } from './assets-kernel.ts';
import { copyGuestModules } from './kernel-modules.ts';

const RECIPE = '1';
const SUITE = 'trixie';
const SOURCE = 'linux-source-6.12';
const LLVM_VERSION = '19';
const PACKAGES = [
  SOURCE,
  `clang-${LLVM_VERSION}`,
  `lld-${LLVM_VERSION}`,
  `llvm-${LLVM_VERSION}`,
  'bc',
  'bison',
  'flex',
  'libelf-dev',
  'make',
  'pahole',
  'python3',
  'xz-utils',
];
const OPTIONS_FILE = join(import.meta.dirname, 'clang-kernel.config');
/** Below the root file system of the build. */
const TREE = `/usr/src/${SOURCE}`;

/**
 * Compiles Debian's source of Linux 6.12 with Clang and ThinLTO, for amd64. Debian packages no such kernel. All drivers
 * are built in.
 *
 * @throws Error naming the lines of `clang-kernel.config` that the kernel's configuration does not accept
 */
export async function clangKernelAsset(): Promise<GuestKernel> {
  const options = (await readFile(OPTIONS_FILE, 'utf8'))
    .split('\n')
    .filter((line) => line.startsWith('CONFIG_'));
  const asset: Asset = {
    kind: 'kernel-clang-amd64',
    key: contentKey([RECIPE, SUITE, ...PACKAGES, ...options]),
    title: 'Linux 6.12 with Clang and ThinLTO, which takes many minutes',
    make: async (directory) => {
      const root = join(directory, 'root');
      await unpackSource(root);
      await configure(root, options);
      await make(root, `-j${availableParallelism()}`, 'bzImage');
      await copyKernel(root, directory);
      await rm(root, { recursive: true });
    },
  };
  return await readGuestKernel(await cachedAsset(asset));
}

async function unpackSource(root: string): Promise<void> {
  await bootstrapDebian({
    suite: SUITE,
    variant: 'minbase',
    architecture: 'amd64',
    packages: PACKAGES,
    target: root,
  });
  await runHostCommand(['tar', '-C', join(root, 'usr/src'), '-xf', join(root, `${TREE}.tar.xz`)]);
}

/** Kconfig drops an option silently when a dependency is missing, so the result is checked before the long build. */
async function configure(root: string, options: readonly string[]): Promise<void> {
  await writeFile(join(root, TREE, 'guest.config'), `${options.join('\n')}\n`);
  await make(root, 'KCONFIG_ALLCONFIG=guest.config', 'allnoconfig');
  const accepted = new Set((await readFile(join(root, TREE, '.config'), 'utf8')).split('\n'));
  const dropped = options.filter((option) => !accepted.has(option));
  if (dropped.length > 0) {
    throw new Error(
      `the kernel's configuration lacks ${dropped.join(', ')}; add their dependencies to ${OPTIONS_FILE}`,
    );
  }
}

/** LLVM's programs find their files through /proc. The mount ends with its namespace. */
async function make(root: string, ...args: string[]): Promise<void> {
  const isolated = ['--pid', '--kill-child', `--root=${root}`, `--wd=${TREE}`, '--mount-proc'];
  await runHostCommand(['unshare', ...isolated, 'make', '-s', `LLVM=-${LLVM_VERSION}`, ...args], {
    env: { PATH: '/usr/sbin:/usr/bin', TMPDIR: '/tmp' },
  });
}

async function copyKernel(root: string, target: string): Promise<void> {
  const tree = join(root, TREE);
  const release = (await readFile(join(tree, 'include/config/kernel.release'), 'utf8')).trim();
  // The guest's modprobe succeeds for a driver that these lists name as built in.
  const modules = join(root, 'installed/lib/modules', release);
  await mkdir(modules, { recursive: true });
  for (const name of ['modules.builtin', 'modules.builtin.modinfo']) {
    await copyFile(join(tree, name), join(modules, name));
  }
  await copyGuestModules(modules, join(root, 'guest'));
  await writeFile(join(target, 'modules.cpio'), await archiveTree(join(root, 'guest'), '/'));
  await copyFile(join(tree, 'arch/x86/boot/bzImage'), join(target, 'vmlinuz'));
  await writeFile(join(target, 'release'), `${release}\n`);
}
