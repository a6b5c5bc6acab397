import { tmpdir } from 'node:os';

/** The path of a Unix socket has at most 107 bytes. This leaves 75 of them for the names below the directory. */
const MAX_PARENT_BYTES = 32;

/** The temporary directory, or `/tmp` if `TMPDIR` is too long for the paths of sockets. */
export function shortTmpdir(): string {
  return Buffer.byteLength(tmpdir()) <= MAX_PARENT_BYTES ? tmpdir() : '/tmp';
}
