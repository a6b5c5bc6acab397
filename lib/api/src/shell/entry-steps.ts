/**
 * Matches a shell command against one item of `allowedShellCommands`, which this file calls an "entry". The entry is
 * split into "steps": fixed bytes, `{}` placeholders, and whole words that contain `{}{}`. A command can often match in
 * several ways, so the code tracks a set of positions in those steps, and advances it for each byte of the command.
 * table-compiler.ts turns the same steps into the kernel's lookup table.
 */
import type { Placeholder, Quoting } from './placeholders.ts';
import type { RedactionMark } from './redaction-mark.ts';
import { BYTE_CLASS, CLASS_SYMBOL_BASE, classOf, DIGITS, NOT_AT_WORD_START } from './symbols.ts';
import { advanceInWord, canEndWord, listSymbolsInWord, type QuotableWord } from './quotable-word.ts';

/**
 * An allowed shell command is matched as a sequence of steps. Each step is a fixed byte, a `{}`, or a whole word that
 * contains `{}{}`. The step after such a word is always a fixed byte, and the step before it is never a placeholder.
 */
export type EntryStep = number | Placeholder | QuotableWord;

/**
 * The classes of bytes that `{}` matches in each kind of quotes. Outside quotes, `{}` matches no byte above 127. In
 * some locales such a byte is whitespace, or merges with a following `|` or `;`, and so would change what the command
 * does.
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
 * Used to pack the progress of matching an allowed shell command into one number, `stepIndex * PLACES + state`. Within
 * a word that has `{}{}`, `state` says how much of the word has matched. Elsewhere, `state` says whether the preceding
 * placeholder's value ends inside a multibyte character (see {@link TAIL}).
 */
const PLACES = 2 ** 16;

export function positionBefore(stepIndex: number): number {
  return stepIndex * PLACES;
}

/**
 * Reads one more symbol (a byte or a class of bytes) of a shell command that is being matched against an allowed
 * command. `positions` says how far the match may have got in `steps`. Returns the new positions in ascending order. An
 * empty result means that the command does not match.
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
 * Continues matching a shell command against an allowed command, past one redacted value. Returns the positions in
 * `steps` that are reached whatever the hidden value was. Only a placeholder can match a redacted value.
 */
export function advanceOverMark(
  steps: readonly EntryStep[],
  positions: readonly number[],
  { fit, isSigned }: RedactionMark,
): number[] {
  if (fit === 'unfit') return [];
  const byteClass = fit === 'quoted' ? BYTE_CLASS.doubleQuoted : BYTE_CLASS.plain;
  // A placeholder does not match `-`, `+`, `@` or `=` at the start of a word, nor a digit after a byte above 127. So
  // the value's first byte needs its own check. That byte is hidden, so test `+` if redaction recorded that the value
  // began with one of those signs, and test `0` otherwise.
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

/**
 * Returns every position in an allowed shell command that a match can reach from `positions`, if the next part of the
 * command may be any text.
 */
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
 * Returns the bytes and byte classes that can affect the match at these positions of an allowed shell command. The
 * kernel's lookup table needs a transition for each. Keep the result in descending order, because the order decides how
 * the table's states are numbered, and that numbering is part of a policy's digest.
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

function isWord(step: EntryStep | undefined): step is QuotableWord {
  return typeof step === 'object' && step.kind === 'word';
}
