import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Asset, cachedAsset, contentKey } from '../../host/cache.ts';
import { runHostCommand } from '../../host/host-command.ts';
import type { Architecture } from '../../host/architecture.ts';

const RECIPE = '1';

/**
 * The environment variables that make glibc's malloc use one arena and return freed memory. By default, glibc keeps
 * freed memory in one arena per thread, which costs an idle agent 17 MiB, a third of its private memory.
 */
export const NODE_ENVIRONMENT = { MALLOC_ARENA_MAX: '1', MALLOC_TRIM_THRESHOLD_: '131072' };

/** The Node.js that goes into an image: its version, and the paths of the program and of its licence. */
export interface NodeRuntime {
  readonly version: string;
  readonly program: string;
  readonly license: string;
}

/** Downloads from npm the Node.js version that runs this script, for the given architecture, and strips its symbols. */
export async function nodeRuntime({ nodePackage }: Pick<Architecture, 'nodePackage'>): Promise<NodeRuntime> {
  const version = process.versions.node;
  const asset: Asset = {
    kind: `image-${nodePackage}`,
    key: contentKey([RECIPE, version]),
    title: `Node ${version} (${nodePackage})`,
    make: async (directory) => {
      await runHostCommand(['npm', 'pack', '--silent', `${nodePackage}@${version}`], { cwd: directory });
      const archive = join(directory, `${nodePackage}-${version}.tgz`);
      const wanted = ['package/bin/node', 'package/LICENSE'];
      await runHostCommand(['tar', '-xzf', archive, '-C', directory, '--strip-components=1', ...wanted]);
      await rm(archive);
      await runHostCommand(['llvm-strip', join(directory, 'bin/node')]);
    },
  };
  const directory = await cachedAsset(asset);
  return { version, program: join(directory, 'bin/node'), license: join(directory, 'LICENSE') };
}
