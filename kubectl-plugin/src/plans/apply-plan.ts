// Carries out a Plan: has its changes reviewed, prints its preview, asks for confirmation, and runs its writes and waits.
// This is the only module that reads `--dry-run`, `--yes` and `--timeout`.
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { prose, toKey } from '../base/prose.ts';
import { escapeLine, escapeProse, type Line } from '../base/line.ts';
import { parseTimeout } from '../base/duration.ts';
import { reportError } from '../base/error-text.ts';
import { EXIT_ERROR, EXIT_OK, type ExitCode } from '../base/exit-code.ts';
import { mapInParallel } from '@runtime-enforcer/api/base/parallel';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import { poll } from '../base/poll.ts';
import { confirm, isWarning, type Note, printLine, type Terminal, writeNote } from '../base/terminal.ts';
import type { CommandOptions, RunCommand } from '../cluster/command-context.ts';
import { withGitWarnings } from '../cluster/git-managers.ts';
import { type Batch, type Plan, type PlanStep, type Wait, REQUESTED, SKIPPED } from './plan.ts';
import type { Overrides } from './checks/refusals.ts';
import { type Review, reviewChanges } from './checks/review-changes.ts';
import { readAccepted } from './refusal.ts';

/** How long a command waits for its change before it prints progress. */
const QUIET_MS = 2_000;

/**
 * Says whether a command asks for confirmation and waits for its change, when the user gives none of `--yes`, `--wait`,
 * `--no-wait` and `--timeout`. Scripts rely on these defaults.
 */
export interface WriteDefaults {
  /**
   * When the command asks for confirmation. If there is no terminal to ask on, `onTerminal` continues without the
   * question unless the plan loses data, and `always` fails.
   */
  readonly asks: 'never' | 'onTerminal' | 'always';
  readonly waits: boolean;
  /** The longest time for each single wait of the command, such as `5m`. */
  readonly timeout: string;
  /** Set if `--yes` also overrides the refusals of the review. */
  readonly yesOverrides?: boolean;
}

export const PROTECTING: WriteDefaults = { asks: 'onTerminal', waits: true, timeout: '5m' };
/**
 * The default options of commands that replace pods, such as `bind`, and of `policy prune`. If such a command needs a
 * confirmation and there is no terminal to ask on, it fails unless the user has given `--yes`.
 */
export const ROLLING: WriteDefaults = { ...PROTECTING, asks: 'always' };
export const PROMOTING: WriteDefaults = { ...PROTECTING, timeout: '30s', yesOverrides: true };
export const EDITING: WriteDefaults = { asks: 'onTerminal', waits: false, timeout: '1m' };

export interface ApplyOptions extends WriteDefaults, Overrides {
  /** The value of `--dry-run`. `client` sends no write, and with `server` the API server only validates writes. */
  readonly dryRun: 'none' | 'client' | 'server';
  /** Set if a refusal of the review also fails a dry run. */
  readonly refusesDryRun?: boolean;
}

/**
 * Creates a command that changes the cluster. The command parses the common options, such as `--dry-run` and
 * `--timeout`, calls `makePlan` to find out what to change, and then carries out that plan.
 */
export function createWriteCommand(
  defaults: WriteDefaults,
  makePlan: (...given: Parameters<RunCommand>) => Promise<Plan>,
): RunCommand {
  return async (context, operands, options) => {
    const dryRun = options.text('dry-run') ?? 'none';
    if (dryRun !== 'none' && dryRun !== 'client' && dryRun !== 'server')
      throw new UsageError('invalid --dry-run, expected "none", "client" or "server"');
    const timeout = options.text('timeout') ?? defaults.timeout;
    parseTimeout(timeout, '--timeout');
    const accepted = readAccepted(options);
    const yes = isConfirmed(options) ? 'given' : 'missing';
    const connect = async () => {
      const connection = await context.connect();
      const client = dryRun === 'none' ? connection.client : withDryRun(connection.client);
      return withGitWarnings({ ...connection, client }, context.terminal, dryRun !== 'none');
    };
    return await applyPlan(context.terminal, await makePlan({ ...context, connect }, operands, options), {
      dryRun,
      timeout,
      accepted,
      yes: defaults.yesOverrides === true ? yes : undefined,
      asks: isConfirmed(options) ? 'never' : defaults.asks,
      waits: options.flag('wait') || (defaults.waits && !options.flag('no-wait')),
    });
  };
}

