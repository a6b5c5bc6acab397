import { quote } from '@runtime-enforcer/api/schema/field-error';
import { readFile } from 'node:fs/promises';
import { isNativeError, type Native } from '../kernel/native.ts';
import { CgroupPathError, resolveCgroupPath } from './cgroup-path.ts';

const CGROUP2_MAGIC = 0x63677270;
const TMPFS_MAGIC = 0x01021994;
/** The host's mount, which is visible with hostPID, then the agent's own. */
const MOUNT_POINTS = ['/proc/1/root/sys/fs/cgroup', '/sys/fs/cgroup'] as const;

/** Id of the topmost cgroup of every hierarchy. */
const ROOT_CGROUP_ID = 1n;
/** Maximum cgroup depth of a node that is itself a container. */
const HIDDEN_LEVELS_MAX = 12;

export interface CgroupTree {
  /** Directory of the hierarchy's root. */
  readonly root: string;
  /** With cgroup v1, the tree is the memory controller's hierarchy. */
  readonly version: 1 | 2;
  /** Upper bound on the levels above the root. 0 unless the node is itself a container. */
  readonly hiddenLevelsMax: number;
}

export interface ContainerCgroup {
  /** Below the root, beginning with `/`. */
  readonly path: string;
  readonly directory: string;
  readonly id: bigint;
  /** By its path: the root is level 0. */
  readonly level: number;
}

/** Finds the unified hierarchy, or the memory controller's on a v1 or hybrid host. Throws if none is mounted. */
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
 * Finds a container's cgroup by its path, or by its process if the path is ambiguous. Rejects with a
 * CgroupPathError if neither identifies it, and with an Error if it does not exist.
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

/** The current id of the cgroup at this path; 0 if it is missing. Throws a NativeError for any other failure. */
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
    // The root is shared, and ".." appears when the reader is in another cgroup namespace.
    if (path === undefined || path === '/' || path.split('/').includes('..')) throw error;
    return path;
  }
}

/** The hierarchy's path in the text of /proc/<pid>/cgroup. */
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
