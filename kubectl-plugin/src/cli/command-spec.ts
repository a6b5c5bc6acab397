import type { RunCommand } from '../cluster/command-context.ts';
import type { CompletionSource, OptionSpec } from '../base/option-spec.ts';

/** A positional argument. */
export interface OperandSpec {
  /** In capitals: `POLICY`. */
  readonly name: string;
  readonly optional?: boolean;
  /** Consumes all remaining arguments. Valid only for the last operand. */
  readonly repeated?: boolean;
  readonly completes?: CompletionSource;
}

/** Defines a command or group for parsing, help, completion and documentation. */
export interface CommandSpec {
  readonly name: string;
  /** One line without a full stop. */
  readonly summary: string;
  /** Sentences that follow the summary at the top of the command's help, because no user should miss them. */
  readonly lead?: string;
  /** Paragraphs at the end of the help. */
  readonly details?: string;
  readonly operands?: readonly OperandSpec[];
  readonly options?: readonly OptionSpec[];
  /** The long flags of the options that the help shows first, in this order. */
  readonly mainOptions?: readonly string[];
  /** Only for the help of a group: the main options of its subcommands. */
  readonly subcommandOptions?: readonly OptionSpec[];
  /** Commands omit the leading `kubectl runtime-enforcer`. */
  readonly examples?: readonly (readonly [command: string, effect: string])[];
  readonly subcommands?: readonly CommandSpec[];
  /** The subcommand that may be omitted before an operand of the form `TYPE/NAME`. */
  readonly implied?: string;
  /** Loads the command when it is run. */
  readonly load?: () => Promise<RunCommand>;
}
