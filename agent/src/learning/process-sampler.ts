// Finds out which programs keep running in a container, as opposed to those that run only during its start. To do so,
// it lists the container's processes a few times after the container has started a new program.

import { readlink } from 'node:fs/promises';
import { isRestrictable, mayBeApplication } from '@runtime-enforcer/api/learning/callers';
import { lookedUpInVolume } from '@runtime-enforcer/api/paths/dated-directory';
import { executablePathFromBytes } from '@runtime-enforcer/api/paths/executable-path';
import { MAX_OBSERVED_PROCESSES } from '@runtime-enforcer/api/resources/limits';
import type { ObservedProcess } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { BoundContainer } from '../base/bound-container.ts';
import { isGone, type RunningProgram } from '../containers/running-programs.ts';
import { readProcessStat } from '../containers/process-stat.ts';

export interface SamplerTimings {
  /**
   * When the agent lists a container's processes. The first number is the delay after the container has started a new
   * program. Each further number is the delay after the previous listing.
   */
  readonly delaysMs: readonly number[];
  /**
   * How long a process must keep running the same file before the agent reports that file as a long-running program.
   */
  readonly confirmMs: number;
}

/**
 * The default delays after which the agent lists a container's processes. The delays start again when the kernel
 * reports a new exec, unless that exec comes from a probe, a hook or `kubectl exec`. They go up to ten minutes because
 * the kernel does not report a repeated exec, so a container's processes can still change long after the last report.
 */
const TIMINGS: SamplerTimings = { delaysMs: [2_000, 10_000, 30_000, 120_000, 600_000], confirmMs: 3_000 };

/** The path of the executable that each process runs, by process ID. For a script, it is the interpreter's path. */
export type Processes = ReadonlyMap<number, string>;

export interface ProcessSampler {
  start(): void;
  /** Starts sampling a container's processes. `onChange` receives the programs that started or stopped running. */
  watch(container: BoundContainer, onChange: (processes: readonly ObservedProcess[]) => void): void;
  /** Called when a container has started a new program. Makes the agent list the container's processes again soon. */
  touch(containerId: string): void;
  retain(presentIds: ReadonlySet<string>): void;
  stop(): Promise<void>;
}

interface Watched {
  readonly container: BoundContainer;
  readonly onChange: (processes: readonly ObservedProcess[]) => void;
  readonly reported: Set<string>;
  /** The position in `delaysMs` that the container has reached. */
  step: number;
  /**
   * A listing of the container's processes that contained new programs. The agent lists the processes again at
   * `untilMs`, and reports only the programs that are still running then.
   */
  unconfirmed?: { readonly processes: Processes; readonly untilMs: number } | undefined;
}

export function createProcessSampler(options: {
  readonly read: (container: BoundContainer) => Promise<Processes>;
  readonly onFailure: (error: unknown) => void;
  /** Returns the current time, in milliseconds since 1970. */
  readonly now: () => number;
  readonly timings?: SamplerTimings | undefined;
}): ProcessSampler {
  const { read, onFailure, now, timings: { delaysMs, confirmMs } = TIMINGS } = options;
  const watched = new Map<string, Watched>();

  /** Takes one sample of a container's processes. Returns the delay until the next sample, or undefined to stop. */
  const sample = async (entry: Watched): Promise<number | undefined> => {
    const { container, reported, unconfirmed } = entry;
    const leftMs = (unconfirmed?.untilMs ?? 0) - performance.now();
    if (leftMs > 0) return leftMs;
    const processes = await read(container);
    if (processes.size === 0) return undefined;
    const files = new Set(processes.values());
    if (unconfirmed === undefined && !files.isSubsetOf(reported)) {
      entry.unconfirmed = { processes, untilMs: performance.now() + confirmMs };
      return confirmMs;
    }
    entry.unconfirmed = undefined;
    const staying = [...processes].filter(([pid, file]) => unconfirmed?.processes.get(pid) === file);
    const begun = new Set(staying.map(([, file]) => file)).difference(reported);
    const running = reported.intersection(files).union(begun);
    // Report a program as exited only if something that may be the application is still running. Otherwise the program
    // may have exited just because the container is stopping.
    const exited = [...running].some(mayBeApplication) ? [...reported.difference(files)] : [];
    const time = new Date(now()).toISOString();
    for (const file of exited) reported.delete(file);
    const added = [...begun].slice(0, MAX_OBSERVED_PROCESSES - reported.size);
    for (const file of added) reported.add(file);
    const changes = [
      ...added.map((executablePath) => ({ executablePath, time })),
      ...exited.map((executablePath) => ({ executablePath, time, exited: true })),
    ];
    if (changes.length > 0) entry.onChange(changes);
    return delaysMs[++entry.step];
  };

  const queue = createWorkQueue({
    async process(containerId) {
      const entry = watched.get(containerId);
      return entry && (await sample(entry));
    },
    onFailure: (_key, error) => onFailure(error),
  });

  const touch = (containerId: string): void => {
    const entry = watched.get(containerId);
    if (entry === undefined) return;
    // A program is reported only after two listings of the processes have found it. If `entry.unconfirmed` is set, the
    // next listing only confirms an earlier one, and cannot report the program that has just started. `step` is then
    // set to -1, which repeats the first and shortest delay, so that a further listing follows soon.
    entry.step = entry.unconfirmed === undefined ? 0 : -1;
    queue.addAfter(containerId, delaysMs[0] ?? 0);
  };

  return {
    start: () => queue.start(),
    watch(container, onChange) {
      watched.set(container.containerId, { container, onChange, reported: new Set(), step: 0 });
      touch(container.containerId);
    },
    touch,
    retain(presentIds) {
      for (const containerId of watched.keys()) if (!presentIds.has(containerId)) watched.delete(containerId);
    },
    stop: () => queue.stop(),
  };
}

/**
 * Returns the programs that a container's first process and its descendants are running. Probes and `kubectl exec` do
 * not descend from that process, and are left out.
 */
export async function readOwnProcesses(
  firstPid: number,
  programs: readonly RunningProgram[],
): Promise<Processes> {
  const read: { pid: number; parent: number; file: string | undefined }[] = [];
  for (const program of programs) {
    try {
      const { parentPid } = await readProcessStat(program.pid);
      read.push({ pid: program.pid, parent: parentPid, file: await readFileOf(program) });
    } catch (error) {
      if (!isGone(error)) throw error;
    }
  }
  const children = Map.groupBy(read, ({ parent }) => parent);
  const own = new Set(read.filter(({ pid }) => pid === firstPid));
  for (const { pid } of own) for (const child of children.get(pid) ?? []) own.add(child);
  return new Map([...own].flatMap(({ pid, file }) => (file === undefined ? [] : [[pid, file] as const])));
}

/**
 * Returns the path under which the kernel would report this process as the caller of an exec. Returns undefined if a
 * policy could not refer to that path.
 */
async function readFileOf(program: RunningProgram): Promise<string | undefined> {
  const { pid, kind, shortened, foreignRoot, otherMountNamespace } = program;
  if (kind !== 'file' || foreignRoot === true || otherMountNamespace) return undefined;
  // If the process runs a script, `program.path` is the script's path, and `shortened` is set. The kernel would report
  // the interpreter as the caller, and not the script. So in that case, read the path of the process's real executable
  // from /proc.
  const path = executablePathFromBytes(
    shortened ? await readlink(`/proc/${pid}/exe`, 'buffer') : program.path,
  );
  if (!path.ok) return undefined;
  const file = shortened ? lookedUpInVolume(path.value).path : path.value;
  return isRestrictable(file) ? file : undefined;
}
