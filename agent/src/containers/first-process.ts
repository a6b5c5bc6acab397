// Finds the first process of a container through its cgroup and /proc, and reads when that process started.

import { quote } from '@runtime-enforcer/api/schema/field-error';
import { readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs';
import { uptime } from 'node:os';
import { readMounts } from '../kernel/mount-info.ts';
import type { Slot } from './slot-entry.ts';
import { isProcessPresent } from './sandboxed-runtime.ts';
import { isGone, processesBelow } from './running-programs.ts';
import { parseProcessStat } from './process-stat.ts';

/**
 * The largest number of cgroups that are searched for the first process of a starting container. Child cgroups must be
 * searched too, because crun creates one with the systemd driver.
 */
const STARTING_CGROUPS_MAX = 16;
/**
 * The length of a clock tick. Times in /proc are counted in ticks, and the timestamps of files can lag by up to one
 * tick.
 */
const TICK_MS = 10;

/** The first process of a container, in the host's pid namespace. */
export interface ContainerProcess {
  /** The process ID, or 0 if it is not known. */
  readonly pid: number;
  /** The inode number of the process's mount namespace, or 0 if it is not known. */
  readonly mountNamespace: number;
  /** Whether this agent runs in the container. */
  readonly isAgent: boolean;
}

/**
 * Finds the first process of a starting container in its cgroup or a child cgroup, and throws if it is not there. It
 * reads `cgroup.procs`, because /proc/PID/cgroup depends on the reader's cgroup namespace. It is synchronous because
 * the runtime is waiting, and asynchronous reads of these in-memory files are slower.
 * @param pid the process that the runtime reports, or 0 if it reports none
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

/**
 * Finds the first process of a running container. The result has the `pid` 0 if that process has ended, or is no longer
 * in the container's cgroup or below it. Rejects if the cgroup exists but cannot be read.
 */
export async function findRunningProcess(directory: string, pid: number): Promise<ContainerProcess> {
  const { pids } = await processesBelow(directory);
  const mountNamespace = pids.has(pid) ? findMountNamespace(pid) : 0;
  return { pid: mountNamespace === 0 ? 0 : pid, mountNamespace, isAgent: pids.has(process.pid) };
}

/** Returns the inode number of a process's mount namespace, or 0 if the process has ended. */
function findMountNamespace(pid: number): number {
  try {
    return statSync(`/proc/${pid}/ns/mnt`).ino;
  } catch {
    return 0;
  }
}

/**
 * Whether a starting container has no process at all: the process `pid` does not exist, and the cgroup in `directory`
 * is empty or missing.
 */
export function hasNoStartingProcess(directory: string, pid: number): boolean {
  if (isProcessPresent(pid)) return false;
  try {
    return startingProcesses(directory, pid).length === 0;
  } catch (error) {
    return isGone(error);
  }
}

/**
 * Whether the process `initPid` still exists and is in this mount namespace. The namespace shows that the process ID
 * has not been given to a process outside the container.
 */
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
 * Returns when a container's first process `pid` started, in milliseconds since 1970. The result errs on the early
 * side, so that files which the container writes do not look older than the container. If the process is not found, the
 * container is assumed not to have started yet, and the result is 20 ms ago.
 */
export function readStartTime(pid: number): number {
  const latestMs = Date.now() - 2 * TICK_MS;
  return Math.min(readProcessStart(pid)?.startedMs ?? latestMs, latestMs);
}

export interface ProcessStart {
  /** When the process started, in milliseconds since 1970. The value can be up to two clock ticks (20 ms) too early. */
  readonly startedMs: number;
  /**
   * Whether the process has made an exec. It is false for a container's first process that still waits to run the
   * entrypoint.
   */
  readonly hasExecuted: boolean;
}

/**
 * Reads from /proc when a process started, and whether it has made an exec. Returns undefined if that cannot be read,
 * for example because the process is gone.
 */
export function readProcessStart(pid: number): ProcessStart | undefined {
  const nowMs = Date.now();
  try {
    const { startedAt, hasExecuted } = parseProcessStat(pid, readFileSync(`/proc/${pid}/stat`, 'latin1'));
    const startedMs = Math.floor(nowMs - uptime() * 1_000 + startedAt * TICK_MS) - TICK_MS;
    return startedMs > 0 ? { startedMs, hasExecuted } : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns when a container started that has already been running for some time. {@link readStartTime} counts back from
 * the present time, so its result is too early if the clock has been set back since. This function therefore uses the
 * creation time of the container's root directory if that is later.
 */
export function readPastStartTime(pid: number): number {
  const startedMs = readStartTime(pid);
  // Use the creation time of the process's root directory only if that directory is the root of an overlay mount. After
  // a chroot, it can be a directory that the container created later, so its time would be too late.
  const root = readMounts(pid)?.find(({ mountPoint }) => mountPoint === '/');
  if (root?.type !== 'overlay' || root.root !== '/') return startedMs;
  try {
    const createdMs = Math.floor(statSync(`/proc/${pid}/root/`).birthtimeMs);
    // Use `createdMs` only if it is safely in the past. A later start time would make files that the container writes
    // from now on look older than the container.
    return createdMs < Date.now() - 2 * TICK_MS ? Math.max(startedMs, createdMs) : startedMs;
  } catch {
    return startedMs;
  }
}

/**
 * Lists the processes of a cgroup and of its descendants. The search ends early once it has found the process `wanted`.
 */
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
