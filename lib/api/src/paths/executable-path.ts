// Converts paths between the bytes that the kernel compares and the text that appears in resources and messages.
import { fieldError, quote, type Parsed, type PathSegment } from '../schema/field-error.ts';

declare const executablePath: unique symbol;

/**
 * The canonical text of a path as the kernel resolves it: from the container's root, with symlinks followed. Equal bytes
 * have equal texts, so `===` compares bytes.
 */
export type ExecutablePath = string & { readonly [executablePath]: true };

/**
 * What kind of file was executed. Only a `file` can be allowed by listing its path in `allowed`. A `deleted` file has
 * lost its name, and a `memfd` never had one. A `foreignMount` is outside the task's mount namespace, and can imitate
 * any path.
 */
export type ExecutableKind = 'file' | 'deleted' | 'memfd' | 'foreignMount';

/** PATH_MAX of Linux without the terminating NUL. */
export const MAX_PATH_BYTES = 4095;
/** The longest text form of a path. An escaped byte takes four characters, as in `\xff`. */
export const MAX_PATH_TEXT_CHARACTERS = 4 * MAX_PATH_BYTES;
/** Display prefix of a file that exists only in memory. */
const MEMFD_PREFIX = '/memfd:';
/** Display suffix of a file that has no name any more. */
const DELETED_SUFFIX = ' (deleted)';

const EXPECTED = 'an absolute path of 2 to 4,095 bytes, as the kernel resolves it';
/** Matches an absolute path whose components are neither empty nor `.` or `..`. */
const WELL_FORMED = /^(?:\/(?!\.{1,2}(?:\/|$))[^/]+)+$/;
/** Matches the common form of a path, which needs no further check except that of its length. */
const ORDINARY = /^(?:\/[\w+-][\w.+-]*)+$/;
const PLAIN_ASCII = /^[ -[\]-~]*$/;
const UNPRINTABLE = /[\p{Cc}\p{Cf}\p{Co}\p{Cs}\p{Zl}\p{Zp}]|(?! )\p{Zs}/u;
const BACKSLASH = 0x5c;
const LETTER_X = 0x78;
const HEX_ESCAPE_LENGTH = 4;
/** The value of each ASCII character that is a hexadecimal digit. */
const HEX_DIGITS = Array.from({ length: 128 }, (_, byte) => {
  const value = Number.parseInt(String.fromCharCode(byte), 16);
  return Number.isNaN(value) ? undefined : value;
});
/** The text form of each single byte: the character itself if it is printable ASCII, and otherwise an escape. */
const BYTE_TEXTS = Array.from({ length: 256 }, (_, byte) => {
  if (byte === BACKSLASH) return '\\\\';
  return isPrintableAscii(byte) ? String.fromCharCode(byte) : escapeByte(byte);
});

const encoder = new TextEncoder();
// Without ignoreBOM a leading U+FEFF would be dropped, and two names would look the same.
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/**
 * Parses a path that a user or a resource gives. Bytes that are not printable UTF-8 are written `\xHH`, and a backslash
 * is written `\\`. Printable ASCII must not be escaped, so that an escape cannot hide a `/` or `.`.
 * @param at the field to name in errors
 */
export function parseExecutablePath(text: string, at: readonly PathSegment[] = []): Parsed<ExecutablePath> {
  if (text.length <= MAX_PATH_BYTES && ORDINARY.test(text))
    return { ok: true, value: text as ExecutablePath };
  if (text.length <= MAX_PATH_BYTES && PLAIN_ASCII.test(text)) return checkRules(text, text.length, at);
  if (text.length > MAX_PATH_TEXT_CHARACTERS) {
    return refuse(at, { message: `the path is written in ${text.length} characters, too many for any path` });
  }
  const bytes = decode(text);
  if (!(bytes instanceof Uint8Array)) return refuse(at, bytes);
  return executablePathFromBytes(bytes, at);
}

/** Reads a path as the kernel reports it, without a terminating NUL. */
export function executablePathFromBytes(
  bytes: Uint8Array,
  at: readonly PathSegment[] = [],
): Parsed<ExecutablePath> {
  if (bytes.length > MAX_PATH_BYTES) return refuse(at, tooLong(bytes.length));
  if (bytes.includes(0)) return refuse(at, { message: 'the path holds a NUL byte' });
  return checkRules(encode(bytes), bytes.length, at);
}

/** Decodes the escapes of a path, and returns the bytes that the kernel compares. */
export function executablePathBytes(path: ExecutablePath): Uint8Array {
  if (PLAIN_ASCII.test(path)) return encoder.encode(path);
  const bytes = decode(path);
  if (bytes instanceof Uint8Array) return bytes;
  throw new Error(`invalid ExecutablePath: ${bytes.message}`);
}

