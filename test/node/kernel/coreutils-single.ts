import { copyFile, mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Asset, cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { unpackUpstreamSource } from '../../../tools/host/debian.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';

const SUITE = 'trixie';
/** Without optimisation, the build takes half as long. */
const OPTIONS = [
  '--enable-single-binary',
  '--enable-no-install-program=stdbuf',
  '--disable-dependency-tracking',
  '--disable-nls',
  '--disable-acl',
  '--disable-xattr',
  '--disable-libcap',
  '--without-selinux',
  '--without-openssl',
  '--without-libgmp',
  'CFLAGS=-O0',
  'LDFLAGS=-static -s',
];
/** Builds the generated headers and the program, without the manual pages. */
const TARGET = '--eval=single:; $(MAKE) $(BUILT_SOURCES) && $(MAKE) src/coreutils';

/**
 * Builds GNU coreutils as one static file, as UBI and Wolfi have it. Debian has no such package.
 *
 * @returns the path of the file
 */
export async function coreutilsSingle(): Promise<string> {
  const asset: Asset = {
    kind: 'coreutils-single',
    key: contentKey([SUITE, ...OPTIONS]),
    title: `GNU coreutils as one file, from the source of Debian ${SUITE}`,
    make: async (directory) => {
      const work = join(directory, 'work');
      await mkdir(work);
      const cwd = await unpackUpstreamSource(work, SUITE, 'coreutils');
      // Without this variable, configure refuses to run as root.
      await runHostCommand(['./configure', ...OPTIONS], { cwd, env: { FORCE_UNSAFE_CONFIGURE: '1' } });
      await runHostCommand(['make', '-s', TARGET, 'single'], { cwd });
      await copyFile(join(cwd, 'src/coreutils'), join(directory, 'coreutils'));
      await rm(work, { recursive: true });
    },
  };
  return join(await cachedAsset(asset), 'coreutils');
}