function withDryRun(client: ApiClient): ApiClient {
  const request: ApiClient['request'] = async ({ method = 'GET', ...given }) =>
    await client.request({
      ...given,
      method,
      query: { ...given.query, ...(method !== 'GET' && { dryRun: 'All' }) },
    });
  return { ...client, request };
}

/**
 * Carries out a plan: prints its preview, asks for confirmation, writes the changes and waits for their effect. For
 * `--dry-run=server`, the plan must have been made with a client that marks every write as a dry run.
 * @throws RefusalError if the review refuses the plan's changes
 * @throws PluginError if the user declines, or a step fails
 */
export async function applyPlan(terminal: Terminal, plan: Plan, options: ApplyOptions): Promise<ExitCode> {
  const isReal = options.dryRun === 'none';
  const { warnings, refusal } = await reviewPlan(plan, options);
  if (isReal && plan.refusal)
    return await applyPlan(terminal, { ...plan.refusal, notes: plan.notes ?? [] }, options);
  const asks = isReal ? options.asks : 'never';
  const mayAsk = asks !== 'never' && terminal.interactive;
  if (typeof plan.summary === 'string') terminal.write(plan.summary);
  else if (typeof plan.summary === 'function') plan.summary(terminal);
  else print(terminal, plan.summary);
  printNotes(terminal, plan.notes);
  if (plan.decide) return await applyPlan(terminal, await plan.decide(terminal, mayAsk), options);
  printNotes(terminal, [...warnings, ...(plan.afterReview ?? [])]);
  const needsAnswer = asks === 'always' || (asks === 'onTerminal' && plan.losesData === true);
  if (plan.question && (mayAsk || needsAnswer)) {
    printNotes(terminal, plan.question.slice(0, -1));
    if (!mayAsk)
      throw new PluginError(
        'confirmation requires a terminal',
        'To make the change without a question, pass --yes. To only preview the change, pass --dry-run=server.',
      );
    if (!(await confirm(terminal, plan.question.at(-1) ?? ''))) throw new PluginError('nothing was changed');
  }
  await takeSteps(terminal, plan.steps ?? [], options);
  const { parts = [] } = plan;
  let { exitCode = EXIT_OK } = plan;
  let failures = 0;
  for (const part of parts) {
    try {
      const ofPart = await applyPlan(terminal, await part(), options);
      if (exitCode === EXIT_OK) exitCode = ofPart;
    } catch (error) {
      for (const line of reportError(error).lines) terminal.note(line);
      failures++;
    }
  }
  if (failures > 0) {
    terminal.note(`${failures} of ${parts.length} changes failed.`);
    return EXIT_ERROR;
  }
  if (isReal) printNotes(terminal, plan.next);
  printNotes(terminal, plan.closingNotes);
  if (refusal) {
    const [, ...details] = reportError(refusal).lines;
    printNotes(terminal, [
      { warning: prose`without --dry-run, this command fails: ${refusal.problem}`, details },
    ]);
  }
  const shortfall = await plan.findShortfall?.();
  if (shortfall === undefined) return exitCode;
  const { problem, details } = shortfall;
  printNotes(terminal, isReal ? [prose`error: ${problem}`, ...details] : [{ warning: problem, details }]);
  return isReal && exitCode === EXIT_OK ? (shortfall.exitCode ?? EXIT_ERROR) : exitCode;
}

