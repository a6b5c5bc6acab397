import { toError } from '@runtime-enforcer/api/base/errors';

/** The google.rpc codes that NRI uses. */
export const TtrpcCode = {
  ok: 0,
  unknown: 2,
  invalidArgument: 3,
  resourceExhausted: 8,
  unimplemented: 12,
} as const;

/** The longest message of an error reply. With this limit, the reply fits into one frame of NRI's multiplexer. */
export const STATUS_MESSAGE_MAX_BYTES = 3_072;

/** An error that is sent or received as the reply to a ttrpc call. `code` is a google.rpc status code. */
export class TtrpcStatusError extends Error {
  override readonly name = 'TtrpcStatusError';
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

/** Converts an error to a status with a message of valid UTF-8 and limited length. */
export function toStatus(error: unknown): { code: number; message: string } {
  const code = error instanceof TtrpcStatusError ? error.code : TtrpcCode.unknown;
  // Send only the error's own message and not its causes. The runtime shows the text to users, and the causes can hold
  // unescaped names.
  const text = toError(error).message;
  return { code, message: truncateUtf8(text.toWellFormed(), STATUS_MESSAGE_MAX_BYTES) };
}

function truncateUtf8(text: string, maxBytes: number): string {
  const bytes = Buffer.alloc(maxBytes);
  return text.slice(0, new TextEncoder().encodeInto(text, bytes).read);
}
