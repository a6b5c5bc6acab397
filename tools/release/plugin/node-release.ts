import { join } from 'node:path';
import { type Asset, cachedAsset, contentKey } from '../../host/cache.ts';
import { runHostCommand } from '../../host/host-command.ts';
import { executableName, hostPlatform, type Platform } from './platform.ts';

/**
 * The Node.js binaries of one version for the target platform and for this host. The host's binary prepares the script
 * for injection, and the target's binary can read the result only if both have the same version.
 */
export interface NodeRelease {
  readonly version: string;
  readonly forTarget: string;
  readonly forHost: string;
  /** The directory of an npm package with the licence of this version. */
  readonly licensePackage: string;
}

/**
 * Downloads the Node.js from which the plugin's executable is made. For this host's platform, that is the running
 * version. For another platform, it is the newest release of the same major version that npm has for both platforms.
 */
export async function findNodeRelease(platform: Platform): Promise<NodeRelease> {
  const host = hostPlatform();
  const version = platform === host ? process.versions.node : await findNewestVersion(platform, host);
  const ofHost = await fetchNode(host, version);
  return {
    version,
    forTarget: join(await fetchNode(platform, version), 'bin', executableName('node', platform)),
    forHost: join(ofHost, 'bin', executableName('node', host)),
    licensePackage: ofHost,
  };
}

async function findNewestVersion(platform: Platform, host: Platform): Promise<string> {
  const major = Number(process.versions.node.split('.')[0]);
  const [ofTarget, ofHost] = await Promise.all([listVersions(platform), listVersions(host)]);
  const version = [...ofTarget.intersection(ofHost)]
    .filter((each) => each.startsWith(`${major}.`) && !each.includes('-'))
    .toSorted(new Intl.Collator('en', { numeric: true }).compare)
    .at(-1);
  if (version === undefined) {
    throw new Error(
      `the npm registry has no Node ${major} as both ${platform.nodePackage} and ${host.nodePackage}`,
    );
  }
  return version;
}

async function listVersions({ nodePackage }: Platform): Promise<ReadonlySet<string>> {
  const json = await runHostCommand(['npm', 'view', '--json', nodePackage, 'versions']);
  return new Set([JSON.parse(json) as string | string[]].flat());
}

/** Installs the npm package with Node.js for a platform into the cache, and returns the package's directory. */
async function fetchNode({ nodePackage }: Platform, version: string): Promise<string> {
  const asset: Asset = {
    kind: `${nodePackage}-${version}`,
    key: contentKey([nodePackage, version]),
    title: `Node ${version} (${nodePackage})`,
    make: async (directory) => {
      const flags = ['--no-save', '--force', '--ignore-scripts', '--prefix', directory];
      await runHostCommand(['npm', 'install', ...flags, `${nodePackage}@${version}`]);
    },
  };
  const directory = await cachedAsset(asset);
  return join(directory, 'node_modules', nodePackage);
}
