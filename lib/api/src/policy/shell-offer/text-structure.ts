// Divides the command of a shell into its structure, which an entry keeps, and its values. The text may be an injection or
// be cut, and the agent reads every one, so this is one pass that accepts any text. Whether an entry is safe, and
// whether a text fits it, is decided in shell/.
import { setNewest } from '../../base/bounded-map.ts';
import { redactCommand } from '../../credentials/redaction.ts';
import { withoutGeneratedNames } from '../../paths/generated-name.ts';
import type { ExecFacts } from '../../resources/violation.ts';
import { findProgramWords, isMultiCall, isShell, precedesProgram } from '../../shell/known-programs.ts';
import { operandUseOf, toSet, toUsualName } from '../../shell/operand-use.ts';
import { parseRecordedArgument } from '../../shell/redaction-mark.ts';
import { findTaskWords } from './task-launchers.ts';

/** A word, an operator, or the blanks between them. */
export interface Piece {
  readonly kind:
    | 'blank'
    | 'separator'
    | 'redirection'
    | 'comment'
    | 'program'
    | 'subcommand'
    | 'expansion'
    | 'option'
    | 'operand';
  /** As it is written. */
  readonly raw: string;
  /** The part that belongs to the structure: all of an operator or a program, the name of an option, none of an operand. */
  readonly name: string;
  /** What follows the name, after quote removal. Undefined if nothing may vary. */
  readonly value: string | undefined;
  /** For `NAME=VALUE` before a program, or without one: who sets that variable. */
  readonly setBy?: 'shell' | 'wrapper';
}

/** How a shell or a wrapper was started. */
export interface ShellCommand {
  readonly executablePath: string;
  readonly command: readonly string[];
  /** Only its beginning was recorded. */
  readonly isCut: boolean;
}

export interface CommandStructure {
  /** The text for the shell and the arguments after it, or else all arguments. */
  readonly pieces: readonly Piece[];
  /** The pieces without blanks and operands. */
  readonly named: readonly Piece[];
  /** Which argument is the text. Undefined if the command has none. */
  readonly textIndex: number | undefined;
  /** The command of a second shell, as in `bash -l -c 'rake mail:send'`. Its subcommands belong to the shape. */
  readonly inner: CommandStructure | undefined;
  /** Equal for commands that differ only in values. */
  readonly shape: string;
  readonly isCut: boolean;
}

export const PLAIN_WORD = /^[\w./:,=+@%-]+$/;
export const NUMBER = /^-?\d+(?:\.\d+)?$/;

