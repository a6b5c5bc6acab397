// A streaming reader of tar archives. The content of a member must be read before the next member.
import { buffer } from 'node:stream/consumers';
import type { Bytes } from './byte-stream.ts';

const BLOCK_BYTES = 512;
/** The size limit for a member's metadata: a long name, PAX records, or the map of a sparse file. */
const MAX_METADATA_BYTES = 1024 * 1024;
const TYPES: Readonly<Record<string, TarHeader['type']>> = {
  '\0': 'file',
  0: 'file',
  1: 'link',
  2: 'symlink',
  5: 'directory',
  7: 'file',
  S: 'file',
};
/** Matches the type flags of links, devices, directories and pipes. They have no content, whatever size they state. */
const WITHOUT_CONTENT = /[1-6]/;

export interface TarHeader {
  readonly type: 'file' | 'link' | 'symlink' | 'directory' | 'other';
  readonly name: string;
  readonly linkname: string;
  readonly mode: number;
  readonly size: number;
}

export interface TarMember {
  readonly header: TarHeader;
  /** The byte offset in the archive at which the member's content starts. */
  readonly offset: number;
  /**
   * The content of this file in the tar archive. It must be read before the next file is requested. For a sparse file,
   * only the bytes before the first hole are returned.
   */
  readonly content: Bytes;
}

type Input = ReturnType<typeof createInput>;

/**
 * Yields the members of a tar archive, and reads `bytes` to their end. It supports the formats that container runtimes
 * accept through Go's archive/tar: V7, ustar, PAX and GNU. The package tar-stream refuses or misreads several of them.
 * @throws Error if the archive is truncated or invalid
 */
export async function* readTar(bytes: Bytes): AsyncGenerator<TarMember> {
  const source = bytes[Symbol.asyncIterator]();
  const input = createInput(source);
  try {
    let records = new Map<string, string>();
    for (let block = await readHeader(input); block !== undefined; block = await readHeader(input)) {
      const flag = block.toString('latin1', 156, 157);
      if ('xgLK'.includes(flag)) {
        const data = await input.read(checkMetadataSize(numberIn(block, 124, 12)));
        if (flag === 'x') for (const [key, value] of parsePaxRecords(data)) records.set(key, value);
        else if (flag !== 'g') records.set(flag === 'L' ? 'path' : 'linkpath', textIn(data, 0, data.length));
        continue;
      }
      const header = toHeader(block, flag, records);
      for (let isExtended = flag === 'S' && block[482] !== 0; isExtended;)
        isExtended = (await input.read(BLOCK_BYTES))[504] !== 0;
      const end = input.offset + header.size;
      const sparse = await readSparseStart(input, block, flag, records);
      const contentEnd = Math.min(end, input.offset + (sparse?.leadingBytes ?? Infinity));
      yield {
        header: { ...header, size: sparse?.size ?? header.size },
        offset: input.offset,
        content: input.until(contentEnd),
      };
      if (!(await input.skipTo(end))) throw truncated();
      records = new Map();
    }
    await input.skipTo(Infinity);
  } finally {
    await source.return?.();
  }
}

/**
 * Reads the next header block and verifies its checksum. Returns undefined at the end of the archive, even if the last
 * member's padding or the closing zero blocks are missing.
 */
async function readHeader(input: Input): Promise<Buffer | undefined> {
  await input.skipTo(Math.ceil(input.offset / BLOCK_BYTES) * BLOCK_BYTES);
  if (await input.isAtEnd()) return undefined;
  const block = await input.read(BLOCK_BYTES);
  let [unsigned, signed] = [0, 0];
  for (let at = 0; at < BLOCK_BYTES; at++) {
    const byte = at >= 148 && at < 156 ? 0x20 : (block[at] ?? 0);
    unsigned += byte;
    signed += (byte << 24) >> 24;
  }
  if (!isZero(block)) {
    if ([unsigned, signed].includes(numberIn(block, 148, 8))) return block;
  } else if ((await input.isAtEnd()) || isZero(await input.read(BLOCK_BYTES))) return undefined;
  throw invalid();
}

function toHeader(block: Buffer, flag: string, records: ReadonlyMap<string, string>): TarHeader {
  const isStar = block.toString('latin1', 508) === 'tar\0';
  const prefix =
    block.toString('latin1', 257, 263) === 'ustar\0' ? textIn(block, 345, isStar ? 131 : 155) : '';
  const name =
    records.get('GNU.sparse.name') ??
    records.get('path') ??
    `${prefix && `${prefix}/`}${textIn(block, 0, 100)}`;
  const isOldDirectory = flag === '\0' && name.endsWith('/');
  const size = records.has('size') ? parseDecimal(records.get('size')) : numberIn(block, 124, 12);
  return {
    type: isOldDirectory ? 'directory' : (TYPES[flag] ?? 'other'),
    name,
    linkname: records.get('linkpath') ?? textIn(block, 157, 100),
    mode: numberIn(block, 100, 8),
    size: isOldDirectory || WITHOUT_CONTENT.test(flag) ? 0 : size,
  };
}

/**
 * Returns the real size of a sparse file, and the number of bytes before its first hole. Returns undefined if the
 * member is not a sparse file.
 */
