// Runs an action that the browser page requests, as a preview or for real, and collects its output for the page.
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isProse, type Prose } from '../../base/prose.ts';
import { PluginError, UsageError } from '../../base/plugin-error.ts';
import { type Line, Printer, toVerbatimLines } from '../../base/line.ts';
import { reportError } from '../../base/error-text.ts';
import { createColors, type Terminal } from '../../base/terminal.ts';
import { withNewReader } from '../../cluster/connection.ts';
import { withGitWarnings } from '../../cluster/git-managers.ts';
import { applyPlan, PROTECTING } from '../../plans/apply-plan.ts';
import type { Action, Outcome } from './actions.ts';
import { StoppedError, WriteGuard, type ActionPhase } from './confirmed-writes.ts';
import { makePlans } from './action-plans.ts';
import { RefusalError } from '../../plans/refusal.ts';

export interface ActionTarget {
  readonly client: ApiClient;
  readonly printer?: Printer;
  /** When this signal aborts, the action stops before its next request to the API server. */
  readonly signal: AbortSignal;
  /** Receives each line that reports progress or a result. */
  readonly onOutput?: (line: string) => void;
}

/**
 * Runs an action, and returns its output and its changes. A preview runs as a server-side dry run. This function does
 * not throw, but returns a failure in the field `error`.
 */
export async function runAction(
  { client, printer = new Printer(), signal, onOutput }: ActionTarget,
  action: Action,
  phase: ActionPhase,
): Promise<Outcome> {
  const output: string[] = [];
  const notes: string[] = [];
  const warnings: string[][] = [];
  const guarded = new WriteGuard(client, phase, signal);
  /** Returns the text of a line for the page, or nothing if the line is only for the command line. */
  function toPageLines(line: Line): string[] {
    const onPage = typeof line === 'object' && 'onPage' in line ? line.onPage : undefined;
    return onPage === '' ? [] : printer.toPlainText(onPage ?? line).split('\n');
  }
  const terminal: Terminal = {
    colors: createColors(false),
    interactive: false,
    printer,
    write: (text) => void output.push(...toVerbatimLines(text).flatMap(toPageLines)),
    print(line) {
      for (const text of printer.toPlainText(line).split('\n')) {
        output.push(text);
        onOutput?.(text);
      }
    },
    progress: (line) => onOutput?.(printer.toPlainText(line)),
    note: (line) => void notes.push(...toPageLines(line)),
    warn({ warning, commands, onPage, details = [] }) {
      const lines = [{ text: warning, commands, onPage }, ...details].flatMap(toPageLines);
      if (lines.length > 0) warnings.push(lines);
    },
    ask: () => Promise.resolve(undefined),
  };
  const namespace = 'namespace' in action ? action.namespace : '';
  const plain = { client: guarded.client, namespace, close: () => Promise.resolve() };
  const connection = withGitWarnings(withNewReader(plain), terminal, phase.kind === 'preview');
  // Most actions do not wait for the nodes to load a change, because the page shows that progress live.
  const waits = action.kind === 'promote' || action.kind === 'protectWorkloads';
  const options = {
    ...PROTECTING,
    asks: 'never',
    // The page offers the confirmation only after a successful preview, so a harmful change must already fail there.
    refusesDryRun: true,
    accepted: action.accepted,
    waits,
    dryRun: phase.kind === 'preview' ? 'server' : 'none',
  } as const;
  let table: Outcome['plan'];
  let error: readonly Prose[] = [];
  let needed: Outcome['needed'];
  const shortfall: string[] = [];
  try {
    for await (const plan of makePlans(connection, action, terminal)) {
      ({ table } = plan);
      // The actions `allow` and `acknowledge` have one plan for each policy. Drop the notes of the earlier plans, so
      // that a failure is shown only with the notes of the plan that failed.
      if (phase.kind === 'apply') notes.length = 0;
      // If the browser page shows the preview as a table, drop the lines that the command prints, which say the same.
      const isSilent = table !== undefined && phase.kind === 'preview';
      const { findShortfall, ...rest } = plan;
      await applyPlan(isSilent ? { ...terminal, print: () => undefined } : terminal, rest, options);
      // `applyPlan` would report a missed purpose only through an exit code, and the page would show a success.
      const missed = await findShortfall?.();
      if (missed === undefined) continue;
      const details = missed.details.flatMap(toPageLines);
      if (guarded.writes().changes.length === 0) throw new PluginError(missed.problem, details.join('\n'));
      shortfall.push(printer.toPlainText(missed.problem), ...details);
    }
  } catch (cause) {
    if (cause instanceof RefusalError) ({ needed } = cause);
    const isStopped =
      cause instanceof StoppedError || (cause instanceof Error && cause.cause instanceof StoppedError);
    // After a stop, each task that was running has reported that same stop in a note.
    if (isStopped) notes.length = 0;
    if (isStopped) error = ['The action was stopped on request.'];
    // The error of a task only refers to a note, which the preview folds away, and advises how to undo the task.
    else if (table && phase.kind === 'preview' && cause instanceof PluginError && cause.cause !== undefined)
      error = [`The preview ${cause.message}.`, ...describeFailure(cause.cause)];
    else error = describeFailure(cause);
  }
  const errorLines = error.flatMap(toPageLines);
  return {
    plan: table,
    output,
    // A task that fails also prints its error as a note, after the title of the task.
    notes: notes.filter((note) => !errorLines.some((line) => line !== '' && note.endsWith(line))),
    warnings,
    shortfall,
    ...guarded.writes(),
    error: errorLines,
    needed,
  };
}

function describeFailure(error: unknown): readonly Prose[] {
  // The remedy of a UsageError says how to correct a command line.
  if (error instanceof UsageError) return [`error: ${error.message}`];
  const remedy = error instanceof PluginError && !isProse(error.remedy) && error.remedy;
  const shown = remedy
    ? new PluginError(error.problem, { ...remedy, text: remedy.onPage ?? remedy.text })
    : error;
  return reportError(shown).lines;
}