/**
 * Formats any bytes as a path for display. A memory file is shown as `/memfd:NAME`, a deleted one as `PATH (deleted)`.
 */
export function displayExecutable(bytes: Uint8Array, kind: ExecutableKind): string {
  const text = encode(bytes);
  switch (kind) {
    case 'file':
    case 'foreignMount':
      return text;
    case 'deleted':
      return `${text}${DELETED_SUFFIX}`;
    case 'memfd':
      return text.startsWith(MEMFD_PREFIX) ? text : `${MEMFD_PREFIX}${text}`;
  }
}

/** Returns `PATH` for the text `PATH (deleted)`, and undefined for any other text. */
export function pathOfDeleted(display: string): string | undefined {
  return display.endsWith(DELETED_SUFFIX) ? display.slice(0, -DELETED_SUFFIX.length) : undefined;
}

export function fileNameOf(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1);
}

/** Escapes a command's argument as paths are escaped: `\xHH` for an unprintable byte, and `\\` for a backslash. */
export function escapeArgument(argument: string): string {
  return encode(encoder.encode(argument));
}

/** Reverses {@link escapeArgument}. Undefined if the bytes are not UTF-8, or the text is not escaped like a path. */
export function unescapeArgument(text: string): string | undefined {
  if (PLAIN_ASCII.test(text)) return text;
  const bytes = decode(text);
  const argument = bytes instanceof Uint8Array ? decoder.decode(bytes) : undefined;
  return argument !== undefined && escapeArgument(argument) === text ? argument : undefined;
}

interface Refusal {
  readonly message: string;
  readonly remedy?: string;
}

function refuse(at: readonly PathSegment[], refusal: Refusal): Parsed<never> {
  return { ok: false, errors: [fieldError(at, { expected: EXPECTED, ...refusal })] };
}

function tooLong(length: number): Refusal {
  return { message: `the path has ${length} bytes, ${length - MAX_PATH_BYTES} too many` };
}

function checkRules(text: string, byteLength: number, at: readonly PathSegment[]): Parsed<ExecutablePath> {
  const refusal = brokenRule(text, byteLength);
  return refusal === undefined ? { ok: true, value: text as ExecutablePath } : refuse(at, refusal);
}

function brokenRule(text: string, byteLength: number): Refusal | undefined {
  if (byteLength > MAX_PATH_BYTES) return tooLong(byteLength);
  if (WELL_FORMED.test(text) && !text.startsWith(MEMFD_PREFIX) && !text.endsWith(DELETED_SUFFIX))
    return undefined;
  if (!text.startsWith('/')) {
    return {
      message: text === '' ? 'the path is empty' : `${quote(text)} does not start with "/"`,
      remedy: 'write the full path from the root of the container, such as /usr/bin/ls',
    };
  }
  if (text === '/') return { message: '"/" is a directory', remedy: 'name one executable' };
  if (text.endsWith('/')) {
    return {
      message: `${quote(text)} ends with "/"`,
      remedy: 'name one executable; directories are not matched',
    };
  }
  if (text.includes('//')) return { message: `${quote(text)} holds "//"`, remedy: 'write one "/"' };
  const component = text.split('/').find((name) => name === '.' || name === '..');
  if (component !== undefined) {
    return {
      message: `${quote(text)} holds the component "${component}"`,
      remedy: 'write the path as realpath prints it',
    };
  }
  if (text.startsWith(MEMFD_PREFIX)) {
    return {
      message: `${quote(text)} is a file that exists only in memory`,
      remedy:
        'remove the path, because any process can give a memory file this name, so it can never be allowed',
    };
  }
  return {
    message: `${quote(text)} is a file that was deleted`,
    remedy:
      'remove the path, because a deleted file can never be allowed, and start the program from a file that is not deleted',
  };
}

/**
 * Converts any bytes to text, reversibly. Printable UTF-8 stays as it is, and backslashes and all other bytes are
 * escaped.
 */
function encode(bytes: Uint8Array): string {
  if (bytes.every((byte) => isPrintableAscii(byte) && byte !== BACKSLASH)) return decoder.decode(bytes);
  const parts: string[] = [];
  for (let at = 0; at < bytes.length;) {
    const length = sequenceLength(bytes, at);
    const character = length > 1 ? characterAt(bytes, at, length) : undefined;
    if (character === undefined || UNPRINTABLE.test(character)) {
      // Escape only this byte. The other bytes of the character begin no valid sequence, so the loop escapes them next.
      parts.push(BYTE_TEXTS[bytes[at++] ?? 0] ?? '');
    } else {
      parts.push(character);
      at += length;
    }
  }
  return parts.join('');
}

