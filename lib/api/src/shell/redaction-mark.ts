// Reads and writes the marker that replaces a redacted value, such as `\{redacted:quoted}`. Identifiers call it a
// "mark". A tenant cannot forge a marker. In a stored record it begins with `\{`, which `escapeArgument` never writes.
// In a parsed command it begins with NUL, which no argument or rule can contain. A release that does not know the
// marker treats the whole argument as unknown.
import { escapeArgument, unescapeArgument } from '../paths/executable-path.ts';
import type { Quoting } from './placeholders.ts';
import { BYTE_CLASS, classOf, NOT_AT_WORD_START } from './symbols.ts';

export interface RedactionMark {
  /**
   * Which placeholders are certain to match the redacted value, apart from `isSigned`:
   * - `plain`: every placeholder.
   * - `quoted`: `{}{}`, and a `{}` that is in the same kind of quotes as the value was.
   * - `wide`: only `{}{}`.
   * - `unfit`: no placeholder.
   */
  readonly fit: 'plain' | 'quoted' | 'wide' | 'unfit';
  /** True if the value begins with `-`, `+`, `@` or `=`, which no placeholder matches at the start of a word. */
  readonly isSigned: boolean;
  /** True if the value was recognised as a credential only because it occurs in the container's environment. */
  readonly isByValue: boolean;
}

const BODY = String.raw`\{redacted(?::(?:quoted|wide|unfit))?(?::signed)?(?::env)?\}`;
const MARK = new RegExp(String.raw`\0(${BODY})`, 'g');
/**
 * Matches a redaction marker in a stored record. It also matches an escaped backslash (`\\`), so that the text
 * `\\{redacted}` from a tenant is not mistaken for a marker.
 */
const ESCAPE = new RegExp(String.raw`\\(?:\\|(${BODY}))`, 'g');
const BEFORE_VALUE = /(?:^|[\s;&|(])(?:\w+=)?['"]*$/;

/** Matches the values that `{}{}` accepts without quotes, in double quotes and in single quotes. */
const WIDE_VALUE: Readonly<Record<Quoting, RegExp>> = {
  none: /^(?:[\w./:,=+@%-]|\P{ASCII}|\\[^\n])+$/u,
  double: /^(?:[^"$`\\]|\\[^\n])+$/,
  single: /^[^']+$/,
};
const MARKS_OF_BASH = ['\x01', '\x7f'];

/**
 * Returns the marker that replaces a credential in a recorded shell command. The marker also notes which placeholders
 * would match the hidden value, so that the command can still be compared with rules.
 * @param written the value as it stands in the shell command, including its backslashes
 */
export function toMark(written: string, quoting: Quoting, foundBy: 'place' | 'value'): string {
  const fit = findFit(written, quoting);
  const first = quoting === 'none' ? written.replace(/^\\/, '') : written;
  const words = ['redacted'];
  if (fit !== 'plain') words.push(fit);
  if (NOT_AT_WORD_START.includes(first.charCodeAt(0))) words.push('signed');
  if (foundBy === 'value') words.push('env');
  return `\0{${words.join(':')}}`;
}

function findFit(written: string, quoting: Quoting): RedactionMark['fit'] {
  const classes = new Set<number>();
  for (const character of written) classes.add(classOf(Math.min(character.charCodeAt(0), 0xff)));
  classes.delete(BYTE_CLASS.plain);
  if (classes.size === 0) return 'plain';
  const confusesBash = quoting !== 'single' && MARKS_OF_BASH.some((each) => written.includes(each));
  if (confusesBash || !WIDE_VALUE[quoting].test(written)) return 'unfit';
  // Remove the character classes that `{}` matches within these quotes. If any class remains, only `{}{}` is certain to
  // match. The non-ASCII class is never removed, because `{}` matches such characters only next to certain bytes.
  if (quoting !== 'none') classes.delete(BYTE_CLASS.doubleQuoted);
  if (quoting === 'single') classes.delete(BYTE_CLASS.singleQuoted);
  return classes.size === 0 ? 'quoted' : 'wide';
}

export function hasMark(text: string): boolean {
  return text.includes('\0{redacted');
}

/**
 * Splits a text into alternating strings and redaction markers. The first and last items are strings, possibly empty.
 */
export function splitAtMarks(text: string): (string | RedactionMark)[] {
  return text.split(MARK).map((part, index) => (index % 2 === 0 ? part : parseMark(part)));
}

export function marksOf(text: string): RedactionMark[] {
  return splitAtMarks(text).filter((part) => typeof part !== 'string');
}

function parseMark(body: string): RedactionMark {
  const fit = (['quoted', 'wide', 'unfit'] as const).find((each) => body.includes(each)) ?? 'plain';
  return { fit, isSigned: body.includes(':signed'), isByValue: body.includes(':env') };
}

/**
 * Returns the positions of the redacted values that begin with `-`, `+`, `@` or `=`, and that stand at the start of a
 * word or of a variable's value.
 */
export function findSignedMarks(text: string): { readonly start: number; readonly end: number }[] {
  const signed = text
    .matchAll(MARK)
    .filter(({ 0: mark, index }) => parseMark(mark).isSigned && BEFORE_VALUE.test(text.slice(0, index)));
  return Array.from(signed, ({ 0: mark, index }) => ({ start: index, end: index + mark.length }));
}

/**
 * Replaces each redacted value with `replacement`. A value with quotes inside is redacted as several markers, which are
 * adjacent once the quotes are removed. So adjacent markers are replaced together.
 */
export function replaceMarks(text: string, replacement: string): string {
  return text.replaceAll(MARK, '\0').replaceAll(/\0+/g, () => replacement);
}

/**
 * Whether a recorded command with redacted values could be equal to `command`, if each hidden value may be any text.
 */
export function mayStandFor(redacted: readonly string[], command: readonly string[]): boolean {
  return (
    redacted.length === command.length && redacted.every((each, index) => mayBe(each, command[index] ?? ''))
  );
}

function mayBe(redacted: string, argument: string): boolean {
  const [first = '', ...others] = splitAtMarks(redacted).filter((part) => typeof part === 'string');
  const last = others.pop();
  if (last === undefined) return argument === first;
  let at = first.length;
  for (const part of others) {
    const found = argument.indexOf(part, at);
    if (found < 0) return false;
    at = found + part.length;
  }
  return argument.startsWith(first) && argument.slice(at).endsWith(last);
}

/**
 * Converts the redaction markers in a command to their printable form, `\{redacted}`. Use the result only for display.
 */
export function showMarks(text: string): string {
  return hasMark(text) ? text.replaceAll(MARK, String.raw`\$1`) : text;
}

/** Escapes an argument for storing in a record, and converts its redaction markers to their printable form. */
export function toRecordedArgument(argument: string, escape = escapeArgument): string {
  const parts = argument.split(MARK);
  return parts.map((part, index) => (index % 2 === 0 ? escape(part) : `\\${part}`)).join('');
}

/** Reverses {@link toRecordedArgument}. Undefined if the argument is not text. */
export function parseRecordedArgument(recorded: string): string | undefined {
  if (!recorded.includes('\\{')) return unescapeArgument(recorded);
  return unescapeArgument(
    recorded.replaceAll(ESCAPE, (escape, body?: string) => (body ? `\\x00${body}` : escape)),
  );
}
