import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { Column } from './table.ts';

/** A spreadsheet evaluates such a cell, also after it has removed leading spaces. */
const FORMULA = /^\s*[=+\-@＝＋－＠]/;

/** Formats all columns, quoted as in RFC 4180. An apostrophe keeps a cell that looks like a formula as text. */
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
  // In many locales a spreadsheet splits at semicolons, and would start a cell there.
  return /[",;]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}
