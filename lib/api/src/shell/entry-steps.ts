/**
 * An entry as a list of steps, each a byte, a placeholder or a word with wide placeholders. A text is compared with them symbol by
 * symbol, from a set of positions to the next. The kernel walks the same steps as a table.
 */
import type { Placeholder, Quoting } from './placeholders.ts';
import type { RedactionMark } from './redaction-mark.ts';
import { BYTE_CLASS, CLASS_SYMBOL_BASE, classOf, DIGITS, NOT_AT_WORD_START } from './symbols.ts';
import { advanceInWord, canEndWord, listSymbolsInWord, type WideWord } from './wide-word.ts';

/** A byte follows each word, and a byte stands between a placeholder and a word. */
export type EntryStep = number | Placeholder | WideWord;

/** Outside of quotes, a locale can make a byte above 127 a blank, or the first half of a character with `|` or `;`. */
const CLASSES_OF: Readonly<Record<Quoting, readonly number[]>> = {
  none: [BYTE_CLASS.plain],
  double: [BYTE_CLASS.plain, BYTE_CLASS.doubleQuoted, BYTE_CLASS.nonAscii],
  single: [BYTE_CLASS.plain, BYTE_CLASS.doubleQuoted, BYTE_CLASS.singleQuoted, BYTE_CLASS.nonAscii],
};
const SINGLE_QUOTE = 0x27;
const PLUS = 0x2b;
const ZERO = 0x30;

/**
 * How the value of a placeholder ends so far. Characters of four bytes begin in GB18030 with a byte above 127 and a digit, and in
 * EUC-TW with 0x8e and a plane. bash takes whatever follows for the third byte, even a closing quote.
 */
const TAIL = { ascii: 0, nonAscii: 1, beforePlane: 2, halfCharacter: 3 } as const;
const BEFORE_PLANE = 0x8e;
const PLANES = Array.from({ length: 16 }, (_, index) => 0xa1 + index);

/** A position is a step and a place: the place within that word, or the tail of the placeholder before the step. */
const PLACES = 2 ** 16;

export function positionBefore(stepIndex: number): number {
  return stepIndex * PLACES;
}

/** The positions that a symbol leads to, in ascending order. */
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

/** The positions that every value with this mark leads to. A class fits no constant byte, so only a placeholder takes a value. */
export function advanceOverMark(
  steps: readonly EntryStep[],
  positions: readonly number[],
  { fit, isSigned }: RedactionMark,
): number[] {
  if (fit === 'unfit') return [];
  const byteClass = fit === 'quoted' ? BYTE_CLASS.doubleQuoted : BYTE_CLASS.plain;
  // Some places refuse a value for its first byte: a sign at the start of a word, and a digit after a byte above 127.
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

/** The positions that any text leads to. */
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
 * The symbols that can lead somewhere: the classes if a placeholder is near, and the bytes that can differ from their class. In
 * descending order, which numbers the states of a table, and so is part of a policy's digest.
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
