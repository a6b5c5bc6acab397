// This file defines the lines that commands print for people. These lines are not wrapped for a pipe, whereas `Screen`
// wraps them for a terminal.
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { type ClusterOptions, type Command, formatCommand, NO_OPTIONS } from './command.ts';
import { formatProse, isProse, mapWords, partsOf, type Prose, prose } from './prose.ts';

/** One piece of output. Prose may be wrapped on a terminal. */
export type Line = Prose | Verbatim | Message;

/**
 * One line that must reach the user unchanged: a command to paste, a line of a file or of a diff, or a user's own text.
 * The line is never wrapped. This type is an object and not a string, so that the linter reports any attempt to insert
 * it into a sentence, which could be wrapped.
 */
export interface Verbatim {
  readonly verbatim: Prose;
}

/** A sentence, and the commands that it introduces. */
export interface Message {
  /** A prefix such as `Name:`, including its padding. On a terminal, wrapped text is indented to the label's end. */
  readonly label?: string;
  readonly text: Prose;
  /** Each of these commands is printed below the text, on a line of its own, also in a pipe. */
  readonly commands?: readonly Command[] | undefined;
  /**
   * The text that the browser page shows instead of this line. Set it if the line tells the user to add an option,
   * which the page does not have. With an empty string, the page leaves the line out.
   */
  readonly onPage?: Prose | undefined;
}

/** Returns a command as an indented line of its own, to print below the sentence that introduces it. */
export function toCommandLine(command: Command): Prose {
  return prose`  ${command}`;
}

/** Splits a file or a table into lines that are never wrapped, so that they keep their layout on every terminal. */
export function toVerbatimLines(text: string): Verbatim[] {
  return text
    .replace(/\n$/, '')
    .split('\n')
    .map((verbatim) => ({ verbatim }));
}

/**
 * Turns commands into text. It adds the user's options that select the cluster, so everything that a user will see must
 * go through the printer of the terminal.
 */
export class Printer {
  /** These are set as soon as the command line has been parsed. */
  clusterOptions: ClusterOptions = NO_OPTIONS;

  /** Returns a text as a string, for data or a table cell. Unprintable characters are not escaped. */
  format(text: Prose): string {
    return formatProse(text, this.clusterOptions);
  }

  /** Returns the line without wrapping it, which is how it is written to a pipe. */
  toPlainText(line: Line): string {
    return toPlainText(line, this.clusterOptions);
  }
}

/** Returns the line without wrapping it. Without `options`, it is fit for comparing lines, and for offline commands. */
export function toPlainText(line: Line, options = NO_OPTIONS): string {
  if (isProse(line)) {
    // Callers escape the words of a line, but a command can be escaped only after it has been quoted.
    return partsOf(line)
      .map((part) => (typeof part === 'string' ? part : escapeUnprintable(formatCommand(part, options))))
      .join('');
  }
  if ('verbatim' in line) return toPlainText(line.verbatim, options);
  const { label = '', text, commands = [] } = line;
  const below = commands.map((each) => `${' '.repeat(label.length)}  ${toPlainText(each, options)}`);
  return [label + toPlainText(text, options), ...below].join('\n');
}

export function escapeProse(text: Prose): Prose {
  return mapWords(text, escapeUnprintable);
}

/** Escapes the unprintable characters in a line. The label is left alone, because it may contain colour codes. */
export function escapeLine(line: Line): Line {
  if (isProse(line)) return escapeProse(line);
  if ('verbatim' in line) return { verbatim: escapeProse(line.verbatim) };
  return { ...line, text: escapeProse(line.text) };
}

/** Moves the line two columns to the right. */
export function indentLine(line: Line): Line {
  if (isProse(line)) return prose`  ${line}`;
  if ('verbatim' in line) return { verbatim: prose`  ${line.verbatim}` };
  return { ...line, label: `  ${line.label ?? ''}` };
}
