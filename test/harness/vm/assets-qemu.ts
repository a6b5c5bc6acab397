import { join } from 'node:path';
import type { ArchitectureName } from '../../../tools/host/architecture.ts';
import { type Asset, cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { bootstrapDebian } from '../../../tools/host/debian.ts';

const SUITE = 'trixie';
const EMULATORS = {
  amd64: { packageName: 'qemu-system-x86', program: 'qemu-system-x86_64' },
  arm64: { packageName: 'qemu-system-arm', program: 'qemu-system-aarch64' },
};
const RECIPE = '1';

/** The command prefix and environment that start QEMU. */
export interface Qemu {
  command: readonly string[];
  env: Readonly<Record<string, string>>;
}

/**
 * Fetches QEMU 10, which runs with its own loader and libraries. The host's version may be too old: 7.2 crashes
 * kernels that patch their code on two CPUs.
 */
export async function qemuAsset(architecture: ArchitectureName = 'amd64'): Promise<Qemu> {
  const { packageName, program } = EMULATORS[architecture];
  const asset: Asset = {
    kind: 'qemu',
    key: contentKey([RECIPE, SUITE, packageName]),
    title: `QEMU for ${architecture} from Debian ${SUITE}`,
    make: async (directory) =>
      await bootstrapDebian({
        suite: SUITE,
        variant: 'extract',
        architecture: 'amd64',
        packages: [packageName],
        target: join(directory, 'root'),
      }),
  };
  const root = join(await cachedAsset(asset), 'root');
  const libraries = join(root, 'usr/lib/x86_64-linux-gnu');
  return {
    command: [
      join(libraries, 'ld-linux-x86-64.so.2'),
      '--library-path',
      libraries,
      join(root, 'usr/bin', program),
      ...['usr/share/qemu', 'usr/share/seabios', 'usr/lib/ipxe/qemu'].flatMap((data) => [
        '-L',
        join(root, data),
      ]),
    ],
    env: { QEMU_MODULE_DIR: join(libraries, 'qemu') },
  };
}
