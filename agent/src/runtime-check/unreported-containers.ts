import { readdir, readFile, readlink } from 'node:fs/promises';
import { join } from 'node:path';
import { shownName } from '../base/shown-name.ts';

const DOCKER = 'Docker';
const CRI_NAMESPACE = 'k8s.io';
/** The prefix of the annotations that containerd's CRI plugin writes into each bundle. */
const CRI_ANNOTATION = '"io.kubernetes.cri.';

/**
 * Returns a message about the running containers that were not created through CRI, such as those of Docker. NRI does
 * not report them, so the agent does not check them. They are found through their `containerd-shim` or `conmon`
 * processes on the host. Returns undefined if there are no such containers, or if the mount namespace of process 1
 * cannot be read.
 */
export async function describeUnreportedContainers(proc = '/proc'): Promise<string | undefined> {
  const mountsOf = async (id: string) => await readlink(join(proc, id, 'ns/mnt')).catch(() => undefined);
  const hostMounts = await mountsOf('1');
  if (hostMounts === undefined) return undefined;
  const counts = new Map<string, number>();
  for (const id of await readdir(proc)) {
    if (!/^\d+$/.test(id) || (await mountsOf(id)) !== hostMounts) continue;
    const creator = await readCreator(join(proc, id));
    if (creator !== undefined) counts.set(creator, (counts.get(creator) ?? 0) + 1);
  }
  if (counts.size === 0) return undefined;
  const found = Array.from(counts, ([creator, count]) => `${count} of ${creator}`).join(', ');
  const docker = counts.has(DOCKER)
    ? ' Docker has an experimental NRI socket of its own, off by default.'
    : '';
  return `The agent sees only containers created through CRI. These other containers on the node are neither checked nor learned: ${found}.${docker}`;
}

/**
 * Returns which tool created a container, such as Docker or Podman. `directory` is the /proc directory of the
 * container's `containerd-shim` or `conmon` process. Returns undefined for any other process, for a container that was
 * created through CRI, and if the tool cannot be determined.
 */
async function readCreator(directory: string): Promise<string | undefined> {
  const read = async (name: string) => await readFile(join(directory, name), 'utf8').catch(() => '');
  const command = (await read('comm')).trim();
  if (command === 'conmon') return (await read('cmdline')).includes('libpod') ? 'Podman' : undefined;
  if (command !== 'containerd-shim') return undefined;
  const args = (await read('cmdline')).split('\0');
  const namespace = args.find((_, index) => args[index - 1] === '-namespace');
  if (namespace === undefined) return undefined;
  if (namespace.includes('moby')) return DOCKER;
  if (namespace === CRI_NAMESPACE) {
    // This container is in the containerd namespace `k8s.io`, but `ctr` can create containers there too. Only a
    // container that was created through CRI has CRI's annotations in its `config.json`, which is in the shim's working
    // directory.
    const bundle = await read('cwd/config.json');
    if (bundle === '' || bundle.includes(CRI_ANNOTATION)) return undefined;
  }
  return `nerdctl or ctr (namespace ${shownName(namespace)})`;
}
