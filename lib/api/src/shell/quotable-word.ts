/**
 * A word that contains `{}{}`, in an entry of `allowedShellCommands`. It is compared after its quotes are removed, so
 * `'a b'` and `a\ b` are equal. A matching word may have quotes and backslashes, but nothing that the shell expands or
 * splits. This file parses such words, and matches a command against them.
 */
import {
  PLACEHOLDER,
  MAY_BE_EMPTY,
  MAY_BE_NEGATIVE,
  WIDE_PLACEHOLDER,
  type WidePlaceholder,
} from './placeholders.ts';
import {
  BYTE_CLASS,
  CLASS_SYMBOL_BASE,
  classOf,
  DIGITS,
  END_OF_TEXT,
  NOT_AT_WORD_START,
  toBytes,
} from './symbols.ts';

export interface QuotableWord {
  readonly kind: 'word';
  /** The word without its quotes, as the program receives it: a sequence of fixed bytes and placeholders. */
  readonly items: readonly (number | WidePlaceholder)[];
}

const QUOTING = { none: 0, escaped: 1, single: 2, double: 3, doubleEscaped: 4 } as const;
type Quoting = (typeof QUOTING)[keyof typeof QUOTING];
const QUOTINGS = 5;

/**
 * What kind of text a word has held so far while it is being matched: nothing, only quotes, or ordinary text. The last
 * four phases are the parts of a negative number, such as `-33.8`.
 */
const PHASE = { nothing: 0, onlyQuotes: 1, text: 2, sign: 3, integer: 4, point: 5, fraction: 6 } as const;
type Phase = (typeof PHASE)[keyof typeof PHASE];
const PHASES = 7;

/**
 * How far a word with `{}{}` has been matched. `item` is the index of the next fixed byte or placeholder to match.
 * `phase` says what kind of text has been read so far, such as only quotes, or the sign of a number.
 */
interface Progress {
  readonly item: number;
  readonly phase: Phase;
}

const NEWLINE = 0x0a;
const DOUBLE_QUOTE = 0x22;
const SINGLE_QUOTE = 0x27;
const MINUS = 0x2d;
const POINT = 0x2e;
const BACKSLASH = 0x5c;
const EXPANDING = toBytes('$`');
/**
 * bash uses these two bytes internally to mark quoted characters. Some versions mistake the same bytes in a command for
 * such markers, so a placeholder matches them only in single quotes.
 */
const MARKS_OF_BASH = [0x01, 0x7f];
const ESCAPABLE_IN_DOUBLE_QUOTES = [DOUBLE_QUOTE, BACKSLASH, ...EXPANDING];

/** For each quoting state, the bytes that switch to another state. */
const QUOTING_BYTES: Readonly<Record<Quoting, readonly number[]>> = {
  [QUOTING.none]: [SINGLE_QUOTE, DOUBLE_QUOTE, BACKSLASH],
  [QUOTING.escaped]: [],
  [QUOTING.single]: [SINGLE_QUOTE],
  [QUOTING.double]: [DOUBLE_QUOTE, BACKSLASH],
  [QUOTING.doubleEscaped]: [],
};
const ALL_CLASSES = Object.values(BYTE_CLASS).map((byteClass) => CLASS_SYMBOL_BASE + byteClass);
/**
 * The classes of bytes that `{}{}` matches without quotes. Some quoting functions, such as Perl's `String::ShellQuote`
 * and `printf %q`, leave a few of the characters `! ^ ] { } # ~` unquoted, so such a value does not match.
 */
const UNQUOTED_CLASSES = [CLASS_SYMBOL_BASE + BYTE_CLASS.plain, CLASS_SYMBOL_BASE + BYTE_CLASS.nonAscii];
/**
 * The input symbols that the lookup table must distinguish while it matches `{}{}`, for each kind of quoting. They are
 * the byte classes that the placeholder matches, plus the single bytes that are exceptions, such as `$` in double
 * quotes.
 */
const SYMBOLS_OF_PLACEHOLDER: Readonly<Record<Quoting, readonly number[]>> = {
  [QUOTING.none]: UNQUOTED_CLASSES,
  [QUOTING.escaped]: [...ALL_CLASSES, NEWLINE, ...MARKS_OF_BASH],
  [QUOTING.single]: ALL_CLASSES,
  [QUOTING.double]: [...ALL_CLASSES, ...EXPANDING, ...MARKS_OF_BASH],
  [QUOTING.doubleEscaped]: [...ALL_CLASSES, ...ESCAPABLE_IN_DOUBLE_QUOTES, NEWLINE, ...MARKS_OF_BASH],
};

