// This file wraps lines for a terminal. Apart from commander's help, no other code wraps prose.
//
// Messages contain paths and shell commands that tenants control. Wrapping must never put such a text at the start of a
// line, where it could look like a command that the plugin suggests. So a line breaks only outside quotes, and outside
// the paths and shell commands that `keepWhole` has seen.
import { stripVTControlCharacters } from 'node:util';
import { TEMPORARY_EXCEPTIONS_KEY } from '@runtime-enforcer/api/resources/api-names';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { Command } from './command.ts';
import { type Line, Printer } from './line.ts';
import { isProse, joinProse, type Part, partsOf, type Prose, splitLines } from './prose.ts';

const PROGRAM = /^(?:kubectl|helm)\b/;
const PATH = /(?:^|[^\w.-])\//;
/** The fields whose strings `keepWhole` remembers as a whole, because they are shell commands or arguments. */
const TEXT_FIELDS = new Set(['arguments', 'allowedShellCommands']);
/**
 * Matches a path or an argument that needs no protection from line wrapping, such as `/usr/bin/ls`. Such a text has no
 * space to break at, and cannot be mistaken for a quotation or a command.
 */
const PLAIN = /^[\w./-]*$/;
/** Matches the paths in the JSON of the annotation that stores temporary exceptions. */
const STORED_PATHS = /(?<=")\/[^"]*/g;
/**
 * Matches the allowed shell commands in a message, as `formatSettings` prints them. They are usually printed without
 * quotes, so their end cannot be found, and the match includes the rest of the line.
 */
const LISTED_TEXTS = /allowedShellCommands: .*/;
/**
 * Matches text in double quotes, single quotes or backticks. Text in single quotes or backticks can contain its own
 * quote character, so the match extends to the last such character. If the closing quote is missing, the match extends
 * to the end of the line.
 */
const QUOTATION = /"(?:[^"\\]|\\.)*"?|(?<!\w)'(?:.*'(?![\w\\])|.*)|`(?:.*`|.*)/g;
/**
 * The characters with which `#toShape` masks the parts of a message that must not be broken: `QUOTED` masks a
 * quotation, and `UNQUOTED` masks a user's path or shell command outside quotes.
 */
const QUOTED = '_';
const UNQUOTED = '\0';

/** Matches the characters that take two terminal columns, such as those of East Asian scripts and most emoji. */
const WIDE =
  /[\u1100-\u115f\u2e80-\u303e\u3041-\u33ff\u3400-\u4dbf\u4e00-\u9fff\ua000-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6]|[\u{1f300}-\u{1faff}]|[\u{20000}-\u{3fffd}]/gu;
const COMBINING = /\p{Mn}/gu;
const ASCII = /^[ -~]*$/;

/** The terminal width in columns for each output stream. It is undefined if the stream is not a terminal. */
export interface Widths {
  readonly stdout?: number | undefined;
  readonly stderr?: number | undefined;
}

export class Screen {
  readonly widths: Widths;
  readonly #printer: Printer;
  /**
   * The users' paths and shell commands inside which no line may break, escaped as they are printed. A path is stored
   * as its separate components, so that they are also recognized in a pattern that contains only some of them.
   */
  readonly #userTexts = new Set<string>();

  constructor(widths: Widths, printer = new Printer()) {
    this.widths = widths;
    this.#printer = printer;
  }

  /** Remembers the paths and shell commands in a value, such as an API response, so that no line breaks inside them. */
  keepWhole(value: unknown, field = ''): void {
    if (typeof value === 'string') {
      for (const text of findUserTexts(value, field))
        if (!PLAIN.test(text)) this.#userTexts.add(escapeUnprintable(text));
    } else if (Array.isArray(value)) {
      for (const item of value) this.keepWhole(item, field);
    } else if (typeof value === 'object' && value !== null) {
      for (const [name, item] of Object.entries(value)) this.keepWhole(item, name);
    }
  }

