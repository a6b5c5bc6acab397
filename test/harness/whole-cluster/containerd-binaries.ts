import { buildGoPrograms } from '../../../tools/host/go.ts';
import { type Asset, cachedAsset, contentKey } from '../../../tools/host/cache.ts';

/** Newer than Debian's: its NRI validator can require a plugin. */
export const NEWEST_CONTAINERD = '2.4.2';
const MODULE = 'github.com/containerd/containerd/v2';
const PROGRAMS = ['containerd', 'containerd-shim-runc-v2'];
const RECIPE = '1';

/**
 * Builds containerd and its shim from the Go module. The first build takes two minutes and is cached.
 *
 * @returns the directory that holds both programs and nothing else
 * @throws HostCommandError with the compiler output
 */
export async function containerdBinaries(): Promise<string> {
  const asset: Asset = {
    kind: 'containerd',
    key: contentKey([RECIPE, NEWEST_CONTAINERD]),
    title: `containerd ${NEWEST_CONTAINERD} (from source, some minutes)`,
    make: async (directory) =>
      await buildGoPrograms(
        { module: MODULE, version: NEWEST_CONTAINERD, programs: PROGRAMS, kind: 'build' },
        directory,
      ),
  };
  return await cachedAsset(asset);
}
