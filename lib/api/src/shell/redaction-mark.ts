// The redaction mark stands for a hidden value. In a command it begins with NUL, which no argument can hold and no entry may
// have. In a record it begins with a backslash, and is an escape that `escapeArgument` never writes. So a tenant can forge
// neither form, and a release that does not know the mark takes the argument for unknown.
import { escapeArgument, unescapeArgument } from '../paths/executable-path.ts';
import type { Quoting } from './placeholders.ts';
import { BYTE_CLASS, classOf, NOT_AT_WORD_START } from './symbols.ts';

export interface RedactionMark {
  /**
   * Which placeholders the value fits. `plain`: all. `quoted`: `{}` in the quotes in which it stands, and `{}{}`.
   * `wide`: only `{}{}`. `unfit`: none.
   */
  readonly fit: 'plain' | 'quoted' | 'wide' | 'unfit';
  /** It begins with a character that no placeholder takes at the start of a word. */
  readonly isSigned: boolean;
  /** Only the container's environment shows that it is a credential. */
  readonly isByValue: boolean;
}

const BODY = String.raw`\{redacted(?::(?:quoted|wide|unfit))?(?::signed)?(?::env)?\}`;
const MARK = new RegExp(String.raw`\0(${BODY})`, 'g');
/** An escaped backslash is matched too, so that its second half begins no mark. */
const ESCAPE = new RegExp(String.raw`\\(?:\\|(${BODY}))`, 'g');
const BEFORE_VALUE = /(?:^|[\s;&|(])(?:\w+=)?['"]*$/;

/** What `{}{}` takes within one quoting. */
const WIDE_VALUE: Readonly<Record<Quoting, RegExp>> = {
  none: /^(?:[\w./:,=+@%-]|\P{ASCII}|\\[^\n])+$/u,
  double: /^(?:[^"$`\\]|\\[^\n])+$/,
  single: /^[^']+$/,
};
const MARKS_OF_BASH = ['\x01', '\x7f'];

/** @param written the value as it stands in the shell command, with its backslashes */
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
  // Whether `{}` takes a character beyond ASCII depends on the bytes around it, so only `{}{}` is sure to.
  if (quoting !== 'none') classes.delete(BYTE_CLASS.doubleQuoted);
  if (quoting === 'single') classes.delete(BYTE_CLASS.singleQuoted);
  return classes.size === 0 ? 'quoted' : 'wide';
}

export function hasMark(text: string): boolean {
  return text.includes('\0{redacted');
}

/** The constant parts of a text and its marks, in turn. The first and the last item are constant, and may be empty. */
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

/** Where the marks stand that begin a word or the value of a variable with a sign. */
export function findSignedMarks(text: string): { readonly start: number; readonly end: number }[] {
  const signed = text
    .matchAll(MARK)
    .filter(({ 0: mark, index }) => parseMark(mark).isSigned && BEFORE_VALUE.test(text.slice(0, index)));
  return Array.from(signed, ({ 0: mark, index }) => ({ start: index, end: index + mark.length }));
}

/** Replaces each value. Adjacent marks are one value, whose quotes have been removed. */
export function replaceMarks(text: string, replacement: string): string {
  return text.replaceAll(MARK, '\0').replaceAll(/\0+/g, () => replacement);
}

/** Whether a command is the other one, if each of its marks stands for some value. */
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

/** Spells the marks of a command as a record has them. Only for display. */
export function showMarks(text: string): string {
  return hasMark(text) ? text.replaceAll(MARK, String.raw`\$1`) : text;
}

/** An argument of a command as a record has it. */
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
