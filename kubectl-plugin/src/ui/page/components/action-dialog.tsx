import type { ComponentChildren } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Action, DiffLine, Outcome, Plan, WorkloadPlace } from '../../server/actions.ts';
import { sendAction, stopRun, useProgress } from '../plugin-client.ts';
import { Badges, Failure, toSentence, Warnings } from './elements.tsx';
import { counted } from '../../../output/named.ts';

const UNFOLDED_NOTES = 2;
const DEBOUNCE_MS = 250;

/** An action that the user is about to confirm. */
export interface Intent {
  /** Names the action on its buttons. */
  readonly label: string;
  /** The object or path that it applies to. */
  readonly subject: string;
  readonly explanation: string;
  readonly details?: ComponentChildren;
  readonly action: Action;
  /** A field of the action that the user types. */
  readonly input?: {
    readonly field: 'executable' | 'reason';
    readonly label: string;
    readonly initial?: string;
  };
  /** A field of the action that the user can switch on. */
  readonly option?: { readonly field: 'restrict'; readonly label: string };
}

/** Shows the preview of an action, and applies it on confirmation. `onClose` gets the outcome if it was applied. */
export function ActionDialog({ intent, onClose }: { intent: Intent; onClose: (outcome?: Outcome) => void }) {
  const { label, subject, explanation, details, input, option } = intent;
  const dialog = useRef<HTMLDialogElement>(null);
  const applied = useRef<Outcome | undefined>(undefined);
  const [text, setText] = useState(input?.initial ?? '');
  const [failed, setFailed] = useState<Outcome>();
  const [isChecked, setChecked] = useState(false);
  const [run, setRun] = useState<string>();
  const progress = useProgress(run);
  const [preview, setPreview] = useState<{ key: string; failed: Outcome | undefined; outcome: Outcome }>();
  const action = {
    ...intent.action,
    ...(input && { [input.field]: text }),
    ...(option && { [option.field]: isChecked }),
  };
  const key = JSON.stringify(action);
  const isApplying = run !== undefined;
  const isComplete = input === undefined || text !== '';
  const isCurrent = preview?.key === key && preview.failed === failed;
  const isValid = isCurrent && preview.outcome.error.length === 0;
  const canConfirm = isValid && preview.outcome.plan?.steps.length !== 0 && !isApplying;

  useLayoutEffect(() => dialog.current?.showModal(), []);

  // After a failure the preview is repeated, because the object may have changed.
  useEffect(() => {
    if (!isComplete) return undefined;
    let isWanted = true;
    const load = async () => {
      const outcome = await sendAction('preview', action);
      if (isWanted) setPreview({ key, failed, outcome });
    };
    const timer = setTimeout(() => void load(), input ? DEBOUNCE_MS : 0);
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }, [key, failed]);

  async function confirm(event: Event): Promise<void> {
    event.preventDefault();
    if (!canConfirm) return;
    const id = crypto.randomUUID();
    setRun(id);
    const outcome = await sendAction('apply', action, { id, changes: preview.outcome.changes });
    setRun(undefined);
    if (outcome.error.length > 0) setFailed(outcome);
    else {
      applied.current = outcome;
      dialog.current?.close();
    }
  }

  /** The dialog stays until the outcome of a running command is known. */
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
              autocomplete="off"
              spellcheck={false}
              onInput={(event) => setText(event.currentTarget.value)}
            />
          </label>
        )}
        {option && (
          <label class="option">
            <input type="checkbox" checked={isChecked} onChange={() => setChecked(!isChecked)} />
            {option.label}
          </label>
        )}
        {failed && <Failure lines={[...(failed.plan ? failed.notes : failed.output), ...failed.error]} />}
        {isComplete && preview && <Preview outcome={preview.outcome} />}
        <div class="actions decision">
          <span class="muted" role="status">
            {isApplying && `Applying… ${progress}`}
            {isComplete && !isCurrent && 'Checking with the API server…'}
            {canConfirm && 'Checked with a dry run.'}
          </span>
          <button type="button" onClick={() => (isApplying ? stopRun(run) : dialog.current?.close())}>
            {isApplying ? 'Stop' : 'Cancel'}
          </button>
          <button class="primary" aria-disabled={!canConfirm}>
            {label}
          </button>
        </div>
      </form>
    </dialog>
  );
}

/** The warnings and the changes of an action. */
function Preview({ outcome }: { outcome: Outcome }) {
  const { error, notes, warnings, output, diff, changes, plan } = outcome;
  const remarks = diff.length === 0 ? [...notes, ...output] : notes;
  const changed = (
    <pre class="diff" tabIndex={0} role="group" aria-label="Preview">
      {diff.map(toLine)}
    </pre>
  );
  return (
    <>
      <Failure lines={error} />
      <Warnings texts={warnings} />
      {plan && <PlanTables plan={plan} />}
      <Notes lines={remarks} />
      {diff.length > 0 && plan && (
        <details>
          <summary>{counted(changes.length, 'change')} in full</summary>
          {changed}
        </details>
      )}
      {diff.length > 0 && !plan && (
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

function PlanList<Row extends WorkloadPlace>(props: {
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
      <summary>{lines.length} notes of the command</summary>
      {text}
    </details>
  );
}

function toLine({ change, text }: DiffLine) {
  if (change === 'added') return <ins class="green">+ {text}</ins>;
  if (change === 'removed') return <del class="red">− {text}</del>;
  return <span class={change === 'skipped' ? 'muted' : undefined}>{`  ${text}`}</span>;
}
