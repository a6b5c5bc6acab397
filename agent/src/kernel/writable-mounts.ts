// Finds the read-only volumes of a container that it can write all the same, through another mount of the same files.
// Such a volume must not count as read-only.

import { readFileSync, readlinkSync } from 'node:fs';
import { posix } from 'node:path';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import { setNewest } from '@runtime-enforcer/api/base/bounded-map';
import { WRITABLE_MOUNTS_MAX } from './gen/abi.ts';
import { HOST_PID, readMounts, readOption, type Mount } from './mount-info.ts';

/** About 30,000 mounts. */
const HOST_BYTES_MAX = 8 * 1024 * 1024;
/** Components of one path, including those of its links. */
const STEPS_MAX = 128;
const STORES_MAX = 16;
/** A lookup in one of these can block, and none can hold an upper layer. */
const REMOTE_TYPES = /^(?:nfs|fuse|cifs|smb|ceph|lustre|autofs)/;

/** What the mounts of a container show. */
export interface MountFacts {
  /** See {@link findWritableMounts}. Absent: no volume counts as read-only. */
  readonly writableMounts?: readonly number[];
  /** The overlay of its root refuses to rename a directory of the image. */
  readonly hasFixedDirectories?: true;
}

/** A file or directory, whichever mount shows it. */
export interface Place {
  /** The names of its file system: the device, and for NFS the server. */
  readonly systems: readonly string[];
  readonly path: string;
}

/** Creates a function that reads the facts for the first process of a container. It never throws. */
export function createMountReader(): (pid: number, rootDevice: number) => MountFacts {
  const stores = new Map<string, Place | undefined>();
  /** Runtimes keep upper layers at `STORE/ID/NAME`, so the mounts of the host are read once. */
  const locate = (upper: string): Place | undefined => {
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
 * The ids of a container's read-only mounts that share files with one of its writable mounts, or with its upper layer.
 *
 * @param locate finds a path of the host
 * @returns undefined if no volume may count as read-only: there are more such mounts than the kernel holds, or the
 * process has changed its root, which hides mounts
 */
export function findWritableMounts(
  mounts: readonly Mount[],
  locate: (path: string) => Place | undefined,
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

/** The mount points of the read-only volumes that move when the container renames a directory above them. */
export function findMovableVolumes(mounts: readonly Mount[]): readonly string[] {
  const byMountPoint = new Map(mounts.map((mount) => [mount.mountPoint, mount]));
  const isMovable = ({ mountPoint }: Mount): boolean => {
    // A mount point itself cannot be renamed. Another directory can, if the nearest mount above it is writable.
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
 * Follows an absolute path through the links and mounts of the host. Undefined if it leads nowhere.
 * @param readLink returns undefined for another kind of file, and throws for a missing one
 */
export function findOnHost(
  path: string,
  mounts: readonly Mount[],
  readLink: (path: string) => string | undefined,
): Place | undefined {
  // The deepest mount point, and of equal ones the last.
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

/** NFS shows every mount as its root, and makes another device for other options. Only the source names the directory. */
function toPlace(mount: Mount): Place {
  const [, server, path] = (mount.type.startsWith('nfs') ? /^(.+?):(\/.*)$/s.exec(mount.source) : null) ?? [];
  if (server === undefined || path === undefined) return { systems: [mount.device], path: mount.root };
  return {
    systems: [mount.device, server, readOption(mount, 'addr') ?? server],
    path: posix.normalize(path),
  };
}

function isOverlapping(one: Place, other: Place): boolean {
  if (!one.systems.some((system) => other.systems.includes(system))) return false;
  return isWithin(one.path, other.path) || isWithin(other.path, one.path);
}

function isWithin(path: string, directory: string): boolean {
  return `${path}/`.startsWith(directory.endsWith('/') ? directory : `${directory}/`);
}

/** Compares names only, for a runtime that has a mount namespace of its own or passes relative paths. */
function mayShow({ root }: Mount, upper: string): boolean {
  const layer = `/${upper.split('/').slice(-2).join('/')}/`;
  return root !== '/' && (`/${upper}/`.includes(`${root}/`) || `${root}/`.includes(layer));
}

/** Leaves out what holds no programs, such as the parts of /proc that the runtime masks. */
function isReadOnlyVolume({ options, type, root, mountPoint }: Mount): boolean {
  const isMask = type === 'proc' || (root === '/null' && /^\/(proc|sys)\//.test(mountPoint));
  return options.includes('ro') && !options.includes('noexec') && !isMask;
}

/** The kernel shows an option of an overlay only if it differs from the module's parameter. */
function isOff(overlay: Mount, name: string): boolean {
  try {
    const value = readOption(overlay, name) ?? readFileSync(`/sys/module/overlay/parameters/${name}`, 'utf8');
    return !['on', 'Y'].includes(value.trim());
  } catch {
    return false;
  }
}
