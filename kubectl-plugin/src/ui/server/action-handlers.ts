// The HTTP handlers for the actions of the browser page. Running actions are tracked, so that the page can show their
// progress and stop them.
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { Terminal } from '../../base/terminal.ts';
import { type Action, type Outcome, parseAction, type Progress, type RunningAction } from './actions.ts';
import { listOf, textOf, unchecked } from '../../base/kube-types.ts';
import type { LocalServerOptions } from './local-server.ts';
import { reviewPermission } from './permissions.ts';
import { type ActionTarget, runAction } from './run-action.ts';

/**
 * Reads the fields of a request body without validating them. The page chooses an `id` for each action that it applies,
 * and uses that ID to poll for progress and to stop the action.
 */
const fieldsOf = unchecked<{ action: Action; changes: string[]; id: string }>;

interface Run {
  readonly action: Action;
  readonly stop: AbortController;
  readonly progress: { line: string };
  readonly outcome: Promise<Outcome>;
  hasEnded: boolean;
}

function noteFailure({ note }: Pick<Terminal, 'note'>, { notes, error, written }: Outcome): void {
  note('An action of the browser page did not finish:');
  for (const line of [...notes, ...error, ...written]) note({ verbatim: `  ${escapeUnprintable(line)}` });
}

/**
 * Returns the HTTP handlers with which the page checks permissions, and previews, applies, follows and stops actions.
 * `listRunning` returns the actions for selected workloads that have not ended, which can take many minutes.
 */
export function createActionHandlers(target: ActionTarget, terminal: Pick<Terminal, 'note'>) {
  // A run stays in this map after its end, so that a page which has lost its connection can still get the outcome.
  const runs = new Map<string, Run>();
  const actionIn = (body: unknown) => parseAction(fieldsOf(body).action);
  const runIn = (body: unknown) => runs.get(textOf(fieldsOf(body).id));
  const handlers: LocalServerOptions['handlers'] = {
    'POST /api/permission': async ({ body }) => await reviewPermission(target.client, actionIn(body)),
    'POST /api/preview': async ({ body }) => await runAction(target, actionIn(body), { kind: 'preview' }),
    async 'POST /api/apply'({ body }) {
      const action = actionIn(body);
      const { id, changes } = fieldsOf(body);
      const stop = new AbortController();
      const progress = { line: '' };
      const signal = AbortSignal.any([target.signal, stop.signal]);
      const onOutput = (line: string) => void (progress.line = line);
      const outcome = runAction({ ...target, signal, onOutput }, action, {
        kind: 'apply',
        changes: listOf(changes),
      });
      const run = { action, stop, progress, outcome, hasEnded: false };
      runs.set(textOf(id), run);
      const ended = await outcome;
      run.hasEnded = true;
      // The page may have been closed in the meantime, so the terminal shows a failure too.
      if (ended.error.length > 0) noteFailure(terminal, ended);
      return ended;
    },
    'POST /api/progress': ({ body }): Progress => runIn(body)?.progress ?? { line: '' },
    'POST /api/outcome': async ({ body }) => ({ outcome: await runIn(body)?.outcome }),
    'POST /api/stop'({ body }) {
      runIn(body)?.stop.abort();
      return {};
    },
  };
  const listRunning = (): RunningAction[] =>
    [...runs].flatMap(([id, { action, progress, hasEnded }]) =>
      action.kind === 'protectWorkloads' && !hasEnded
        ? {
            id,
            mode: action.mode,
            ...(action.deniesShells && { deniesShells: true }),
            workloads: action.workloads.length,
            ...progress,
          }
        : [],
    );
  return { handlers, listRunning };
}
