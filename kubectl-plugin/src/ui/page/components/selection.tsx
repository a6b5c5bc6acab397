import type { ComponentChildren } from 'preact';
import { useContext, useEffect, useState } from 'preact/hooks';
import { Actions } from './action-button.tsx';

/** The operations with which the checkboxes of a table read and change the set of selected rows. */
export interface Selector<Row> {
  readonly nameOf: (row: Row) => string;
  readonly has: (row: Row) => boolean;
  readonly add: (rows: readonly Row[]) => void;
  readonly remove: (rows: readonly Row[]) => void;
}

/**
 * The selected rows of a table. They stay selected when the user goes to another page of the table or changes a filter.
 */
interface Selection<Row> extends Selector<Row> {
  readonly rows: readonly Row[];
}

/**
 * Keeps track of the selected rows of a table. The selection is cleared whenever an action has been applied.
 * @param nameOf returns the description of a row for screen readers
 */
export function useSelection<Row>(nameOf: (row: Row) => string, keyOf = nameOf): Selection<Row> {
  const [checked, setChecked] = useState<ReadonlyMap<string, Row>>(new Map());
  const { applied } = useContext(Actions);
  useEffect(() => setChecked((known) => (known.size === 0 ? known : new Map())), [applied]);
  return {
    rows: [...checked.values()],
    nameOf,
    has: (row) => checked.has(keyOf(row)),
    add: (rows) =>
      setChecked((known) => new Map([...known, ...rows.map((row) => [keyOf(row), row] as const)])),
    remove(rows) {
      const keys = new Set(rows.map(keyOf));
      setChecked((known) => new Map([...known].filter(([key]) => !keys.has(key))));
    },
  };
}

export function RowCheckbox<Row>({ selection, row }: { selection: Selector<Row>; row: Row }) {
  const isChecked = selection.has(row);
  return (
    <input
      type="checkbox"
      aria-label={`Select ${selection.nameOf(row)}`}
      checked={isChecked}
      onChange={() => selection[isChecked ? 'remove' : 'add']([row])}
    />
  );
}

export function PageCheckbox<Row>({ selection, rows }: { selection: Selector<Row>; rows: readonly Row[] }) {
  const isChecked = rows.every(selection.has);
  return (
    <label>
      <input
        type="checkbox"
        checked={isChecked}
        indeterminate={!isChecked && rows.some(selection.has)}
        onChange={() => selection[isChecked ? 'remove' : 'add'](rows)}
      />
      <span class="unseen">Select the rows of this page</span>
    </label>
  );
}

/** Renders a bar at the bottom of the window with the actions for the selected rows, if any row is selected. */
export function SelectionBar<Row>(props: { selection: Selection<Row>; children: ComponentChildren }) {
  const { rows, remove } = props.selection;
  if (rows.length === 0) return null;
  return (
    <div class="selection" role="group" aria-label="Selection">
      <strong role="status">{rows.length.toLocaleString('en')} selected</strong>
      {props.children}
      <button class="quiet" onClick={() => remove(rows)}>
        Clear selection
      </button>
    </div>
  );
}
