// Finds the containers of the node without asking the container runtime: through the cgroups that the kubelet creates,
// and through the kubelet's links to the container logs, which give the names.

import { readdir, readlink, stat } from 'node:fs/promises';
import { basename } from 'node:path';
import type { Native } from '../kernel/native.ts';
import { presentCgroupId, type CgroupTree } from './cgroup-tree.ts';
import { isGone, processesBelow } from './running-programs.ts';
import { readProcessStat, type ProcessStat } from './process-stat.ts';

/** The directory in which the kubelet creates a link to the log of each container that it has started. */
export const CONTAINER_LOG_DIRECTORY = '/var/log/containers';

/**
 * How deep the search for the `kubepods` cgroup goes. It lies directly below the root, unless the node is a container.
 */
const KUBEPODS_LEVEL_MAX = 4;
/** The number of cgroup levels down to a pod: `kubepods`, the QoS class, and the pod. */
const POD_LEVELS_MAX = 3;
const KUBEPODS = /^(?:.+-)?kubepods(?:\.slice)?$/;
const POD = /(?:^|-)pod([0-9a-f][0-9a-f_-]*)(?:\.slice)?$/;
/**
 * Matches the name of a container's cgroup: `ID`, `crio-ID`, `cri-containerd-ID.scope` or `crio-ID.scope`. It excludes
 * the cgroups of CRI-O's monitor process, conmon.
 */
const CONTAINER = /^(?!.*conmon)(?:.*-)?([0-9a-f]{64})(?:\.scope)?$/;
const ID_LENGTH = 64;

/** The largest number of cgroups whose children {@link populatedCgroups} searches. */
const SEARCHED_MAX = 65_536;

/** The kubelet truncates the names of its links to container logs to this length. */
const LINK_NAME_MAX = 255;
const LINK_SUFFIX = '.log';
const WHOLE_LINK = /-([0-9a-f]{64})\.log$/;

/** The cgroup of a pod's container or sandbox. */
export interface PodCgroup {
  readonly containerId: string;
  /** The pod's UID, taken from the name of the pod's cgroup. For a static pod, this is the hash of its manifest. */
  readonly podUid: string;
  /** The path of the cgroup, relative to the root of the tree and beginning with `/`. */
  readonly path: string;
}

export interface ContainerNames {
  readonly namespace: string;
  readonly podName: string;
  readonly podUid: string;
  readonly containerName: string;
}

/**
 * Lists the cgroups of the containers and pod sandboxes below `kubepods`, with either cgroup driver. Rejects if the
 * tree cannot be read.
 */
export async function listPodCgroups({ root }: Pick<CgroupTree, 'root'>): Promise<readonly PodCgroup[]> {
  const found: PodCgroup[] = [];
  const readPods = async (parent: string, level: number): Promise<void> => {
    for (const path of await cgroupsIn(root, parent)) {
      const podUid = POD.exec(basename(path))?.[1]?.replaceAll('_', '-');
      if (podUid === undefined) {
        if (level < POD_LEVELS_MAX) await readPods(path, level + 1);
        continue;
      }
      // `readdir` also lists the cgroup's control files, such as `cgroup.procs`. None of them has a container ID in its
      // name, so every name that matches below is a directory.
      for (const name of await readdir(`${root}${path}`).catch(emptyIfMissing)) {
        const containerId = name.length < ID_LENGTH ? undefined : CONTAINER.exec(name)?.[1];
        if (containerId !== undefined) found.push({ containerId, podUid, path: `${path}/${name}` });
      }
    }
  };
  for (const path of await findKubepods(root)) await readPods(path, 1);
  return found;
}

/**
 * Finds the `kubepods` cgroups. It returns only the shallowest, because deeper ones belong to a kubelet in a container.
 */
async function findKubepods(root: string): Promise<readonly string[]> {
  let parents = [''];
  for (let level = 1; level <= KUBEPODS_LEVEL_MAX; level++) {
    const paths: string[] = [];
    for (const parent of parents) paths.push(...(await cgroupsIn(root, parent)));
    const kubepods = paths.filter((path) => KUBEPODS.test(basename(path)));
    if (kubepods.length > 0) return kubepods;
    parents = paths;
  }
  return [];
}

/**
 * Returns those of the cgroup `ids` that still have a process, or have too many descendants to tell. If the whole tree
 * is too large to search, it returns all `ids`.
 */
