import { createHash } from 'node:crypto';
import { pipeline } from 'node:stream';
import { createGunzip, createZstdDecompress } from 'node:zlib';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { PluginError } from '../base/plugin-error.ts';
import { readStream } from '../base/input-file.ts';

export type Bytes = AsyncIterable<Buffer>;

export const CHUNK_BYTES = 64 * 1024;
export const MAGIC_BYTES = 4;
/**
 * The size limit for an image's manifest or configuration. It is above the 4 MiB that registries allow for a manifest,
 * because they set no such limit for a configuration.
 */
const MAX_DOCUMENT_BYTES = 16 * 1024 * 1024;
const DIGEST = /^(?:sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128})$/;
const DAMAGED = 'the image was damaged in storage or in transit; try again, then push or save it again';

/**
 * Returns `text` if it is a valid digest, and otherwise throws a PluginError. Digests are inserted into file paths and
 * URLs, so an unchecked text such as `../x` could lead to another file.
 */
export function parseDigest(text: string): string {
  if (DIGEST.test(text)) return text;
  throw new PluginError(`${quote(text)} is not a sha256 or sha512 digest`);
}

/** Passes a stream through, and throws a PluginError if its size or its digest is not the expected one. */
export async function* verify(
  bytes: Bytes,
  title: string,
  { digest, size }: { readonly digest: string; readonly size?: number | undefined },
): AsyncGenerator<Buffer> {
  const [algorithm = ''] = parseDigest(digest).split(':');
  const hash = createHash(algorithm);
  let count = 0;
  for await (const chunk of bytes) {
    count += chunk.length;
    if (size !== undefined && count > size)
      throw new PluginError(`${title} has more than the expected ${size} bytes`, DAMAGED);
    hash.update(chunk);
    yield chunk;
  }
  if (size !== undefined && count < size)
    throw new PluginError(`${title} is truncated: it has ${count} of ${size} bytes`, DAMAGED);
  const actual = `${algorithm}:${hash.digest('hex')}`;
  if (actual !== digest)
    throw new PluginError(`${title} has the wrong digest: expected ${digest}, found ${actual}`, DAMAGED);
}

export function compressionOf(start: Buffer): 'gzip' | 'zstd' | undefined {
  const magic = start.toString('hex', 0, MAGIC_BYTES);
  if (magic.startsWith('1f8b')) return 'gzip';
  // A zstd stream begins either with a data frame (28b52ffd) or with a skippable frame (5x2a4d18, for any digit x).
  return /^(?:28b52ffd|5.2a4d18)$/.test(magic) ? 'zstd' : undefined;
}

/**
 * Decompresses a gzip or zstd stream, and passes any other stream through. Like container runtimes, it detects the
 * format from the first bytes. It does not close `source`, so the caller can read the rest after a failure.
 */
export async function* decompress(source: AsyncIterator<Buffer>): AsyncGenerator<Buffer> {
  const rest: Bytes = { [Symbol.asyncIterator]: () => ({ next: async () => await source.next() }) };
  let start = Buffer.alloc(0);
  for await (const chunk of rest) {
    start = Buffer.concat([start, chunk]);
    if (start.length >= MAGIC_BYTES) break;
  }
  async function* whole(): AsyncGenerator<Buffer, void> {
    yield start;
    yield* rest;
  }
  const compression = compressionOf(start);
  if (compression === undefined) {
    yield* whole();
    return;
  }
  const options = { chunkSize: CHUNK_BYTES };
  const decoder = compression === 'gzip' ? createGunzip(options) : createZstdDecompress(options);
  // The callback can ignore errors, because an error in either stream destroys the decoder, and is then thrown here.
  yield* pipeline(whole(), decoder, () => undefined);
}

/** Reads a stream to its end, and returns at most its first `limit` bytes. */
export async function readStart(bytes: Bytes, limit: number): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let count = 0;
  for await (const chunk of bytes) {
    if (count < limit) chunks.push(chunk);
    count += chunk.length;
  }
  return Buffer.concat(chunks, Math.min(count, limit));
}

/** Reads a JSON document from a stream. Throws a PluginError that names `title` if it is invalid or too large. */
export async function readJson(bytes: Bytes, title: string): Promise<unknown> {
  const content = await readStream(bytes, MAX_DOCUMENT_BYTES);
  if (content === undefined) throw new PluginError(`${title} is larger than 16 MiB`);
  return parseJson(content.toString(), title);
}

/**
 * Parses JSON, or throws a PluginError. Unlike `JSON.parse`, the error never quotes the text, which may hold
 * credentials.
 */
export function parseJson(text: string, title: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    throw new PluginError(`${title} is not valid JSON`);
  }
}
