import { closeSync, openSync, readSync } from 'node:fs';

/** A process that is in the host's mount namespace. PID 1 is the host's init, because the agent runs with `hostPID`. */
export const HOST_PID = 1;

/** The most that is read of a mountinfo file, enough for about 1,000 mounts. A container could create any number. */
const BYTES_MAX = 262_144;
const FIXED_FIELDS = 6;
/**
 * The buffer that all reads with the default size limit share. A new buffer for each container would cause full garbage
 * collections while the container runtime waits for the agent.
 */
let sharedBuffer: Buffer | undefined;

/** One line of /proc/PID/mountinfo. The paths are decoded as Latin-1, so each character stands for one byte. */
export interface Mount {
  readonly id: number;
  /** The device number, as `MAJOR:MINOR`. */
  readonly device: string;
  /** The mounted directory or file within its file system. */
  readonly root: string;
  readonly mountPoint: string;
  readonly options: readonly string[];
  readonly type: string;
  readonly source: string;
  /** The options of the file system, separated by commas; see {@link readOption}. */
  readonly superOptions: string;
}

/**
 * Reads the mounts of a process. Returns undefined if the process has ended or its mountinfo exceeds `bytesMax`. The
 * read is synchronous, because the container runtime may be waiting and /proc is in memory.
 */
export function readMounts(pid: number, bytesMax = BYTES_MAX): readonly Mount[] | undefined {
  sharedBuffer ??= Buffer.allocUnsafe(BYTES_MAX);
  const buffer = bytesMax === BYTES_MAX ? sharedBuffer : Buffer.allocUnsafe(bytesMax);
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
  return length < buffer.length
    ? buffer.toString('latin1', 0, length).trimEnd().split('\n').map(parseMount)
    : undefined;
}

export function parseMount(line: string): Mount {
  const fields = line.split(' ');
  // A line has a variable number of optional fields, then a dash, and then the file system type.
  const typeAt = fields.indexOf('-', FIXED_FIELDS) + 1 || FIXED_FIELDS;
  return {
    id: Number(fields[0]),
    device: fields[2] ?? '',
    root: unescape(fields[3] ?? ''),
    mountPoint: unescape(fields[4] ?? ''),
    options: (fields[5] ?? '').split(','),
    type: fields[typeAt] ?? '',
    source: unescape(fields[typeAt + 1] ?? ''),
    superOptions: fields[typeAt + 2] ?? '',
  };
}

/** Returns the value of a file system option, such as `upperdir` of an overlay, or undefined if it is not set. */
export function readOption({ superOptions }: Mount, name: string): string | undefined {
  const option = superOptions.split(',').find((each) => each.startsWith(`${name}=`));
  return option && unescape(option.slice(name.length + 1));
}

/** Decodes the octal escapes in a field of mountinfo, such as `\040` for a space. */
function unescape(text: string): string {
  if (!text.includes('\\')) return text;
  return text.replace(/\\([0-7]{3})/g, (_, digits: string) =>
    String.fromCharCode(Number.parseInt(digits, 8)),
  );
}
