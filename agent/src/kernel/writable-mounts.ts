// Finds the read-only volumes that a container can still change, because it has a writable mount of the same files. A
// policy that allows the files of read-only volumes must not trust those volumes.

import { readFileSync, readlinkSync } from 'node:fs';
import { posix } from 'node:path';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import { setNewest } from '@runtime-enforcer/api/base/bounded-map';
import { WRITABLE_MOUNTS_MAX } from './gen/abi.ts';
import { HOST_PID, readMounts, readOption, type Mount } from './mount-info.ts';

/** The most that is read of the host's mountinfo, enough for about 30,000 mounts. */
const HOST_BYTES_MAX = 8 * 1024 * 1024;
/** The maximum number of path components that are followed to resolve one path, including those of symbolic links. */
const STEPS_MAX = 128;
const STORES_MAX = 16;
/**
 * Matches the types of remote and FUSE file systems. The agent resolves no path in them, because a lookup can block.
 */
const REMOTE_TYPES = /^(?:nfs|fuse|cifs|smb|ceph|lustre|autofs)/;

/** What the agent has derived from a container's mounts about the files that the container can change. */
export interface MountFacts {
  /**
   * The IDs of the read-only mounts whose files the container can still write through another mount. If the field is
   * absent, the agent could not determine them, and trusts no volume to be read-only. See {@link findWritableMounts}.
   */
  readonly writableMounts?: readonly number[];
  /** Set if the container's root overlay refuses to rename the directories of the image. */
  readonly hasFixedDirectories?: true;
}

/** The location of a file or directory within its file system, independent of where that is mounted. */
export interface FileLocation {
  /** The identifiers of the file system: its device number and, for NFS, the server's name and address. */
  readonly systems: readonly string[];
  readonly path: string;
}

/** Returns a function that reads the {@link MountFacts} of a container, given its first process. It never throws. */
export function createMountReader(): (pid: number, rootDevice: number) => MountFacts {
  const stores = new Map<string, FileLocation | undefined>();
  /**
   * Finds where the writable overlay layer `upper` of a container lies on the host. A runtime keeps all such layers
   * below one directory, as `<store>/<id>/<name>`. The location of `<store>` is cached, so that the host's mounts need
   * not be read for each container.
   */
  const locate = (upper: string): FileLocation | undefined => {
    const store = posix.dirname(posix.dirname(upper));
    if (!stores.has(store)) {
      const place = findOnHost(store, readMounts(HOST_PID, HOST_BYTES_MAX) ?? [], readHostLink);
      setNewest(stores, store, place, STORES_MAX);
    }
    const place = stores.get(store);
    return place && { ...place, path: posix.join(place.path, upper.slice(store.length)) };
  };
  return (pid, rootDevice) => {
    const mounts = readMounts(pid) ?? [];
    const writableMounts = findWritableMounts(mounts, locate);
    const overlay = mounts.find(({ device, type }) => device === `0:${rootDevice}` && type === 'overlay');
    const isFixed =
      overlay !== undefined && ['redirect_dir', 'metacopy'].every((name) => isOff(overlay, name));
    const facts: Writable<MountFacts> = {};
    if (writableMounts) facts.writableMounts = writableMounts;
    if (isFixed) facts.hasFixedDirectories = true;
    return facts;
  };
}

/**
 * Returns the IDs of a container's read-only mounts whose files the container can still write. That is possible if the
 * same files are also under a writable mount, or in the writable layer of the container's root.
 *
 * Returns undefined if no volume may be trusted as read-only. That happens in these cases:
 * - The container's root is not an overlay, or `mounts` is empty because the mounts could not be read.
 * - The process has changed its root directory, which hides mounts from the agent.
 * - The BPF map cannot store the IDs, because there are too many or because one is 0.
 * @param locate resolves a path on the host
 */
export function findWritableMounts(
  mounts: readonly Mount[],
  locate: (path: string) => FileLocation | undefined,
): readonly number[] | undefined {
  const top = mounts.find(
    ({ mountPoint, root, type }) => mountPoint === '/' && root === '/' && type === 'overlay',
  );
  if (top === undefined) return undefined;
  const volumes = mounts.filter(isReadOnlyVolume);
  if (volumes.length === 0) return [];
  const writable = mounts.filter(({ options }) => !options.includes('ro'));
  const upper = writable.some(({ device }) => device === top.device)
    ? readOption(top, 'upperdir')
    : undefined;
  const layer = upper === undefined ? undefined : locate(upper);
  const places = writable.map(toPlace);
  if (layer !== undefined) places.push(layer);
  const isWritable = (mount: Mount): boolean => {
    const place = toPlace(mount);
    if (places.some((other) => isOverlapping(place, other))) return true;
    return upper !== undefined && layer === undefined && mayShow(mount, upper);
  };
  const ids = volumes.filter(isWritable).map(({ id }) => id);
  return ids.length > WRITABLE_MOUNTS_MAX || ids.includes(0) ? undefined : ids;
}

