// Finds a container's mounts of the volumes that init containers fill, and encodes them for the `init_volumes` map.

import type { InitTimes, Span } from '@runtime-enforcer/api/policy/init-runs';
import { INIT_MOUNTS_MAX, INIT_VOLUMES_LAYOUT } from './gen/abi.ts';
import type { Mount } from './mount-info.ts';

/** These date a write through a shared mapping, which tmpfs does not. Others have not been tested. */
const DATING_TYPES: ReadonlySet<string> = new Set(['ext4', 'xfs']);
/** The root of a mount shows the pod's directory, also through `subPath`. It lacks `pods/` if that is a disk of its own. */
const EMPTY_DIR = /\/([^/]+)\/volumes\/kubernetes\.io~empty-dir\/([^/]+)/;
const NS_PER_MS = 1_000_000n;

const { offsets: OFFSETS, size: SIZE } = INIT_VOLUMES_LAYOUT;

/** By mount id, the spans of its volume. There are none if the change time proves nothing there. */
export type InitMounts = ReadonlyMap<number, readonly Span[]>;

/** The first mounts only, as many as the kernel holds. */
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

/** A `struct init_volumes`. */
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
