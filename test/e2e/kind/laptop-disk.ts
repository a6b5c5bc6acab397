import { copyFile, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { cachedAsset, contentKey, fileDigest } from '../../../tools/host/cache.ts';
import { bootstrapDebian } from '../../../tools/host/debian.ts';
import { goInstall } from '../../../tools/host/go.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { NODE_BINARY } from '../../../tools/host/repository.ts';
import { writeFiles } from '../../harness/images/debian-layer.ts';
import { packDisk } from '../../harness/vm/assets-disk.ts';
import type { ImageTar } from '../../harness/vm/image-import.ts';
import { ETCD_TAG, KUBERNETES, NODE_IMAGE } from './names.ts';
import { createNodeRoot, NODE_FILES } from './node-image.ts';

const KIND = 'v0.33.0';
const PACKAGES = [
  'podman',
  'aardvark-dns',
  'crun',
  'iproute2',
  'kmod',
  'libatomic1',
  'libstdc++6',
  'netavark',
  'procps',
];
/** The guest has no systemd. The host reaches the nodes by routes, so they need no firewall rules. */
const PODMAN_CONFIG = `[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"

[network]
firewall_driver = "none"
`;
/** Each node gets a copy of the image's /var. */
const FREE_SPACE_MIB = 6_144;
/** Arguments: the guest's root, the node's root, and the image's name. An import in the guest would take minutes. */
const IMPORT_SCRIPT = `
mount --bind "$1" "$1"
mount -t proc proc "$1/proc"
mount --rbind /sys "$1/sys"
mount --rbind /dev "$1/dev"
mount -t tmpfs shm "$1/dev/shm"
mount -t tmpfs run "$1/run"
tar -C "$2" --numeric-owner -c . | chroot "$1" /usr/bin/podman import --quiet --change 'ENTRYPOINT ["/entrypoint"]' \\
  --change 'ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin' - "$3"
`;

/**
 * Builds the disk of a guest that stands for a user's laptop: Debian with Podman, kind and a node image.
 *
 * @param images those that the nodes would otherwise pull
 */
export async function laptopDisk(images: readonly ImageTar[]): Promise<string> {
  const make = async (directory: string): Promise<void> => {
    const root = join(directory, 'root');
    await bootstrapDebian({
      suite: 'trixie',
      variant: 'minbase',
      architecture: 'amd64',
      packages: PACKAGES,
      target: root,
    });
    await writeFiles(root, { 'etc/containers/containers.conf': PODMAN_CONFIG });
    await copyFile(NODE_BINARY, join(root, 'usr/local/bin/node'));
    await copyFile(await goInstall('sigs.k8s.io/kind', KIND), join(root, 'usr/local/bin/kind'));
    const operands = [root, await createNodeRoot(directory, images), NODE_IMAGE];
    await runHostCommand(['unshare', '--mount', '--net', 'sh', '-ec', IMPORT_SCRIPT, 'sh', ...operands]);
    await packDisk(root, join(directory, 'disk.img'), FREE_SPACE_MIB);
    for (const name of await readdir(directory))
      if (name !== 'disk.img') await rm(join(directory, name), { recursive: true });
  };
  const recipe = [KIND, KUBERNETES, ETCD_TAG, PACKAGES, PODMAN_CONFIG, IMPORT_SCRIPT, NODE_FILES];
  const digests = await Promise.all(images.map(({ tarPath }) => fileDigest(tarPath)));
  const key = contentKey([process.version, JSON.stringify(recipe), ...digests]);
  const asset = { kind: 'kind-disk', key, title: 'a guest disk with Podman, kind and a node image', make };
  return join(await cachedAsset(asset), 'disk.img');
}
