// Finds a container's mounts of the volumes that init containers fill, and encodes them for the `init_volumes` map.

import type { InitTimes, Span } from '@runtime-enforcer/api/policy/init-runs';
import { INIT_MOUNTS_MAX, INIT_VOLUMES_LAYOUT } from './gen/abi.ts';
import type { Mount } from './mount-info.ts';

/**
 * The file systems on which writing to a file updates its change time, even through a new shared mapping. tmpfs does
 * not do that, and other file systems have not been tested.
 */
const DATING_TYPES: ReadonlySet<string> = new Set(['ext4', 'xfs']);
/**
 * Extracts the pod UID and the volume name from the root of an `emptyDir` mount, also with `subPath`. The pattern does
 * not require `pods/`, which is missing if kubelet's pod directory is a separate disk.
 */
const EMPTY_DIR = /\/([^/]+)\/volumes\/kubernetes\.io~empty-dir\/([^/]+)/;
const NS_PER_MS = 1_000_000n;

const { offsets: OFFSETS, size: SIZE } = INIT_VOLUMES_LAYOUT;

/**
 * Maps the mount ID of a volume to the periods in which init containers wrote to it. The kernel compares a file's ctime
 * with those periods. A volume has no periods if its file system does not update the ctime reliably.
 */
export type InitMounts = ReadonlyMap<number, readonly Span[]>;

/**
 * Finds a container's mounts of the `emptyDir` volumes that init containers wrote to. Returns at most `INIT_MOUNTS_MAX`
 * mounts, because the kernel stores no more.
 */
export function findInitMounts(mounts: readonly Mount[], podUid: string, { spans }: InitTimes): InitMounts {
  const found = new Map<number, readonly Span[]>();
  for (const { id, root, type } of mounts) {
    const [, uid, volume = ''] = EMPTY_DIR.exec(root) ?? [];
    const ofVolume = uid === podUid && id !== 0 ? spans.get(volume) : undefined;
    if (ofVolume !== undefined && found.size < INIT_MOUNTS_MAX)
      found.set(id, DATING_TYPES.has(type) ? ofVolume : []);
  }
  return found;
}

/** Encodes a container's mounts as a `struct init_volumes`, the value of the `init_volumes` map. */
export function encodeInitVolumes(
  namespaceSerial: number,
  mounts: InitMounts,
  { isCurrent }: InitTimes,
): Uint8Array {
  const bytes = Buffer.alloc(SIZE);
  bytes.writeUInt32LE(namespaceSerial, OFFSETS.namespace_serial);
  bytes.writeUInt32LE(Number(isCurrent), OFFSETS.is_current);
  for (const [index, [id, spans]] of [...mounts].entries()) {
    const writeTime = (offset: number, ms = 0): void => {
      bytes.writeBigUInt64LE(BigInt(Math.max(0, Math.floor(ms))) * NS_PER_MS, offset + index * 8);
    };
    bytes.writeUInt32LE(id, OFFSETS.mounts + index * 4);
    writeTime(OFFSETS.first_from_ns, spans.at(0)?.fromMs);
    writeTime(OFFSETS.first_until_ns, spans.at(0)?.untilMs);
    writeTime(OFFSETS.latest_from_ns, spans.at(-1)?.fromMs);
    writeTime(OFFSETS.latest_until_ns, spans.at(-1)?.untilMs);
  }
  return bytes;
}