  /**
   * Wraps a line for a terminal of this width. A resulting line can still be too long, because no break is made inside
   * a word, a quotation, a command, or a text that `keepWhole` has remembered.
   */
  layOut(line: Line, width: number): string[] {
    if (isProse(line)) return splitLines(line).flatMap((each) => this.#layOutProse('', each, width));
    if ('verbatim' in line) return [this.#printer.toPlainText(line)];
    const { label = '', text, commands = [] } = line;
    const lines = this.#layOutProse(label, text, width);
    return [...lines, ...commands.map((each) => `${marginOf(label)}  ${this.#printer.toPlainText(each)}`)];
  }

  /** Wraps one line of prose. A command that ends the text, or a clause before a semicolon, gets a line of its own. */
  #layOutProse(label: string, text: Prose, width: number): string[] {
    const parts = partsOf(text);
    const at = parts.findIndex((part, index) => part instanceof Command && endsClause(parts[index + 1]));
    const [command, next, ...rest] = at === -1 ? [] : parts.slice(at);
    if (command === undefined) return this.#wrapParts(label, parts, width);
    const before = parts.slice(0, at);
    const lead = before.map((part) => this.#printer.toPlainText(part)).join('');
    const margin = marginOf(label + indentOf(lead));
    const lines =
      lead.trim() === ''
        ? [label + lead + this.#printer.toPlainText(command)]
        : [...this.#wrapParts(label, before, width), `${margin}  ${this.#printer.toPlainText(command)}`];
    if (typeof next !== 'string') return lines;
    return [...lines, ...this.#layOutProse(margin, joinProse([next.slice(2), ...rest], ''), width)];
  }

  /** Wraps text, and keeps each command in it whole. */
  #wrapParts(label: string, parts: readonly Part[], width: number): string[] {
    const text = parts.map((part) => this.#printer.toPlainText(part)).join('');
    const masked = parts
      .map((part) => (typeof part === 'string' ? part : hide(this.#printer.toPlainText(part))))
      .join('');
    const indent = indentOf(text);
    return wrap(label + indent, text.slice(indent.length), this.#toShape(masked.slice(indent.length)), width);
  }

  /** Returns how many terminal rows the lines take, including the rows into which the terminal folds a long command. */
  countLines(lines: readonly Line[], width: number): number {
    const laidOut = lines.flatMap((line) => this.layOut(line, width));
    return laidOut.reduce((sum, text) => sum + Math.max(1, Math.ceil(widthOf(text) / width)), 0);
  }

  /**
   * Returns the text with its quotations, and users' paths and shell commands, masked by characters other than spaces.
   * The result has the same length, and a line may break only at its remaining spaces.
   */
  #toShape(text: string): string {
    let shape = text;
    for (const whole of this.#userTexts) {
      for (let at = text.indexOf(whole); at !== -1; at = text.indexOf(whole, at + 1))
        shape = shape.slice(0, at) + UNQUOTED.repeat(whole.length) + shape.slice(at + whole.length);
    }
    return shape.replace(LISTED_TEXTS, hide).replace(QUOTATION, hide);
  }
}

function hide(text: string): string {
  return QUOTED.repeat(text.length);
}

/** Returns whether the part that follows a command shows that the command ends its clause. */
function endsClause(next: Part | undefined): boolean {
  return next === undefined || (typeof next === 'string' && next.startsWith('; '));
}

function findUserTexts(value: string, field: string): readonly string[] {
  if (TEXT_FIELDS.has(field)) return [value];
  if (field === TEMPORARY_EXCEPTIONS_KEY) return (value.match(STORED_PATHS) ?? []).flatMap(splitPath);
  return value.startsWith('/') ? splitPath(value) : [];
}

function splitPath(path: string): string[] {
  return path.split(/(?=\/)/);
}

/**
 * Wraps `text` after the prefix `start`. It breaks only where `shape`, a masked copy of the text, has a space. It never
 * breaks before `kubectl`, `helm` or a user's unquoted text, because the new line could look like a command.
 */
function wrap(start: string, text: string, shape: string, width: number): string[] {
  const words: string[] = [];
  for (const { 0: part, index } of shape.matchAll(/ *[^ ]+/g)) {
    const word = text.slice(index, index + part.length);
    const isGlued = part.includes(UNQUOTED) || PROGRAM.test(word.trimStart());
    words.push(isGlued ? `${words.pop() ?? ''}${word}` : word);
  }
  const [first = '', ...others] = words;
  const lines: string[] = [];
  let line = start + first;
  for (const word of others) {
    if (widthOf(line + word) <= width) line += word;
    else {
      lines.push(line);
      line = marginOf(start) + word.slice(indentOf(word).length);
    }
  }
  return [...lines, line];
}

function indentOf(text: string): string {
  return /^ */.exec(text)?.[0] ?? '';
}

function marginOf(start: string): string {
  return ' '.repeat(widthOf(start));
}

/** Returns whether a text may contain an absolute path. */
export function hasPath(text: string): boolean {
  return PATH.test(text);
}

/** Returns how many terminal columns a text takes, ignoring colour codes. */
export function widthOf(painted: string): number {
  if (ASCII.test(painted)) return painted.length;
  const text = stripVTControlCharacters(painted);
  const combining = text.match(COMBINING)?.length ?? 0;
  return Array.from(text).length + (text.match(WIDE)?.length ?? 0) - combining;
}
