// A command that changes policies, proposals or workloads works in two phases. It first reads the cluster and describes
// the intended changes as a Plan. Then apply-plan.ts carries out that plan.
import { toError } from '@runtime-enforcer/api/base/errors';
import type { Line } from '../base/line.ts';
import type { ExitCode } from '../base/exit-code.ts';
import type { PluginError } from '../base/plugin-error.ts';
import { isProse, type Prose, toKey } from '../base/prose.ts';
import type { Attempt } from '../base/poll.ts';
import type { Note, Terminal, Warning } from '../base/terminal.ts';
import type { Changes } from './changes.ts';

/**
 * Describes what a command, or an action in the browser page, will print, ask, write and wait for. Making a plan
 * changes nothing in the cluster; `applyPlan` carries it out.
 */
export interface Plan {
  /** The preview that is printed first, to standard output. A single string is printed without escaping. */
  readonly summary?: string | readonly Line[] | ((terminal: Terminal) => void);
  /** Warnings and other lines for standard error. */
  readonly notes?: readonly Note[];
  /**
   * Asks the user a question that must be answered before the writes can be planned, and returns the plan for that
   * answer. If this field is set, the command prints only the `summary` and `notes` of the present plan, and then asks.
   */
  readonly decide?: (terminal: Terminal, mayAsk: boolean) => Promise<Plan>;
  /**
   * A second plan that only reports why the command must not change the cluster. If it is set, the command prints
   * `notes` and then runs the second plan instead of this one. A dry run ignores the field, and shows the usual
   * preview.
   */
  readonly refusal?: Plan | undefined;
  /**
   * The policies and bindings that the steps write. They are reviewed first, and the review's warnings follow `notes`.
   * If the review refuses them, the command changes nothing and fails, and a dry run ends with the refusal as a warning.
   * A plan with `decide` declares the changes that it makes if the user accepts nothing, so that a refusal comes before
   * the question.
   */
  readonly changes?: Changes | undefined;
  /** Lines for standard error that follow the warnings of the review. */
  readonly afterReview?: readonly Note[];
  /**
   * The question that asks the user to confirm the change. The last string is the question itself, and the strings
   * before it are an explanation that is printed only when confirmation is needed.
   */
  readonly question?: readonly [...string[], string] | undefined;
  /** Set if the change deletes data. Without a terminal to ask `question` on, the command then fails without `--yes`. */
  readonly losesData?: boolean;
  readonly steps?: readonly PlanStep[];
  /** Further plans to make and apply in order. If one fails, the others still run, and the exit code is 1. */
  readonly parts?: readonly (() => Promise<Plan>)[];
  /** Lines that tell the user what to do next. They are printed after the cluster was changed, and not in a dry run. */
  readonly next?: readonly Line[];
  /** Notes on what the command has left undone. They are printed last so that they stay in view, also in a dry run. */
  readonly closingNotes?: readonly Note[] | undefined;
  /**
   * Checks, after all steps, whether the command has achieved its purpose. If it returns a problem, that problem is
   * printed last, as an error, and the command fails. A dry run prints it as a warning, and keeps its exit code.
   */
  readonly findShortfall?: (() => Promise<Shortfall | undefined>) | undefined;
  readonly exitCode?: ExitCode;
}

/** Says why a command has not achieved its purpose, and what the user can do. */
export interface Shortfall {
  readonly problem: Prose;
  readonly details: readonly Line[];
  /** The exit code of the command. The default is that of an error. */
  readonly exitCode?: ExitCode;
}

export type PlanStep = Write | Wait | Batch | Outcome;

/** A step's `write` returns this symbol if it made no change. The plan then continues without reporting the step. */
export const SKIPPED = Symbol('skipped');
/** A step's `write` returns this symbol if it has only asked for the change. A later wait reports the change, except in a dry run. */
export const REQUESTED = Symbol('requested');

/** A step of a plan that sends a request, prints some lines, or does both. */
export interface Write {
  readonly write?: () => Promise<unknown>;
  /**
   * Whether this request can succeed only after an earlier write was stored. A dry run stores nothing, so it skips such
   * a request.
   */
  readonly isDependent?: boolean;
  readonly done?: readonly Prose[];
  /**
   * The lines that report this write in a dry run. By default, a dry run prints the lines in `done`, and adds a suffix
   * such as "(server dry run)".
   */
  readonly would?: readonly Prose[];
  /** Prints the server's response, which is undefined if no request was sent. */
  readonly show?: (response: unknown) => void;
}

/** A step of a plan that can end the command with an error. It sends no request, so it also runs in a dry run. */
export interface Outcome {
  /** Returns the error that ends the command, if any. */
  readonly findFailure: () => Error | undefined;
}

export interface Wait {
  /** Checks once whether the change has taken effect. Throws a PluginError if further waiting cannot help. */
  readonly check: (attempt: Attempt) => Promise<Progress>;
  /** Set if a later step depends on this wait. `--no-wait` then does not skip it. */
  readonly isRequired?: boolean;
}

/**
 * The result of checking once whether a change has taken effect. If it has, `done` holds the lines to print. Otherwise
 * `pending` says what is still missing, and `timeout` is the error to throw if the command runs out of time.
 */
export type Progress = { readonly notes?: readonly Note[] } & (
  | { readonly done: readonly Line[] }
  | { readonly pending: Prose; readonly timeout: PluginError }
);

/**
 * A step of a plan that runs several tasks, up to `parallel` of them at the same time. The output of a task's steps is
 * hidden. Except in a dry run, a task with `done` prints that line when it has finished. After a task has failed, no
 * further task starts, unless `triesAll` is set.
 */
export interface Batch {
  readonly parallel: number;
  readonly triesAll?: boolean;
  readonly tasks: readonly Task[];
}

export interface Task {
  readonly title: string;
  readonly steps: () => Promise<readonly PlanStep[]>;
  readonly done?: () => string;
  readonly remedy: Prose;
}

export const CONTINUE = ['Continue?'] as const;

/** Builds the messages of a write for a real run and for a dry run, such as "Removed X." and "Would remove X." */
export function reporting(done: string, would: string, what: string): Pick<Write, 'done' | 'would'> {
  return { done: [`${done} ${what}.`], would: [`Would ${would} ${what}.`] };
}

/** Returns a step that only prints these lines, both in a real run and in a dry run. */
export function saying(...lines: readonly Prose[]): Write {
  return { done: lines, would: lines };
}

/** Returns steps that send all of these writes even if one fails, and then end the command with the first error. */
export function tryingAll(writes: readonly Write[]): PlanStep[] {
  const errors: unknown[] = [];
  const skip = (error: unknown) => {
    errors.push(error);
    return SKIPPED;
  };
  const attempts = writes.map((step) => ({ ...step, write: async () => await step.write?.().catch(skip) }));
  return [...attempts, { findFailure: () => (errors.length > 0 ? toError(errors[0]) : undefined) }];
}

export function toWarnings(texts: Iterable<Prose | Warning>): Warning[] {
  const warnings = Array.from(texts, (each) => (isProse(each) ? { warning: each } : each));
  return [...new Map(warnings.map((each) => [toKey(each.warning), each])).values()];
}
