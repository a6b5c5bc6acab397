import type { FoundFile, Scope } from './file-search.ts';
import type { Gap } from './gap.ts';
import type { Value } from './values.ts';

/** One start of a program during the analysis: its file, its arguments, and the files and variables that it sees. */
export interface Invocation extends Scope {
  readonly file: FoundFile;
  readonly name: string;
  readonly args: readonly string[];
  /** The lines that the program gets on standard input. */
  readonly input: readonly string[];
}

/** A command that a program is predicted to execute, such as `server` for `env FOO=1 server`. */
export interface Launch {
  readonly words: readonly string[];
  /** How sure the exec is. `guess` means that a program is named somewhere, but nothing shows that it is started. */
  readonly certainty: 'certain' | 'possible' | 'guess';
  /** Whether `words` is known to be exactly the argument list that the kernel will see. */
  readonly isExact?: boolean;
  /** The environment variables that the starting program sets for the command. */
  readonly variables?: readonly (readonly [name: string, value: Value])[];
  /** Where the command was found, such as `FILE:LINE`. The default is where the starting program was called. */
  readonly place?: string;
}

/**
 * One result of analyzing a program: a command that it executes, or a warning that the analysis cannot follow it.
 * Without `place`, the warning refers to where the program was called.
 */
export type Effect = Launch | (Omit<Gap, 'place'> & Partial<Pick<Gap, 'place'>>);
