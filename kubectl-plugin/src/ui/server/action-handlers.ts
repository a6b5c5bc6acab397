import { listOf, textOf, unchecked } from '../../base/kube-types.ts';
import type { Action, Progress } from './action-protocol.ts';
import { parseAction } from './actions.ts';
import type { LocalServerOptions } from './local-server.ts';
import { reviewPermission } from './permissions.ts';
import { type ActionTarget, runAction } from './run-action.ts';

/** The page names a run with an `id`, by which it follows and stops it. */
const fieldsOf = unchecked<{ action: Action; changes: string[]; id: string }>;

/** The requests with which the page checks, previews and applies actions. */
export function createActionHandlers(target: ActionTarget): LocalServerOptions['handlers'] {
  const runs = new Map<string, { line: string; readonly stop: AbortController }>();
  const actionIn = (body: unknown) => parseAction(fieldsOf(body).action);
  const runIn = (body: unknown) => runs.get(textOf(fieldsOf(body).id));
  return {
    'POST /api/permission': async ({ body }) => await reviewPermission(target.client, actionIn(body)),
    'POST /api/preview': async ({ body }) => await runAction(target, actionIn(body), { kind: 'preview' }),
    async 'POST /api/apply'({ body }) {
      const action = actionIn(body);
      const { id, changes } = fieldsOf(body);
      const run = { line: '', stop: new AbortController() };
      const signal = AbortSignal.any([target.signal, run.stop.signal]);
      const onOutput = (line: string) => void (run.line = line);
      runs.set(textOf(id), run);
      const outcome = await runAction({ ...target, signal, onOutput }, action, {
        kind: 'apply',
        changes: listOf(changes),
      });
      runs.delete(textOf(id));
      return outcome;
    },
    'POST /api/progress': ({ body }) => Promise.resolve({ line: runIn(body)?.line ?? '' } satisfies Progress),
    'POST /api/stop'({ body }) {
      runIn(body)?.stop.abort();
      return Promise.resolve({});
    },
  };
}
