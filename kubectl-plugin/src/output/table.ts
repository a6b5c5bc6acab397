import { truncate } from '@runtime-enforcer/api/base/truncate';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { hasPath, Screen, widthOf } from '../base/screen.ts';

const GAP = '   ';
const NONE = '<none>';
/** Less of a reason would be of no use. */
const MIN_SHORTENED = 20;

export interface Column<Row> {
  readonly title: string;
  readonly cell: (row: Row) => string;
  /** Shown with `-o wide` only. */
  readonly wide?: boolean;
  /**
   * How the column gives way on a narrow terminal. Without it, the column is treated as `verbatim` once all the others
   * have given way.
   * - `shorten`: its cells are cut. If one has a path, the column is treated as `verbatim`.
   * - `note`: each cell moves below its row, and wraps.
   * - `verbatim`: each cell moves below its row, and stays on one line.
   */
  readonly overflow?: 'shorten' | 'note' | 'verbatim';
  /** Colours a cell after padding. */
  readonly paint?: (text: string, row: Row) => string;
}

export interface TableOptions<Row> {
  /** Shows every column, and every cell whole. */
  readonly wide?: boolean;
  readonly headers?: boolean;
  /** Of the terminal. Undefined for a pipe. */
  readonly width?: number | undefined;
  /** A line to print below a row, already escaped. An empty text adds no line. */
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

/** The width that a table with headers needs in order to show all of these columns whole. */
export function widthOfTable<Row>(rows: readonly Row[], columns: readonly Column<Row>[]): number {
  return totalOf(columns.map((column) => fillColumn(column, rows, column.title.length).width));
}

function fillColumn<Row>(column: Column<Row>, rows: readonly Row[], leastWidth: number): FilledColumn<Row> {
  const texts = rows.map((row) => escapeUnprintable(column.cell(row)) || NONE);
  return { ...column, texts, width: texts.reduce((most, text) => Math.max(most, widthOf(text)), leastWidth) };
}

/**
 * The columns that have to leave the table, so that the others fit once they are shortened. Those that are meant to
 * leave go first, from the widest. The others follow from the right, apart from the first column.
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

/** A cell that says nothing gets no line. */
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