/** Reviews the changes of a plan, and throws the refusal unless a dry run is to report it. */
async function reviewPlan({ changes, decide, notes = [] }: Plan, options: ApplyOptions): Promise<Review> {
  const refuses = options.dryRun === 'none' || options.refusesDryRun === true;
  // The plan that `decide` returns is reviewed too, and the warnings are printed then.
  if (changes === undefined || (decide !== undefined && !refuses))
    return { warnings: [], refusal: undefined };
  const { warnings, refusal } = await reviewChanges(changes, options);
  if (refusal !== undefined && (refuses || refusal.harms.some((harm) => harm === changes.failsPreview)))
    throw refusal;
  const printed = new Set(notes.filter(isWarning).map(({ warning }) => toKey(warning)));
  return { warnings: warnings.filter(({ warning }) => !printed.has(toKey(warning))), refusal };
}

async function takeSteps(
  terminal: Terminal,
  steps: readonly PlanStep[],
  options: ApplyOptions,
): Promise<void> {
  const { dryRun, waits, timeout } = options;
  const isReal = dryRun === 'none';
  for (const step of steps) {
    if ('tasks' in step) {
      if (dryRun !== 'client') await runBatch(terminal, step, options);
    } else if ('check' in step) {
      if (isReal && (waits || step.isRequired === true)) await wait(terminal, step, timeout);
    } else if ('findFailure' in step) {
      const failure = step.findFailure();
      if (failure !== undefined) throw failure;
    } else {
      const isSent = isReal || (dryRun === 'server' && step.isDependent !== true);
      const response = isSent ? await step.write?.() : undefined;
      if (response === SKIPPED || (response === REQUESTED && isReal)) continue;
      step.show?.(response);
      const { done, would } = step;
      print(terminal, isReal ? done : (would ?? done?.map((line) => prose`${line} (${dryRun} dry run)`)));
    }
  }
}

async function runBatch(
  terminal: Terminal,
  { parallel, tasks, triesAll = false }: Batch,
  options: ApplyOptions,
): Promise<void> {
  const silent = {
    ...terminal,
    write: () => undefined,
    note: () => undefined,
    print: undefined,
    warn: undefined,
  };
  const failures: PluginError[] = [];
  await mapInParallel(tasks, parallel, async ({ title, steps, done, remedy }) => {
    try {
      await takeSteps(silent, await steps(), options);
    } catch (cause) {
      const [first = '', ...others] = reportError(cause).lines;
      for (const line of [prose`${escapeUnprintable(title)}: ${first}`, ...others]) terminal.note(line);
      if (!triesAll) throw new PluginError(`stopped at ${title}`, remedy, { cause });
      failures.push(new PluginError(`${title} was not changed`, remedy, { cause }));
      return;
    }
    if (done === undefined || options.dryRun !== 'none') return;
    const line = escapeLine(done());
    if (terminal.progress === undefined) printLine(terminal, line);
    else terminal.progress(line);
  });
  if (failures[0] !== undefined) throw failures[0];
}

async function wait(terminal: Terminal, { check }: Wait, timeout: string): Promise<void> {
  let shown = '';
  const done = await poll(parseTimeout(timeout, '--timeout'), async (attempt) => {
    const progress = await check(attempt);
    if ('done' in progress || attempt.isLast) printNotes(terminal, progress.notes);
    if ('done' in progress) return progress.done;
    if (toKey(progress.pending) !== shown && (attempt.isLast || attempt.waitedMs >= QUIET_MS)) {
      shown = toKey(progress.pending);
      printNotes(terminal, [prose`Waiting: ${progress.pending}.`]);
    }
    if (attempt.isLast) throw progress.timeout;
    return undefined;
  });
  print(terminal, done);
}

function print(terminal: Terminal, lines: readonly Line[] = []): void {
  for (const line of lines) printLine(terminal, escapeLine(line));
}

/** Prints notes to standard error, with their unprintable characters escaped. */
export function printNotes(terminal: Terminal, notes: readonly Note[] = []): void {
  for (const each of notes) writeNote(terminal, escapeNote(each));
}

function escapeNote(given: Note): Note {
  if (!isWarning(given)) return escapeLine(given);
  const { warning, details = [] } = given;
  return {
    ...given,
    warning: escapeProse(warning),
    details: details.map(escapeLine),
  };
}

/** Returns whether the user has confirmed the change in advance, with `--yes`. */
export function isConfirmed(options: CommandOptions): boolean {
  return options.flag('yes');
}
