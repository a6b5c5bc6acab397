// This file builds sentences that contain commands. The commands stay values, so the printer knows where each begins
// and ends, and never mistakes a tenant's text for one:
//
//   prose`To see the violations: ${plugin`violations -n ${namespace}`}`
import { type ClusterOptions, Command, formatCommand, NO_OPTIONS } from './command.ts';

/** A text for people, which may contain commands. */
export type Prose = string | Command | Phrase;
export type Part = string | Command;

/** A text with at least one command. No string in `parts` is empty or follows another string. */
export class Phrase {
  readonly parts: readonly Part[];

  constructor(parts: readonly Part[]) {
    this.parts = parts;
  }
}

export function prose(literals: TemplateStringsArray, ...values: readonly (Prose | number)[]): Prose {
  const texts = values.map((value) => (typeof value === 'number' ? String(value) : value));
  return joinProse(
    literals.flatMap((literal, at) => [literal, texts[at] ?? '']),
    '',
  );
}

/** Joins texts as `Array.join` joins strings. The result is a string if no text contains a command. */
export function joinProse(texts: readonly Prose[], separator: string): Prose {
  const parts: Part[] = [];
  for (const part of texts.flatMap((text, at) => [at === 0 ? '' : separator, ...partsOf(text)])) {
    const last = parts.at(-1);
    if (typeof part === 'string' && typeof last === 'string') parts[parts.length - 1] = last + part;
    else if (part !== '') parts.push(part);
  }
  return parts.length > 1 ? new Phrase(parts) : (parts[0] ?? '');
}

/** Returns a sentence followed by the command that it introduces, if there is one. */
export function withCommand(text: Prose, command: Command | undefined): Prose {
  return command === undefined ? text : prose`${text} ${command}`;
}

export function isProse(value: unknown): value is Prose {
  return typeof value === 'string' || value instanceof Command || value instanceof Phrase;
}

export function partsOf(text: Prose): readonly Part[] {
  return text instanceof Phrase ? text.parts : [text];
}

/** Removes repeated texts. A `Set` would keep equal commands, because they are different objects. */
export function distinct<Text extends Prose>(texts: readonly Text[]): Text[] {
  return [...new Map(texts.map((text) => [toKey(text), text])).values()];
}

/** Returns a string that is equal for texts that are printed alike. */
export function toKey(text: Prose): string {
  return formatProse(text, NO_OPTIONS);
}

/** Changes the words of a text, and leaves its commands as they are. */
export function mapWords(text: Prose, change: (words: string) => string): Prose {
  if (typeof text === 'string') return change(text);
  return joinProse(
    partsOf(text).map((part) => (typeof part === 'string' ? change(part) : part)),
    '',
  );
}

/** Splits a text at its newlines. A newline inside a command is a part of an argument, and ends no line. */
export function splitLines(text: Prose): Prose[] {
  const lines: Part[][] = [[]];
  for (const part of partsOf(text)) {
    const [first = '', ...others] = typeof part === 'string' ? part.split('\n') : [part];
    lines.at(-1)?.push(first);
    lines.push(...others.map((line) => [line]));
  }
  return lines.map((parts) => joinProse(parts, ''));
}

/** Returns a text as a string. Unprintable characters are not escaped. */
export function formatProse(text: Prose, options: ClusterOptions): string {
  return partsOf(text)
    .map((part) => (typeof part === 'string' ? part : formatCommand(part, options)))
    .join('');
}
