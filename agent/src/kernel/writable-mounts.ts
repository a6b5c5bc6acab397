import { closeSync, openSync, readSync } from 'node:fs';
import { WRITABLE_MOUNTS_MAX } from './gen/abi.ts';

/** About 1,000 mounts. The runtime waits while they are read. */
const MOUNT_INFO_BYTES_MAX = 262_144;

interface Mount {
  readonly id: number;
  readonly device: string;
  /** The mounted directory or file within its file system, with a final slash. */
  readonly root: string;
  readonly mountPoint: string;
  readonly options: readonly string[];
  readonly type: string | undefined;
}

/** {@link findWritableMounts} for the first process of a container. Undefined too if its mounts cannot be read. */
export function readWritableMounts(pid: number): readonly number[] | undefined {
  const buffer = Buffer.allocUnsafe(MOUNT_INFO_BYTES_MAX);
  let length = 0;
  try {
    const file = openSync(`/proc/${pid}/mountinfo`, 'r');
    try {
      for (let read = -1; read !== 0 && length < buffer.length; length += read)
        read = readSync(file, buffer, length, buffer.length - length, null);
    } finally {
      closeSync(file);
    }
  } catch {
    return undefined;
  }
  return length < buffer.length ? findWritableMounts(buffer.toString('latin1', 0, length)) : undefined;
}

/**
 * The ids of a container's read-only mounts that share files with one of its writable mounts.
 *
 * @param mountInfo the text of /proc/PID/mountinfo
 * @returns undefined if no volume may count as read-only: there are more such mounts than the kernel holds, or the
 * process has changed its root, which hides mounts
 */
export function findWritableMounts(mountInfo: string): readonly number[] | undefined {
  const mounts = mountInfo.trimEnd().split('\n').map(parseMount);
  if (!mounts.some(({ mountPoint, root, type }) => mountPoint === '/' && root === '/' && type === 'overlay'))
    return undefined;
  const writable = Map.groupBy(
    mounts.filter(({ options }) => !options.includes('ro')),
    ({ device }) => device,
  );
  const ids = mounts
    .filter(isReadOnlyVolume)
    .filter(({ device, root }) =>
      writable.get(device)?.some((other) => root.startsWith(other.root) || other.root.startsWith(root)),
    )
    .map(({ id }) => id);
  return ids.length > WRITABLE_MOUNTS_MAX || ids.includes(0) ? undefined : ids;
}

/** Leaves out what holds no programs, such as the parts of /proc that the runtime masks. */
function isReadOnlyVolume({ options, type, root, mountPoint }: Mount): boolean {
  const isMask = type === 'proc' || (root === '/null/' && /^\/(proc|sys)\//.test(mountPoint));
  return options.includes('ro') && !options.includes('noexec') && !isMask;
}

/** The kernel escapes spaces and line breaks in every field. */
function parseMount(line: string): Mount {
  const [id, , device = '', root = '', mountPoint = '', options = '', ...rest] = line.split(' ');
  return {
    id: Number(id),
    device,
    root: root.replace(/\/?$/, '/'),
    mountPoint,
    options: options.split(','),
    type: rest[rest.indexOf('-') + 1],
  };
}
