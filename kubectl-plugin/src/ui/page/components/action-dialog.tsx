import type { ComponentChildren } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Action, DiffLine, Outcome, Plan, WorkloadRef } from '../../server/actions.ts';
import { applyAction, previewAction, stopRun, useProgress } from '../plugin-client.ts';
import { Badges, Failure, toSentence, Warnings } from './elements.tsx';
import { failureLines } from './results.tsx';
import { counted } from '../../../output/named.ts';

const UNFOLDED_NOTES = 2;
const DEBOUNCE_MS = 250;

/** Describes a change that the user has clicked, such as allowing a program, for the dialog that confirms it. */
export interface Intent {
  /** The name of the action on its buttons, such as "Allow". */
  readonly label: string;
  /** The object or path that the action applies to. The title of the dialog shows it after the label. */
  readonly subject: string;
  readonly explanation: string;
  readonly details?: ComponentChildren;
  readonly action: Action;
  /** Whether the dialog collapses the YAML diff, because `explanation` already says what the action does. */
  readonly isPreviewFolded?: boolean;
  /**
   * An optional text box in the dialog. What the user types is sent to the plugin as the property of `action` that
   * `field` names.
   */
  readonly input?: {
    readonly field: 'executable' | 'reason';
    readonly label: string;
    readonly initial?: string;
  };
  /**
   * An optional checkbox in the dialog. Its state is sent to the plugin as the property of `action` that `field` names.
   */
  readonly option?: { readonly field: 'restrict'; readonly label: string } | undefined;
  /** The durations from which the user chooses the property `time` of `action`. */
  readonly times?: readonly string[];
}

interface ActionDialogProps {
  readonly intent: Intent;
  /** A value that changes whenever another view is shown behind the dialog. */
  readonly place: string;
  readonly isOtherRunning: boolean;
  /** Receives the outcome if the action was applied, and nothing if the user cancelled. */
  readonly onClose: (outcome?: Outcome) => void;
}

