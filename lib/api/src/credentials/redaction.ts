// Redacts the credentials in the arguments of an exec. The agent calls `redactArguments` where it decodes the kernel's
// record, so no later part sees a credential that it recognizes.
//
// A shell command is divided into words, and a word can be the shell command of a second shell. So the search descends from
// text to words, and each level returns a mask of its text: which characters are hidden, and why. Quotes, operators,
// expansions and the names of programs belong to no literal value, so they stay.
import { displayExecutable, fileNameOf } from '../paths/executable-path.ts';
import { PLACEHOLDER, type Quoting } from '../shell/placeholders.ts';
import { findProgramWords, isMultiCall, isShell, namesShell } from '../shell/known-programs.ts';
import { operandUseOf } from '../shell/operand-use.ts';
import { hasMark, toMark, toRecordedArgument } from '../shell/redaction-mark.ts';
import { findInCommand, mayHoldCredential } from './credential-places.ts';
import type { Span } from './credential-values.ts';
import { EXPANSION, type LiteralRun, readLiteralWords } from './literal-words.ts';
import { findPipedCommands, findPipedText, type PipedText } from './piped-text.ts';
import { findInWord } from './word-places.ts';

declare const redacted: unique symbol;

/** Arguments as a record has them. Only {@link redactArguments} returns this type. */
export type RedactedArguments = readonly string[] & { readonly [redacted]: true };

/** The credentials of one container. */
export interface KnownValues {
  /** @param text one character for each byte. If it is cut, it can end with the start of a value. */
  findIn(text: string, facts: { readonly isCut: boolean }): Span[];
}

/** The kernel reports at most 1 KiB of arguments, and an escaped byte takes four characters. */
export const MAX_ARGUMENT_CHARACTERS = 4096;
/** Shell commands within one another. A deeper one is searched as a single word. */
const MAX_DEPTH = 4;

/** Why a character is hidden. The higher reason wins. */
const HIDDEN = { no: 0, byValue: 1, byPlace: 2 } as const;
type Mask = Uint8Array;

/**
 * What a program does with a word. `code` is that of an interpreter: like a shell command it is no literal value, but its
 * words name no programs.
 */
type Role = 'program' | 'shellCommand' | 'code' | 'data';

interface Search {
  readonly known: KnownValues | undefined;
  /** The text, or the last word, was longer. */
  readonly isCut: boolean;
  readonly depth: number;
}

