// Finds the boundaries of the frames in a zstd stream, without decompressing it.
const FRAME_MAGIC = 0xfd2fb528;
const SKIPPABLE_MAGIC = 0x184d2a50;
const SINGLE_SEGMENT_FLAG = 0x20;
const CHECKSUM_FLAG = 0x04;
const RUN_LENGTH_BLOCK = 1;

/**
 * Describes the next part of a zstd stream and its length in bytes. A `number` is a little-endian integer to read,
 * `content` is data to skip, and `end` marks the end of a frame.
 */
type Field = readonly [kind: 'number' | 'content' | 'end', bytes: number];

/**
 * Splits the chunks of a zstd stream so that each frame ends at the end of a chunk. Node's decoder stops if a frame
 * ends inside a chunk, and the layers that Podman writes as `zstd:chunked` have a frame for each file.
 */
export async function* splitZstdFrames(bytes: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const fields = frameFields();
  let [kind, length] = fields.next().value;
  // A field can span several chunks, so its progress and its partial value are kept outside the loop.
  let readBytes = 0;
  let value = 0;
  for await (const chunk of bytes) {
    let start = 0;
    let at = 0;
    // The marker for the end of a frame has length 0, so it needs no input. `readBytes === length` lets the loop handle
    // that marker even if the chunk has no bytes left.
    while (at < chunk.length || readBytes === length) {
      const count = Math.min(length - readBytes, chunk.length - at);
      if (kind === 'number') value += chunk.readUIntLE(at, count) * 256 ** readBytes;
      at += count;
      readBytes += count;
      if (readBytes < length) continue;
      if (kind === 'end') {
        yield chunk.subarray(start, at);
        start = at;
      }
      [kind, length] = fields.next(value).value;
      readBytes = 0;
      value = 0;
    }
    if (start < chunk.length) yield chunk.subarray(start);
  }
}

/**
 * Yields the kind and length of each field that comes next in a zstd stream (RFC 8878, section 3.1). For a field of the
 * kind `number`, the caller must read the number and pass it to `next()`, because it determines the later fields.
 */
function* frameFields(): Generator<Field, never, number> {
  for (;;) {
    const magic = yield ['number', 4];
    if ((magic & ~0xf) === SKIPPABLE_MAGIC) {
      const contentBytes = yield ['number', 4];
      yield ['content', contentBytes];
    } else if (magic === FRAME_MAGIC) {
      yield* dataFrameFields();
    } else {
      throw new Error('invalid zstd frame');
    }
    yield ['end', 0];
  }
}

function* dataFrameFields(): Generator<Field, void, number> {
  const descriptor = yield ['number', 1];
  yield ['content', headerBytesAfter(descriptor)];
  let isLastBlock = false;
  while (!isLastBlock) {
    const header = yield ['number', 3];
    isLastBlock = (header & 1) === 1;
    const isRunLength = ((header >> 1) & 3) === RUN_LENGTH_BLOCK;
    yield ['content', isRunLength ? 1 : header >> 3];
  }
  if ((descriptor & CHECKSUM_FLAG) !== 0) yield ['content', 4];
}

/**
 * Returns the size of a frame header's optional fields: the window descriptor, the dictionary ID and the content size.
 */
function headerBytesAfter(descriptor: number): number {
  const isSingleSegment = (descriptor & SINGLE_SEGMENT_FLAG) !== 0;
  const windowBytes = isSingleSegment ? 0 : 1;
  const dictionaryBytes = [0, 1, 2, 4][descriptor & 3] ?? 0;
  const contentSizeBytes = [isSingleSegment ? 1 : 0, 2, 4, 8][descriptor >> 6] ?? 0;
  return windowBytes + dictionaryBytes + contentSizeBytes;
}
