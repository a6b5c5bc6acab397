import type { RunCommand } from '../cluster/command-context.ts';
import type { CompletionSource, OptionSpec } from '../base/option-spec.ts';

/** A positional argument. */
export interface OperandSpec {
  /** The name that the help shows, in capitals, such as `POLICY`. */
  readonly name: string;
  readonly optional?: boolean;
  /** Whether the operand takes all remaining arguments. Only the last operand may do that. */
  readonly repeated?: boolean;
  readonly completes?: CompletionSource;
}

/** Defines a command or group for parsing, help, completion and documentation. */
export interface CommandSpec {
  readonly name: string;
  /** A one-line description of the command, without a full stop. */
  readonly summary: string;
  /** Sentences that follow the summary at the top of the command's help, because no user should miss them. */
  readonly lead?: string;
  /** Paragraphs at the end of the help. */
  readonly details?: string;
  readonly operands?: readonly OperandSpec[];
  readonly options?: readonly OptionSpec[];
  /** The long names of the options that the help shows first, under "Main options", in this order. */
  readonly mainOptions?: readonly string[];
  /** For a group such as `protect`, the main options of its subcommands. They appear only in the group's help. */
  readonly subcommandOptions?: readonly OptionSpec[];
  /** The examples in the help, as pairs of a command line without `kubectl runtime-enforcer` and what it does. */
  readonly examples?: readonly (readonly [command: string, effect: string])[];
  readonly subcommands?: readonly CommandSpec[];
  /**
   * The subcommand that is assumed if the user types `TYPE/NAME` without one. For example, `workloads` makes
   * `protect deploy/web` mean `protect workloads deploy/web`.
   */
  readonly implied?: string;
  /** Imports the command's implementation when the command runs. A group that only has subcommands omits it. */
  readonly load?: () => Promise<RunCommand>;
}
