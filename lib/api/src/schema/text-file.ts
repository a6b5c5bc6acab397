/** A position in a text file. Lines and columns start at 1, and columns count UTF-16 code units. */
export interface Position {
  readonly line: number;
  readonly column: number;
}

export interface DecodedText {
  /**
   * The text without a byte order mark, with all line breaks converted to `\n` and invalid bytes replaced by U+FFFD.
   */
  readonly text: string;
  /** Set if the file has invalid bytes. */
  readonly error?: Position & { readonly message: string };
}

/** Decodes UTF-8, and the UTF-16 that Windows PowerShell writes for `kubectl get … > FILE`. */
export function decodeText(content: Uint8Array): DecodedText {
  const encoding = encodingOf(content);
  const decode = (options: { fatal: boolean }): string =>
    new TextDecoder(encoding, options).decode(content).replaceAll(/\r\n?/g, '\n');
  try {
    return { text: decode({ fatal: true }) };
  } catch {
    const text = decode({ fatal: false });
    const lines = text.slice(0, text.indexOf('\ufffd')).split('\n');
    const position = { line: lines.length, column: (lines.at(-1)?.length ?? 0) + 1 };
    return { text, error: { ...position, message: `the file holds bytes that are not ${encoding}` } };
  }
}

/** Detects a file's encoding as YAML 1.2 specifies: by a byte order mark, or by a zero byte in the first character. */
function encodingOf([first, second]: Uint8Array): string {
  if (first === 0 || (first === 0xfe && second === 0xff)) return 'UTF-16BE';
  if (second === 0 || (first === 0xff && second === 0xfe)) return 'UTF-16LE';
  return 'UTF-8';
}
