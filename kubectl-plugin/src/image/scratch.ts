// A temporary file for the texts and archives that are too large to keep in memory.
import { randomUUID } from 'node:crypto';
import { closeSync, openSync, readSync, unlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describeError } from '@runtime-enforcer/api/base/errors';
import { PluginError } from '../base/plugin-error.ts';

const MAX_GIB = 64;

/**
 * A temporary file that keeps data out of memory. It is unlinked at once, so nothing remains even if the process
 * crashes.
 */
export interface ScratchFile extends Disposable {
  /** Appends bytes and returns their offset. Throws a PluginError if the size limit is reached or the disk is full. */
  append(bytes: Buffer): number;
  read(offset: number, length: number): Buffer;
}

export function createScratchFile(maxGib = MAX_GIB): ScratchFile {
  const path = join(tmpdir(), `runtime-enforcer-${randomUUID()}`);
  const file = openSync(path, 'ax+', 0o600);
  unlinkSync(path);
  let size = 0;
  return {
    append(bytes) {
      if (size + bytes.length > maxGib * 2 ** 30)
        throw new PluginError(
          `the temporary file exceeds the limit of ${maxGib} GiB`,
          'pass an uncompressed archive as a file',
        );
      try {
        writeFileSync(file, bytes);
      } catch (cause) {
        const message = `the temporary file in ${tmpdir()} cannot be written: ${describeError(cause)}`;
        throw new PluginError(message, 'set TMPDIR to a directory with more space', { cause });
      }
      size += bytes.length;
      return size - bytes.length;
    },
    read(offset, length) {
      const bytes = Buffer.allocUnsafe(length);
      return bytes.subarray(0, readSync(file, bytes, 0, length, offset));
    },
    [Symbol.dispose]: () => closeSync(file),
  };
}
