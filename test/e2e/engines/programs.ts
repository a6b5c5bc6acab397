/** Downloads the container engines and the scanners of this suite into the cache. */
import { join } from 'node:path';
import { type Asset, cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { condaEnvironment, unpackCondaProgram } from '../../../tools/host/conda-package.ts';
import { debianRoot } from '../../../tools/host/debian-root.ts';

const SCANNER_VERSIONS = { trivy: '0.70.0', syft: '1.44.0' };

/** Returns the directory into which Debian's Docker and containerd are unpacked, along with QEMU's arm64 emulator. */
export async function dockerRoot(): Promise<string> {
  const packages = ['docker.io', 'docker-cli', 'docker-buildx', 'containerd', 'qemu-user'];
  return await debianRoot({ kind: 'docker', title: 'Docker', suite: 'trixie', packages });
}

/**
 * Returns the path of runc. It comes from Debian 12, because conda-forge's build needs a newer libseccomp than such a
 * host has.
 */
export async function runcBinary(): Promise<string> {
  const root = await debianRoot({ kind: 'host-runc', title: 'runc', suite: 'bookworm', packages: ['runc'] });
  return join(root, 'usr/sbin/runc');
}

/** Returns the directory into which Podman is installed, along with conmon and slirp4netns. */
export async function podmanRoot(): Promise<string> {
  return await condaEnvironment('podman=5.8.2');
}

export async function scannerBinary(name: keyof typeof SCANNER_VERSIONS): Promise<string> {
  const version = SCANNER_VERSIONS[name];
  const asset: Asset = {
    kind: name,
    key: contentKey([version]),
    title: `${name} ${version} (from conda-forge)`,
    make: async (directory) => await unpackCondaProgram(`${name}=${version}`, name, directory),
  };
  return join(await cachedAsset(asset), name);
}
