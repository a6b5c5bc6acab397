// Decides which words of similar shell commands get a placeholder in a suggested rule, and which part of each word
// stays fixed. A word gets a placeholder if it differs between the commands. A word with a date, a process ID or a
// generated name gets one too, because it will probably differ later.
import { withoutGeneratedNames } from '../../paths/generated-name.ts';
import { toSet, toUsualName } from '../../shell/operand-use.ts';
import { hasMark, marksOf, mayStandFor, replaceMarks } from '../../shell/redaction-mark.ts';
import { type CommandStructure, NUMBER, type Piece, PLAIN_WORD, programsOf } from './command-structure.ts';

/** Describes the values of one word of a shell command that needs a placeholder. */
export interface ValuePattern {
  /**
   * The fixed text before the placeholder, such as `--out=` or `/data/`. A NUL character in this text stands for a
   * credential. Apart from `?`, the text has no character that needs shell quoting. For a generated program name, or a
   * word with a variable or a wildcard, it can have such characters, but it is then not written into a rule.
   */
  readonly prefix: string;
  /**
   * The fixed parts of a word whose only varying parts are credentials, with quotes removed. Undefined for other words.
   */
  readonly aroundCredentials: readonly string[] | undefined;
  /** True if a value holds a date, a process ID or a generated name, so the same value will not occur again. */
  readonly isGenerated: boolean;
  readonly mayBeEmpty: boolean;
  readonly mayBeNegative: boolean;
  /**
   * Whether any of the values was empty, was negative, or had unusual characters. A placeholder may not match such
   * values, so `CommandSample` keeps each command that is the first to have one of these properties.
   */
  readonly seen: {
    readonly empty: boolean;
    readonly negative: boolean;
    /** The unusual characters in the values. `'` stands for all quoted parts, and `é` for all non-ASCII characters. */
    readonly characters: readonly string[];
  };
}

const MONTHS =
  'Jan(?:uary)?|Feb(?:ruary)?|Mar(?:ch)?|Apr(?:il)?|May|June?|July?|Aug(?:ust)?|Sep(?:tember)?|Oct(?:ober)?|Nov(?:ember)?|Dec(?:ember)?';
/**
 * Matches a year from 2020 to 2039 (also at the start of a timestamp), a date with a two-digit year, a time of day, or
 * a month's name.
 */
const DATE = new RegExp(
  String.raw`(?<![\dx])20[23]\d(?![\dx])|(?<!\d)(?:20)?[23]\d(?:0[1-9]|1[0-2])(?:[0-3]\d|(?<=\d{6})(?!\d))|` +
    String.raw`(?<![\d./-])\d\d([./-])\d\d\1\d\d(?![\d./-]\d)|(?<![\d:])[0-2]\d:[0-5]\d(?!\d)|(?<![a-zA-Z])(?:${MONTHS})(?![a-z])`,
);
/**
 * Matches a path that may contain a process ID. The ID can stay the same while a pod lives, and change in the next pod.
 */
const PROCESS_FILE = /^\/proc\/\d+|\/(?:te?mp|run|shm)\/\S*(?<![a-z\d])\d+(?![a-z\d])/;
const PROCESS_TOOLS = toSet('jcmd jmap jstack jstat kill lsof pgrep pkill pmap ps renice taskset top');

/**
 * The parts of a value's start that a rule keeps if all values share them. They are tried in order: `name=`, then
 * `https://` or `host:`, and then a host or a first directory up to its `/`.
 */
const PREFIXES = [
  /^[a-zA-Z_][\w.]*=/,
  /^(?:[a-z][a-z\d+]*:\/\/|(?![\da-f]{1,4}:)[\w.@-]+:(?=\S))/,
  /^(?:\.{0,2}\/)?[\w.:@-]+\//,
];
/**
 * Matches a URL up to its path or query, such as `https://app:PASSWORD@host/`, `jdbc:mysql://a,b/` or `https://host?`.
 * NUL stands for each credential.
 */
const UP_TO_PATH = /^(?:[\w.]+=)?[a-z][a-z\d+:]*:\/\/(?:[\w.:%+@\0-]+@)?[\w.:,-]+[/?]/;

/**
 * Caches whether a token holds a generated name, because `CommandSample` can check the kept commands again when a
 * similar command arrives.
 */
const generatedPieces = new WeakMap<Piece, boolean>();

/**
 * Returns, for each token of the commands, the description of its placeholder, or undefined if the token stays fixed.
 * @param similar commands that differ only in their values
 */