export async function populatedCgroups(
  native: Pick<Native, 'cgroupId'>,
  { root }: Pick<CgroupTree, 'root'>,
  ids: ReadonlySet<bigint>,
): Promise<ReadonlySet<bigint>> {
  const living = new Set<bigint>();
  const parents = [''];
  let missing = ids.size;
  for (let searched = 0; missing > 0 && parents.length > 0; searched++) {
    if (searched >= SEARCHED_MAX) return ids;
    for (const path of await cgroupsIn(root, parents.pop() ?? '')) {
      parents.push(path);
      const id = presentCgroupId(native, { root }, path);
      if (!ids.has(id)) continue;
      missing--;
      const { pids, incomplete } = await processesBelow(`${root}${path}`);
      if (pids.size > 0 || incomplete) living.add(id);
    }
  }
  return living;
}

/** Returns the paths of a cgroup's children, or an empty list if the cgroup has been removed. */
async function cgroupsIn(root: string, parent: string): Promise<readonly string[]> {
  const entries = await readdir(`${root}${parent}`, { withFileTypes: true }).catch(emptyIfMissing);
  return entries.filter((entry) => entry.isDirectory()).map(({ name }) => `${parent}/${name}`);
}

/** Lists the names of the kubelet's links to container logs. The list is empty on a machine without a kubelet. */
export async function listContainerLinks(directory: string): Promise<readonly string[]> {
  return await readdir(directory).catch(emptyIfMissing);
}

export type LinkedPod = Omit<ContainerNames, 'containerName'>;

/** Lists the pods that have a link to a container log. A pod can keep its links for a while after it has ended. */
export async function listLinkedPods(directory: string): Promise<readonly LinkedPod[]> {
  const pods = new Map<string, LinkedPod>();
  for (const link of await listContainerLinks(directory)) {
    const names = await readLinkedNames(directory, link);
    if (names !== undefined) pods.set(names.podUid, names);
  }
  return [...pods.values()];
}

/** Extracts the container ID from the name of a log link. Returns undefined if the kubelet has truncated the name. */
export function linkedContainerId(link: string): string | undefined {
  return WHOLE_LINK.exec(link)?.[1];
}

/**
 * Finds the names of a container and its pod through the kubelet's log link `POD_NAMESPACE_CONTAINER-ID.log`. The
 * kubelet truncates long link names, so the names are read from the link's target,
 * `/var/log/pods/NAMESPACE_POD_UID/CONTAINER/N.log`.
 */
export async function findContainerNames(
  directory: string,
  links: Iterable<string>,
  containerId: string,
): Promise<ContainerNames | undefined> {
  for (const link of links) {
    const isMatch = link.endsWith(`-${containerId}${LINK_SUFFIX}`);
    const isTruncated = link.length === LINK_NAME_MAX && linkedContainerId(link) === undefined;
    if (!isMatch && !isTruncated) continue;
    const names = await readLinkedNames(directory, link);
    if (names !== undefined && linkName(names, containerId) === link) return names;
  }
  return undefined;
}

async function readLinkedNames(directory: string, link: string): Promise<ContainerNames | undefined> {
  const target = await readlink(`${directory}/${link}`).catch(() => '');
  const [, namespace, podName, podUid, containerName] =
    /(?:^|\/)([^/_]+)_([^/_]+)_([^/_]+)\/([^/]+)\/[^/]+$/.exec(target) ?? [];
  if (namespace === undefined || podName === undefined) return undefined;
  if (podUid === undefined || containerName === undefined) return undefined;
  return { namespace, podName, podUid, containerName };
}

function linkName({ podName, namespace, containerName }: ContainerNames, containerId: string): string {
  const name = `${podName}_${namespace}_${containerName}-${containerId}`;
  return `${name.slice(0, LINK_NAME_MAX - LINK_SUFFIX.length)}${LINK_SUFFIX}`;
}

/**
 * Returns the oldest of the processes that {@link processesBelow} lists for a cgroup, or undefined if there is none.
 */
export async function findFirstProcess(directory: string): Promise<ProcessStat | undefined> {
  let first: ProcessStat | undefined;
  for (const pid of (await processesBelow(directory)).pids) {
    const facts = await readProcessStat(pid).catch(() => undefined);
    if (facts !== undefined && (first === undefined || facts.startedAt < first.startedAt)) first = facts;
  }
  return first;
}

/** Whether `directory` is the root directory of the process. Returns false if either cannot be read. */
export async function hasRoot(pid: number, directory: string): Promise<boolean> {
  try {
    const [root, other] = await Promise.all([stat(`/proc/${pid}/root`), stat(directory)]);
    return root.dev === other.dev && root.ino === other.ino;
  } catch {
    return false;
  }
}

function emptyIfMissing(error: unknown): never[] {
  if (isGone(error)) return [];
  throw error;
}
