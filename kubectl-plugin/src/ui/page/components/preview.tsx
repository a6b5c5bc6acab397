import type { ComponentChildren } from 'preact';
import { counted } from '../../../output/named.ts';
import type { DiffLine, Outcome, Plan, WorkloadPlace } from '../../server/action-protocol.ts';
import { Badges, Failure, toSentence, Warnings } from './elements.tsx';

const WARNING = 'warning: ';
const UNFOLDED_NOTES = 2;

/** The warnings and the changes of an action. */
export function Preview({ outcome }: { outcome: Outcome }) {
  const { error, notes: lines, output, diff, changes, plan } = outcome;
  // An indented line continues the previous one.
  const notes = lines.length === 0 ? [] : lines.join('\n').split(/\n(?! )/);
  const remarks = [
    ...notes.filter((note) => !note.startsWith(WARNING)),
    ...(diff.length === 0 ? output : []),
  ];
  const changed = (
    <pre class="diff" tabIndex={0} role="group" aria-label="Preview">
      {diff.map(toLine)}
    </pre>
  );
  return (
    <>
      <Failure lines={error} />
      <Warnings
        texts={notes.filter((note) => note.startsWith(WARNING)).map((note) => note.replace(WARNING, ''))}
      />
      {plan && <PlanTables plan={plan} />}
      <Notes lines={remarks.flatMap((remark) => remark.split('\n'))} />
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
