// Redacts the credentials in the arguments of an exec. The agent calls `redactArguments` as soon as it decodes the
// kernel's record, so no later code sees a credential that is recognized here.
// A shell command is split into words, and a word can in turn be the command of a second shell, so the search is
// recursive. Each level returns a "mask", which says for each character whether it is hidden, and why. In a string that
// is parsed as a shell command, the quotes, operators, expansions and program names of that shell are not hidden.
import { displayExecutable, fileNameOf } from '../paths/executable-path.ts';
import { PLACEHOLDER, type Quoting } from '../shell/placeholders.ts';
import { findProgramWords, isMultiCall, isShell, namesShell } from '../shell/known-programs.ts';
import { operandUseOf } from '../shell/operand-use.ts';
import { hasMark, toMark, toRecordedArgument } from '../shell/redaction-mark.ts';
import { findInCommand, mayHoldCredential } from './credential-forms.ts';
import type { Span } from './credential-values.ts';
import { EXPANSION, type LiteralRun, readLiteralWords } from './literal-words.ts';
import { findPipedCommands, findPipedText, type PipedText } from './piped-text.ts';
import { findTokens, findTokenSpans } from './token-shape.ts';
import { findInWord } from './word-forms.ts';

declare const redacted: unique symbol;

/**
 * The redacted arguments of an exec, as they are stored in a record. Only {@link redactArguments} returns this type.
 */
export type RedactedArguments = readonly string[] & { readonly [redacted]: true };

/** The credentials from a container's environment variables, which are redacted wherever they appear. */
export interface KnownValues {
  /**
   * Returns the ranges of `text` that hold one of the credentials.
   * @param text a string with one character for each byte. If `isCut` is set, it may end in the middle of a credential.
   */
  findIn(text: string, facts: { readonly isCut: boolean }): Span[];
}

/**
 * The longest recorded argument. The kernel reports at most 1 KiB of arguments, and an escaped byte takes 4 characters.
 */
export const MAX_ARGUMENT_CHARACTERS = 4096;
/** The deepest nesting of shell commands that is split into words. A deeper command is searched as a single word. */
const MAX_DEPTH = 4;

/**
 * The reasons for hiding a character: it is part of a credential from the environment (`byValue`), or stands where a
 * credential is expected (`byPlace`). If both apply, the higher number wins.
 */
const HIDDEN = { no: 0, byValue: 1, byPlace: 2 } as const;
type Mask = Uint8Array;

/**
 * What a word of a command is used as. `code` is the inline code of an interpreter, as in `python -c CODE`. It is split
 * into words like a shell command, but none of its words is taken for a program.
 */
type Role = 'program' | 'shellCommand' | 'code' | 'data';

interface Search {
  readonly known: KnownValues | undefined;
  /** Whether a value is also hidden because it looks like a random token. */
  readonly hidesTokens?: boolean;
  /** Whether the searched string, or the last of the searched words, was truncated. */
  readonly isCut: boolean;
  readonly depth: number;
}