/** Shows the preview of an action, and applies the action when the user confirms it. */
export function ActionDialog({ intent, place, isOtherRunning, onClose }: ActionDialogProps) {
  const { label, subject, explanation, details, input, option, times } = intent;
  const dialog = useRef<HTMLDialogElement>(null);
  const applied = useRef<Outcome | undefined>(undefined);
  const [text, setText] = useState(input?.initial ?? '');
  const [failed, setFailed] = useState<Outcome>();
  const [written, setWritten] = useState<readonly string[]>([]);
  const [attempt, setAttempt] = useState(0);
  const [isChecked, setChecked] = useState(false);
  const [time, setTime] = useState('time' in intent.action ? intent.action.time : '');
  const [run, setRun] = useState<string>();
  const [refused, setRefused] = useState<Outcome>();
  const [overrides, setOverrides] = useState(false);
  const progress = useProgress(run);
  const action = { ...intent.action };
  if (input !== undefined) Object.assign(action, { [input.field]: text });
  if (option !== undefined) Object.assign(action, { [option.field]: isChecked });
  if (times !== undefined) Object.assign(action, { time });
  if (overrides) Object.assign(action, { accepted: refused?.needed });
  const isComplete = input === undefined || text !== '';
  const preview = usePreview(isComplete ? action : undefined, attempt, input ? DEBOUNCE_MS : 0);
  const isCurrent = preview?.isCurrent === true;
  const isApplying = run !== undefined;
  const exitLabel = written.length === 0 ? 'Cancel' : 'Close';
  const canConfirm = isCurrent && isApplicable(preview.outcome) && !isApplying;

  useLayoutEffect(() => dialog.current?.showModal(), []);

  // The user's consent covers only the refusal that was shown. If a later preview is refused too, ask again.
  useLayoutEffect(() => {
    if (!isCurrent || (overrides && preview.outcome.needed === undefined)) return;
    setRefused(preview.outcome.needed && preview.outcome);
    setOverrides(false);
  }, [preview?.outcome]);

  // The browser's Back button works while a dialog is open. Close the dialog then, because the user could take it to be
  // about the view that is now behind it. A confirmed promotion changes the view too, and must still show its outcome.
  const firstPlace = useRef(place);
  useEffect(() => {
    if (place !== firstPlace.current && !isApplying) dialog.current?.close();
  }, [place]);

  async function confirm(event: Event): Promise<void> {
    event.preventDefault();
    if (!canConfirm) return;
    const id = crypto.randomUUID();
    setRun(id);
    const outcome = await applyAction(action, id, preview.outcome.changes);
    setRun(undefined);
    if (outcome.error.length > 0) {
      setFailed(outcome);
      setWritten([...new Set([...written, ...outcome.written])]);
      // The objects may have changed, so the user must confirm a new preview.
      setAttempt(attempt + 1);
    } else {
      applied.current = outcome;
      dialog.current?.close();
    }
  }

  /**
   * Called when the dialog has closed. If the confirmed change is still being applied, the dialog is opened again, so
   * that the user sees the outcome.
   */
  function closed(): void {
    if (isApplying && applied.current === undefined) dialog.current?.showModal();
    else onClose(applied.current);
  }

  return (
    <dialog ref={dialog} aria-labelledby="dialog-title" onClose={closed}>
      <form onSubmit={(event) => void confirm(event)}>
        <h2 id="dialog-title">
          {label} <code>{subject}</code>
        </h2>
        <p class="muted">{explanation}</p>
        {details}
        {input && (
          <label>
            {input.label}
            <input
              value={text}
              aria-required
              autocomplete="off"
              spellcheck={false}
              onInput={(event) => setText(event.currentTarget.value)}
            />
          </label>
        )}
        {times && (
          <label>
            Duration
            <select value={time} onChange={(event) => setTime(event.currentTarget.value)}>
              {times.map((each) => (
                <option>{each}</option>
              ))}
            </select>
          </label>
        )}
        {option && (
          <label class="option">
            <input type="checkbox" checked={isChecked} onChange={() => setChecked(!isChecked)} />
            {option.label}
          </label>
        )}
        {isOtherRunning && (
          <p class="callout amber">
            Another action is still running. If it changes the same objects, this preview can fail or become
            out of date.
          </p>
        )}
        {failed && !isRepeated(failed, preview?.outcome) && <Failure lines={failureLines(failed)} />}
        {written.length > 0 && <Written lines={written} />}
        {refused?.needed && (
          <>
            <Failure lines={refused.error} />
            <label class="option">
              <input
                type="checkbox"
                checked={overrides}
                disabled={isApplying}
                onChange={() => setOverrides(!overrides)}
              />
              {describeOverride(refused.needed)}
            </label>
          </>
        )}
        {isComplete && preview && preview.outcome.needed === undefined && (
          <Preview outcome={preview.outcome} isFolded={intent.isPreviewFolded === true} />
        )}
        <div class="actions decision">
          <span class="muted" role="status">
            {isApplying && `Applying… ${progress}`}
            {!isComplete && `A ${input.label.toLowerCase()} is required.`}
            {isComplete && !isCurrent && 'Checking with the API server…'}
            {canConfirm &&
              `Checked with a dry run. ${written.length === 0 ? 'Nothing has been changed yet.' : 'Confirm again to continue.'}`}
          </span>
          {isCurrent && !isApplicable(preview.outcome) && (
            <button type="button" onClick={() => setAttempt(attempt + 1)}>
              Check again
            </button>
          )}
          <button type="button" onClick={() => (isApplying ? stopRun(run) : dialog.current?.close())}>
            {isApplying ? 'Stop' : exitLabel}
          </button>
          <button class="primary" aria-disabled={!canConfirm}>
            {label}
          </button>
        </div>
      </form>
    </dialog>
  );
}

/**
 * Requests the preview of an action from the plugin, and returns the latest preview that has arrived. `isCurrent` is
 * false while a newer preview is loading. Nothing is requested while `action` is undefined.
 * @param attempt a number that the caller increases to get a new preview of the same action
 */
function usePreview(action: Action | undefined, attempt: number, delayMs: number) {
  const [loaded, setLoaded] = useState<{ key: string; outcome: Outcome }>();
  const key = JSON.stringify([action, attempt]);
  useEffect(() => {
    if (action === undefined) return undefined;
    let isWanted = true;
    const load = async () => {
      const outcome = await previewAction(action);
      if (isWanted) setLoaded({ key, outcome });
    };
    const timer = setTimeout(() => void load(), delayMs);
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }, [key]);
  return loaded && { outcome: loaded.outcome, isCurrent: loaded.key === key };
}

/**
 * Returns whether the user may confirm a preview. A preview that failed, or whose plan has no steps, cannot be
 * confirmed.
 */
function isApplicable({ error, plan }: Outcome): boolean {
  return error.length === 0 && plan?.steps.length !== 0;
}

