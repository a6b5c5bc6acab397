import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { stringify } from 'csv-stringify/sync';
import type { Column } from './table.ts';

/**
 * Matches a cell that a spreadsheet would evaluate as a formula, possibly after removing leading spaces. The library's
 * option `escape_formulas` misses a formula after a space.
 */
const FORMULA = /^\s*[=+\-@\uff1d\uff0b\uff0d\uff20]/;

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
  // A cell with a semicolon is quoted too, because spreadsheets in many locales split cells at semicolons.
  return stringify(lines, { cast: { string: toText }, quoted_match: ';' });
}

function toText(cell: string): string {
  const shown = escapeUnprintable(cell);
  return FORMULA.test(shown) ? `'${shown}` : shown;
}
