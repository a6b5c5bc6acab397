import { constants } from 'node:fs';
import { open, type FileHandle } from 'node:fs/promises';
import { parseWith, type Check } from '@runtime-enforcer/api/schema/validators';
import { MAX_YAML_BYTES } from '@runtime-enforcer/api/schema/yaml-document';

const MAX_STATE_BYTES = 16 * 1024 * 1024;

export type BoundedRead =
  | { readonly ok: true; readonly content: Uint8Array }
  | { readonly ok: false; readonly problem: string; readonly code?: string | undefined };

/**
 * Reads a regular file of at most `maxBytes` bytes, and does not hang if the path names a pipe or a device. A failure
 * is returned as `problem`, and is not thrown.
 */
export async function readBoundedFile(file: string, maxBytes = MAX_YAML_BYTES): Promise<BoundedRead> {
  try {
    await using handle = await open(file, constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
    const stats = await handle.stat();
    if (!stats.isFile()) return { ok: false, problem: 'it is not a regular file' };
    const content = await readUpTo(handle, stats.size, maxBytes);
    // Suggest splitting only for YAML files. A user cannot split a file in which the agent stores its state.
    const remedy = maxBytes === MAX_YAML_BYTES ? '; split it' : '';
    if (content === undefined) return { ok: false, problem: `it has more than ${maxBytes} bytes${remedy}` };
    return { ok: true, content };
  } catch (error) {
    return { ok: false, problem: problemOf(error), code: (error as NodeJS.ErrnoException).code };
  }
}

/**
 * Reads and validates a JSON file in which an agent has stored its state. Returns undefined if the file does not exist,
 * and rejects if it is unreadable or invalid.
 */
export async function readStateFile<T>(file: string, check: Check<T>): Promise<T | undefined> {
  const read = await readBoundedFile(file, MAX_STATE_BYTES);
  if (!read.ok) {
    if (read.code === 'ENOENT') return undefined;
    throw new Error(`${file}: ${read.problem}`);
  }
  const parsed = parseWith(check, JSON.parse(new TextDecoder().decode(read.content)));
  if (!parsed.ok) throw new Error(`${file}: ${JSON.stringify(parsed.errors[0])}`);
  return parsed.value;
}

async function readUpTo(handle: FileHandle, size: number, maxBytes: number): Promise<Uint8Array | undefined> {
  if (size > maxBytes) return undefined;
  let buffer = new Uint8Array(Math.min(size, maxBytes) + 1);
  let length = 0;
  for (;;) {
    const { bytesRead } = await handle.read(buffer, length, buffer.length - length, null);
    length += bytesRead;
    if (length > maxBytes) return undefined;
    if (bytesRead === 0) return buffer.subarray(0, length);
    if (length === buffer.length) {
      const larger = new Uint8Array(Math.min(2 * buffer.length, maxBytes) + 1);
      larger.set(buffer);
      buffer = larger;
    }
  }
}

const FILE_ERRORS: Readonly<Record<string, string>> = {
  ENOENT: 'it does not exist',
  EACCES: 'permission is denied',
  EPERM: 'permission is denied',
  ENOTDIR: 'a part of its path is not a directory',
  EISDIR: 'it is a directory',
  ELOOP: 'its symbolic links form a loop',
  ENOSPC: 'the disk is full',
  EROFS: 'the file system is read-only',
};

/** Describes a file system error, for a message that already names the file. */
export function problemOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return FILE_ERRORS[(error as NodeJS.ErrnoException).code ?? ''] ?? error.message;
}