/** The result of reading one symbol while removing quotes. */
interface Unquoted {
  readonly quoting: Quoting;
  /**
   * What the symbol adds to the word that the program receives. It is empty for a quote or an escaping backslash,
   * because the shell removes those.
   */
  readonly gained: readonly number[];
}

/**
 * Reads one symbol (a byte or a class of bytes) of a word, and removes quotes and backslashes as a shell does. Returns
 * undefined if the shell would treat the symbol as syntax, as it does an unquoted `;`.
 */
function unquote(quoting: Quoting, symbol: number): Unquoted | undefined {
  if (symbol === END_OF_TEXT) return undefined;
  if (quoting !== QUOTING.single && MARKS_OF_BASH.includes(symbol)) return undefined;
  switch (quoting) {
    case QUOTING.none:
      if (symbol === SINGLE_QUOTE) return { quoting: QUOTING.single, gained: [] };
      if (symbol === DOUBLE_QUOTE) return { quoting: QUOTING.double, gained: [] };
      if (symbol === BACKSLASH) return { quoting: QUOTING.escaped, gained: [] };
      if (!UNQUOTED_CLASSES.includes(CLASS_SYMBOL_BASE + classOf(symbol))) return undefined;
      return { quoting, gained: [symbol] };
    case QUOTING.escaped:
      return symbol === NEWLINE ? undefined : { quoting: QUOTING.none, gained: [symbol] };
    case QUOTING.single:
      return symbol === SINGLE_QUOTE ? { quoting: QUOTING.none, gained: [] } : { quoting, gained: [symbol] };
    case QUOTING.double:
      if (symbol === DOUBLE_QUOTE) return { quoting: QUOTING.none, gained: [] };
      if (symbol === BACKSLASH) return { quoting: QUOTING.doubleEscaped, gained: [] };
      return EXPANDING.includes(symbol) ? undefined : { quoting, gained: [symbol] };
    case QUOTING.doubleEscaped: {
      if (symbol === NEWLINE) return undefined;
      const gained = ESCAPABLE_IN_DOUBLE_QUOTES.includes(symbol) ? [symbol] : [BACKSLASH, symbol];
      return { quoting: QUOTING.double, gained };
    }
  }
}

/**
 * Parses a word of an allowed shell command that contains `{}{}`, such as `--name={}{}`. If the word is invalid, the
 * result is a string that says why, such as "has a backslash before a placeholder".
 */
export function parseQuotable(written: string): QuotableWord | string {
  const items: (number | WidePlaceholder)[] = [];
  let quoting: Quoting = QUOTING.none;
  let rest = written;
  const take = (start: string): boolean => {
    const isThere = rest.startsWith(start);
    if (isThere) rest = rest.slice(start.length);
    return isThere;
  };
  while (rest !== '') {
    const mayBeNegative = quoting === QUOTING.none && take(MAY_BE_NEGATIVE + WIDE_PLACEHOLDER);
    if (mayBeNegative || take(WIDE_PLACEHOLDER)) {
      if (quoting === QUOTING.escaped || quoting === QUOTING.doubleEscaped)
        return 'has a backslash before a placeholder';
      items.push({ kind: 'wide', mayBeNegative, mayBeEmpty: quoting === QUOTING.none && take(MAY_BE_EMPTY) });
      continue;
    }
    if (take(PLACEHOLDER)) return `has both ${PLACEHOLDER} and ${WIDE_PLACEHOLDER}`;
    const [character = ''] = rest;
    take(character);
    for (const byte of toBytes(character)) {
      const step = unquote(quoting, byte);
      if (step === undefined)
        return `combines ${WIDE_PLACEHOLDER} with an expansion or an unquoted ${character}`;
      ({ quoting } = step);
      items.push(...step.gained);
    }
  }
  return quoting === QUOTING.none ? { kind: 'word', items } : 'ends with a backslash';
}

/** Returns the fixed text before the word's first placeholder. */
export function startOf({ items }: QuotableWord): string {
  const start: number[] = [];
  for (const item of items) {
    if (typeof item !== 'number') break;
    start.push(item);
  }
  return new TextDecoder().decode(Uint8Array.from(start));
}

/**
 * Packs the state of matching a word into one number, which this file calls a "place". The state consists of how much
 * of the word has matched, and which quotes are open. Place 0 is the start of the word.
 */
function toPlace({ item, phase }: Progress, quoting: Quoting): number {
  return (item * PHASES + phase) * QUOTINGS + quoting;
}

function progressAt(place: number): Progress {
  const progress = Math.floor(place / QUOTINGS);
  return { item: Math.floor(progress / PHASES), phase: (progress % PHASES) as Phase };
}

