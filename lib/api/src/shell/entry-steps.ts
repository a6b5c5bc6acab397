/**
 * Matches a shell command against an entry of `allowedShellCommands`, as a nondeterministic automaton. The entry is a
 * list of steps: a fixed byte, a `{}`, or a whole word that contains `{}{}`. Each symbol of the command (see
 * symbols.ts) moves a set of positions in that list forward. table-compiler.ts turns the same steps into the kernel's
 * table.
 */
import type { Placeholder, Quoting } from './placeholders.ts';
import type { RedactionMark } from './redaction-mark.ts';
import { BYTE_CLASS, CLASS_SYMBOL_BASE, classOf, DIGITS, NOT_AT_WORD_START } from './symbols.ts';
import { advanceInWord, canEndWord, listSymbolsInWord, type WideWord } from './wide-word.ts';

/**
 * One step of an entry of `allowedShellCommands`: a fixed byte, a `{}`, or a whole word that contains `{}{}`. Such a
 * word is always followed by a fixed byte, and never directly follows a placeholder.
 */
export type EntryStep = number | Placeholder | WideWord;

/**
 * The byte classes that `{}` matches in each kind of quotes. Unquoted, it matches no byte above 127, because in some
 * locales such a byte is whitespace, or forms one character together with a following `|` or `;`.
 */
const CLASSES_OF: Readonly<Record<Quoting, readonly number[]>> = {
  none: [BYTE_CLASS.plain],
  double: [BYTE_CLASS.plain, BYTE_CLASS.doubleQuoted, BYTE_CLASS.nonAscii],
  single: [BYTE_CLASS.plain, BYTE_CLASS.doubleQuoted, BYTE_CLASS.singleQuoted, BYTE_CLASS.nonAscii],
};
const SINGLE_QUOTE = 0x27;
const PLUS = 0x2b;
const ZERO = 0x30;

/**
 * Tracks whether a placeholder's value ends in the middle of a multibyte character. bash would take the next byte as
 * part of that character, even if it is the closing quote, so a value must not end there. This can happen after a byte
 * above 127 and a digit (in GB18030), and after 0x8e and a byte from 0xa1 to 0xb0 (in EUC-TW).
 */
const TAIL = { ascii: 0, nonAscii: 1, beforePlane: 2, halfCharacter: 3 } as const;
const BEFORE_PLANE = 0x8e;
const PLANES = Array.from({ length: 16 }, (_, index) => 0xa1 + index);

/**
 * The matcher's position in an entry is stored as one number, `stepIndex * PLACES + state`. Within a word that has
 * `{}{}`, `state` says how much of that word has matched. Elsewhere it is the {@link TAIL} of the preceding
 * placeholder's value.
 */
const PLACES = 2 ** 16;

export function positionBefore(stepIndex: number): number {
  return stepIndex * PLACES;
}

/**
 * Advances the match of a shell command by one symbol. Returns the positions in the entry's steps that can be reached,
 * in ascending order. An empty result means that the command does not match.
 */
export function advance(steps: readonly EntryStep[], positions: readonly number[], symbol: number): number[] {
  const next: number[] = [];
  for (const position of positions) {
    const index = Math.floor(position / PLACES);
    const place = position % PLACES;
    const step = steps[index];
    if (isWord(step)) {
      for (const each of advanceInWord(step, place, symbol)) next.push(positionBefore(index) + each);
      if (steps[index + 1] === symbol && canEndWord(step, place)) next.push(positionBefore(index + 2));
      continue;
    }
    const previous = steps[index - 1];
    const nextTail = toNextTail(place, symbol);
    if (isPlaceholder(previous) && takes(previous, symbol)) next.push(positionBefore(index) + nextTail);
    if (isPlaceholder(step)) {
      const isOption = step.startsWord && NOT_AT_WORD_START.includes(symbol);
      if (takes(step, symbol) && !isOption) next.push(positionBefore(index + 1) + nextTail);
    } else if (step === symbol) {
      const isSwallowed = place === TAIL.halfCharacter && classOf(symbol) !== BYTE_CLASS.plain;
      if (!isSwallowed && nextTail !== TAIL.halfCharacter) next.push(positionBefore(index + 1));
    }
  }
  return next.length < 2 ? next : [...new Set(next)].sort((one, other) => one - other);
}

