// Lays lines out for a terminal. This is the only place that wraps prose, apart from commander's help.
//
// Messages have the texts of users inside their sentences, so the words of a sentence are not all ours. A line breaks
// only outside quotes and outside the texts that the command has read, and a user's text never becomes a line that looks
// like a command.
import { stripVTControlCharacters } from 'node:util';
import { TEMPORARY_EXCEPTIONS_KEY } from '@runtime-enforcer/api/resources/api-names';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { Line } from './line.ts';

/** A command, unlike the sentence "kubectl exec may start it". */
const COMMAND =
  /^(?:kubectl (?:runtime-enforcer|annotate|apply|auth|cluster-info|config|create|delete|describe|edit|get|label|logs|patch|rollout|version|wait)(?: |$)|kubectl (?:(?:exec|debug) )?-|helm (?:install |upgrade |--kube))/;
const PROGRAM = /^(?:kubectl|helm)\b/;
const PATH = /(?:^|[^\w.-])\//;
/** The fields of resources that hold shell texts. */
const TEXT_FIELDS = new Set(['arguments', 'allowedShellCommands']);
/** Neither has a space, nor can it be taken for a quotation or a command. */
const PLAIN = /^[\w./-]*$/;
/** The paths in the JSON of an annotation. */
const STORED_PATHS = /(?<=")\/[^"]*/g;
/** `formatSettings` does not quote these texts, so their end is not known. */
const LISTED_TEXTS = /allowedShellCommands: .*/;
/**
 * A string of JSON, a word of a shell, or a text in backticks. The last two can contain their own quote, so they extend
 * to the last one. A quotation that was cut extends to the end of the line.
 */
const QUOTATION = /"(?:[^"\\]|\\.)*"?|(?<!\w)'(?:.*'(?![\w\\])|.*)|`(?:.*`|.*)/g;
/** In the shape of a text, these stand for each character of a quotation, and of a user's text outside of one. */
const QUOTED = '_';
const UNQUOTED = '\0';

/** Characters of East Asian scripts and most symbols take two columns (Unicode's East Asian Width). */
const WIDE =
  /[\u1100-\u115f\u2e80-\u303e\u3041-\u33ff\u3400-\u4dbf\u4e00-\u9fff\ua000-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6]|[\u{1f300}-\u{1faff}]|[\u{20000}-\u{3fffd}]/gu;
const COMBINING = /\p{Mn}/gu;
const ASCII = /^[ -~]*$/;

/** The width of each stream. Undefined: it is no terminal. */
export interface Widths {
  readonly stdout?: number | undefined;
  readonly stderr?: number | undefined;
}

export class Screen {
  readonly widths: Widths;
  /** As they are printed. Of a path, each name with its slash, because a pattern repeats only some of them. */
  readonly #userTexts = new Set<string>();

  constructor(widths: Widths) {
    this.widths = widths;
  }

  /** Finds the paths and shell texts in a value, such as a response of the API server. No line will break inside them. */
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

  /** The lines for a terminal of this width. Only a word, a user's text or a command makes one longer. */
  layOut(line: Line, width: number): string[] {
    if (typeof line === 'string')
      return line.split('\n').flatMap((each) => this.#layOutProse('', each, width));
    if ('verbatim' in line) return [line.verbatim];
    const { label = '', text, command } = line;
    const lines = this.#layOutProse(label, text, width);
    return command === undefined ? lines : [...lines, `${marginOf(label + indentOf(text))}  ${command}`];
  }

  /** How many rows of a terminal the lines take, including those into which the terminal itself folds a long command. */
  countLines(lines: readonly Line[], width: number): number {
    const laidOut = lines.flatMap((line) => this.layOut(line, width));
    return laidOut.reduce((sum, text) => sum + Math.max(1, Math.ceil(widthOf(text) / width)), 0);
  }

  /** A command after a colon gets a line of its own. It ends with the text, or at a semicolon. Any other stays whole. */
  #layOutProse(label: string, indented: string, width: number): string[] {
    const text = indented.slice(indentOf(indented).length);
    const start = label + indentOf(indented);
    if (label.trim() === '' && COMMAND.test(text)) return [start + text];

    const shape = this.#toShape(text);
    const at = [...shape.matchAll(/(?<= )\S/g)].find(({ index }) => COMMAND.test(shape.slice(index)))?.index;
    if (at === undefined) return wrap(start, text, shape, width);
    const colon = at - 2;
    // A path may be one that `keepWhole` has not seen, and the command a part of it. Such a message needs a Sentence.
    if (shape[colon] !== ':' || hasPath(text.slice(0, colon)))
      return wrap(start, text, shape.slice(0, at).padEnd(text.length, QUOTED), width);

    const margin = marginOf(start);
    // In PowerShell, `; if ($?)` joins two commands.
    const semicolon = shape.replaceAll('; if ($?)', '  if ($?)').indexOf('; ', colon);
    const end = semicolon === -1 ? text.length : semicolon;
    return [
      ...wrap(start, text.slice(0, colon + 1), shape.slice(0, colon + 1), width),
      `${margin}  ${text.slice(colon + 2, end)}`,
      ...(semicolon === -1 ? [] : this.#layOutProse(margin, text.slice(end + 2), width)),
    ];
  }

  /** The text with the users' texts and the quotations hidden. A line can break only at the spaces that remain. */
  #toShape(text: string): string {
    let shape = text;
    for (const whole of this.#userTexts) {
      for (let at = text.indexOf(whole); at !== -1; at = text.indexOf(whole, at + 1))
        shape = shape.slice(0, at) + UNQUOTED.repeat(whole.length) + shape.slice(at + whole.length);
    }
    const hide = (part: string): string => QUOTED.repeat(part.length);
    return shape.replace(LISTED_TEXTS, hide).replace(QUOTATION, hide);
  }
}

function findUserTexts(value: string, field: string): readonly string[] {
  if (TEXT_FIELDS.has(field)) return [value];
  if (field === TEMPORARY_EXCEPTIONS_KEY) return (value.match(STORED_PATHS) ?? []).flatMap(splitPath);
  return value.startsWith('/') ? splitPath(value) : [];
}

function splitPath(path: string): string[] {
  return path.split(/(?=\/)/);
}

/** Breaks the text at the spaces of its shape, but never before a word with which a line would look like a command. */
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

/** Whether a text may have an absolute path in it. */
export function hasPath(text: string): boolean {
  return PATH.test(text);
}

/** The columns that a text takes on a terminal. */
export function widthOf(painted: string): number {
  if (ASCII.test(painted)) return painted.length;
  const text = stripVTControlCharacters(painted);
  const combining = text.match(COMBINING)?.length ?? 0;
  return Array.from(text).length + (text.match(WIDE)?.length ?? 0) - combining;
}
