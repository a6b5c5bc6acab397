// The streams of a command. Results go to standard output; notes, warnings and prompts go to standard error.
import { isatty } from 'node:tty';
import colors from 'picocolors';
import { type Line, toPlainText } from './line.ts';
import { Screen, type Widths } from './screen.ts';

export interface Warning {
  readonly warning: string;
  /** Follows the warning, as in a `Sentence`. */
  readonly command?: string | undefined;
  /** The lines that follow it, with their indentation. */
  readonly details?: readonly Line[];
}

/** A message for standard error. */
export type Note = Line | Warning;

/** The standard streams of a command. */
export interface Terminal {
  /** Colours for standard output. */
  readonly colors: ReturnType<typeof colors.createColors>;
  /** Whether the user can answer a prompt. */
  readonly interactive: boolean;
  /** Absent if neither stream is a terminal. */
  readonly screen?: Screen | undefined;
  /** Writes data or a table to standard output, without escaping or wrapping. Prose goes through {@link printLine}. */
  readonly write: (text: string) => void;
  /** Receives the lines of {@link printLine} in place of `write`, before they are laid out. */
  readonly print?: ((line: Line) => void) | undefined;
  /** Receives the line for each finished task of a batch, which otherwise goes to standard output. */
  readonly progress?: ((line: Line) => void) | undefined;
  /** Writes a line to standard error. */
  readonly note: (line: Line) => void;
  /** Receives the warnings of {@link writeNote} in place of `note`, to show them apart. */
  readonly warn?: ((warning: Warning) => void) | undefined;
  /** Reads a line from standard input; undefined at its end. Prompts only if interactive. */
  readonly ask: (question: string) => Promise<string | undefined>;
}

export function createTerminal(): Terminal {
  const output = process.stdout;
  const { NO_COLOR = '', TERM } = process.env;
  const interactive = isatty(0) && isatty(2);
  const screen = createScreen({ stdout: columnsOf(output), stderr: columnsOf(process.stderr) });
  return {
    colors: colors.createColors(isatty(output.fd) && NO_COLOR === '' && TERM !== 'dumb'),
    interactive,
    screen,
    write: (text) => void output.write(text),
    note: (line) => void process.stderr.write(formatLine(line, screen, 'stderr')),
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

/** A pseudo-terminal without a size reports 0. */
function columnsOf({ isTTY, columns }: NodeJS.WriteStream): number | undefined {
  return isTTY && columns > 0 ? columns : undefined;
}

export function createScreen(widths: Widths): Screen | undefined {
  return (widths.stdout ?? widths.stderr) === undefined ? undefined : new Screen(widths);
}

/** What a stream gets for a line, with the newline. */
export function formatLine(line: Line, screen: Screen | undefined, stream: keyof Widths): string {
  const width = screen?.widths[stream];
  if (screen === undefined || width === undefined) return `${toPlainText(line)}\n`;
  return `${screen.layOut(line, width).join('\n')}\n`;
}

/** Writes a line to standard output. Does not escape the text. */
export function printLine(
  { write, print, screen }: Pick<Terminal, 'write' | 'print' | 'screen'>,
  line: Line,
): void {
  if (print === undefined) write(formatLine(line, screen, 'stdout'));
  else print(line);
}

export function isWarning(note: Note): note is Warning {
  return typeof note === 'object' && 'warning' in note;
}

/** Does not escape the text. */
export function writeNote(terminal: Pick<Terminal, 'note' | 'warn'>, note: Note): void {
  if (!isWarning(note)) terminal.note(note);
  else if (terminal.warn !== undefined) terminal.warn(note);
  else {
    const { warning, command, details = [] } = note;
    for (const line of [{ text: `warning: ${warning}`, command }, ...details]) terminal.note(line);
  }
}

/** Asks a question whose default answer is no. */
export async function confirm({ ask }: Terminal, question: string): Promise<boolean> {
  return /^y(es)?$/i.test((await ask(`${question} [y/N] `))?.trim() ?? '');
}

/**
 * Lets a command and the API server share a terminal. The command prints to `terminal`, and `noteOfServer` omits each
 * warning that the command has shown.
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

/** Whether a warning of the API server repeats one that the plan has shown, with or without the object's name. */
export function repeatsWarning(line: string, shown: readonly string[]): boolean {
  const [, text] = /^warning: (?:.* lowers protection: )?(.+)/.exec(line) ?? [];
  return text !== undefined && shown.some((each) => each.includes(text));
}
