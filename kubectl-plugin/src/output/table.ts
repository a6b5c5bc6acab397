import { truncate } from '@runtime-enforcer/api/base/truncate';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { hasPath, Screen, widthOf } from '../base/screen.ts';

const GAP = '   ';
const NONE = '<none>';
/** The least width to which a column is shortened. A shorter piece of a text such as a reason would be useless. */
const MIN_SHORTENED = 20;

export interface Column<Row> {
  readonly title: string;
  readonly cell: (row: Row) => string;
  /** If this is set, a table shows the column only with `-o wide`. The setting has no effect on `-o csv`. */
  readonly wide?: boolean;
  /**
   * What happens to the column if the table is too wide for the terminal:
   * - `shorten`: its cells are cut. If any cell contains a path, the column is treated as `note` instead.
   * - `note`: each cell moves below its row, and wraps unless it contains a path.
   * - `verbatim`: each cell moves below its row, and stays on one line.
   * If the table is still too wide after these changes, further columns move below their rows too, from the right.
   */
  readonly overflow?: 'shorten' | 'note' | 'verbatim';
  /** Colours a cell after padding. */
  readonly paint?: (text: string, row: Row) => string;
}

export interface TableOptions<Row> {
  /** If this is set, every column is shown and no cell is cut or moved, as with `-o wide`. */
  readonly wide?: boolean;
  readonly headers?: boolean;
  /** The width of the terminal, or undefined if the output goes to a pipe. */
  readonly width?: number | undefined;
  /**
   * Returns an extra line to print below a row, or an empty string for none. Unprintable characters must already be
   * escaped.
   */
  readonly below?: (row: Row) => string;
}

/** A column with its escaped cells. */
interface FilledColumn<Row> extends Column<Row> {
  readonly texts: readonly string[];
  readonly width: number;
}

/** Formats a table like kubectl. Control characters in cells are escaped. */
export function formatTable<Row>(
  rows: readonly Row[],
  columns: readonly Column<Row>[],
  { wide = false, headers = true, width = Infinity, below: lineBelow }: TableOptions<Row> = {},
): string {
  const filled = columns
    .filter((column) => wide || column.wide !== true)
    .map((column) => fillColumn(column, rows, headers ? column.title.length : 0));
  const below = wide ? [] : chooseBelow(filled, width);
  const kept = filled.filter((column) => !below.includes(column));
  const shown = wide ? kept : shorten(kept, width);

  const pad = (text: string, column: FilledColumn<Row>) =>
    column === shown.at(-1) ? text : text + ' '.repeat(column.width - widthOf(text));
  const lines = headers ? [shown.map((column) => pad(column.title, column)).join(GAP)] : [];
  for (const [at, row] of rows.entries()) {
    const cells = shown.map((column) => paint(column, pad(column.texts[at] ?? '', column), row));
    lines.push(cells.join(GAP), ...formatBelow(below, row, at, width));
    const added = lineBelow?.(row) ?? '';
    if (added !== '') lines.push(added);
  }
  return lines.map((line) => `${line}\n`).join('');
}

/** Returns the width that a table with headers needs to show all of these columns uncut. */
export function widthOfTable<Row>(rows: readonly Row[], columns: readonly Column<Row>[]): number {
  return totalOf(columns.map((column) => fillColumn(column, rows, column.title.length).width));
}

function fillColumn<Row>(column: Column<Row>, rows: readonly Row[], leastWidth: number): FilledColumn<Row> {
  const texts = rows.map((row) => escapeUnprintable(column.cell(row)) || NONE);
  return { ...column, texts, width: texts.reduce((most, text) => Math.max(most, widthOf(text)), leastWidth) };
}

/**
 * Chooses the columns to take out of a table that is wider than `width`, even after its cells are shortened. The cells
 * of these columns are printed below their rows instead. Columns that set `overflow` and cannot be shortened are taken
 * first, starting with the widest. Further columns, except the first, are then taken from the right until the rest fit.
 */
function chooseBelow<Row>(columns: readonly FilledColumn<Row>[], width: number): FilledColumn<Row>[] {
  const movable = columns.filter((column) => column.overflow !== undefined && !mayShorten(column));
  const widestFirst = movable.toSorted((one, other) => other.width - one.width);
  const moved = new Set<FilledColumn<Row>>();
  for (const column of [...widestFirst, ...columns.slice(1).reverse()]) {
    if (totalOf(columns.filter((each) => !moved.has(each)).map(leastWidthOf)) <= width) break;
    moved.add(column);
  }
  return columns.filter((column) => moved.has(column));
}

function shorten<Row>(columns: readonly FilledColumn<Row>[], limit: number): FilledColumn<Row>[] {
  let excess = totalOf(columns.map(({ width }) => width)) - limit;
  return columns.map((column) => {
    const cut = Math.min(excess, column.width - leastWidthOf(column));
    if (cut <= 0) return column;
    excess -= cut;
    const width = column.width - cut;
    return { ...column, width, texts: column.texts.map((text) => cutToWidth(text, width)) };
  });
}

function cutToWidth(text: string, width: number): string {
  let cut = text;
  for (let length = width; widthOf(cut) > width; length--) cut = truncate(text, length);
  return cut;
}

/** Returns the `TITLE: cell` lines below one row, for the columns that did not fit. Empty cells get no line. */
function formatBelow<Row>(
  columns: readonly FilledColumn<Row>[],
  row: Row,
  at: number,
  width: number,
): string[] {
  const labelWidth = Math.max(...columns.map(({ title }) => title.length)) + 1;
  return columns.flatMap((column) => {
    const cell = column.texts[at] ?? NONE;
    if (cell === NONE || cell === '-') return [];
    const label = `  ${`${column.title}:`.padEnd(labelWidth)} `;
    const text = paint(column, cell, row);
    const wraps = (column.overflow === 'note' || column.overflow === 'shorten') && !hasPath(cell);
    return wraps ? new Screen({}).layOut({ label, text }, width) : [label + text];
  });
}

function mayShorten<Row>({ overflow, texts }: FilledColumn<Row>): boolean {
  return overflow === 'shorten' && !texts.some(hasPath);
}

function leastWidthOf<Row>(column: FilledColumn<Row>): number {
  return mayShorten(column) ? Math.min(column.width, MIN_SHORTENED) : column.width;
}

function totalOf(widths: readonly number[]): number {
  return widths.reduce((sum, width) => sum + width + GAP.length, -GAP.length);
}

function paint<Row>(column: Column<Row>, text: string, row: Row): string {
  return column.paint?.(text, row) ?? text;
}
