import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { Connection, PlainConnection } from './connection.ts';
import type { KubeFlags } from './kube-flags.ts';
import type { ExitCode } from '../base/exit-code.ts';
import { UsageError } from '../base/plugin-error.ts';
import type { Terminal } from '../base/terminal.ts';

export interface CommandContext<Connected extends PlainConnection = Connection> {
  readonly terminal: Terminal;
  readonly flags: KubeFlags;
  /** Returns a connection to the API server, which is closed when the command ends. */
  readonly connect: () => Promise<Connected>;
  /** Returns the current time by the API server's clock. Before the first response, it uses the local clock. */
  readonly now: () => Date;
  /**
   * Returns a signal that SIGINT and SIGTERM abort. After this call, the first SIGINT or SIGTERM no longer ends the
   * process, but a repeat of the same signal does.
   */
  readonly interruption: () => AbortSignal;
}

/** The context as the process provides it, before a command gets its reader. */
export type PlainContext = CommandContext<PlainConnection>;

/**
 * The function that implements a command. It returns the exit code, where undefined means success. An error that it
 * throws is printed for the user.
 */
export type RunCommand = (
  context: CommandContext,
  operands: readonly string[],
  options: CommandOptions,
) => Promise<ExitCode | undefined>;

/** Gives access to a command's options by their long names without the dashes, such as `all-namespaces`. */
export interface CommandOptions {
  text(name: string): string | undefined;
  /** Returns all values of an option that can be given several times. */
  texts(name: string): readonly string[];
  flag(name: string): boolean;
}

/** Wraps the option values that the commander library has parsed, whose keys are in camel case (`allNamespaces`). */
export function createCommandOptions(given: Readonly<Record<string, unknown>>): CommandOptions {
  const value = (name: string) =>
    given[name.replaceAll(/-(.)/g, (_, letter: string) => letter.toUpperCase())];
  return {
    text(name) {
      const found = value(name);
      return typeof found === 'string' ? found : undefined;
    },
    texts: (name) => [value(name)].flat().filter((found) => typeof found === 'string'),
    // commander stores `--no-wait` as `wait: false`.
    flag: (name) => (name.startsWith('no-') ? value(name.slice(3)) === false : value(name) === true),
  };
}

/** Parses `--mode`. Throws a UsageError. */
export function modeOf(options: CommandOptions): PolicyMode | undefined {
  const mode = options.text('mode');
  if (mode === undefined || mode === 'monitor' || mode === 'protect') return mode;
  throw new UsageError(`invalid mode ${JSON.stringify(mode)}, expected "monitor" or "protect"`);
}

/** Parses the `--mode` of `unprotect`, where only `monitor` is valid. Throws a UsageError for any other value. */
export function relaxedModeOf(options: CommandOptions): 'monitor' | undefined {
  const mode = options.text('mode');
  if (mode === undefined || mode === 'monitor') return mode;
  throw new UsageError(`invalid mode ${JSON.stringify(mode)}, expected "monitor"`);
}

/** Parses `--output`, which defaults to the first of `formats`. Throws a UsageError for a format that is not listed. */
export function outputOf<const Format extends string>(
  options: CommandOptions,
  formats: readonly Format[],
): Format {
  const text = options.text('output') ?? formats[0];
  const format = formats.find((each) => each === text);
  if (format !== undefined) return format;
  throw new UsageError(`invalid output ${JSON.stringify(text)}, expected one of ${formats.join(', ')}`);
}

/**
 * Parses `--deny-shells` and `--record`.
 * @param conflicts the command's options that choose another kind of policy, without their dashes
 * @throws UsageError for such an option, or for `--record` alone
 */
export function readShellOptions(
  options: CommandOptions,
  conflicts: readonly string[],
): { readonly deniesShells: boolean; readonly records: boolean } {
  const deniesShells = options.flag('deny-shells');
  const records = options.flag('record');
  if (records && !deniesShells) throw new UsageError('--record requires --deny-shells');
  const conflict = conflicts.find((name) => options.flag(name));
  if (deniesShells && conflict !== undefined)
    throw new UsageError(
      `--deny-shells cannot be combined with --${conflict}`,
      `--${conflict} is for a policy that is derived from the workload's programs, and --deny-shells writes a policy that needs no such list`,
    );
  return { deniesShells, records };
}