function describeOverride({ entrypoints = [], privileged = [] }: NonNullable<Outcome['needed']>): string {
  const risks: string[] = [];
  if (entrypoints.length > 0) risks.push(`containers in ${entrypoints.join(', ')} may be unable to start`);
  if (privileged.length > 0)
    risks.push(`privileged DaemonSets in ${privileged.join(', ')} may stop working on their nodes`);
  return `Make this change anyway. I accept that ${risks.join(', and that ')}.`;
}

/** Returns whether the new preview fails with the same error as the attempt before it, and so shows that error. */
function isRepeated(failed: Outcome, preview: Outcome | undefined): boolean {
  return failed.error.join('\n') === preview?.error.join('\n');
}

/** Lists what an action had changed before it failed or was stopped. The preview below this list has the rest. */
function Written({ lines }: { lines: readonly string[] }) {
  return (
    <>
      <div role="group" aria-label="Already done">
        <h3>Already done</h3>
        <ul class="rows dense plan">
          {lines.map((line) => (
            <li>{line}</li>
          ))}
        </ul>
      </div>
      <h3>Still to do</h3>
    </>
  );
}

/** Shows the result of an action's dry run: its errors, warnings and notes, and what it would change. */
function Preview({ outcome, isFolded }: { outcome: Outcome; isFolded: boolean }) {
  const { error, notes, warnings, shortfall, output, diff, changes, plan } = outcome;
  const remarks = diff.length === 0 ? [...notes, ...output] : notes;
  const changed = (
    <pre class="diff" tabIndex={0} role="group" aria-label="Preview">
      {diff.map(toLine)}
    </pre>
  );
  return (
    <>
      <Failure lines={error} />
      <Warnings texts={[shortfall, ...warnings].map((lines) => lines.join('\n')).filter(Boolean)} />
      {plan && <PlanTables plan={plan} />}
      <Notes lines={remarks} />
      {diff.length > 0 && (plan !== undefined || isFolded) && (
        <details>
          <summary>{counted(changes.length, 'change')} in full</summary>
          {changed}
        </details>
      )}
      {diff.length > 0 && !plan && !isFolded && (
        <div>
          <h3>Preview</h3>
          {changed}
        </div>
      )}
    </>
  );
}

function PlanTables({ plan: { steps, leftOut, unchanged } }: { plan: Plan }) {
  const replaced = steps
    .filter(({ actions }) => actions.includes('bind'))
    .reduce((sum, { pods }) => sum + pods, 0);
  return (
    <>
      <p>
        <strong>
          {steps.length} to change, {leftOut.length} left out, {unchanged} with nothing to do.
        </strong>
        {replaced > 0 && ` This replaces ${counted(replaced, 'pod')}, a few workloads at a time.`}
      </p>
      <PlanList
        title="Left out"
        rows={leftOut}
        describe={({ reason }) => <span class="muted">{reason}</span>}
      />
      <PlanList
        title="Steps"
        rows={steps}
        describe={({ actions, remarks }) => (
          <>
            <Badges tone="amber" texts={remarks} />
            <span>{actions.join(', ')}</span>
          </>
        )}
      />
    </>
  );
}

function PlanList<Row extends WorkloadRef>(props: {
  title: string;
  rows: readonly Row[];
  describe: (row: Row) => ComponentChildren;
}) {
  const { title, rows, describe } = props;
  if (rows.length === 0) return null;
  return (
    <div role="group" aria-label={title}>
      <h3>{title}</h3>
      <ul class="rows dense plan">
        {rows.map((row) => (
          <li>
            <div>
              {row.namespace}/{row.name} <small class="inline">{row.kind}</small>
            </div>
            {describe(row)}
          </li>
        ))}
      </ul>
    </div>
  );
}

function Notes({ lines }: { lines: readonly string[] }) {
  if (lines.length === 0) return null;
  const text = <p class="lines">{lines.map(toSentence).join('\n')}</p>;
  if (lines.length <= UNFOLDED_NOTES) return text;
  return (
    <details>
      <summary>{lines.length} notes</summary>
      {text}
    </details>
  );
}

function toLine({ change, text }: DiffLine) {
  if (change === 'added') return <ins class="green">+ {text}</ins>;
  if (change === 'removed') return <del class="red">− {text}</del>;
  return <span class={change === 'skipped' ? 'muted' : undefined}>{`  ${text}`}</span>;
}
