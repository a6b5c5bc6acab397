import { spawn } from 'node:child_process';
import { mkdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import { once } from 'node:events';

const QUIET_WAIT_MS = 1_000;

/**
 * Runs `work` while holding an exclusive lock on the file `path`. A child process holds the lock until its standard
 * input closes, so the lock is released even if this process is killed.
 *
 * @param path the lock file. It is created with its directory if it is missing, and is never removed.
 * @param onWait called once if the lock is still not free after one second
 * @throws the error of `work`, or an Error if `flock` cannot run
 */
export async function withFileLock<Result>(
  path: string,
  work: () => Promise<Result>,
  onWait: () => void,
): Promise<Result> {
  await mkdir(dirname(path), { recursive: true });
  const holder = spawn('flock', ['--exclusive', path, 'sh', '-c', 'echo held; exec cat'], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const ended = once(holder, 'close');
  ended.catch(() => undefined);
  const waitNotice = setTimeout(onWait, QUIET_WAIT_MS);
  try {
    await Promise.race([
      once(holder.stdout, 'data'),
      ended.then(() => {
        throw new Error(`cannot lock ${path}: flock ended; install the Debian package util-linux`);
      }),
    ]);
    clearTimeout(waitNotice);
    return await work();
  } finally {
    clearTimeout(waitNotice);
    holder.stdin.end();
    await ended.catch(() => undefined);
  }
}
