// Shows what an action is doing or has done, after the user has confirmed it.
import { useEffect } from 'preact/hooks';
import { counted } from '../../../output/named.ts';
import type { Outcome, RunningAction } from '../../server/actions.ts';
import { fetchOutcome, stopRun } from '../plugin-client.ts';
import { capitalize } from './elements.tsx';

/** The names of the two actions for selected workloads, by the mode that they lead to. */
export const BULK_LABELS = {
  shells: 'Try denying shells',
  monitor: 'Try own allow-list',
  protect: 'Enforce own allow-list',
} as const;

const RESULT_MS = 20_000;

/** Shows the outcome of an action. The message goes away by itself only if the action did everything. */
export function Result({ outcome, onDismiss }: { outcome: Outcome; onDismiss: () => void }) {
  const leftOut = (outcome.plan?.leftOut ?? []).map(
    ({ namespace, kind, name, reason }) => `${kind} ${namespace}/${name} was left out: ${reason}.`,
  );
  const hasFailed = outcome.error.length > 0;
  const isComplete = !hasFailed && leftOut.length + outcome.shortfall.length === 0;
  useEffect(() => {
    const timer = isComplete ? setTimeout(onDismiss, RESULT_MS) : undefined;
    return () => clearTimeout(timer);
  }, [outcome]);
  let lines = outcome.output;
  if (hasFailed) lines = [...failureLines(outcome), ...outcome.written.map((line) => `${line}.`)];
  else if (lines.length === 0) lines = ['Nothing was changed.'];
  return (
    <div class={`toast ${isComplete ? 'green' : 'amber'}`}>
      <p class="lines" tabIndex={0}>
        {[...lines, ...leftOut, capitalize(outcome.shortfall.join('\n'))].join('\n').trim()}
      </p>
      <button class="quiet" onClick={onDismiss}>
        Dismiss
      </button>
    </div>
  );
}

/**
 * Returns the lines to show when applying a change has failed: what the plugin printed, and then the error. If the
 * outcome has a `plan`, the notes are shown instead of the standard output, because they say why a workload failed.
 */
export function failureLines({ plan, notes, output, error }: Outcome): readonly string[] {
  const context = plan ? notes : output;
  return [...context, ...error];
}

/** Shows an action that was started in another tab or before a reload, and passes its outcome to `onEnd`. */
export function OtherRun({ run, onEnd }: { run: RunningAction; onEnd: (outcome: Outcome) => void }) {
  const { id, mode, deniesShells, workloads, line } = run;
  useEffect(() => {
    // If the request fails, the request for the view fails too, and the page shows that error.
    fetchOutcome(id)
      .then((outcome) => outcome && onEnd(outcome))
      .catch(() => undefined);
  }, [id]);
  return (
    <div class="callout blue spread" role="group" aria-label="Running action">
      <p>
        <strong>{`"${BULK_LABELS[deniesShells ? 'shells' : mode]}" is still running for ${counted(workloads, 'workload')}.`}</strong>{' '}
        {line}
      </p>
      <button onClick={() => stopRun(id)}>Stop</button>
    </div>
  );
}