/**
 * Advances the match of a shell command over a redacted value, and returns the positions in the entry that are reached
 * whatever that value was. Only a placeholder can match a redacted value, and fixed text of the entry never does.
 */
export function advanceOverMark(
  steps: readonly EntryStep[],
  positions: readonly number[],
  { fit, isSigned }: RedactionMark,
): number[] {
  if (fit === 'unfit') return [];
  const byteClass = fit === 'quoted' ? BYTE_CLASS.doubleQuoted : BYTE_CLASS.plain;
  // Also check the value's first byte. A placeholder does not match `-`, `+`, `@` or `=` at the start of a word, nor a
  // digit after a byte above 127. Redaction has recorded only whether the value began with such a sign.
  const firstByte = isSigned ? PLUS : ZERO;
  const reached = positions.flatMap((position) => {
    if (fit === 'wide' && !isWord(steps[Math.floor(position / PLACES)])) return [];
    const afterFirst = advance(steps, [position], firstByte);
    return advance(steps, [position], CLASS_SYMBOL_BASE + byteClass).filter((next) =>
      afterFirst.includes(next),
    );
  });
  return [...new Set(reached)];
}

/** Returns all positions in the entry's steps that can be reached from `positions` by reading any further text. */
export function advanceOverAny(steps: readonly EntryStep[], positions: readonly number[]): number[] {
  // The loop also visits the positions that it adds.
  const reached = new Set(positions);
  for (const position of reached) {
    for (const symbol of symbolsAt(steps, [position]))
      for (const next of advance(steps, [position], symbol)) reached.add(next);
  }
  return [...reached];
}

function takes({ quoting }: Placeholder, symbol: number): boolean {
  return CLASSES_OF[quoting].includes(classOf(symbol)) && !(quoting === 'single' && symbol === SINGLE_QUOTE);
}

function toNextTail(tail: number, symbol: number): number {
  if (tail !== TAIL.ascii && DIGITS.includes(symbol)) return TAIL.halfCharacter;
  if (tail === TAIL.beforePlane && PLANES.includes(symbol)) return TAIL.halfCharacter;
  if (symbol === BEFORE_PLANE) return TAIL.beforePlane;
  return classOf(symbol) === BYTE_CLASS.nonAscii ? TAIL.nonAscii : TAIL.ascii;
}

/**
 * Returns the symbols for which a table needs transitions from these positions in an entry. They are the next fixed
 * byte, the byte classes that an adjacent placeholder matches, and single bytes that it treats differently from their
 * class. Keep the descending order: it determines how a table's states are numbered, and so a policy's digest.
 */
export function symbolsAt(steps: readonly EntryStep[], positions: readonly number[]): number[] {
  const symbols = new Set<number>();
  for (const position of positions) {
    const index = Math.floor(position / PLACES);
    const place = position % PLACES;
    const step = steps[index];
    if (isWord(step)) {
      for (const symbol of listSymbolsInWord(step, place)) symbols.add(symbol);
      const following = steps[index + 1];
      if (typeof following === 'number' && canEndWord(step, place)) symbols.add(following);
      continue;
    }
    if (typeof step === 'number') symbols.add(step);
    else if (step?.startsWord) for (const byte of NOT_AT_WORD_START) symbols.add(byte);
    if (place !== TAIL.ascii) for (const byte of DIGITS) symbols.add(byte);
    if (place === TAIL.beforePlane) for (const byte of PLANES) symbols.add(byte);
    for (const placeholder of [steps[index - 1], step]) {
      if (!isPlaceholder(placeholder)) continue;
      for (const byteClass of CLASSES_OF[placeholder.quoting]) symbols.add(CLASS_SYMBOL_BASE + byteClass);
      if (placeholder.quoting !== 'none') symbols.add(BEFORE_PLANE);
      if (placeholder.quoting === 'single') symbols.add(SINGLE_QUOTE);
    }
  }
  return [...symbols].sort((one, other) => other - one);
}

function isPlaceholder(step: EntryStep | undefined): step is Placeholder {
  return typeof step === 'object' && step.kind === 'placeholder';
}

function isWord(step: EntryStep | undefined): step is WideWord {
  return typeof step === 'object' && step.kind === 'word';
}
