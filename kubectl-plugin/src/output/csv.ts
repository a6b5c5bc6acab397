import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { Column } from './table.ts';

/** Matches a cell that a spreadsheet would evaluate as a formula, possibly after removing leading spaces. */
const FORMULA = /^\s*[=+\-@＝＋－＠]/;

/**
 * Formats rows as CSV, with the quoting of RFC 4180 but with LF as the line end. A cell that looks like a formula gets
 * a leading apostrophe, so that it stays text.
 */
export function formatCsv<Row>(
  rows: readonly Row[],
  columns: readonly Column<Row>[],
  { headers }: { headers: boolean },
): string {
  const lines = rows.map((row) => columns.map(({ cell }) => cell(row)));
  if (headers) lines.unshift(columns.map(({ title }) => title));
  return lines.map((cells) => `${cells.map(toField).join(',')}\n`).join('');
}

function toField(cell: string): string {
  const shown = escapeUnprintable(cell);
  const text = FORMULA.test(shown) ? `'${shown}` : shown;
  // A cell with a semicolon is quoted too, because spreadsheets in many locales split cells at semicolons.
  return /[",;]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}
