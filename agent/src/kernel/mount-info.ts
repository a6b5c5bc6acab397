import { closeSync, openSync, readSync } from 'node:fs';

/** The agent runs in the host PID namespace, so this process has the host mount namespace. */
export const HOST_PID = 1;

/** About 1,000 mounts. A tenant can create any number. */
const BYTES_MAX = 262_144;
const FIXED_FIELDS = 6;
/** A new buffer for each container of a node would cause full garbage collections while the runtime waits. */
let sharedBuffer: Buffer | undefined;

/** A line of /proc/PID/mountinfo. Paths have one character for each byte. */
export interface Mount {
  readonly id: number;
  /** `MAJOR:MINOR` */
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

/** Undefined if the process has ended or has more mounts than fit. Synchronous: the runtime waits, and /proc is in memory. */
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
  // A dash ends the optional fields.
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

/** The value of an option of the file system. */
export function readOption({ superOptions }: Mount, name: string): string | undefined {
  const option = superOptions.split(',').find((each) => each.startsWith(`${name}=`));
  return option && unescape(option.slice(name.length + 1));
}

/** The kernel writes the separators within a field as octal numbers. */
function unescape(text: string): string {
  if (!text.includes('\\')) return text;
  return text.replace(/\\([0-7]{3})/g, (_, digits: string) =>
    String.fromCharCode(Number.parseInt(digits, 8)),
  );
}
