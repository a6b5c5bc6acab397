import type { Directory } from '../../image/file-tree.ts';
import type { FoundFile, Scope } from './file-search.ts';
import type { Value, Variables } from './values.ts';

/** Where and how a command is run. */
export interface Caller {
  readonly variables: Variables;
  /** Such as `/entrypoint.sh:12`. Empty for a command of the pod. */
  readonly place: string;
  /** False within a branch or loop. */
  readonly isCertain: boolean;
  /** What a pipe gives to the command. */
  readonly input?: Value;
}

/** Receives what a script does. */
export interface Tracer {
  readonly root: Directory;
  /** `reachable` leaves out branches whose condition is known to fail. */
  readonly branches: 'all' | 'reachable';
  /** One of these commands is executed. */
  start(commands: readonly (readonly string[])[], caller: Caller): void;
  /** Output is redirected to a file. */
  write(scope: Scope, file: string, place: string): void;
  /** Warns if the file may exist and its text is not available. */
  readScript(file: FoundFile): string | undefined;
  warn(place: string, message: string): void;
  /** Counts a step. False when the limit is reached. */
  takeStep(): boolean;
  /** Counts a level of nesting. Throws a PluginError that names `file` at the limit. */
  nest<Result>(file: string, follow: () => Result): Result;
  /** After many steps, each function and script is followed only once, so that the last commands are still reached. */
  mayEnter(name: string): boolean;
}
