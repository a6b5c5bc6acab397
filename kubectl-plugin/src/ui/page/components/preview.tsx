import { useState } from 'preact/hooks';
import type { DiffLine, Outcome } from '../../server/protocol.ts';
import { Warnings, toSentence } from './elements.tsx';

const WARNING = 'warning: ';
const UNFOLDED_NOTES = 2;

/** The warnings, the changes and the command of an action. */
export function Preview({ outcome: { error, notes: lines, output, diff, commands } }: { outcome: Outcome }) {
  // An indented line continues the previous one.
  const notes = lines.length === 0 ? [] : lines.join('\n').split(/\n(?! )/);
  const remarks = [
    ...notes.filter((note) => !note.startsWith(WARNING)),
    ...(diff.length === 0 ? output : []),
  ];
  const command = commands.join('\n');
  return (
    <>
      {error.length > 0 && (
        <p class="callout red lines" role="alert">
          {error.join('\n')}
        </p>
      )}
      <Warnings
        texts={notes.filter((note) => note.startsWith(WARNING)).map((note) => note.replace(WARNING, ''))}
      />
      <Notes lines={remarks.flatMap((remark) => remark.split('\n'))} />
      {diff.length > 0 && (
        <div>
          <h3>Preview</h3>
          <pre class="code diff" tabIndex={0} role="group" aria-label="Preview">
            {diff.map((line) => (
              <Line {...line} />
            ))}
          </pre>
        </div>
      )}
      {command !== '' && <Command key={command} text={command} />}
    </>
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

function Line({ change, text }: DiffLine) {
  if (change === 'added') return <ins class="green">+ {text}</ins>;
  if (change === 'removed') return <del class="red">− {text}</del>;
  return <span class={change === 'skipped' ? 'muted' : undefined}>{`  ${text}`}</span>;
}

function Command({ text }: { text: string }) {
  const [label, setLabel] = useState('Copy');
  const copy = () =>
    void navigator.clipboard.writeText(text).then(
      () => setLabel('Copied'),
      () => setLabel('Copy failed'),
    );
  return (
    <div>
      <h3>The same in a terminal</h3>
      <div class="command">
        <pre>{text}</pre>
        <button type="button" aria-live="polite" onClick={copy}>
          {label}
        </button>
      </div>
    </div>
  );
}
