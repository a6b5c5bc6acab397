// What the steps of an entry read: bytes, classes of bytes, and the end of a text.

/** What a byte can be in a value. */
export const BYTE_CLASS = { control: 0, plain: 1, doubleQuoted: 2, singleQuoted: 3, nonAscii: 4 } as const;
/** A symbol is a byte, or this number plus a class: a byte of that class which the state does not name. */
export const CLASS_SYMBOL_BASE = 256;
/** The symbol after the last byte of a text. It belongs to no class. */
export const END_OF_TEXT = 0;

const PLAIN = /^[\w./:,=+@%-]$/;
const CLASS_BY_BYTE = Uint8Array.from({ length: CLASS_SYMBOL_BASE }, (_, byte) => classify(byte));

export const BYTES_BY_CLASS = Object.values(BYTE_CLASS).map((byteClass) =>
  [...CLASS_BY_BYTE.keys()].filter((byte) => byte !== END_OF_TEXT && CLASS_BY_BYTE[byte] === byteClass),
);

/** Programs take `-` and `+` for an option and `@` for a file of arguments. zsh expands `=`. */
export const SIGNS = ['-', '+', '@', '='] as const;
export const NOT_AT_WORD_START = toBytes(SIGNS.join(''));
export const DIGITS = toBytes('0123456789');

/** A `'` counts as double-quoted, and a placeholder in single quotes excludes it. */
function classify(byte: number): number {
  if (byte > 0x7f) return BYTE_CLASS.nonAscii;
  if (byte < 0x20 || byte === 0x7f) return BYTE_CLASS.control;
  const character = String.fromCharCode(byte);
  if (PLAIN.test(character)) return BYTE_CLASS.plain;
  return '"$`\\!'.includes(character) ? BYTE_CLASS.singleQuoted : BYTE_CLASS.doubleQuoted;
}

export function classOf(symbol: number): number {
  return CLASS_BY_BYTE[symbol] ?? symbol - CLASS_SYMBOL_BASE;
}

/** In UTF-8. */
export function toBytes(text: string): readonly number[] {
  return [...new TextEncoder().encode(text)];
}
