// Every command that changes the cluster first makes a Plan, which only reads. apply-plan.ts then carries the plan out.
import { type Line, type Sentence, toPlainText } from '../base/line.ts';
import type { ExitCode } from '../base/exit-code.ts';
import type { PluginError } from '../base/plugin-error.ts';
import type { Attempt } from '../base/poll.ts';
import type { Note, Terminal, Warning } from '../base/terminal.ts';

/** What a command or the page intends to change. Making a plan only reads; `applyPlan` carries it out. */
export interface Plan {
  /** Printed first, to standard output. A string is printed as it is. */
  readonly summary?: string | readonly Line[] | ((terminal: Terminal) => void);
  /** Warnings and other lines for standard error. */
  readonly notes?: readonly Note[];
  /** For a plan that depends on an answer: returns the plan that continues this one. */
  readonly decide?: (terminal: Terminal, mayAsk: boolean) => Promise<Plan>;
  /** Replaces all of this plan but its notes. A dry run ignores it. */
  readonly refusal?: Plan | undefined;
  /** Set if the change deserves a confirmation. The lines before the question are shown only with it. */
  readonly question?: readonly [...string[], string] | undefined;
  readonly steps?: readonly PlanStep[];
  /** Applied one after another. If one fails, the others continue, and the exit code is 1. */
  readonly parts?: readonly (() => Promise<Plan>)[];
  /** The next steps. A dry run omits them. */
  readonly next?: readonly Line[];
  /** What the command has left undone. It is printed last, where it cannot scroll away, and also in a dry run. */
  readonly closingNotes?: readonly Note[] | undefined;
  readonly exitCode?: ExitCode;
}

export type PlanStep = Write | Wait | Batch | Outcome;

/** What a write returns if it changed nothing, and the plan continues. Its `done` and `would` are not printed. */
export const SKIPPED = Symbol('skipped');

/** A request, and the lines that report it. Either may be absent. */
export interface Write {
  readonly write?: () => Promise<unknown>;
  /** The server cannot validate it without the previous write, so a dry run does not send it. */
  readonly isDependent?: boolean;
  readonly done?: readonly string[];
  /** Replaces `done` in a dry run. The default is kubectl's suffix, as in "created (server dry run)". */
  readonly would?: readonly string[];
  /** Prints the server's response, which is undefined if no request was sent. */
  readonly show?: (response: unknown) => void;
}

/** Decides whether the plan has failed. It makes no request, so a dry run has it too. */
export interface Outcome {
  /** Returns the error that ends the command, if any. */
  readonly findFailure: () => PluginError | undefined;
}

export interface Wait {
  /** Reads the cluster once. Throws a PluginError if waiting cannot help. */
  readonly check: (attempt: Attempt) => Promise<Progress>;
  /** A later step needs the result, so `--no-wait` does not skip it. */
  readonly isRequired?: boolean;
}

/** `timeout` is thrown if the change is still pending when the time is over. */
export type Progress = { readonly notes?: readonly Note[] } & (
  | { readonly done: readonly Line[] }
  | { readonly pending: string; readonly timeout: PluginError }
);

/** Tasks that run concurrently and print only their `done`. After a failure, no further task starts. */
export interface Batch {
  readonly parallel: number;
  readonly tasks: readonly Task[];
}

export interface Task {
  readonly title: string;
  readonly steps: () => Promise<readonly PlanStep[]>;
  readonly done?: () => string;
  readonly remedy: string;
}

export const CONTINUE = ['Continue?'] as const;

/** The reports of a write, such as `Successfully set X.` and `Would set X.` */
export function reporting(done: string, would: string, what: string): Pick<Write, 'done' | 'would'> {
  return { done: [`${done} ${what}.`], would: [`Would ${would} ${what}.`] };
}

/** A step that prints the same lines in a dry run. */
export function saying(...lines: readonly string[]): Write {
  return { done: lines, would: lines };
}

export function toWarnings(texts: Iterable<string | Sentence>): Warning[] {
  const distinct = new Map(Array.from(texts, (each) => [toPlainText(each), each]));
  return Array.from(distinct.values(), (each) =>
    typeof each === 'string' ? { warning: each } : { warning: each.text, command: each.command },
  );
}
