// Splits a shell command into its structure, which a suggested rule keeps, and its values, which placeholders may
// replace. The agent reads recorded shell commands with this code, and a command may be injected or truncated, so the
// code accepts any input. The folder shell/ decides whether a rule is safe and whether a command matches it.
import { setNewest } from '../../base/bounded-map.ts';
import { redactCommand } from '../../credentials/redaction.ts';
import { withoutGeneratedNames } from '../../paths/generated-name.ts';
import type { ExecFacts } from '../../resources/violation.ts';
import { findProgramWords, isMultiCall, isShell, precedesProgram } from '../../shell/known-programs.ts';
import { operandUseOf, toSet, toUsualName } from '../../shell/operand-use.ts';
import { parseRecordedArgument } from '../../shell/redaction-mark.ts';
import { findTaskWords } from './task-launchers.ts';

/** One token of a shell command: a word, an operator, or the whitespace between them. */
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
  /** The token as it is written, including quotes. */
  readonly raw: string;
  /**
   * The fixed part of the token, such as `--level=` in `--level=5`. For an operator or a program, it is the whole
   * token. For a plain argument such as a file name, it is empty.
   */
  readonly name: string;
  /** The part of the token that may vary, without quotes, such as `5` in `--level=5`. Undefined if nothing may vary. */
  readonly value: string | undefined;
  /** For a `NAME=VALUE` that sets a variable, whether the shell sets it or a wrapper such as `env` does. */
  readonly setBy?: 'shell' | 'wrapper';
}

/** The executable and the arguments with which a shell or a wrapper was started. */
export interface ShellCommand {
  readonly executablePath: string;
  readonly command: readonly string[];
  /** True if the command was not recorded in full, because it was too long or an argument was not valid text. */
  readonly isCut: boolean;
}

export interface CommandStructure {
  /** The tokens of the string after `-c` and of any later arguments. Without `-c`, the tokens of all arguments. */
  readonly pieces: readonly Piece[];
  /** The programs, options and operators among `pieces`. For `ls -l a; id`, they are `ls`, `-l`, `;` and `id`. */
  readonly named: readonly Piece[];
  /** The index of the argument that holds the shell command, such as 2 in `sh -c ls`. Undefined if there is none. */
  readonly textIndex: number | undefined;
  /**
   * The command that a nested shell runs, such as `rake mail:send` in `bash -l -c 'rake mail:send'`. Commands with
   * different nested subcommands, such as `mail:send` and `db:drop`, get a different `shape`.
   */
  readonly inner: CommandStructure | undefined;
  /** A key that is equal for commands which differ only in their values, such as `gzip a.log` and `gzip b.log`. */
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
/**
 * Matches the fixed start of a word that is followed by a value: `--name=`, the `-n` of `-n5`, or a leading `+`, `@` or
 * `=`. Those three characters stay in the rule, because a placeholder does not match them at the start of a word.
 */
const OPTION_WITH_VALUE = /^(?:--?[\w.-]+=|-[a-zA-Z](?![a-zA-Z-]*$)|[+@=])/;
/** Programs whose first operand chooses what they do, as in `git push`. No placeholder may replace that operand. */
const WITH_SUBCOMMANDS = toSet(
  'apt-get aws cargo docker gcloud git go helm hg kubectl npm openssl pip podman svn systemctl yarn',
);
const CODE_OPTION = /^-[a-zA-Z]*[ceEpr]$/;

const CACHED_COMMANDS = 512;
const structures = new Map<string, CommandStructure>();
/** Caches the redacted arguments of each record, because the same record can be read many times. */
const redactedCommands = new WeakMap<readonly string[], readonly string[]>();

/**
 * Returns the command of a recorded exec, or undefined if its arguments were not recorded. An argument that is not
 * valid text makes the command count as truncated. Records of earlier releases can contain credentials, so those that
 * can be recognised by their position are redacted here.
 */
export function toShellCommand(
  exec: Pick<ExecFacts, 'arguments' | 'argumentsTruncated'> & { readonly executablePath: string },
): ShellCommand | undefined {
  const { executablePath, arguments: recorded } = exec;
  if (recorded === undefined) return undefined;
  const texts = recorded.map(parseRecordedArgument);
  const isCut = exec.argumentsTruncated === true || texts.includes(undefined);
  const given = recorded.map((escaped, index) => texts[index] ?? escaped);
  const command = redactedCommands.getOrInsertComputed(recorded, () =>
    redactCommand(given, { executablePath, isCut }),
  );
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
  // Ignore `argv[0]` and `--`. Depending on the C library, `system()` passes a different `argv[0]`, and may add `--`.
  const options = command.slice(1, textIndex ?? 0).filter((argument) => argument !== '--');
  const layout = pieces.map(({ name, value }) => (value === undefined ? name : [name]));
  const further = command.length - (textIndex ?? 0);
  const named = pieces.filter(({ kind }) => kind !== 'blank' && kind !== 'operand');
  const inner = readInner(pieces);
  const tasks = inner?.named.filter(({ kind }) => kind === 'subcommand').map(({ name }) => name) ?? [];
  const shape = JSON.stringify([options, further, isCut, layout, ...tasks]);
  return { pieces, named, textIndex, inner, isCut, shape };
}

/**
 * Parses the command of a nested `sh -c`, if there is one. The recursion needs no depth limit: each level of nesting
 * needs more quoting than the previous one, so a command of limited length cannot nest deeply.
 */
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
  /** For each command between separators such as `;` and `|`, the indexes in `pieces` of its words. */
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

/**
 * Builds the token for a program's name. If the name is generated, as that of a temporary script is, it is stored as a
 * value that varies. Even so, `toShellEntry` refuses to replace a token of the kind `program` with a placeholder.
 */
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

/** Yields the words of one command that choose what runs: wrappers, the program, its script and its subcommands. */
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

/** Returns the programs that a shell command names, including wrappers and scripts. */
export function programsOf({ pieces }: CommandStructure): string[] {
  const programs = pieces.filter(({ kind }) => kind === 'program').map(({ raw }) => removeQuotes(raw));
  return programs.filter((program) => !precedesProgram(program));
}

/**
 * Checks whether a command looks like `base` with something injected, and describes what was added. For `ping a; id`
 * and the base `ping b`, the result is "a command". The command must keep all programs, options and operators of
 * `base`, unless it adds a comment, which can hide them. Returns undefined if it does not look like an injection.
 */
export function findAddedPart(structure: CommandStructure, base: CommandStructure): string | undefined {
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
  if (added.length === 0) return structure.inner && base.inner && findAddedPart(structure.inner, base.inner);
  // `base` may be the attacked command, and `structure` the original. An injected quote turns the rest of a command
  // into one value, so the original then seems to have extra words. Report nothing if all those words are in values of
  // `base`.
  const swallowed = base.pieces.flatMap(wordsIn);
  if (added.every(({ raw }) => swallowed.includes(raw))) return undefined;
  return describeAddition(added);
}

/**
 * Whether two commands begin with the same token. Two assignments to the same variable also count as the same, so that
 * `A=$(id) run` is recognized as an injection into `A=1 run`.
 */
function beginsAlike({ pieces: [first] }: CommandStructure, { pieces: [ofBase] }: CommandStructure): boolean {
  const [assignment] = /^\w+=/.exec(ofBase?.raw ?? '') ?? [];
  return (
    first?.name === ofBase?.name || (assignment !== undefined && first?.raw.startsWith(assignment) === true)
  );
}

/**
 * Splits an argument's value into words. This finds parts of a command that an injected quote has turned into a value.
 */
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