function quotingAt(place: number): Quoting {
  return (place % QUOTINGS) as Quoting;
}

/**
 * Continues matching a word that contains `{}{}` by one input symbol. Returns all states that the match can then be in,
 * each packed into a number by {@link toPlace}. An empty result means that the word does not match.
 */
export function advanceInWord(word: QuotableWord, place: number, symbol: number): number[] {
  const step = unquote(quotingAt(place), symbol);
  if (step === undefined) return [];
  const { item, phase } = progressAt(place);
  let reached: Progress[] = [{ item, phase: phase === PHASE.nothing ? PHASE.onlyQuotes : phase }];
  for (const gained of step.gained) {
    const before = reached;
    reached = [];
    for (const from of before) reached.push(...gain(word, from, gained));
  }
  return reached.map((progress) => toPlace(progress, step.quoting));
}

/**
 * Continues matching a word by one symbol of its value, after quotes have been removed. There can be several results,
 * because a symbol may either continue a placeholder's value or match the fixed text after the placeholder.
 */
function gain({ items }: QuotableWord, from: Progress, symbol: number): Progress[] {
  const { item, phase } = from;
  const first = items[0];
  if (phase === PHASE.onlyQuotes && typeof first === 'object' && NOT_AT_WORD_START.includes(symbol))
    return symbol === MINUS && first.mayBeNegative ? [{ item: 1, phase: PHASE.sign }] : [];
  const reached: Progress[] = [];
  if (phase === PHASE.text && typeof items[item - 1] === 'object') reached.push(from);
  if (phase >= PHASE.sign && DIGITS.includes(symbol))
    reached.push({ item, phase: phase <= PHASE.integer ? PHASE.integer : PHASE.fraction });
  if (phase === PHASE.integer && symbol === POINT) reached.push({ item, phase: PHASE.point });
  for (const next of listNextItems(items, from)) {
    if (typeof items[next] === 'object' || items[next] === symbol)
      reached.push({ item: next + 1, phase: PHASE.text });
  }
  return reached;
}

/**
 * Returns the indexes of the fixed bytes and placeholders in `items` that could match next. There are several if a
 * placeholder may be empty, because it can then be skipped. The index `items.length` means that the word may end.
 */
function listNextItems(items: QuotableWord['items'], { item, phase }: Progress): number[] {
  if (phase === PHASE.sign || phase === PHASE.point) return [];
  const next = [item];
  for (let at = item; mayBeEmpty(items[at]); at++) next.push(at + 1);
  return next;
}

function mayBeEmpty(item: number | WidePlaceholder | undefined): boolean {
  return typeof item === 'object' && item.mayBeEmpty;
}

/**
 * Whether the part of a word that has been read so far is a complete match. An empty value matches only if it is
 * written with quotes, as in `''`. Without quotes, the shell would drop the argument, and the next argument would take
 * its position.
 */
export function canEndWord({ items }: QuotableWord, place: number): boolean {
  if (place === 0 || quotingAt(place) !== QUOTING.none) return false;
  return listNextItems(items, progressAt(place)).includes(items.length);
}

/**
 * Returns the input symbols that the lookup table must distinguish at this point in a word with `{}{}`. They are the
 * quote characters, the fixed bytes that may come next, and whatever an adjacent placeholder matches.
 */
export function listSymbolsInWord(word: QuotableWord, place: number): number[] {
  const { items } = word;
  const quoting = quotingAt(place);
  const progress = progressAt(place);
  const { item, phase } = progress;
  const symbols = [...QUOTING_BYTES[quoting]];
  const near = listNextItems(items, progress);
  if (phase === PHASE.text && typeof items[item - 1] === 'object') near.push(item - 1);
  // In double quotes, the shell keeps a backslash before an ordinary character, so `"\a"` yields both `\` and `a`. The
  // next symbol may therefore have to match the item that follows a backslash, so include that item too.
  if (quoting === QUOTING.doubleEscaped) {
    for (const after of gain(word, progress, BACKSLASH)) near.push(...listNextItems(items, after));
  }
  for (const each of near.map((index) => items[index])) {
    if (typeof each === 'number') symbols.push(each);
    else if (each !== undefined) symbols.push(...SYMBOLS_OF_PLACEHOLDER[quoting]);
  }
  if (phase <= PHASE.onlyQuotes && typeof items[0] === 'object') symbols.push(...NOT_AT_WORD_START);
  if (phase >= PHASE.sign) symbols.push(...DIGITS, POINT);
  return symbols;
}
