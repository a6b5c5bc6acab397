import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Asset, cachedAsset, contentKey } from './cache.ts';
import { openPrivateApt } from './debian.ts';

const RECIPE = '1';

/** Packages of one Debian suite that are unpacked together, without dependencies. */
export interface DebianRoot {
  /** The name under which the cache keeps the unpacked files. */
  readonly kind: string;
  /** The name of the packages in progress messages, such as `etcd`. */
  readonly title: string;
  readonly suite: string;
  readonly packages: readonly string[];
  /**
   * The Debian architecture, by default that of the host. The cache key ignores it, so give each one its own `kind`.
   */
  readonly architecture?: string;
}

/** Unpacks Debian packages into the cache without running their scripts, and returns the directory of their files. */
export async function debianRoot({
  kind,
  title,
  suite,
  packages,
  architecture,
}: DebianRoot): Promise<string> {
  const asset: Asset = {
    kind,
    key: contentKey([RECIPE, suite, ...packages]),
    title: `${title} from Debian ${suite}`,
    make: async (directory) => {
      const apt = join(directory, 'apt');
      await (await openPrivateApt(apt, [suite], architecture)).unpack(packages, join(directory, 'root'));
      await rm(apt, { recursive: true });
    },
  };
  return join(await cachedAsset(asset), 'root');
}
