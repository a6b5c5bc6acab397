// What an entry keeps of the values in one place of a text. A trial cannot show that a month, a process ID or a customer
// stays, so an argument that varies, or that holds a date or a generated name, becomes one placeholder.
import { withoutGeneratedNames } from '../../paths/generated-name.ts';
import { toSet, toUsualName } from '../../shell/operand-use.ts';
import { hasMark, marksOf, mayStandFor, replaceMarks } from '../../shell/redaction-mark.ts';
import { type CommandStructure, NUMBER, type Piece, PLAIN_WORD, programsOf } from './text-structure.ts';

/** The place of a placeholder. */
export interface ValuePattern {
  /** The start of the word that all texts share, and that is worth keeping. Only a `?` needs quotes. NUL stands for a credential. */
  readonly prefix: string;
  /** If the word varies only in its credentials: the constant parts around them, after quote removal. */
  readonly aroundCredentials: readonly string[] | undefined;
  /** A value holds a date or a generated name, so it will not come again. */
  readonly isGenerated: boolean;
  readonly mayBeEmpty: boolean;
  readonly mayBeNegative: boolean;
  /** What the values have that not every placeholder takes. A sample keeps a text that adds to it. */
  readonly seen: {
    readonly empty: boolean;
    readonly negative: boolean;
    /** One stands for all quoting, and one for all beyond ASCII. */
    readonly characters: readonly string[];
  };
}

const MONTHS =
  'Jan(?:uary)?|Feb(?:ruary)?|Mar(?:ch)?|Apr(?:il)?|May|June?|July?|Aug(?:ust)?|Sep(?:tember)?|Oct(?:ober)?|Nov(?:ember)?|Dec(?:ember)?';
/** A year, also at the start of a time stamp; a date with a short year; a time of day; the name of a month. */
const DATE = new RegExp(
  String.raw`(?<![\dx])20[23]\d(?![\dx])|(?<!\d)(?:20)?[23]\d(?:0[1-9]|1[0-2])(?:[0-3]\d|(?<=\d{6})(?!\d))|` +
    String.raw`(?<![\d./-])\d\d([./-])\d\d\1\d\d(?![\d./-]\d)|(?<![\d:])[0-2]\d:[0-5]\d(?!\d)|(?<![a-zA-Z])(?:${MONTHS})(?![a-z])`,
);
/** A process ID stays for the life of a pod. */
const PROCESS_FILE = /^\/proc\/\d+|\/(?:te?mp|run|shm)\/\S*(?<![a-z\d])\d+(?![a-z\d])/;
const PROCESS_TOOLS = toSet('jcmd jmap jstack jstat kill lsof pgrep pkill pmap ps renice taskset top');

/** Each may follow the previous ones: a setting's name, then a URL's scheme and host, or a host and a first directory. */
const PREFIXES = [
  /^[a-zA-Z_][\w.]*=/,
  /^(?:[a-z][a-z\d+]*:\/\/|(?![\da-f]{1,4}:)[\w.@-]+:(?=\S))/,
  /^(?:\.{0,2}\/)?[\w.:@-]+\//,
];
/** As `https://app:PASSWORD@host/`, `jdbc:mysql://a,b/` and `https://host?`, with NUL for each credential. */
const UP_TO_PATH = /^(?:[\w.]+=)?[a-z][a-z\d+:]*:\/\/(?:[\w.:%+@\0-]+@)?[\w.:,-]+[/?]/;

/** A sample asks about its kept texts again for each new one. */
const generatedPieces = new WeakMap<Piece, boolean>();

/** @param similar commands of one shape. Returns a pattern for each piece that needs a placeholder. */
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
    // The text of a field can mention a date or a link.
    const isFreeText = (piece.name + kept).endsWith('=')
      ? !isNumber && pieces.some((each) => isText(each) || each.value?.includes(' '))
      : kept === '' && !isNumber && pieces.every(isText);
    // After an option, a negative number is that option's value and no further option.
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
  const isGenerated = generatedPieces.get(piece) ?? holdsGeneratedName(piece.value ?? '');
  generatedPieces.set(piece, isGenerated);
  return isGenerated;
}

export function holdsGeneratedName(value: string): boolean {
  const name = replaceMarks(value, '').replaceAll('*', '');
  return DATE.test(name) || PROCESS_FILE.test(name) || withoutGeneratedNames(name, '') !== name;
}

/** The start of URLs up to their path, if they share it and have a credential. A listed entry's example has `x` for that. */
function findHostWithCredential(values: readonly string[]): string | undefined {
  if (!values.some(hasMark)) return undefined;
  const starts = values.map((value) => UP_TO_PATH.exec(replaceMarks(value, '\0'))?.[0] ?? '');
  const isShared = new Set(starts.map((start) => start.replaceAll('\0', 'x'))).size === 1;
  const start = starts[values.findIndex(hasMark)] ?? '';
  // A generated host will not come again.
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

/** For example, `a'b c'!` has `'` and `!`. A redaction mark counts as one character. */
function unusualCharactersOf(piece: Piece): string[] {
  const raw = replaceMarks(piece.raw, 'x');
  const unquoted = raw.replaceAll(/'[^']*'|"(?:[^"\\]|\\.)*"|\\./gs, "'").replaceAll(/\P{ASCII}/gu, 'é');
  const characters = Array.from(unquoted).filter((character) => !PLAIN_WORD.test(character));
  for (const mark of marksOf(piece.raw)) characters.push(JSON.stringify(mark));
  return /[^\P{Cc}\t\n]/u.test(raw) ? [...characters, '\0'] : characters;
}