export function findPatterns(similar: readonly CommandStructure[]): (ValuePattern | undefined)[] {
  const [first] = similar;
  if (first === undefined) return [];
  const takesProcessIds = programsOf(first).some((program) => PROCESS_TOOLS.has(toUsualName(program)));
  return first.pieces.map((piece, index) => {
    if (piece.value === undefined) return undefined;
    const pieces = similar.flatMap((each) => each.pieces[index] ?? []);
    const values = pieces.map(({ value = '' }) => value);
    const isProcessId =
      takesProcessIds && piece.kind === 'operand' && values.every((each) => /^\d+$/.test(each));
    const isGenerated = isProcessId || pieces.some(isGeneratedPiece);
    if (!isGenerated && !hasMark(piece.raw) && pieces.every(({ raw }) => raw === piece.raw)) return undefined;

    const kept = findHostWithCredential(values) ?? findSharedPrefix(values);
    const rests = values.map((value) => replaceMarks(value, 'x').slice(kept.length));
    const isNumber = values.every((value) => NUMBER.test(value));
    // Free text, such as a comment, may be empty next time, so its placeholder must also match an empty value. After
    // `name=`, the word counts as free text if any of its values looks like text. Elsewhere, all values must look like
    // text.
    const isFreeText = (piece.name + kept).endsWith('=')
      ? !isNumber && pieces.some((each) => isText(each) || each.value?.includes(' '))
      : kept === '' && !isNumber && pieces.every(isText);
    // A number that follows an option, as in `-n 5`, may be negative next time. The placeholder may then match `-5`,
    // because the program reads it as the option's value and not as another option.
    const isOfOption = isNumber && !isGenerated && first.pieces[index - 2]?.kind === 'option';
    const isWholeWord = piece.kind === 'operand' && kept === '';
    const seen = {
      empty: rests.includes(''),
      negative: isWholeWord && values.some((value) => value.startsWith('-')),
      characters: [...new Set(pieces.flatMap(unusualCharactersOf))].sort(),
    };
    return {
      prefix: piece.name + kept,
      aroundCredentials: isGenerated ? undefined : findPartsAroundCredentials(piece, values),
      isGenerated,
      mayBeEmpty: seen.empty || (isFreeText && !/^-.$/.test(piece.name)),
      mayBeNegative: seen.negative || (isWholeWord && isOfOption),
      seen,
    };
  });
}

function findPartsAroundCredentials({ kind, name }: Piece, values: readonly string[]): string[] | undefined {
  const redacted = values.find(hasMark);
  if (redacted === undefined || !values.every((value) => mayStandFor([redacted], [value]))) return undefined;
  return replaceMarks(kind === 'option' ? name + redacted : redacted, '\0').split('\0');
}

function isText(piece: Piece): boolean {
  return !isGeneratedPiece(piece) && piece.value?.includes('/') !== true;
}

function isGeneratedPiece(piece: Piece): boolean {
  return generatedPieces.getOrInsertComputed(piece, () => holdsGeneratedName(piece.value ?? ''));
}

export function holdsGeneratedName(value: string): boolean {
  const name = replaceMarks(value, '').replaceAll('*', '');
  return DATE.test(name) || PROCESS_FILE.test(name) || withoutGeneratedNames(name, '') !== name;
}

/**
 * Returns the common start of URLs that hold a redacted credential, such as `https://app:PASSWORD@host/`. Returns
 * undefined if the URLs differ before their paths. An `x` counts as equal to a credential, because the policy's shell
 * commands are passed in with `x` in place of each placeholder.
 */
function findHostWithCredential(values: readonly string[]): string | undefined {
  if (!values.some(hasMark)) return undefined;
  const starts = values.map((value) => UP_TO_PATH.exec(replaceMarks(value, '\0'))?.[0] ?? '');
  const isShared = new Set(starts.map((start) => start.replaceAll('\0', 'x'))).size === 1;
  const start = starts[values.findIndex(hasMark)] ?? '';
  // Do not keep a generated host name in the rule, because the next command will have another one.
  return isShared && start !== '' && !holdsGeneratedName(start.replace(/^.*[\0@]/, '')) ? start : undefined;
}

function findSharedPrefix(values: readonly string[]): string {
  let prefix = '';
  for (const pattern of PREFIXES) {
    const [part, ...others] = new Set(
      values.map((value) => pattern.exec(value.slice(prefix.length))?.[0] ?? ''),
    );
    if (part === undefined || others.length > 0 || holdsGeneratedName(part)) break;
    prefix += part;
  }
  return prefix;
}

/**
 * Returns the characters of a word that are not in {@link PLAIN_WORD}. A quoted part counts as one `'`, so `a'b c'!`
 * yields `'` and `!`. For each redacted value, the result also has a JSON string of what is known about that value.
 */
function unusualCharactersOf(piece: Piece): string[] {
  const raw = replaceMarks(piece.raw, 'x');
  const unquoted = raw.replaceAll(/'[^']*'|"(?:[^"\\]|\\.)*"|\\./gs, "'").replaceAll(/\P{ASCII}/gu, 'é');
  const characters = Array.from(unquoted).filter((character) => !PLAIN_WORD.test(character));
  for (const mark of marksOf(piece.raw)) characters.push(JSON.stringify(mark));
  return /[^\P{Cc}\t\n]/u.test(raw) ? [...characters, '\0'] : characters;
}