const TAKES_COMMAND_OPTION = /^(?:flock|runuser|script|sg|su)$/;
const RUNS_OPERANDS = /^(?:autossh|eval|ssh|trap|watch)$/;
const JSON_START = /^[\s[]*\{\s*["']/;
const SHELL_SYNTAX = /[ \t\n;&|(`]/;

/**
 * The arguments of an exec for its record, with a redaction mark in place of each credential.
 * @param bytes each argument ends with a zero byte
 * @param exec if the container's environment is `unknown`, any argument but the first could be
 * a credential, so they are withheld, and count as cut.
 */
export function redactArguments(
  bytes: Uint8Array,
  {
    known,
    ...exec
  }: {
    readonly executablePath: string;
    readonly isCut: boolean;
    readonly known: KnownValues | 'unknown' | undefined;
  },
): { readonly arguments?: RedactedArguments; readonly argumentsTruncated?: true } {
  // Arguments need not be UTF-8, and the kernel can cut one within a character.
  const command = Buffer.from(bytes).toString('latin1').split('\0').slice(0, -1);
  if (known === 'unknown' && command.length > 1) return { argumentsTruncated: true };
  const escape = (part: string): string => displayExecutable(Buffer.from(part, 'latin1'), 'file');
  const marked = known === 'unknown' ? command : redactCommand(command, { ...exec, known });
  const recorded: readonly string[] = marked.map((each) => toRecordedArgument(each, escape));
  // A redaction mark can be longer than its value.
  if (recorded.some(({ length }) => length > MAX_ARGUMENT_CHARACTERS)) return { argumentsTruncated: true };
  return { arguments: recorded as RedactedArguments };
}

/** The same for a command that is text, as an earlier release has recorded it. A redacted command stays as it is. */
export function redactCommand(
  command: readonly string[],
  exec: {
    readonly executablePath: string;
    readonly isCut: boolean;
    readonly known?: KnownValues | undefined;
  },
): readonly string[] {
  return replaceCredentials(command, exec, toMark);
}

/** The same for an entry of `allowedShellCommands`. A value that has a placeholder is no credential. */
export function redactShellEntry(entry: string): string {
  const exec = { executablePath: '/bin/sh', isCut: false };
  const [, , shown = ''] = replaceCredentials(['sh', '-c', entry], exec, (written, quoting, foundBy) =>
    written.includes(PLACEHOLDER) ? written : toMark(written, quoting, foundBy),
  );
  return shown;
}

/** The credentials that a value names, as the password of `DATABASE_URL` or an option in `JAVA_OPTS`. */
export function findCredentialsIn(value: string): string[] {
  const search = { known: undefined, isCut: false, depth: 1 };
  const masks = [
    maskWord(value, 'data', search),
    value.includes(' ') ? maskText(value, 'code', search) : undefined,
  ];
  return masks.flatMap(toSpans).map(({ start, end }) => value.slice(start, end));
}

function replaceCredentials(
  command: readonly string[],
  { executablePath, isCut, known }: Parameters<typeof redactCommand>[1],
  replace: typeof toMark,
): readonly string[] {
  const search = { known, isCut, depth: 0 };
  // The caller chooses the first argument. Only a multi-call binary goes by it.
  const isShellFile = isShell(executablePath) && !isMultiCall(executablePath);
  const words = isShellFile ? ['sh', ...command.slice(1)] : command;
  if (command.length < 2 || command.some(hasMark) || !isWorthSearching(words.join(' '), search))
    return command;
  const roles = findRoles(words).with(0, 'program');
  const masks = maskWords(words, roles, search);
  return command.map((argument, index) => {
    const mask = masks[index];
    if (mask === undefined) return argument;
    const quotingAt = roles[index] === 'shellCommand' ? readQuotings(argument) : () => 'single' as const;
    let result = '';
    let shownUpTo = 0;
    for (const { start, end } of toSpans(mask)) {
      const foundBy = mask.subarray(start, end).includes(HIDDEN.byPlace) ? 'place' : 'value';
      result +=
        argument.slice(shownUpTo, start) + replace(argument.slice(start, end), quotingAt(end - 1), foundBy);
      shownUpTo = end;
    }
    return result + argument.slice(shownUpTo);
  });
}

function isWorthSearching(text: string, search: Search): boolean {
  if (mayHoldCredential(text)) return true;
  // Quoting can change how a value is written.
  return search.known !== undefined && (/['"\\]/.test(text) || search.known.findIn(text, search).length > 0);
}

function readQuotings(text: string): (at: number) => Quoting {
  const quotings = new Array<Quoting>(text.length);
  for (const { runs } of readLiteralWords(text).flatMap(({ words }) => words)) {
    for (const { start, length, quoting } of runs) quotings.fill(quoting, start, start + length);
  }
  return (at) => quotings[at] ?? 'none';
}

function findRoles(words: readonly string[]): Role[] {
  const roles = words.map((): Role => 'data');
  const programs = findProgramWords(words);
  const isInterpreter = operandUseOf(words[programs.at(-1) ?? 0] ?? '') === 'script';
  let hasShell = false;
  let awaitsCommand = false;
  let runsOperands = false;
  for (const [index, word] of words.entries()) {
    if (word.startsWith('-') && !SHELL_SYNTAX.test(word)) {
      if (hasShell && /^(?:-[a-z]*c[a-z]{0,3}|--command)$/.test(word)) awaitsCommand = true;
      continue;
    }
    if (awaitsCommand || (runsOperands && SHELL_SYNTAX.test(word))) roles[index] = 'shellCommand';
    else if (programs.includes(index)) roles[index] = 'program';
    else if (
      isInterpreter &&
      programs.at(-1) === index - 2 &&
      /^-[a-zA-Z]?[ceEr]$/.test(words[index - 1] ?? '')
    )
      roles[index] = 'code';
    // Any program can be a wrapper, as `kubectl exec POD -- sh -c …` is.
    const name = fileNameOf(word);
    hasShell = !awaitsCommand && (hasShell || namesShell(word) || TAKES_COMMAND_OPTION.test(name));
    runsOperands ||= RUNS_OPERANDS.test(name);
    awaitsCommand = false;
  }
  return roles;
}

/** A word in which nothing is hidden has no mask. */
function maskWords(
  words: readonly string[],
  roles: readonly Role[],
  search: Search,
  piped?: PipedText,
): (Mask | undefined)[] {
  const spans = findInCommand(words, piped);
  const uncut = { ...search, isCut: false };
  return words.map((word, index) => {
    const role = roles[index] ?? 'data';
    const mask = maskWord(word, role, index === words.length - 1 ? search : uncut);
    return role === 'data' ? hide(word, mask, spans[index] ?? [], HIDDEN.byPlace) : mask;
  });
}

function maskWord(word: string, role: Role, search: Search): Mask | undefined {
  if (role === 'program' || !isWorthSearching(word, search)) return undefined;
  const mayDescend = search.depth < MAX_DEPTH;
  if (role !== 'data' && mayDescend) return maskText(word, role, search);
  // Data can be a shell command too, for a program that is not known to run it.
  const ofWords =
    mayDescend && /[ \t\n]/.test(word) && !JSON_START.test(word) ? maskText(word, 'code', search) : undefined;
  const ofValues = hide(word, ofWords, search.known?.findIn(word, search) ?? [], HIDDEN.byValue);
  return hide(word, ofValues, findInWord(word, search), HIDDEN.byPlace);
}

function maskText(text: string, role: 'shellCommand' | 'code', search: Search): Mask | undefined {
  const mask = new Uint8Array(text.length);
  // An application that does not quote a value can spread it over several words.
  const spread = hide(text, undefined, search.known?.findIn(text, search) ?? [], HIDDEN.byValue);
  // The text can be cut between the quotes and the backslash of `'\''`.
  const cutAt = search.isCut ? text.search(/(?<!['"\\])['"\\]*$/) : Infinity;
  for (const list of readLiteralWords(text)) {
    const { words, isCommand } = list;
    const texts = words.map((word) => word.text);
    const roles = isCommand && role === 'shellCommand' ? findRoles(texts) : [];
    const piped = findPipedText(list);
    for (const index of findPipedCommands(piped)) {
      texts[index] = withLineBreaks(texts[index] ?? '', search);
      if (SHELL_SYNTAX.test(texts[index])) roles[index] = 'shellCommand';
    }
    const { start = 0, length = 0 } = words.at(-1)?.runs.at(-1) ?? {};
    const inner = { ...search, isCut: start + length >= cutAt, depth: search.depth + 1 };
    const masks = maskWords(texts, roles, inner, piped);
    for (const [index, { runs }] of words.entries()) {
      const ofText = (roles[index] ?? 'data') === 'data' ? spread : undefined;
      if ((masks[index] ?? ofText) === undefined) continue;
      for (const run of runs) copyRun(run, { ofWord: masks[index], ofText }, mask);
    }
  }
  return mask.some(Boolean) ? mask : undefined;
}

/** `printf` and `echo` print `\n` as a line break. The result has the same length, and the same known values. */
function withLineBreaks(text: string, search: Search): string {
  const known = search.known?.findIn(text, search) ?? [];
  return text.replaceAll(/\\./g, (escape, at: number) =>
    escape === '\\n' && !known.some(({ start, end }) => start <= at + 1 && at < end) ? ' \n' : escape,
  );
}

function copyRun(
  { offset, start, length, isEscaped }: LiteralRun,
  { ofWord, ofText }: Readonly<Record<'ofWord' | 'ofText', Mask | undefined>>,
  mask: Mask,
): void {
  for (let at = 0; at < length; at++)
    mask[start + at] = Math.max(ofWord?.[offset + at] ?? HIDDEN.no, ofText?.[start + at] ?? HIDDEN.no);
  if (isEscaped) mask[start - 1] = mask[start] ?? HIDDEN.no;
}

function hide(
  text: string,
  given: Mask | undefined,
  spans: readonly Span[],
  reason: number,
): Mask | undefined {
  if (spans.length === 0) return given;
  const mask = given ?? new Uint8Array(text.length);
  for (const { start, end } of spans) {
    for (let at = start; at < end; at++)
      if (text[at] !== EXPANSION) mask[at] = Math.max(mask[at] ?? 0, reason);
  }
  return mask;
}

function toSpans(mask: Mask | undefined): Span[] {
  const spans: Span[] = [];
  for (let start = 0; mask !== undefined && start < mask.length; start++) {
    if (mask[start] === HIDDEN.no) continue;
    const next = mask.indexOf(HIDDEN.no, start);
    const end = next < 0 ? mask.length : next;
    spans.push({ start, end });
    start = end;
  }
  return spans;
}
