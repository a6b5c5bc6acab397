import { compareText } from '../base/text-order.ts';
import { commandBytes } from '../resources/allowed-command.ts';
import { FIRST_PROGRAM, RUNTIME, type ExecCaller, type ExecOrigin } from '../resources/exec-origin.ts';
import {
  MAX_OBSERVED_CALLERS,
  MAX_OBSERVED_PROCESSES,
  MAX_SAMPLED_COMMAND_BYTES,
  MAX_OBSERVED_SCRIPTS,
  MAX_SAMPLED_COMMANDS,
} from '../resources/limits.ts';
import { isPattern, parseMarkedEntry } from '../resources/rule-settings.ts';
import type { ObservedCaller, ObservedProcess } from '../resources/workload-policy-proposal.ts';
import { isLauncher, isShell } from '../shell/known-programs.ts';
import { isOpenShell } from '../policy/shell-command.ts';
import { dangerOf } from '../policy/dangerous-executables.ts';
import { programsOfCommand } from './hook-command.ts';

/**
 * The value that learning stores as a program's caller if the kernel reported no caller, if a policy cannot list the
 * caller's path, or if the program's callers and their shell commands exceed a size limit. In all three cases, this
 * value replaces all callers of that program except the container runtime.
 */
export const UNKNOWN_CALLER = 'Unknown';

/** The largest size of the callers of one observation, as JSON. */
const MAX_CALLER_BYTES = 3 * 1024;

/** One exec, as the kernel reports it. */
export interface ReportedCall {
  readonly path: string;
  readonly caller: ExecCaller | undefined;
  readonly origin: ExecOrigin;
  /**
   * The arguments of a call such as `sh -c COMMAND`, or of Erlang's `sh -s NAME`. The value is `unreadable` if they
   * were truncated or are not UTF-8.
   */
  readonly command?: readonly string[] | 'unreadable' | undefined;
}

/**
 * Converts a reported exec to what learning stores about its caller. A shell command is stored only if the application
 * may have started the shell. It is not stored if the exec comes from outside the container, or from a wrapper or
 * another shell, because a person may have typed that command.
 */
export function toObservedCaller({ path, caller, origin, command }: ReportedCall): ObservedCaller {
  if (caller === FIRST_PROGRAM) return { caller };
  if (caller === RUNTIME) return { caller, outside: true };
  if (caller === undefined || !isRestrictable(caller)) return { caller: UNKNOWN_CALLER };
  if (origin === 'exec') return { caller, outside: true };
  const isText = command === 'unreadable' || command?.[1] === '-c' ? runsCode(path) : isShell(path);
  if (command === undefined || origin !== 'entrypoint' || isLauncher(caller) || !isText) return { caller };
  return command === 'unreadable' || commandBytes(command) > MAX_SAMPLED_COMMAND_BYTES
    ? { caller, textVaries: true }
    : { caller, commands: [command] };
}

/** Whether the program is a shell or an interpreter, so that its argument after `-c` may be code. */
export function runsCode(path: string): boolean {
  return isShell(path) || dangerOf(path)?.class === 'interpreter';
}

/**
 * Whether a long-running program can be the container's application. Shells, wrappers such as `env`, and the `sleep` in
 * a script's loop cannot.
 */
export function mayBeApplication(path: string): boolean {
  return !isLauncher(path) && !path.endsWith('/sleep');
}

/** Whether a path can be listed in `allowedInScripts`. It must not be too long, and must not look like a pattern. */
export function isRestrictable(path: string): boolean {
  const entry = parseMarkedEntry(path);
  return entry.ok && !isPattern(entry.value);
}

export function hasUnknownCaller(callers: readonly ObservedCaller[] = []): boolean {
  return callers.some(({ caller }) => caller === UNKNOWN_CALLER);
}

/**
 * Merges the recorded callers of one program. Unless a size limit is reached, the result depends neither on the order
 * of the input nor on duplicates.
 */
