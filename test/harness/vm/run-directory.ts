import { lstat, mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const PREFIX = 'runtime-enforcer-guest-';

/** Creates a temporary directory for one run, and removes those that killed processes of this user left behind. */
export async function createRunDirectory(): Promise<string> {
  for (const name of await readdir(tmpdir())) {
    const owner = runDirectoryOwner(name);
    if (owner === undefined || isAlive(owner)) continue;
    const path = join(tmpdir(), name);
    // A concurrent run may have removed it.
    const found = await lstat(path).catch(() => undefined);
    if (found?.uid === process.getuid?.()) await rm(path, { recursive: true, force: true });
  }
  return await mkdtemp(join(tmpdir(), `${PREFIX}${process.pid}-`));
}

/** The process id in the name of a run's directory; undefined for any other name. */
export function runDirectoryOwner(name: string): number | undefined {
  if (!name.startsWith(PREFIX)) return undefined;
  const match = /^([1-9][0-9]{0,9})-[A-Za-z0-9]+$/.exec(name.slice(PREFIX.length));
  return match?.[1] === undefined ? undefined : Number(match[1]);
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return error instanceof Error && 'code' in error && error.code === 'EPERM';
  }
}
