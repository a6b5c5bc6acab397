// Resolves paths inside a running container, through /proc/PID/root, to the paths that the kernel sees at an exec.

import { constants } from 'node:fs';
import { lstat, open, readlink } from 'node:fs/promises';
import { basename } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { lookedUpInVolume } from '@runtime-enforcer/api/paths/dated-directory';
import { executablePathFromBytes, type ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { MAX_HOOK_COMMAND_CHARACTERS } from '@runtime-enforcer/api/resources/limits';
import type { HookCommand } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { COMMAND_BYTES } from '../kernel/gen/abi.ts';
import { O_PATH } from '../kernel/load/process-probe.ts';
import type { BoundContainer } from '../base/bound-container.ts';

/** The largest number of path components that are followed for one path, including those of its symbolic links. */
const STEPS_MAX = 128;
const SEARCH_DIRECTORIES_MAX = 64;
const TIMEOUT_MS = 10_000;
const HEAD_BYTES = 4_096;

let lastRead: Promise<unknown> = Promise.resolve();
let isBlocked = false;

/**
 * Runs a read of a container's files, and resolves with undefined if it fails or times out. A tenant's file system can
 * block one of Node's worker threads forever, so only one read runs at a time. After a read has timed out, later reads
 * fail at once until that read has ended.
 */
function readGuarded<T>(read: () => Promise<T>): Promise<T | undefined> {
  const result = lastRead.then(async () => {
    if (isBlocked) return undefined;
    isBlocked = true;
    const finished = new AbortController();
    const reading = read()
      .catch(() => undefined)
      .finally(() => (isBlocked = false));
    const overdue = delay(TIMEOUT_MS, undefined, { ref: false, signal: finished.signal });
    return await Promise.race([reading, overdue]).finally(() => finished.abort());
  });
  lastRead = result;
  return result;
}

/**
 * Finds the file that each command would start in a running container, by following the container's `PATH` and symbolic
 * links. For example, `sh` may resolve to `/usr/bin/dash`, which is the path that a policy must allow. Returns
 * undefined if the container has ended or the reading has timed out.
 */
export async function resolveCommands(
  { pid, mountNamespace, searchPath }: Pick<BoundContainer, 'pid' | 'mountNamespace' | 'searchPath'>,
  commands: readonly string[],
): Promise<readonly HookCommand[] | undefined> {
  const directories = searchPath?.split(':', SEARCH_DIRECTORIES_MAX) ?? [];
  const resolve = async (command: string): Promise<HookCommand> => {
    for (const candidate of command.includes('/')
      ? [command]
      : directories.map((each) => `${each || '.'}/${command}`)) {
      const file = await findExecutable(pid, candidate);
      if (file === undefined) continue;
      const executablePath = toPolicyPath(file);
      const isValid = executablePath !== undefined && executablePath.length <= MAX_HOOK_COMMAND_CHARACTERS;
      return isValid ? { command, executablePath } : { command };
    }
    return { command };
  };
  return await readGuarded(async () => {
    const resolved: HookCommand[] = [];
    // If a directory of `PATH` cannot be read, leave the command unresolved. That directory may hold the command, so a
    // match in a later directory may not be the file that would run.
    for (const command of commands) resolved.push(await resolve(command).catch(() => ({ command })));
    // Discard the result if the container has ended meanwhile, because its process ID may now belong to another
    // process.
    return (await readlink(`/proc/${pid}/ns/mnt`)) === `mnt:[${mountNamespace}]` ? resolved : undefined;
  });
}

/**
 * Returns the script that a process is running, if the script's `#!` line names the process's `interpreter` directly. A
 * policy is checked against the script's path, but /proc/PID/exe shows only the interpreter. For example, `/app/run.sh`
 * appears as `/bin/sh /app/run.sh` with the process name `run.sh`. So this looks for an argument that matches the
 * process name.
 * @param readFacts describes the script's file. It gets a link in /proc that leads straight to that file.
 */
export async function findScript<Facts>(
  pid: number,
  interpreter: string,
  readFacts: (link: string) => Promise<Facts>,
): Promise<{ readonly path: ExecutablePath; readonly facts: Facts } | undefined> {
  const task = (await readHead(`/proc/${pid}/comm`)).slice(0, -1);
  const isNamesake = (path: string): boolean => basename(path).slice(0, COMMAND_BYTES - 1) === task;
  if (isNamesake(interpreter)) return undefined;
  return await readGuarded(async () => {
    const argument = (await readHead(`/proc/${pid}/cmdline`)).split('\0', 3).slice(1).find(isNamesake);
    const script = argument === undefined ? undefined : await findExecutable(pid, argument);
    if (script === undefined) return undefined;
    const declared = /^#![ \t]*(\S+)/.exec(await readHead(`/proc/${pid}/root${script}`))?.[1];
    const isScript = declared !== undefined && (await findExecutable(pid, declared)) === interpreter;
    const path = isScript ? toPolicyPath(script) : undefined;
    if (path === undefined) return undefined;
    await using file = await open(`/proc/${pid}/root${script}`, O_PATH | constants.O_NOFOLLOW);
    return { path, facts: await readFacts(`/proc/self/fd/${file.fd}`) };
  });
}

/**
 * Resolves a path and its symbolic links within a process's root. Returns undefined unless it leads to an executable
 * file.
 */
async function findExecutable(pid: number, path: string): Promise<string | undefined> {
  const pending = (path.startsWith('/') ? path : `${await readlink(`/proc/${pid}/cwd`)}/${path}`).split('/');
  let resolved = '';
  for (let step = 0; step < STEPS_MAX && pending.length > 0; step++) {
    const name = pending.shift() ?? '';
    if (name === '..') resolved = resolved.slice(0, resolved.lastIndexOf('/'));
    if (name === '' || name === '.' || name === '..') continue;
    const file = `/proc/${pid}/root${resolved}/${name}`;
    const stats = await lstat(file).catch(ignoreMissing);
    if (stats === undefined) return undefined;
    if (stats.isSymbolicLink()) {
      const target = await readlink(file);
      if (target.startsWith('/')) resolved = '';
      pending.unshift(...target.split('/'));
      continue;
    }
    resolved = `${resolved}/${name}`;
    if (pending.length === 0 && stats.isFile() && (stats.mode & 0o111) !== 0) return resolved;
  }
  return undefined;
}

function ignoreMissing(error: unknown): undefined {
  const { code } = error as NodeJS.ErrnoException;
  if (code !== 'ENOENT' && code !== 'ENOTDIR') throw error;
}

function toPolicyPath(file: string): ExecutablePath | undefined {
  const path = executablePathFromBytes(Buffer.from(file));
  return path.ok ? lookedUpInVolume(path.value).path : undefined;
}

async function readHead(path: string): Promise<string> {
  await using file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW);
  const { buffer, bytesRead } = await file.read(Buffer.alloc(HEAD_BYTES));
  return buffer.toString('utf8', 0, bytesRead);
}
