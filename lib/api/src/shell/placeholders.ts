// The spellings of a placeholder in an entry of `allowedShellCommands`.

/** Stands for a value whose bytes need no quoting where the placeholder stands. */
export const PLACEHOLDER = '{}';
/** Stands for a value whose special characters are quoted or escaped. Release 0.4.0 refuses every entry that contains it. */
export const WIDE_PLACEHOLDER = '{}{}';
/** Before a wide placeholder and outside of quotes: the value may be a negative number. */
export const MAY_BE_NEGATIVE = '-?';
/** After a wide placeholder and outside of quotes: the value may be empty. */
export const MAY_BE_EMPTY = '?';

export type Quoting = 'none' | 'double' | 'single';

/** A {@link PLACEHOLDER} at its place in an entry. */
export interface Placeholder {
  readonly kind: 'placeholder';
  readonly quoting: Quoting;
  /** The value begins an argument, where a program could take it for an option. */
  readonly startsWord: boolean;
}

export interface WidePlaceholder {
  readonly kind: 'wide';
  readonly mayBeEmpty: boolean;
  readonly mayBeNegative: boolean;
}