/**
 * Decodes one valid UTF-8 sequence by hand, because calling `TextDecoder` for each character takes ten times as long.
 */
function characterAt(bytes: Uint8Array, start: number, length: number): string {
  let codePoint = (bytes[start] ?? 0) & (0xff >> (length + 1));
  for (let index = 1; index < length; index++)
    codePoint = (codePoint << 6) | ((bytes[start + index] ?? 0) & 0x3f);
  return String.fromCodePoint(codePoint);
}

function isPrintableAscii(byte: number): boolean {
  return byte >= 0x20 && byte < 0x7f;
}

/** Returns the length of the valid UTF-8 sequence at `start` (RFC 3629, section 4), or 0 if there is none. */
function sequenceLength(bytes: Uint8Array, start: number): number {
  const lead = bytes[start] ?? 0;
  if (lead < 0x80) return 1;
  if (lead < 0xc2 || lead > 0xf4) return 0;
  // The second byte also rules out overlong forms, surrogates, and what is beyond U+10FFFF.
  const [lowest, highest] = SECOND_BYTE_BOUNDS[lead] ?? [0x80, 0xbf];
  const second = bytes[start + 1] ?? 0;
  if (second < lowest || second > highest) return 0;
  let length = 2;
  if (lead >= 0xe0) length = 3;
  if (lead >= 0xf0) length = 4;
  for (let index = 2; index < length; index++) {
    if (((bytes[start + index] ?? 0) & 0xc0) !== 0x80) return 0;
  }
  return length;
}

const SECOND_BYTE_BOUNDS: Readonly<Record<number, readonly [number, number]>> = {
  0xe0: [0xa0, 0xbf],
  0xed: [0x80, 0x9f],
  0xf0: [0x90, 0xbf],
  0xf4: [0x80, 0x8f],
};

function escapeByte(byte: number): string {
  return `\\x${byte.toString(16).padStart(2, '0')}`;
}

function decode(text: string): Uint8Array | Refusal {
  const unprintable = UNPRINTABLE.exec(text);
  const printable = text.slice(0, unprintable?.index);
  const bytes = encoder.encode(printable);
  // Decode within the same array. That is safe because an escape is always longer than the byte that it stands for.
  let length = 0;
  for (let at = 0; at < bytes.length; length++) {
    if (bytes[at] !== BACKSLASH) {
      bytes[length] = bytes[at++] ?? 0;
    } else if (bytes[at + 1] === BACKSLASH) {
      bytes[length] = BACKSLASH;
      at += 2;
    } else {
      const byte = readHexEscape(bytes, at);
      if (byte === undefined || isPrintableAscii(byte)) {
        const start = printable.length - decoder.decode(bytes.subarray(at)).length;
        return describeEscape(text.slice(start, start + HEX_ESCAPE_LENGTH), byte);
      }
      bytes[length] = byte;
      at += HEX_ESCAPE_LENGTH;
    }
  }
  return unprintable === null ? bytes.slice(0, length) : describeUnprintable(unprintable[0]);
}

/**
 * Returns the byte for the `\xHH` at `start`, or undefined if there is no such escape. It avoids regular expressions,
 * because a policy can have a very large number of escapes.
 */
function readHexEscape(bytes: Uint8Array, start: number): number | undefined {
  const high = HEX_DIGITS[bytes[start + 2] ?? 0];
  const low = HEX_DIGITS[bytes[start + 3] ?? 0];
  if (bytes[start + 1] !== LETTER_X || high === undefined || low === undefined) return undefined;
  return 16 * high + low;
}

/** Describes a backslash sequence that a path may not contain. `byte` is its value, if it is a well-formed `\xHH`. */
function describeEscape(escape: string, byte: number | undefined): Refusal {
  if (byte === undefined) {
    return {
      message: `${quote(escape)} is not an escape`,
      remedy: String.raw`write a backslash as \\ and an unprintable byte as \x and two hexadecimal digits`,
    };
  }
  const character = String.fromCharCode(byte);
  return {
    message: `${escape} stands for the printable character ${quote(character)}`,
    remedy: `write ${character === '\\' ? String.raw`\\` : quote(character)} itself`,
  };
}

function describeUnprintable(character: string): Refusal {
  return {
    message: `the path holds the unprintable character ${quote(character)}`,
    remedy: /\p{Cs}/u.test(character)
      ? 'write its bytes as \\xHH'
      : `write it as ${Array.from(encoder.encode(character), escapeByte).join('')}`,
  };
}
