import { readFile } from 'node:fs/promises';

/** The flag that the kernel sets on a task that has not made an exec since it was forked. */
const PF_FORKNOEXEC = 0x40;

/** A process as /proc/PID/stat describes it. */
export interface ProcessStat {
  readonly pid: number;
  readonly parentPid: number;
  /** Whether the process has made an exec since it was forked. */
  readonly hasExecuted: boolean;
  /** When the process started, in clock ticks since the boot. */
  readonly startedAt: number;
  /** The size of the process's arguments in bytes. This and `environmentBytes` are 0 if the agent may not read them. */
  readonly argumentBytes: number;
  readonly environmentBytes: number;
}

/** Rejects if the process has ended. */
export async function readProcessStat(pid: number): Promise<ProcessStat> {
  return parseProcessStat(pid, await readFile(`/proc/${pid}/stat`, 'latin1'));
}

/**
 * Parses /proc/PID/stat. Its second field is a name that can hold any character, so parsing starts after the last `)`.
 */
export function parseProcessStat(pid: number, line: string): ProcessStat {
  const fields = line.slice(line.lastIndexOf(')') + 2).split(' ');
  /** Returns the field that has this number in proc_pid_stat(5). */
  const field = (number: number): number => Number(fields[number - 3] ?? 0);
  return {
    pid,
    parentPid: field(4),
    hasExecuted: (field(9) & PF_FORKNOEXEC) === 0,
    startedAt: field(22),
    argumentBytes: field(49) - field(48),
    environmentBytes: field(51) - field(50),
  };
}
