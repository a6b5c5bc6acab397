// What a command prints for people. A pipe gets each line whole, and `Screen` lays it out for a terminal. The browser
// loads this file too.
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';

/** A string is prose. */
export type Line = string | Verbatim | Sentence;

/**
 * One line that must reach the user unchanged: a command to paste, a line of a file or of a diff, or a user's own text.
 * It is never wrapped. It is an object so that the linter reports an attempt to put it into a sentence.
 */
export interface Verbatim {
  readonly verbatim: string;
}

export interface Sentence {
  /** Precedes the text, with its padding. On a terminal, the text continues in the column in which it began. */
  readonly label?: string;
  readonly text: string;
  /** Follows the text. On a terminal, it has a line of its own. */
  readonly command?: string | undefined;
}

/** A command on a line of its own, indented below the sentence that introduces it. */
export function toCommandLine(command: string): Verbatim {
  return { verbatim: `  ${command}` };
}

/** The lines of a file or of a table, which keep their indentation and their length on every terminal. */
export function toVerbatimLines(text: string): Verbatim[] {
  return text
    .replace(/\n$/, '')
    .split('\n')
    .map((verbatim) => ({ verbatim }));
}

/** The line as a pipe gets it. */
export function toPlainText(line: Line): string {
  if (typeof line === 'string') return line;
  if ('verbatim' in line) return line.verbatim;
  const { label = '', text, command } = line;
  return command === undefined ? `${label}${text}` : `${label}${text} ${command}`;
}

/** Escapes everything but a label, which may have a colour. */
export function escapeLine(line: Line): Line {
  if (typeof line === 'string') return escapeUnprintable(line);
  if ('verbatim' in line) return { verbatim: escapeUnprintable(line.verbatim) };
  const escaped = { ...line, text: escapeUnprintable(line.text) };
  return line.command === undefined ? escaped : { ...escaped, command: escapeUnprintable(line.command) };
}

/** Moves the line two columns to the right. */
export function indentLine(line: Line): Line {
  if (typeof line === 'string') return `  ${line}`;
  if ('verbatim' in line) return { verbatim: `  ${line.verbatim}` };
  return { ...line, label: `  ${line.label ?? ''}` };
}
