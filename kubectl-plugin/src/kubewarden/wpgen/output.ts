import { isatty } from 'node:tty';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { createColors, type Terminal } from '../../base/terminal.ts';

/** Returns the functions that colour messages on standard error. `when` is the value of `--color`. */
export function createPainter(when: string): Terminal['colors'] {
  const { NO_COLOR = '', CLICOLOR_FORCE } = process.env;
  const isWanted = NO_COLOR === '' && (CLICOLOR_FORCE === '1' || isatty(process.stderr.fd));
  return createColors(when === 'auto' ? isWanted : when === 'always');
}

export function warn({ note, colors }: Terminal, message: string): void {
  note(`${colors.yellow('WARNING:')} ${escapeUnprintable(message)}`);
}

/** Formats a table with borders, without a final newline. Numbers are aligned to the right. */
export function formatBox(
  titles: readonly string[],
  rows: readonly (readonly (string | number)[])[],
): string {
  const textOf = (cell: string | number = '') => escapeUnprintable(String(cell));
  const widths = titles.map((title, column) =>
    rows.reduce((width, row) => Math.max(width, textOf(row[column]).length), title.length),
  );
  const rule = (left: string, middle: string, right: string) =>
    left + widths.map((width) => '─'.repeat(width + 2)).join(middle) + right;
  const line = (row: readonly (string | number)[]) => {
    const cells = widths.map((width, column) => {
      const cell = row[column];
      return typeof cell === 'number' ? textOf(cell).padStart(width) : textOf(cell).padEnd(width);
    });
    return `│ ${cells.join(' │ ')} │`;
  };
  return [
    rule('┌', '┬', '┐'),
    line(titles),
    rule('├', '┼', '┤'),
    ...rows.map(line),
    rule('└', '┴', '┘'),
  ].join('\n');
}
