import { rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Asset, cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';

const ARCHIVE = 'file-systems.tar';
const EXT4 = ['mke2fs', '-q', '-t', 'ext4', '-b', '4096', '-O', '^has_journal'] as const;
/** By the name of the image: its size in MiB, and the command that formats it for every tested kernel. */
const IMAGES = {
  ext4: [16, [...EXT4, '-I', '256']],
  'ext4-seconds': [4, [...EXT4, '-I', '128']],
  xfs: [300, ['mkfs.xfs', '-q', '-m', 'rmapbt=0', '-i', 'nrext64=0']],
} as const;

/** Builds a sparse tar archive with images of empty file systems, and returns its path. A guest cannot format them. */
export async function emptyFileSystems(): Promise<string> {
  const asset: Asset = {
    kind: 'file-systems',
    key: contentKey([JSON.stringify(IMAGES)]),
    title: 'empty file systems',
    make: async (cwd) => {
      for (const [name, [mib, format]] of Object.entries(IMAGES)) {
        await writeFile(join(cwd, name), '');
        await truncate(join(cwd, name), mib << 20);
        await runHostCommand([...format, name], { cwd });
        await runHostCommand(['fallocate', '--dig-holes', name], { cwd });
      }
      await runHostCommand(['tar', '--sparse', '-cf', ARCHIVE, ...Object.keys(IMAGES)], { cwd });
      for (const name of Object.keys(IMAGES)) await rm(join(cwd, name));
    },
  };
  return join(await cachedAsset(asset), ARCHIVE);
}
