import type { Writable } from 'node:stream';

export interface BoundedOutput {
  /** Writes whole lines. Returns false if they were dropped because the stream is full or closed. */
  write(text: string): boolean;
  /** Resolves when the output is flushed, or after `timeoutMs`. */
  flush(timeoutMs: number): Promise<void>;
}

/** Limits the bytes that are buffered for a slow reader. Stream errors are not fatal. */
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
      const { promise, resolve } = Promise.withResolvers<undefined>();
      const timer = setTimeout(() => resolve(undefined), timeoutMs);
      stream.write('', () => resolve(undefined));
      await promise;
      clearTimeout(timer);
    },
  };
}