const QUOTED = String.raw`'[^']*'|"(?:[^"\\]|\\.)*"|\\.`;
const TOKEN = new RegExp(
  String.raw`(?<blank>[ \t]+)|(?<redirection>(?:\d|&)?[<>]+(?:&[\d-]?)?)|(?<comment>#)|(?<word>(?:${QUOTED}|[^ \t\n;&|<>()\x60'"\\])+)|.`,
  'gs',
);
const QUOTATION = new RegExp(QUOTED, 'gs');
const EXPANSION = /\$\{?\w*|[`*?[]|^~/g;
/** `--name=`, a letter with its value attached, or a character that no placeholder takes at the start of a word. */
const OPTION_WITH_VALUE = /^(?:--?[\w.-]+=|-[a-zA-Z](?![a-zA-Z-]*$)|[+@=])/;
/** Their first word chooses what they do, as a program's name does. */
const WITH_SUBCOMMANDS = toSet(
  'apt-get aws cargo docker gcloud git go helm hg kubectl npm openssl pip podman svn systemctl yarn',
);
const CODE_OPTION = /^-[a-zA-Z]*[ceEpr]$/;

const CACHED_COMMANDS = 512;
const structures = new Map<string, CommandStructure>();
/** Advice compares each record with all others of its caller. */
const redactedCommands = new WeakMap<readonly string[], readonly string[]>();

/**
 * Undefined if the arguments were not recorded. One that is not text counts as cut. The credentials that an earlier
 * release has recorded are redacted by their place.
 */
export function toShellCommand(
  exec: Pick<ExecFacts, 'arguments' | 'argumentsTruncated'> & { readonly executablePath: string },
): ShellCommand | undefined {
  const { executablePath, arguments: recorded } = exec;
  if (recorded === undefined) return undefined;
  const texts = recorded.map(parseRecordedArgument);
  const isCut = exec.argumentsTruncated === true || texts.includes(undefined);
  const given = recorded.map((escaped, index) => texts[index] ?? escaped);
  const command = redactedCommands.get(recorded) ?? redactCommand(given, { executablePath, isCut });
  redactedCommands.set(recorded, command);
  return { executablePath, command, isCut };
}

export function structureOf({ executablePath, command, isCut }: ShellCommand): CommandStructure {
  const key = JSON.stringify([isShell(executablePath), isCut, command]);
  const structure = structures.get(key) ?? readCommand(executablePath, command, isCut);
  setNewest(structures, key, structure, CACHED_COMMANDS);
  return structure;
}

function readCommand(path: string, command: readonly string[], isCut: boolean): CommandStructure {
  const textIndex = findTextIndex(path, command);
  const words = command.map((argument, index) => (index === textIndex ? argument : quoteWord(argument)));
  const pieces = readText(words.slice(textIndex).join(' '));
  // C libraries differ in the name of the shell, and in `--`.
  const options = command.slice(1, textIndex ?? 0).filter((argument) => argument !== '--');
  const layout = pieces.map(({ name, value }) => (value === undefined ? name : [name]));
  const further = command.length - (textIndex ?? 0);
  const named = pieces.filter(({ kind }) => kind !== 'blank' && kind !== 'operand');
  const inner = readInner(pieces);
  const tasks = inner?.named.filter(({ kind }) => kind === 'subcommand').map(({ name }) => name) ?? [];
  const shape = JSON.stringify([options, further, isCut, layout, ...tasks]);
  return { pieces, named, textIndex, inner, isCut, shape };
}

/** Each level needs more quoting than the previous one, so the length of a command bounds the depth. */
function readInner(pieces: readonly Piece[]): CommandStructure | undefined {
  const shellAt = pieces.findIndex(({ kind, raw }) => kind === 'program' && isShell(removeQuotes(raw)));
  if (shellAt < 0) return undefined;
  const optionAt = pieces.findIndex(({ raw }, index) => index > shellAt && /^-[a-z]*c$/.test(raw));
  const text = optionAt < 0 ? undefined : pieces[optionAt + 2]?.value;
  return text === undefined ? undefined : readCommand('/bin/sh', ['sh', '-c', text], false);
}

function findTextIndex(path: string, command: readonly string[]): number | undefined {
  if (!isShell(isMultiCall(path) ? (command[0] ?? '') : path)) return undefined;
  for (const [index, argument] of command.entries()) {
    if (index === 0 || /^[-+][a-z]*o$/.test(command[index - 1] ?? '')) continue;
    if (!/^[-+]/.test(argument)) return undefined;
    const next = command[index + 1] === '--' ? index + 2 : index + 1;
    if (/^-[a-z]*c$/.test(argument) && next < command.length) return next;
  }
  return undefined;
}

export function quoteWord(word: string): string {
  return PLAIN_WORD.test(word) ? word : `'${word.replaceAll("'", String.raw`'\''`)}'`;
}

function readText(text: string): Piece[] {
  const pieces: Piece[] = [];
  /** The places in `pieces` of the words of each simple command. */
  const commands: number[][] = [[]];
  let isTarget = false;
  for (const { 0: raw, groups = {} } of text.matchAll(TOKEN)) {
    if (groups['word'] !== undefined) {
      if (!isTarget) commands.at(-1)?.push(pieces.length);
      pieces.push(readWord(raw));
      isTarget = false;
      continue;
    }
    const kind = (['blank', 'redirection', 'comment'] as const).find((each) => groups[each]) ?? 'separator';
    pieces.push({ kind, raw, name: raw, value: undefined });
    if (kind === 'redirection') isTarget = !/&.$/.test(raw);
    if (kind === 'separator' && raw !== ')') commands.push([]);
  }
  for (const places of commands) {
    const words = places.map((place) => removeQuotes(pieces[place]?.raw ?? ''));
    for (const [index, kind] of findPrograms(words)) {
      const place = places[index] ?? 0;
      pieces[place] = { ...toProgram(pieces[place]?.raw ?? ''), kind };
    }
    for (const [index, setBy] of findVariables(words)) {
      const place = places[index] ?? 0;
      pieces[place] = { ...readWord(pieces[place]?.raw ?? ''), setBy };
    }
  }
  return pieces;
}

function readWord(raw: string): Piece {
  const word = removeQuotes(raw);
  const option = OPTION_WITH_VALUE.exec(word)?.[0] ?? '';
  const unquoted = raw.replaceAll(QUOTATION, (quotation) =>
    quotation.startsWith('"') ? quotation.replaceAll(/\\.|[*?[]/gs, '') : "''",
  );
  const expansions = unquoted.match(EXPANSION);
  if (expansions !== null) return { kind: 'expansion', raw, name: option + expansions.join(''), value: word };
  if (option !== '') return { kind: 'option', raw, name: option, value: word.slice(option.length) };
  if (word.startsWith('-') && !NUMBER.test(word)) return { kind: 'option', raw, name: raw, value: undefined };
  return { kind: 'operand', raw, name: '', value: word };
}

/** A program with a generated name has a value, for which no placeholder may stand. */
function toProgram(raw: string): Piece {
  const word = removeQuotes(raw);
  const isGenerated = withoutGeneratedNames(word, '') !== word.replace('*', '');
  return { kind: 'program', raw, name: isGenerated ? '*' : raw, value: isGenerated ? word : undefined };
}

function removeQuotes(raw: string): string {
  return raw.replaceAll(QUOTATION, (quotation) => {
    if (quotation.startsWith('\\')) return quotation.slice(1);
    const inner = quotation.slice(1, -1);
    return quotation.startsWith('"') ? inner.replaceAll(/\\([$`"\\])/g, '$1') : inner;
  });
}

/** The words of a simple command that choose what runs: the program, that of a wrapper, a script or a subcommand. */
function* findPrograms(words: readonly string[]): Generator<[index: number, kind: 'program' | 'subcommand']> {
  const programs = findProgramWords(words);
  for (const at of programs) yield [at, 'program'];
  const last = programs.at(-1) ?? words.length;
  const program = words[last] ?? '';
  for (const at of findTaskWords(words.slice(last))) yield [last + at, 'subcommand'];
  const operand = findChoosingOperand(program, words.slice(last + 1));
  if (operand >= 0) yield [last + 1 + operand, operandUseOf(program) === 'script' ? 'program' : 'subcommand'];
}

function* findVariables(words: readonly string[]): Generator<[index: number, setBy: 'shell' | 'wrapper']> {
  let setBy: Piece['setBy'] = 'shell';
  for (const [index, word] of words.slice(0, findProgramWords(words).at(-1)).entries()) {
    if (/^\w+=/.test(word)) yield [index, setBy];
    else if (!precedesProgram(word)) setBy = 'wrapper';
  }
}

function findChoosingOperand(program: string, operands: readonly string[]): number {
  if (WITH_SUBCOMMANDS.has(toUsualName(program)))
    return operands.findIndex((each) => /^[a-z][a-z\d-]*$/.test(each));
  if (operandUseOf(program) !== 'script') return -1;
  const first = operands.findIndex((each) => !each.startsWith('-'));
  const isCode = CODE_OPTION.test(operands[first - 1] ?? '') || !PLAIN_WORD.test(operands[first] ?? '');
  return isCode ? -1 : first;
}

/** The programs that a command names. */
export function programsOf({ pieces }: CommandStructure): string[] {
  const programs = pieces.filter(({ kind }) => kind === 'program').map(({ raw }) => removeQuotes(raw));
  return programs.filter((program) => !precedesProgram(program));
}

/**
 * What a command adds to another one, if it has all of that one's structure: an injection has this form. A comment can
 * cut off the rest of the structure.
 */
export function findAddition(structure: CommandStructure, base: CommandStructure): string | undefined {
  if (base.isCut || !beginsAlike(structure, base) || structure.shape === base.shape) return undefined;
  const wanted = base.named;
  const added: Piece[] = [];
  let found = 0;
  for (const piece of structure.pieces) {
    if (piece.kind === 'blank') continue;
    const next = wanted[found];
    const isSame = next !== undefined && isSamePiece(piece, next);
    if (isSame) found++;
    for (const word of wordsIn(piece)) if (word === wanted[found]?.raw) found++;
    const isExtended = piece.kind === 'expansion' && piece.name !== next?.name;
    if (isExtended || (!isSame && piece.kind !== 'operand')) added.push(piece);
  }
  if (found < wanted.length && !added.some(({ kind }) => kind === 'comment')) return undefined;
  if (added.length === 0) return structure.inner && base.inner && findAddition(structure.inner, base.inner);
  // If the base has all of the addition within its values, then the base is the injection.
  const swallowed = base.pieces.flatMap(wordsIn);
  if (added.every(({ raw }) => swallowed.includes(raw))) return undefined;
  return describeAddition(added);
}

/** A substitution in the value of a leading variable changes the name of the first piece. */
function beginsAlike({ pieces: [first] }: CommandStructure, { pieces: [ofBase] }: CommandStructure): boolean {
  const [assignment] = /^\w+=/.exec(ofBase?.raw ?? '') ?? [];
  return (
    first?.name === ofBase?.name || (assignment !== undefined && first?.raw.startsWith(assignment) === true)
  );
}

/** An injected quotation mark can turn the structure that follows it into a part of a value. */
function wordsIn({ value = '' }: Piece): string[] {
  return value.includes(' ') ? value.split(' ') : [];
}

function isSamePiece(piece: Piece, wanted: Piece): boolean {
  if (piece.name === wanted.name || piece.raw === wanted.raw) return true;
  return wanted.value !== undefined && piece.name.startsWith(wanted.name);
}

function describeAddition(added: readonly Piece[]): string {
  const has = (wanted: Piece['kind']) => added.some(({ kind }) => kind === wanted);
  if (has('expansion') || added.some(({ raw }) => raw === '`')) return 'a substitution';
  if (has('separator') || has('program') || has('subcommand')) return 'a command';
  if (has('redirection')) return 'a redirection';
  return has('option') ? 'an option' : 'a comment';
}
