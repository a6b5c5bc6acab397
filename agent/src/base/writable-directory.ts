import { access, constants, mkdir, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { CommandError } from './command-error.ts';
import { problemOf } from './bounded-file.ts';

/**
 * Creates a directory if necessary, and checks that it is writable. Rejects with a {@link CommandError} that names
 * `option`, the flag from which the path came.
 */
export async function ensureDirectory(directory: string, option: string, mode: number): Promise<void> {
  try {
    await makeDirectory(directory, mode);
    await access(directory, constants.W_OK | constants.X_OK);
  } catch (cause) {
    throw new CommandError(`cannot use the directory ${directory} of ${option}: ${problemOf(cause)}`, {
      cause,
    });
  }
}

/**
 * Creates a directory and its missing parents. Node's recursive `mkdir` is avoided because it loops forever below
 * /proc, where `mkdir` fails with ENOENT although the parent exists.
 */
async function makeDirectory(directory: string, mode: number): Promise<void> {
  try {
    await mkdir(directory, { mode });
  } catch (error) {
    const code = (error as NodeJS.ErrnoException).code;
    if (code === 'EEXIST') {
      if (!(await stat(directory)).isDirectory()) throw new Error('it is not a directory', { cause: error });
      return;
    }
    const parent = dirname(directory);
    if (code !== 'ENOENT' || parent === directory) throw error;
    await makeDirectory(parent, mode);
    await mkdir(directory, { mode });
  }
}
