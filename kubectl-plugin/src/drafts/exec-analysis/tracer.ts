import type { Directory } from '../../image/file-tree.ts';
import type { FoundFile, Scope } from './file-search.ts';
import type { Value, Variables } from './values.ts';

/** The context in which a script runs a command: its variables, its location, and whether it is certain to run. */
export interface Caller {
  readonly variables: Variables;
  /**
   * The location of the command, such as `/entrypoint.sh:12`. It is empty for the entrypoint, a probe or a hook itself.
   */
  readonly place: string;
  /** Whether the command is sure to run. It is false, for example, inside a branch or a loop. */
  readonly isCertain: boolean;
  /** The possible texts that the command receives through a pipe. */
  readonly input?: Value;
}

/** The interface through which the analysis of a shell script reports the commands and writes that it finds. */
export interface Tracer {
  readonly root: Directory;
  /** Which branches of a script are followed. `reachable` skips those whose condition is known to fail. */
  readonly branches: 'all' | 'reachable';
  /** Reports that the script executes a command. `commands` has the possible argument lists of that one command. */
  start(commands: readonly (readonly string[])[], caller: Caller): void;
  /** Reports that the script redirects output to a file. */
  write(scope: Scope, file: string, place: string): void;
  /** Returns the text of a script. If the file may exist but its text is unavailable, records a warning instead. */
  readScript(file: FoundFile): string | undefined;
  warn(place: string, message: string): void;
  /**
   * Counts one unit of work, such as one syntax node of a script. Returns false if the analysis has exceeded its limit
   * on work and must stop.
   */
  takeStep(): boolean;
  /** Runs `follow` one nesting level deeper. Beyond the limit, throws a PluginError that names `file`. */
  nest<Result>(file: string, follow: () => Result): Result;
  /**
   * Returns whether a call of the shell function or script `name` should be analyzed. The total work of the analysis is
   * limited. After much work, a function that was already analyzed is skipped, so that the end of the script is still
   * reached.
   */
  mayEnter(name: string): boolean;
}
