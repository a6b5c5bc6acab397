// Defines the symbols by which shell commands are matched: single bytes, classes of bytes, and the end of the command.

/**
 * Classifies bytes by the quoting that they need in a shell: none (`plain`), double quotes, or single quotes. Control
 * characters and bytes outside ASCII have classes of their own.
 */
export const BYTE_CLASS = { control: 0, plain: 1, doubleQuoted: 2, singleQuoted: 3, nonAscii: 4 } as const;
/**
 * Shell commands are matched symbol by symbol. A symbol below 256 is a single byte. The symbol 256 plus a `BYTE_CLASS`
 * stands for any byte of that class, except for bytes that the lookup table lists individually at that point.
 */
export const CLASS_SYMBOL_BASE = 256;
/** The symbol that follows the last byte of a shell command. No placeholder matches it. */
export const END_OF_TEXT = 0;

const PLAIN = /^[\w./:,=+@%-]$/;
const CLASS_BY_BYTE = Uint8Array.from({ length: CLASS_SYMBOL_BASE }, (_, byte) => classify(byte));

export const BYTES_BY_CLASS = Object.values(BYTE_CLASS).map((byteClass) =>
  [...CLASS_BY_BYTE.keys()].filter((byte) => byte !== END_OF_TEXT && CLASS_BY_BYTE[byte] === byteClass),
);

/**
 * The characters with which a placeholder's value may not begin an argument. Programs read `-` and `+` as the start of
 * an option, and `@` as a file of arguments. zsh expands a leading `=`.
 */
export const SIGNS = ['-', '+', '@', '='] as const;
export const NOT_AT_WORD_START = toBytes(SIGNS.join(''));
export const DIGITS = toBytes('0123456789');

/**
 * Returns the `BYTE_CLASS` of a byte, which says what quoting the byte needs in a shell. All bytes of the class
 * `doubleQuoted` are safe in single quotes too, except for `'`. Code that matches a single-quoted value must reject `'`
 * itself.
 */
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

/** Encodes a string in UTF-8. */
export function toBytes(text: string): readonly number[] {
  return [...new TextEncoder().encode(text)];
}
