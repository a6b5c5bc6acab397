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
  /**
   * How likely the command is to run. `guess` means that the program's name appears somewhere, such as in an argument,
   * but nothing shows that the program is started.
   */
  readonly certainty: 'certain' | 'possible' | 'guess';
  /** Whether `words` is known to be exactly the argument list that the kernel will see. */
  readonly isExact?: boolean;
  /** The environment variables that the starting program sets for the command. */
  readonly variables?: readonly (readonly [name: string, value: Value])[];
  /**
   * Where this command is written, such as `/app/main.py:12`. If it is absent, the command is reported at the line that
   * started the parent program.
   */
  readonly place?: string;
}

/**
 * One result of analyzing a program. It is either a command that the program executes, or a warning that some of its
 * commands could not be determined. A warning without a `place` is reported at the line that started the program.
 */
export type Effect = Launch | (Omit<Gap, 'place'> & Partial<Pick<Gap, 'place'>>);
