import { escapeArgument } from '../paths/executable-path.ts';
import { escapeInQuotes } from '../schema/printable-text.ts';
import { flag, list, object, oneOf, report, text, type Check } from '../schema/validators.ts';
import { MAX_COMMAND_ARGUMENTS, MAX_COMMAND_BYTES, MAX_PREFIX_ARGUMENTS } from './limits.ts';
import type { Writable } from '../base/writable.ts';

/** Arguments with which a program may be started although its caller violates a condition. */
export interface AllowedCommand {
  /** The whole argument vector, as in a pod's spec. */
  readonly command: readonly string[];
  /** Absent means `Runtime`: probes, hooks and `kubectl exec`. `Anyone` adds the programs of the container. */
  readonly startedBy?: 'Runtime' | 'Anyone';
  /** Further arguments may follow. */
  readonly moreArguments?: boolean;
}

/** The bytes around the arguments of a command in the allow-list of the kernel. */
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

/** Why the kernel cannot compare a command, if it cannot. */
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

/** The size of the arguments in the kernel, each with its NUL. */
export function commandBytes(command: readonly string[]): number {
  return command.reduce((sum, argument) => sum + Buffer.byteLength(argument) + 1, 0);
}

/** Equal exactly for entries that allow the same. */
export function commandKey(entry: AllowedCommand): string {
  return JSON.stringify(withoutCommandDefaults(entry));
}

/** The entry without the fields that have their default. */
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

/** One line of JSON, which `policy set` reads: only the arguments if the other fields have their defaults. */
export function formatCommand(entry: AllowedCommand): string {
  const plain = withoutCommandDefaults(entry);
  return escapeInQuotes(JSON.stringify(Object.keys(plain).length === 1 ? plain.command : plain));
}

/** Keeps the first of equal entries. */
export function uniqueCommands(commands: readonly AllowedCommand[]): AllowedCommand[] {
  return [...Map.groupBy(commands, commandKey).values()].flatMap((equal) => equal.slice(0, 1));
}

/** The entries of a command in the allow-list of the kernel, escaped like paths: a mark, each argument with its NUL, an end. */
export function toCommandEntries({ command, startedBy, moreArguments }: AllowedCommand): string[] {
  const { runtime, program, exact, more } = COMMAND_MARKS;
  const vector = escapeArgument(`${command.join('\0')}\0`);
  return (startedBy === 'Anyone' ? [runtime, program] : [runtime]).map(
    (mark) => `${mark}${vector}${moreArguments === true ? more : exact}`,
  );
}
