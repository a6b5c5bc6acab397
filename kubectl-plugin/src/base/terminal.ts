// This file gives commands their input and output. Results go to stdout; notes, warnings and prompts go to stderr.
import { isatty } from 'node:tty';
import { styleText } from 'node:util';
import { type Line, type Message, Printer, toPlainText } from './line.ts';
import { type Prose, prose } from './prose.ts';
import { Screen, type Widths } from './screen.ts';

export interface Warning extends Pick<Message, 'commands' | 'onPage'> {
  readonly warning: Prose;
  /** Further lines to print below the warning. They must include their own indentation. */
  readonly details?: readonly Line[];
}

/** A message for standard error. */
export type Note = Line | Warning;

type Style = 'red' | 'green' | 'yellow' | 'bold' | 'dim';
type Colors = Readonly<Record<Style, (text: string) => string>>;

/** The standard streams of a command. */
export interface Terminal {
  /** Functions that colour text for stdout. They do nothing if stdout is not a terminal, or NO_COLOR is not empty. */
  readonly colors: Colors;
  /** Whether the user can answer a prompt. */
  readonly interactive: boolean;
  readonly printer: Printer;
  /** Wraps lines to the terminal's width. It is absent if neither stdout nor stderr is a terminal. */
  readonly screen?: Screen | undefined;
  /** Writes data or a table to standard output, without escaping or wrapping. Prose goes through {@link printLine}. */
  readonly write: (text: string) => void;
  /**
   * An optional handler for the lines of {@link printLine}. If it is set, it receives each line unwrapped, and `write`
   * is not called.
   */
  readonly print?: ((line: Line) => void) | undefined;
  /**
   * An optional handler for the progress line that is printed when one task of a batch finishes. If it is not set,
   * those lines go to stdout.
   */
  readonly progress?: ((line: Line) => void) | undefined;
  /** Writes a line to standard error. */
  readonly note: (line: Line) => void;
  /**
   * An optional handler for the warnings of {@link writeNote}, so that they can be shown apart from other notes. If it
   * is not set, warnings go to `note`.
   */
  readonly warn?: ((warning: Warning) => void) | undefined;
  /**
   * Reads a line from stdin, or returns undefined at its end. The question is printed only if `interactive` is true.
   */
  readonly ask: (question: string) => Promise<string | undefined>;
}

export function createColors(isEnabled: boolean): Colors {
  const paint = (style: Style) => (text: string) =>
    isEnabled ? styleText(style, text, { validateStream: false }) : text;
  return {
    red: paint('red'),
    green: paint('green'),
    yellow: paint('yellow'),
    bold: paint('bold'),
    dim: paint('dim'),
  };
}

export function createTerminal(): Terminal {
  const output = process.stdout;
  const { NO_COLOR = '', TERM } = process.env;
  const interactive = isatty(0) && isatty(2);
  const printer = new Printer();
  const screen = createScreen({ stdout: columnsOf(output), stderr: columnsOf(process.stderr) }, printer);
  return {
    colors: createColors(isatty(output.fd) && NO_COLOR === '' && TERM !== 'dumb'),
    interactive,
    printer,
    screen,
    write: (text) => void output.write(text),
    note: (line) => void process.stderr.write(formatLine(line, { printer, screen }, 'stderr')),
    async ask(question) {
      if (interactive) process.stderr.write(question);
      const { createInterface } = process.getBuiltinModule('node:readline/promises');
      const lines = createInterface({ input: process.stdin, terminal: false });
      try {
        const { promise, resolve } = Promise.withResolvers<string | undefined>();
        lines.once('line', resolve);
        lines.once('close', () => resolve(undefined));
        return await promise;
      } finally {
        lines.close();
      }
    },
  };
}

/**
 * Returns the width of a terminal, or undefined for a pipe. A pseudo-terminal without a size reports 0, and counts as a
 * pipe.
 */
function columnsOf({ isTTY, columns }: NodeJS.WriteStream): number | undefined {
  return isTTY && columns > 0 ? columns : undefined;
}

export function createScreen(widths: Widths, printer: Printer): Screen | undefined {
  return (widths.stdout ?? widths.stderr) === undefined ? undefined : new Screen(widths, printer);
}

/** Returns the text to write for a line, with its final newline. It is wrapped only if the stream is a terminal. */
export function formatLine(
  line: Line,
  { printer, screen }: Pick<Terminal, 'printer' | 'screen'>,
  stream: keyof Widths,
): string {
  const width = screen?.widths[stream];
  if (screen === undefined || width === undefined) return `${printer.toPlainText(line)}\n`;
  return `${screen.layOut(line, width).join('\n')}\n`;
}

/** Writes a line to standard output. Does not escape the text. */
export function printLine(
  terminal: Pick<Terminal, 'write' | 'print' | 'printer' | 'screen'>,
  line: Line,
): void {
  if (terminal.print === undefined) terminal.write(formatLine(line, terminal, 'stdout'));
  else terminal.print(line);
}

export function isWarning(note: Note): note is Warning {
  return typeof note === 'object' && 'warning' in note;
}

/** Writes a note or a warning to stderr. The caller must have escaped any unprintable characters. */
export function writeNote(terminal: Pick<Terminal, 'note' | 'warn'>, note: Note): void {
  if (!isWarning(note)) terminal.note(note);
  else if (terminal.warn !== undefined) terminal.warn(note);
  else {
    const { warning, commands, details = [] } = note;
    for (const line of [{ text: prose`warning: ${warning}`, commands }, ...details]) terminal.note(line);
  }
}

/** Asks a question whose default answer is no. */
export async function confirm({ ask }: Terminal, question: string): Promise<boolean> {
  return /^y(es)?$/i.test((await ask(`${question} [y/N] `))?.trim() ?? '');
}

/**
 * Returns a terminal for the command, and a function `noteOfServer` for the API server's warnings. That function drops
 * each warning that the command has already printed, so that the user does not see it twice.
 */
export function withoutRepeatedWarnings(shared: Terminal) {
  const shown: string[] = [];
  const note = (line: Line): void => {
    shown.push(toPlainText(line));
    shared.note(line);
  };
  const noteOfServer = (line: string): void => {
    if (!repeatsWarning(line, shown)) shared.note(line);
  };
  return { terminal: { ...shared, note }, noteOfServer };
}

/**
 * Returns whether an API server warning repeats a line in `shown`. The server's prefix "OBJECT lowers protection:" is
 * ignored in the comparison.
 */
export function repeatsWarning(line: string, shown: readonly string[]): boolean {
  const [, text] = /^warning: (?:.* lowers protection: )?(.+)/.exec(line) ?? [];
  return text !== undefined && shown.some((each) => each.includes(text));
}
