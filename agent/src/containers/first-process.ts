import { quote } from '@runtime-enforcer/api/schema/field-error';
import { readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs';
import { uptime } from 'node:os';
import { readMounts } from '../kernel/mount-info.ts';
import type { Slot } from './slot-entry.ts';
import { isProcessPresent } from './sandboxed-runtime.ts';
import { isGone, PF_FORKNOEXEC, processesBelow } from './running-programs.ts';

/** Search limit for the first process. crun with the systemd driver creates one child cgroup. */
const STARTING_CGROUPS_MAX = 16;
/** The unit of times in /proc, and the longest step of the clock by which the kernel dates files. */
const TICK_MS = 10;
/** The index of `starttime` among the fields of /proc/PID/stat that follow the task's name. */
const START_TIME_FIELD = 19;

/** Likewise, the index of `flags`. */
const FLAGS_FIELD = 6;

/** The first process of a container, in the host's pid namespace. */
export interface ContainerProcess {
  /** 0: not known. */
  readonly pid: number;
  /** Inode number of its mount namespace; 0: not known. */
  readonly mountNamespace: number;
  /** Whether this agent runs in the container. */
  readonly isAgent: boolean;
}

/**
 * Finds the first process of a starting container in its cgroup or below, or throws. Reads cgroup.procs, because
 * /proc/PID/cgroup depends on the reader's namespace. Synchronous: the runtime is waiting, and the thread pool
 * takes ten times as long for these in-memory files.
 * @param pid 0 if the runtime does not report it
 */
export function findStartingProcess(directory: string, pid: number): ContainerProcess {
  const pids = startingProcesses(directory, pid);
  const first = pid === 0 && pids.length === 1 ? (pids[0] ?? 0) : pid;
  if (first === 0) {
    throw new Error(
      `the runtime does not report the container's first process, and its cgroup ${quote(directory)} holds ` +
        `${pids.length} processes, expected one`,
    );
  }
  if (!pids.includes(first)) {
    throw new Error(
      `the container's first process (pid ${first}) is neither in its cgroup ${quote(directory)} nor below it`,
    );
  }
  return { pid: first, mountNamespace: statSync(`/proc/${first}/ns/mnt`).ino, isAgent: false };
}

/** Finds the first process of a running container; pid 0 if it has ended. Rejects if the cgroup is unreadable. */
export async function findRunningProcess(directory: string, pid: number): Promise<ContainerProcess> {
  const { pids } = await processesBelow(directory);
  const mountNamespace = pids.has(pid) ? findMountNamespace(pid) : 0;
  return { pid: mountNamespace === 0 ? 0 : pid, mountNamespace, isAgent: pids.has(process.pid) };
}

/** Returns 0 if the process has ended. Synchronous, because /proc is in memory. */
function findMountNamespace(pid: number): number {
  try {
    return statSync(`/proc/${pid}/ns/mnt`).ino;
  } catch {
    return 0;
  }
}

/** Whether the reported process does not exist and the cgroup is empty or missing. */
export function hasNoStartingProcess(directory: string, pid: number): boolean {
  if (isProcessPresent(pid)) return false;
  try {
    return startingProcesses(directory, pid).length === 0;
  } catch (error) {
    return isGone(error);
  }
}

/** Whether the process still runs in that mount namespace. Synchronous, because /proc is in memory. */
export function isFirstProcessOf({
  initPid,
  mountNamespace,
}: Pick<Slot, 'initPid' | 'mountNamespace'>): boolean {
  if (initPid === 0 || mountNamespace === 0) return false;
  try {
    return readlinkSync(`/proc/${initPid}/ns/mnt`) === `mnt:[${mountNamespace}]`;
  } catch {
    return false;
  }
}

/**
 * A time before the date of every file that a container has written, in milliseconds since 1970: when the runtime created
 * its first process. Without that process, it is a moment ago, which holds for a container that has not started yet.
 */
export function readStartTime(pid: number): number {
  const latestMs = Date.now() - 2 * TICK_MS;
  return Math.min(readProcessStart(pid)?.startedMs ?? latestMs, latestMs);
}

export interface ProcessStart {
  /** Milliseconds since 1970, up to two ticks too early. */
  readonly startedMs: number;
  /** False while a container's first process is still the runtime's, which waits to execute the entrypoint. */
  readonly hasExecuted: boolean;
}

/** Undefined if the process has ended. Synchronous, because /proc is in memory. */
export function readProcessStart(pid: number): ProcessStart | undefined {
  const nowMs = Date.now();
  try {
    const text = readFileSync(`/proc/${pid}/stat`, 'latin1');
    const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
    const startedMs =
      Math.floor(nowMs - uptime() * 1_000 + Number(fields[START_TIME_FIELD]) * TICK_MS) - TICK_MS;
    const hasExecuted = (Number(fields[FLAGS_FIELD]) & PF_FORKNOEXEC) === 0;
    return startedMs > 0 ? { startedMs, hasExecuted } : undefined;
  } catch {
    return undefined;
  }
}

/**
 * As {@link readStartTime}, for a container that already runs. If the clock has been set back since then, that time is
 * too early by as much. The container's root directory keeps the date of its creation, by the clock that dated the files.
 */
export function readPastStartTime(pid: number): number {
  const startedMs = readStartTime(pid);
  // After a chroot, the directory can be one that the container has made.
  const root = readMounts(pid)?.find(({ mountPoint }) => mountPoint === '/');
  if (root?.type !== 'overlay' || root.root !== '/') return startedMs;
  try {
    const createdMs = Math.floor(statSync(`/proc/${pid}/root/`).birthtimeMs);
    // The container's next files must be later than the result.
    return createdMs < Date.now() - 2 * TICK_MS ? Math.max(startedMs, createdMs) : startedMs;
  } catch {
    return startedMs;
  }
}

/** The processes of a cgroup and of those below it, until `wanted` is among them. */
function startingProcesses(root: string, wanted: number): readonly number[] {
  const pids: number[] = [];
  const directories = [root];
  for (const directory of directories) {
    try {
      const lines = readFileSync(`${directory}/cgroup.procs`, 'utf8').split('\n');
      for (const line of lines) if (line !== '') pids.push(Number(line));
      if (pids.includes(wanted)) break;
      for (const entry of readdirSync(directory, { withFileTypes: true }))
        if (entry.isDirectory() && directories.length < STARTING_CGROUPS_MAX)
          directories.push(`${directory}/${entry.name}`);
    } catch (error) {
      if (directory === root || !isGone(error)) throw error;
    }
  }
  return pids;
}
