import type { Writable } from 'node:stream';
import { endsWithin } from './event-loop.ts';

export interface BoundedOutput {
  /** Writes text that consists of whole lines. Returns false and drops the text if the stream is full or closed. */
  write(text: string): boolean;
  /** Resolves when the output is flushed, or after `timeoutMs`. */
  flush(timeoutMs: number): Promise<void>;
}

/**
 * Wraps an output stream so that at most `maxWaitingBytes` wait in memory for a slow reader. Errors of the stream go to
 * `onError`, and do not end the process.
 */
export function createBoundedOutput(
  stream: Writable,
  maxWaitingBytes: number,
  onError: (error: Error) => void = () => undefined,
): BoundedOutput {
  stream.on('error', onError);
  return {
    write(text) {
      if (!stream.writable || stream.writableLength + Buffer.byteLength(text) > maxWaitingBytes) return false;
      stream.write(text);
      return true;
    },
    async flush(timeoutMs) {
      if (!stream.writable || stream.writableLength === 0) return;
      await endsWithin(timeoutMs, new Promise((resolve) => stream.write('', resolve)));
    },
  };
}