const TAKES_COMMAND_OPTION = /^(?:flock|runuser|script|sg|su)$/;
const RUNS_OPERANDS = /^(?:autossh|eval|ssh|trap|watch)$/;
const JSON_START = /^[\s[]*\{\s*["']/;
const SHELL_SYNTAX = /[ \t\n;&|(`]/;

/**
 * Returns the arguments of an exec as they are recorded, with each recognized credential replaced by a marker.
 *
 * `known` holds the credentials from the container's environment variables. The value `unknown` means that they could
 * not be collected, so any argument could be one of them. A command with more than one word is then not returned at
 * all, and is reported as truncated.
 * @param bytes the arguments, each terminated by a zero byte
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
  // Latin-1 keeps every byte. Arguments need not be UTF-8, and the kernel can truncate one in the middle of a
  // character.
  const command = Buffer.from(bytes).toString('latin1').split('\0').slice(0, -1);
  if (known === 'unknown' && command.length > 1) return { argumentsTruncated: true };
  const escape = (part: string): string => displayExecutable(Buffer.from(part, 'latin1'), 'file');
  const marked =
    known === 'unknown' ? command : redactCommand(command, { ...exec, known, hidesTokens: true });
  const recorded: readonly string[] = marked.map((each) => toRecordedArgument(each, escape));
  // The marker that replaces a credential can be longer than the credential, so an argument can now be too long to
  // store. In that case, record no arguments and report them as truncated.
  if (recorded.some(({ length }) => length > MAX_ARGUMENT_CHARACTERS)) return { argumentsTruncated: true };
  return { arguments: recorded as RedactedArguments };
}

/**
 * Redacts the credentials in a command that is already decoded, such as one that an earlier release recorded. A command
 * that already contains a redaction marker is returned unchanged.
 */
export function redactCommand(
  command: readonly string[],
  exec: {
    readonly executablePath: string;
    readonly isCut: boolean;
    readonly known?: KnownValues | undefined;
    readonly hidesTokens?: boolean;
  },
): readonly string[] {
  return replaceCredentials(command, exec, toMark);
}

/**
 * Redacts the credentials in a command of `allowedShellCommands`. If a value such as a password contains a placeholder,
 * that value is not redacted.
 */
export function redactShellEntry(entry: string): string {
  const exec = { executablePath: '/bin/sh', isCut: false };
  const [, , shown = ''] = replaceCredentials(['sh', '-c', entry], exec, (written, quoting, foundBy) =>
    written.includes(PLACEHOLDER) ? written : toMark(written, quoting, foundBy),
  );
  return shown;
}

/**
 * Returns the credentials inside a variable's value, such as the password in `DATABASE_URL` or an option in
 * `JAVA_OPTS`.
 */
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
  { executablePath, isCut, known, hidesTokens = false }: Parameters<typeof redactCommand>[1],
  replace: typeof toMark,
): readonly string[] {
  const search = { known, hidesTokens, isCut, depth: 0 };
  // A process can pass any name as `argv[0]`, so a shell is recognized by its executable file instead. The exception is
  // a multi-call binary such as busybox, for which `argv[0]` really selects the program.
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
  if (mayHoldCredential(text) || (search.hidesTokens === true && findTokens(text).length > 0)) return true;
  // Look for the credentials from the container's environment. Quotes or backslashes inside a credential would hide it
  // from this quick comparison, so a string that contains them always gets the full search.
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
    // A shell is looked for in every word, because any program can be a wrapper, as in `kubectl exec POD -- sh -c ...`.
    const name = fileNameOf(word);
    hasShell = !awaitsCommand && (hasShell || namesShell(word) || TAKES_COMMAND_OPTION.test(name));
    runsOperands ||= RUNS_OPERANDS.test(name);
    awaitsCommand = false;
  }
  return roles;
}

/** Returns, for each word of a command, which characters to hide, or undefined if no credential is found in it. */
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
    if (role !== 'data') return mask;
    const ofPlaces = hide(word, mask, spans[index] ?? [], HIDDEN.byPlace);
    return search.hidesTokens === true ? hideTokens(word, ofPlaces) : ofPlaces;
  });
}

function maskWord(word: string, role: Role, search: Search): Mask | undefined {
  if (role === 'program' || !isWorthSearching(word, search)) return undefined;
  const mayDescend = search.depth < MAX_DEPTH;
  if (role !== 'data' && mayDescend) return maskText(word, role, search);
  // A word with blanks, such as `mysql -pSECRET`, may be a whole command that some unknown wrapper runs. So it is also
  // split into words and searched like a command.
  const ofWords =
    mayDescend && /[ \t\n]/.test(word) && !JSON_START.test(word) ? maskText(word, 'code', search) : undefined;
  const ofValues = hide(word, ofWords, search.known?.findIn(word, search) ?? [], HIDDEN.byValue);
  return hide(word, ofValues, findInWord(word, search), HIDDEN.byPlace);
}

/** Adds to a mask the values that look like random tokens. A hidden credential keeps its exact range and its reason. */
function hideTokens(word: string, mask: Mask | undefined): Mask | undefined {
  const shown =
    mask === undefined ? word : word.replaceAll(/./gs, (each, at: number) => (mask[at] ? ' ' : each));
  return hide(word, mask, findTokenSpans(shown), HIDDEN.byPlace);
}

function maskText(text: string, role: 'shellCommand' | 'code', search: Search): Mask | undefined {
  const mask = new Uint8Array(text.length);
  // If an application does not quote a credential that contains blanks, the credential spans several words. So known
  // credentials are also looked for in the whole string.
  const spread = hide(text, undefined, search.known?.findIn(text, search) ?? [], HIDDEN.byValue);
  // Find the position at which the string was truncated, to tell whether its last word is incomplete. The cut may fall
  // inside an escaped quote, `'\''`, so quotes and backslashes at the very end are ignored.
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

/**
 * Replaces each `\n` with a blank and a line break, because `printf` and `echo` print it as a line break. The length of
 * the string stays the same, and a `\n` inside a known credential is left alone.
 */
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
