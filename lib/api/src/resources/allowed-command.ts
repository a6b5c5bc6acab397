import { escapeArgument } from '../paths/executable-path.ts';
import { escapeInQuotes } from '../schema/printable-text.ts';
import { flag, list, object, oneOf, report, text, type Check } from '../schema/validators.ts';
import { MAX_COMMAND_ARGUMENTS, MAX_COMMAND_BYTES, MAX_PREFIX_ARGUMENTS } from './limits.ts';
import type { Writable } from '../base/writable.ts';

/**
 * An entry of `allowedCommands`: the arguments with which a program may be started although a rule on callers or
 * arguments, such as `shells: Deny`, would deny it.
 */
export interface AllowedCommand {
  /** The program and all of its arguments, as in the `command` of a pod's spec. */
  readonly command: readonly string[];
  /**
   * Who may run the command. The default `Runtime` means probes, hooks and `kubectl exec`. `Anyone` also includes the
   * programs of the container.
   */
  readonly startedBy?: 'Runtime' | 'Anyone';
  /** If true, `command` is only the beginning, and any further arguments may follow. */
  readonly moreArguments?: boolean;
}

/**
 * The bytes that enclose a command in the kernel's allow-list. The first byte says who may start the command, and the
 * last byte says whether further arguments may follow.
 */
export const COMMAND_MARKS = { runtime: 'R', program: 'P', exact: '.', more: '+' } as const;

const fields = object(
  {
    command: list(
      text({
        max: MAX_COMMAND_BYTES,
        pattern: /^[^\0\p{Cs}]*$/u,
        expected: `text of less than ${MAX_COMMAND_BYTES} bytes without NUL, in quotation marks if it is a number`,
      }),
      { max: MAX_COMMAND_ARGUMENTS },
    ),
  },
  { startedBy: oneOf(['Runtime', 'Anyone']), moreArguments: flag },
);

export const allowedCommand: Check<AllowedCommand> = (input, at, findings) => {
  const entry = fields(input, at, findings);
  const problem = entry === null ? undefined : findCommandProblem(entry);
  return problem === undefined ? entry : report(findings, [...at, 'command'], problem);
};

/**
 * Returns why the kernel cannot compare a command (it is empty or too long), or undefined if it is within the limits.
 * Linux before 5.11 has a lower limit on bytes, which is not checked here.
 */
export function findCommandProblem({ command, moreArguments }: AllowedCommand) {
  if (command.length === 0)
    return { message: 'the command is empty', expected: 'a program and its arguments' };
  const max = moreArguments === true ? MAX_PREFIX_ARGUMENTS : MAX_COMMAND_ARGUMENTS;
  if (command.length > max) {
    return {
      message: `the command has ${command.length} arguments`,
      expected: `at most ${max}${moreArguments === true ? ' with moreArguments' : ''}, including the program`,
    };
  }
  const bytes = commandBytes(command);
  if (bytes <= MAX_COMMAND_BYTES) return undefined;
  return {
    message: `the command has ${bytes} bytes`,
    expected: `at most ${MAX_COMMAND_BYTES} bytes, counting one extra byte for each argument`,
    remedy: 'move the command into a script in the image',
  };
}

/** Returns the size of a command in bytes as the kernel counts it, with a NUL after each argument. */
export function commandBytes(command: readonly string[]): number {
  return command.reduce((sum, argument) => sum + Buffer.byteLength(argument) + 1, 0);
}

/**
 * Returns a map key for an entry. Two entries get the same key if they differ only in whether defaults are written out.
 */
export function commandKey(entry: AllowedCommand): string {
  return JSON.stringify(withoutCommandDefaults(entry));
}

/** Returns the entry without the fields that have their default value. */
export function withoutCommandDefaults({
  command,
  startedBy,
  moreArguments,
}: AllowedCommand): AllowedCommand {
  const entry: Writable<AllowedCommand> = { command };
  if (startedBy === 'Anyone') entry.startedBy = startedBy;
  if (moreArguments === true) entry.moreArguments = moreArguments;
  return entry;
}

/**
 * Formats an entry as one line of JSON that `policy set` accepts. If all other fields have their defaults, the result
 * is just the list of arguments, such as `["ls","-l"]`.
 */
export function formatCommand(entry: AllowedCommand): string {
  const plain = withoutCommandDefaults(entry);
  return escapeInQuotes(JSON.stringify(Object.keys(plain).length === 1 ? plain.command : plain));
}

/** Removes repeated entries, and keeps the first of each. */
export function uniqueCommands(commands: readonly AllowedCommand[]): AllowedCommand[] {
  return [...Map.groupBy(commands, commandKey).values()].flatMap((equal) => equal.slice(0, 1));
}

/**
 * Encodes an item of `allowedCommands` as keys of the kernel's allow-list. `ls -l` becomes `Rls\x00-l\x00.`, where `R`
 * means that the container runtime may start the command, and `.` that no further arguments may follow. With
 * `startedBy: Anyone`, there is a second key that begins with `P`, for the container's programs.
 */
export function toCommandEntries({ command, startedBy, moreArguments }: AllowedCommand): string[] {
  const { runtime, program, exact, more } = COMMAND_MARKS;
  const vector = escapeArgument(`${command.join('\0')}\0`);
  return (startedBy === 'Anyone' ? [runtime, program] : [runtime]).map(
    (mark) => `${mark}${vector}${moreArguments === true ? more : exact}`,
  );
}