export function mergeCallers(callers: readonly ObservedCaller[]): readonly ObservedCaller[] {
  const groups = Map.groupBy(callers, ({ caller, outside = false }) => `${caller} ${outside}`);
  const merged = sortedValues(groups).map((group) => group.map(withoutScripts).reduce(mergeTexts));
  const withScripts = sortedValues(groups).flatMap((group, index) => {
    const scripts = [...new Set(group.flatMap((each) => each.scripts ?? each.caller))].sort(compareText);
    const isShown = scripts.length <= MAX_OBSERVED_SCRIPTS && group.some((each) => each.scripts);
    return merged.slice(index, index + 1).map((call) => (isShown ? { ...call, scripts } : call));
  });
  // If the callers exceed the size limit, first try without their script names. Those names are needed only to show the
  // user which program starts which.
  const fitting = [withScripts, merged].find(
    (each) =>
      each.length <= MAX_OBSERVED_CALLERS && Buffer.byteLength(JSON.stringify(each)) <= MAX_CALLER_BYTES,
  );
  if (fitting !== undefined && !hasUnknownCaller(merged)) return fitting;
  const ofRuntime = [{ caller: FIRST_PROGRAM }, { caller: RUNTIME, outside: true }].filter(({ caller }) =>
    merged.some((each) => each.caller === caller),
  );
  return [...ofRuntime, { caller: UNKNOWN_CALLER }];
}

function withoutScripts({ scripts: _scripts, ...call }: ObservedCaller): ObservedCaller {
  return call;
}

/**
 * Merges the shell commands of two reports about the same caller. The result has no `commands` if one report did not
 * record them, or if they vary too much. A fixed list would then miss some of the caller's execs.
 */
function mergeTexts(one: ObservedCaller, other: ObservedCaller): ObservedCaller {
  const { caller } = one;
  const call = one.outside === true ? { caller, outside: true } : { caller };
  const both = [one, other];
  if (both.some(({ commands, textVaries }) => commands === undefined && textVaries !== true)) return call;
  const byText = new Map(
    both.flatMap(({ commands = [] }) => commands).map((each) => [each.join('\0'), each]),
  );
  const commands = sortedValues(byText);
  return both.some(({ textVaries }) => textVaries === true) || isVarying(commands)
    ? { ...call, textVaries: true }
    : { ...call, commands };
}

/**
 * Whether a caller's shell commands vary too much for a fixed list. That is the case if there are too many, or if two
 * of them start the same program with different arguments. Shells that read commands from their input are left out of
 * the second test. Erlang starts such shells as `sh -s NAME`, with a different name for each.
 */
function isVarying(commands: readonly (readonly string[])[]): boolean {
  const programs = commands
    .filter((command) => !isOpenShell({ command }))
    .map((each) => programsOfCommand(each)[1]);
  return commands.length > MAX_SAMPLED_COMMANDS || new Set(programs).size < programs.length;
}

/**
 * Merges reports about running processes. It keeps the latest report for each program, and the most recent programs up
 * to the limit. The result does not depend on the order of the input.
 */
export function mergeProcesses(processes: readonly ObservedProcess[]): readonly ObservedProcess[] {
  const latestFirst = processes.toSorted(
    (one, other) =>
      Date.parse(other.time) - Date.parse(one.time) ||
      Number(one.exited ?? false) - Number(other.exited ?? false) ||
      compareText(one.executablePath, other.executablePath),
  );
  const byFile = Map.groupBy(latestFirst, ({ executablePath }) => executablePath);
  return [...byFile.values()].flatMap((reports) => reports.slice(0, 1)).slice(0, MAX_OBSERVED_PROCESSES);
}

function sortedValues<T>(map: ReadonlyMap<string, T>): T[] {
  return [...map].toSorted(([one], [other]) => compareText(one, other)).map(([, value]) => value);
}
