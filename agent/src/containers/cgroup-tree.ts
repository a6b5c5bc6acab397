import { quote } from '@runtime-enforcer/api/schema/field-error';
import { readFile } from 'node:fs/promises';
import { isNativeError, type Native } from '../kernel/native.ts';
import { CgroupPathError, resolveCgroupPath } from './cgroup-path.ts';

const CGROUP2_MAGIC = 0x63677270;
const TMPFS_MAGIC = 0x01021994;
/**
 * Where the agent looks for the cgroup file system: first the host's mount, which hostPID makes visible, then its own.
 */
const MOUNT_POINTS = ['/proc/1/root/sys/fs/cgroup', '/sys/fs/cgroup'] as const;

/** The ID that the kernel gives to the topmost cgroup of every hierarchy. */
const ROOT_CGROUP_ID = 1n;
/**
 * If the node is itself a container, as with kind, its cgroups are assumed to lie at most this deep in the host's tree.
 */
const HIDDEN_LEVELS_MAX = 12;

export interface CgroupTree {
  /** The directory of the root cgroup, such as `/sys/fs/cgroup`. */
  readonly root: string;
  /** The version of cgroups on the node. With version 1, the agent uses the hierarchy of the memory controller. */
  readonly version: 1 | 2;
  /**
   * The largest number of cgroup levels that may exist above `root` without being visible to the agent. It is 0 if
   * `root` is the topmost cgroup. That is not so if the node is itself a container, as with kind, or if the agent sees
   * only its own cgroup namespace.
   */
  readonly hiddenLevelsMax: number;
}

export interface ContainerCgroup {
  /** The path of the cgroup, relative to the root of the tree and beginning with `/`. */
  readonly path: string;
  readonly directory: string;
  readonly id: bigint;
  /** The depth of the cgroup in the visible tree. The root has level 0, and `/a/b` has level 2. */
  readonly level: number;
}

/**
 * Finds the node's cgroup tree: the unified hierarchy of cgroup v2, or the memory controller's hierarchy on a host with
 * cgroup v1 or with both versions. Throws if neither is mounted.
 */
export function openCgroupTree(
  native: Pick<Native, 'filesystemType' | 'isMountPoint' | 'cgroupId'>,
): CgroupTree {
  const mountPoint = MOUNT_POINTS.find((path) => isReadable(native, path));
  if (mountPoint === undefined) {
    throw new Error(
      'no cgroup file system at /sys/fs/cgroup; mount it there, and into the container of the agent',
    );
  }
  const { magic } = native.filesystemType(mountPoint);
  if (magic === CGROUP2_MAGIC) return openedTree(native, mountPoint, 2);
  if (magic !== TMPFS_MAGIC) {
    throw new Error(
      `${mountPoint} holds neither cgroup v2 nor the directories of cgroup v1; mount one of them there`,
    );
  }
  const root = `${mountPoint}/memory`;
  if (!native.isMountPoint(root)) {
    throw new Error(`the memory controller of cgroup v1 is not mounted at ${root}; mount it there`);
  }
  return openedTree(native, root, 1);
}

function openedTree(native: Pick<Native, 'cgroupId'>, root: string, version: 1 | 2): CgroupTree {
  const hiddenLevelsMax = native.cgroupId(root) === ROOT_CGROUP_ID ? 0 : HIDDEN_LEVELS_MAX;
  return { root, version, hiddenLevelsMax };
}

/**
 * Finds a container's cgroup from the path that the runtime reports, or from the container's process if that path is
 * ambiguous. Rejects with a CgroupPathError if neither identifies the cgroup, and with an Error if it does not exist.
 */
export async function findContainerCgroup(
  native: Pick<Native, 'cgroupId'>,
  tree: CgroupTree,
  cgroupsPath: string,
  pid: number,
): Promise<ContainerCgroup> {
  const path = await pathOf(tree, cgroupsPath, pid);
  const directory = `${tree.root}${path}`;
  return { path, directory, id: idOf(native, tree, directory), level: path.split('/').length - 1 };
}

/**
 * Returns the ID of the cgroup that is now at this path, or 0 if there is none. Throws a NativeError for other
 * failures.
 */
export function presentCgroupId(
  native: Pick<Native, 'cgroupId'>,
  { root }: Pick<CgroupTree, 'root'>,
  path: string,
): bigint {
  if (path === '') return 0n;
  try {
    return native.cgroupId(`${root}${path}`);
  } catch (error) {
    if (isNativeError(error) && error.code === 'ENOENT') return 0n;
    throw error;
  }
}

function idOf(native: Pick<Native, 'cgroupId'>, tree: CgroupTree, directory: string): bigint {
  try {
    return native.cgroupId(directory);
  } catch (error) {
    if (tree.hiddenLevelsMax === 0 || !isNativeError(error) || error.code !== 'ENOENT') throw error;
    throw new Error(
      `there is no cgroup ${quote(directory)}: ${tree.root} shows only part of the node's cgroups, ` +
        "as in a private cgroup namespace; mount the node's /sys/fs/cgroup there, or " +
        "let the agent share the node's pid namespace (hostPID: true)",
      { cause: error },
    );
  }
}

async function pathOf(tree: CgroupTree, cgroupsPath: string, pid: number): Promise<string> {
  try {
    return resolveCgroupPath(cgroupsPath);
  } catch (error) {
    if (!(error instanceof CgroupPathError) || pid === 0) throw error;
    const path = cgroupIn(await readFile(`/proc/${pid}/cgroup`, 'utf8').catch(() => ''), tree);
    // The root cgroup is shared, so it identifies no container. A path with ".." is unusable too: it appears when the
    // agent is in another cgroup namespace.
    if (path === undefined || path === '/' || path.split('/').includes('..')) throw error;
    return path;
  }
}

/** Extracts a process's cgroup path from the content of /proc/PID/cgroup, for the hierarchy that the agent uses. */
export function cgroupIn(text: string, { version }: Pick<CgroupTree, 'version'>): string | undefined {
  for (const line of text.split('\n')) {
    const [, hierarchy, controllers, path] = /^(\d+):([^:]*):(.*)$/s.exec(line) ?? [];
    if (path === undefined) continue;
    if (version === 2 ? hierarchy === '0' : controllers?.split(',').includes('memory')) return path;
  }
  return undefined;
}

function isReadable(native: Pick<Native, 'filesystemType'>, path: string): boolean {
  try {
    native.filesystemType(path);
    return true;
  } catch {
    return false;
  }
}
