import { readdir, readFile, readlink, stat } from 'node:fs/promises';
import { basename } from 'node:path';
import type { Native } from '../kernel/native.ts';
import { presentCgroupId, type CgroupTree } from './cgroup-tree.ts';
import { isGone, processesBelow } from './running-programs.ts';

/** Where kubelet links to the log of each container that it has started. */
export const CONTAINER_LOG_DIRECTORY = '/var/log/containers';

/** Kubelet's cgroup is at level 1, or deeper if the node is a container. */
const KUBEPODS_LEVEL_MAX = 4;
/** kubepods, QoS class, pod. */
const POD_LEVELS_MAX = 3;
const KUBEPODS = /^(?:.+-)?kubepods(?:\.slice)?$/;
const POD = /(?:^|-)pod([0-9a-f][0-9a-f_-]*)(?:\.slice)?$/;
/** `ID`, `crio-ID`, `cri-containerd-ID.scope`, `crio-ID.scope`; CRI-O's monitors have one of their own. */
const CONTAINER = /^(?!.*conmon)(?:.*-)?([0-9a-f]{64})(?:\.scope)?$/;
const ID_LENGTH = 64;

/** Limit of a search for cgroups by id. */
const SEARCHED_MAX = 65_536;

/** Kubelet truncates link names to this length. */
const LINK_NAME_MAX = 255;
const LINK_SUFFIX = '.log';
const WHOLE_LINK = /-([0-9a-f]{64})\.log$/;

/** The cgroup of a pod's container or sandbox. */
export interface PodCgroup {
  readonly containerId: string;
  /** As the pod's cgroup names it: for a static pod the hash of its file. */
  readonly podUid: string;
  /** Below the root of the tree, beginning with `/`. */
  readonly path: string;
}

export interface ContainerNames {
  readonly namespace: string;
  readonly podName: string;
  readonly podUid: string;
  readonly containerName: string;
}

/** The cgroups of all pods' containers, in the forms of both cgroup drivers. Rejects if the tree cannot be read. */
export async function listPodCgroups({ root }: Pick<CgroupTree, 'root'>): Promise<readonly PodCgroup[]> {
  const found: PodCgroup[] = [];
  const readPods = async (parent: string, level: number): Promise<void> => {
    for (const path of await cgroupsIn(root, parent)) {
      const podUid = POD.exec(basename(path))?.[1]?.replaceAll('_', '-');
      if (podUid === undefined) {
        if (level < POD_LEVELS_MAX) await readPods(path, level + 1);
        continue;
      }
      // No file of a cgroup has such a name, so the entries' types are not needed.
      for (const name of await readdir(`${root}${path}`).catch(emptyIfMissing)) {
        const containerId = name.length < ID_LENGTH ? undefined : CONTAINER.exec(name)?.[1];
        if (containerId !== undefined) found.push({ containerId, podUid, path: `${path}/${name}` });
      }
    }
  };
  for (const path of await findKubepods(root)) await readPods(path, 1);
  return found;
}

/** Returns the shallowest matches only: deeper ones belong to a kubelet inside a container. */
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

/** Returns the ids of the cgroups that have a process, or all ids if the search limit is reached. */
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

/** Paths of the child cgroups; empty if the parent was removed. */
async function cgroupsIn(root: string, parent: string): Promise<readonly string[]> {
  const entries = await readdir(`${root}${parent}`, { withFileTypes: true }).catch(emptyIfMissing);
  return entries.filter((entry) => entry.isDirectory()).map(({ name }) => `${parent}/${name}`);
}

/** The names of kubelet's links; none where there is no kubelet. */
export async function listContainerLinks(directory: string): Promise<readonly string[]> {
  return await readdir(directory).catch(emptyIfMissing);
}

/** The container that a link names; undefined where kubelet has cut the name. */
export function linkedContainerId(link: string): string | undefined {
  return WHOLE_LINK.exec(link)?.[1];
}

/**
 * Finds a container's names by kubelet's link `POD_NAMESPACE_CONTAINER-ID.log`. Link names can be truncated, so
 * the names come from the target, `/var/log/pods/NAMESPACE_POD_UID/CONTAINER/N.log`.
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
    const names = parseLinkTarget(await readlink(`${directory}/${link}`).catch(() => ''));
    if (names !== undefined && linkName(names, containerId) === link) return names;
  }
  return undefined;
}

function parseLinkTarget(target: string): ContainerNames | undefined {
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

/** A process as /proc/PID/stat describes it. */
export interface ProcessFacts {
  readonly pid: number;
  /** In clock ticks since the boot. */
  readonly startedAt: number;
  /** 0 if the agent may not read it. */
  readonly argumentBytes: number;
  readonly environmentBytes: number;
}

/** The process of a cgroup, or of one below it, that was started first; undefined if there is none. */
export async function findFirstProcess(directory: string): Promise<ProcessFacts | undefined> {
  let first: ProcessFacts | undefined;
  for (const pid of (await processesBelow(directory)).pids) {
    const facts = parseProcessFacts(pid, await readFile(`/proc/${pid}/stat`, 'utf8').catch(() => ''));
    if (facts !== undefined && (first === undefined || facts.startedAt < first.startedAt)) first = facts;
  }
  return first;
}

/** Whether the root of the process is this directory. False if either cannot be read. */
export async function hasRoot(pid: number, directory: string): Promise<boolean> {
  try {
    const [root, other] = await Promise.all([stat(`/proc/${pid}/root`), stat(directory)]);
    return root.dev === other.dev && root.ino === other.ino;
  } catch {
    return false;
  }
}

/** The second field is an arbitrary name, and ends at the last parenthesis. */
function parseProcessFacts(pid: number, line: string): ProcessFacts | undefined {
  const fields = line.slice(line.lastIndexOf(')') + 2).split(' ');
  /** By its number in proc_pid_stat(5). */
  const field = (number: number): number => Number(fields[number - 3] ?? 0);
  if (fields.length < 20) return undefined;
  return {
    pid,
    startedAt: field(22),
    argumentBytes: field(49) - field(48),
    environmentBytes: field(51) - field(50),
  };
}

function emptyIfMissing(error: unknown): never[] {
  if (isGone(error)) return [];
  throw error;
}