/** Returns the mount points of the read-only volumes that the container can move by renaming a parent directory. */
export function findMovableVolumes(mounts: readonly Mount[]): readonly string[] {
  const byMountPoint = new Map(mounts.map((mount) => [mount.mountPoint, mount]));
  const isMovable = ({ mountPoint }: Mount): boolean => {
    // A mount point cannot be renamed, but the container can move it by renaming a parent directory. So walk up the
    // path, and look for an ordinary directory that lies on a writable mount.
    let hasDirectory = false;
    for (let path = mountPoint; path.length > 1;) {
      path = posix.dirname(path);
      const above = byMountPoint.get(path);
      if (hasDirectory && above?.options.includes('rw') === true) return true;
      hasDirectory = above === undefined;
    }
    return false;
  };
  return mounts
    .filter((mount) => isReadOnlyVolume(mount) && isMovable(mount))
    .map(({ mountPoint }) => Buffer.from(mountPoint, 'latin1').toString());
}

/**
 * Resolves an absolute path through the host's symbolic links and mounts. Returns undefined if the path does not exist,
 * is too deep, or crosses a remote file system.
 * @param readLink returns a link's target, returns undefined for any other file, and throws for a missing file
 */
export function findOnHost(
  path: string,
  mounts: readonly Mount[],
  readLink: (path: string) => string | undefined,
): FileLocation | undefined {
  // A file belongs to the deepest mount point above it. If several mounts have that mount point, the last one wins.
  const sorted = mounts.toSorted((one, other) => one.mountPoint.length - other.mountPoint.length);
  const mountOf = (file: string): Mount | undefined =>
    sorted.findLast(({ mountPoint }) => isWithin(file, mountPoint));
  const pending = path.split('/');
  let resolved = '/';
  try {
    for (let step = 0; pending.length > 0; step++) {
      const next = posix.join(resolved, pending.shift() ?? '');
      if (step >= STEPS_MAX || REMOTE_TYPES.test(mountOf(next)?.type ?? '')) return undefined;
      const target = next === '/' ? undefined : readLink(next);
      if (target === undefined) resolved = next;
      else if (target.startsWith('/')) resolved = '/';
      pending.unshift(...(target?.split('/') ?? []));
    }
  } catch {
    return undefined;
  }
  const mount = path.startsWith('/') ? mountOf(resolved) : undefined;
  return (
    mount && {
      systems: [mount.device],
      path: posix.join(mount.root, resolved.slice(mount.mountPoint.length)),
    }
  );
}

function readHostLink(path: string): string | undefined {
  try {
    return readlinkSync(Buffer.from(`/proc/${HOST_PID}/root${path}`, 'latin1'), 'latin1');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EINVAL') return undefined;
    throw error;
  }
}

/**
 * Returns which directory of which file system a mount shows. For NFS, both are taken from the mount's source, such as
 * `server:/export/data`. The other fields do not help there: the root is always `/`, and the same server gets another
 * device number for other mount options.
 */
function toPlace(mount: Mount): FileLocation {
  const [, server, path] = (mount.type.startsWith('nfs') ? /^(.+?):(\/.*)$/s.exec(mount.source) : null) ?? [];
  if (server === undefined || path === undefined) return { systems: [mount.device], path: mount.root };
  return {
    systems: [mount.device, server, readOption(mount, 'addr') ?? server],
    path: posix.normalize(path),
  };
}

function isOverlapping(one: FileLocation, other: FileLocation): boolean {
  if (!one.systems.some((system) => other.systems.includes(system))) return false;
  return isWithin(one.path, other.path) || isWithin(other.path, one.path);
}

function isWithin(path: string, directory: string): boolean {
  return `${path}/`.startsWith(directory.endsWith('/') ? directory : `${directory}/`);
}

/**
 * Guesses from the path names whether a mount exposes the files of `upper`, the writable layer of the container's root.
 * This is a fallback for when `upper` cannot be found on the host. That happens, for example, if the runtime has its
 * own mount namespace, or uses relative paths.
 */
function mayShow({ root }: Mount, upper: string): boolean {
  const layer = `/${upper.split('/').slice(-2).join('/')}/`;
  return root !== '/' && (`/${upper}/`.includes(`${root}/`) || `${root}/`.includes(layer));
}

/**
 * Returns whether a mount is read-only and allows its files to be executed. The mounts with which the container runtime
 * hides or protects parts of /proc and /sys do not count.
 */
function isReadOnlyVolume({ options, type, root, mountPoint }: Mount): boolean {
  const isMask = type === 'proc' || (root === '/null' && /^\/(proc|sys)\//.test(mountPoint));
  return options.includes('ro') && !options.includes('noexec') && !isMask;
}

/**
 * Returns whether an option of an overlay mount, such as `metacopy`, is off. The kernel lists the option for a mount
 * only if it differs from the system's default. If it is not listed, the default is read from /sys/module/overlay.
 */
function isOff(overlay: Mount, name: string): boolean {
  try {
    const value = readOption(overlay, name) ?? readFileSync(`/sys/module/overlay/parameters/${name}`, 'utf8');
    return !['on', 'Y'].includes(value.trim());
  } catch {
    return false;
  }
}
