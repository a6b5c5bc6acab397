// The spellings of a hole in an entry of `allowedShellCommands`.

/** Stands for a value whose bytes need no quoting where the hole stands. */
export const HOLE = '{}';
/** Stands for a value whose special characters are quoted or escaped. Release 0.4.0 refuses every entry that contains it. */
export const WIDE_HOLE = '{}{}';
/** Before a wide hole and outside of quotes: the value may be a negative number. */
export const MAY_BE_NEGATIVE = '-?';
/** After a wide hole and outside of quotes: the value may be empty. */
export const MAY_BE_EMPTY = '?';

export type Quoting = 'none' | 'double' | 'single';

/** A {@link HOLE} at its place in an entry. */
export interface Hole {
  readonly kind: 'hole';
  readonly quoting: Quoting;
  /** The value begins an argument, where a program could take it for an option. */
  readonly startsWord: boolean;
}

export interface WideHole {
  readonly kind: 'wide';
  readonly mayBeEmpty: boolean;
  readonly mayBeNegative: boolean;
}