async function readSparseStart(
  input: Input,
  block: Buffer,
  flag: string,
  records: ReadonlyMap<string, string>,
) {
  const size = records.get('GNU.sparse.realsize') ?? records.get('GNU.sparse.size');
  const start = (offset: number, length: number) => (offset === 0 ? length : 0);
  if (flag === 'S')
    return {
      size: numberIn(block, 483, 12),
      leadingBytes: start(numberIn(block, 386, 12), numberIn(block, 398, 12)),
    };
  if (size === undefined) return undefined;
  const [offset = records.get('GNU.sparse.offset'), length = records.get('GNU.sparse.numbytes')] =
    records.get('GNU.sparse.major') === '1'
      ? await readSparseMap(input)
      : (records.get('GNU.sparse.map')?.split(',') ?? []);
  return {
    size: parseDecimal(size),
    leadingBytes: start(parseDecimal(offset ?? '0'), parseDecimal(length ?? '0')),
  };
}

/**
 * Reads the list of data regions that precedes a sparse file in GNU's tar format 1.0. The list has one number on each
 * line: first the count of regions, and then the offset and the length of each region. The whole list is consumed, but
 * only the offsets and lengths in its first 512 bytes are returned.
 */
async function readSparseMap(input: Input): Promise<readonly string[]> {
  const first = (await input.read(BLOCK_BYTES)).toString('latin1').split('\n').slice(0, -1);
  let missing = 2 * parseDecimal(first[0]) + 1 - first.length;
  for (let blocks = 2; missing > 0; blocks++) {
    checkMetadataSize(blocks * BLOCK_BYTES);
    missing -= (await input.read(BLOCK_BYTES)).filter((byte) => byte === 0x0a).length;
  }
  return first.slice(1);
}

/**
 * Parses the records of a PAX header, each of the form `LENGTH KEY=VALUE\n`, and keeps the keys that this reader uses.
 * If a key of a sparse file is repeated, its first value is kept.
 */
function parsePaxRecords(data: Buffer): ReadonlyMap<string, string> {
  const records = new Map<string, string>();
  for (let at = 0; at < data.length;) {
    const space = data.indexOf(' ', at);
    const end = at + parseDecimal(data.toString('latin1', at, space));
    const equals = data.indexOf('=', space);
    if (equals < 0 || equals >= end || data[end - 1] !== 0x0a) throw invalid();
    const key = data.toString('latin1', space + 1, equals);
    const isKnown = /^(?:path|linkpath|size|GNU\.sparse\.[a-z]{1,10})$/.test(key);
    if (isKnown && equals + 2 < end && !(key.startsWith('GNU.') && records.has(key)))
      records.set(key, data.toString('utf8', equals + 1, end - 1));
    at = end;
  }
  return records;
}

function textIn(block: Buffer, start: number, length: number): string {
  const field = block.subarray(start, start + length);
  return field.toString('utf8', 0, field.includes(0) ? field.indexOf(0) : length);
}

/** Reads a numeric field of a tar header. The field holds octal digits, or the byte 0x80 and a big-endian number. */
function numberIn(block: Buffer, start: number, length: number): number {
  if (block[start] === 0x80)
    return block.subarray(start + 1, start + length).reduce((sum, byte) => sum * 256 + byte, 0);
  const [, digits] = /^[ \0]*([0-7]*)[ \0]*$/.exec(block.toString('latin1', start, start + length)) ?? [];
  if (digits === undefined) throw invalid();
  return Number.parseInt(`0${digits}`, 8);
}

function parseDecimal(text = ''): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw invalid();
}

function checkMetadataSize(size: number): number {
  if (size <= MAX_METADATA_BYTES) return size;
  throw new Error('a tar header is larger than 1 MiB');
}

const isZero = (block: Buffer): boolean => block.every((byte) => byte === 0);
const invalid = (): Error => new Error('Invalid tar header');
const truncated = (): Error => new Error('unexpected end of data');

function createInput(source: AsyncIterator<Buffer>) {
  let pending: Buffer = Buffer.alloc(0);
  const take = (end: number): Buffer => {
    const chunk = pending.subarray(0, Math.min(pending.length, end - input.offset));
    pending = pending.subarray(chunk.length);
    input.offset += chunk.length;
    return chunk;
  };
  const input = {
    offset: 0,
    async isAtEnd(): Promise<boolean> {
      while (pending.length === 0) {
        const next = await source.next();
        if (next.done === true) return true;
        pending = next.value;
      }
      return false;
    },
    async *until(end: number): AsyncGenerator<Buffer> {
      while (input.offset < end) {
        if (await input.isAtEnd()) throw truncated();
        yield take(end);
      }
    },
    /** Discards the input up to the offset `end`. Returns false if the input ends before that. */
    async skipTo(end: number): Promise<boolean> {
      while (input.offset < end && !(await input.isAtEnd())) take(end);
      return input.offset >= end;
    },
    async read(length: number): Promise<Buffer> {
      const end = input.offset + length;
      return pending.length >= length ? take(end) : await buffer(input.until(end));
    },
  };
  return input;
}
