// Rebuilds the violation log from the files that previous agents wrote (see log-segment.ts for their format). A crash
// can leave an incomplete line or file, so invalid lines are skipped and counted.

import { open, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { tryParseJson } from '@runtime-enforcer/api/schema/validators';
import type { KeptEntry, RecoveredLog } from './cumulative-log.ts';
import {
  parseHeader,
  parseLine,
  segmentNumber,
  type SegmentHeader,
  type SegmentLine,
} from './log-segment.ts';

const CHUNK_BYTES = 1024 * 1024;
/**
 * The most bytes of an unfinished line that are kept from one read of a file to the next. Lines up to this size are
 * always read, and a longer line may be skipped as invalid.
 */
const MAX_LINE_BYTES = 256 * 1024;
const UNFINISHED = '.tmp';

export interface Segment {
  readonly file: string;
  readonly number: number;
  bytes: number;
}

/** The result of reading a log from its directory. */
export interface Recovery<T> {
  /** The recovered log, or undefined if the directory has no file in a known format. */
  readonly log: RecoveredLog<T> | undefined;
  readonly segments: readonly Readonly<Segment>[];
  readonly lines: number;
  /** The number of invalid lines, including an incomplete last line. */
  readonly broken: number;
  /** Whether the files still contain violations, or other values, that have already been deleted from the log. */
  readonly hasDeleted: boolean;
}

/**
 * Rebuilds a log from its files in `directory`, and deletes temporary files that were never finished. Invalid lines are
 * counted and skipped. If such a line held the previous count of a violation, the next count is treated as no increase,
 * so that no occurrence is counted twice.
 * @throws the file system's error if the directory or a file cannot be read
 */
export async function recoverLog<T>(options: {
  directory: string;
  name: string;
  asValue: (value: unknown) => T | undefined;
}): Promise<Recovery<T>> {
  const { directory, name, asValue } = options;
  const found: Segment[] = [];
  for (const entry of await readdir(directory)) {
    if (entry.startsWith(`${name}-`) && entry.endsWith(UNFINISHED)) await rm(join(directory, entry));
    const number = segmentNumber(name, entry);
    if (number !== undefined) found.push({ file: join(directory, entry), number, bytes: 0 });
  }
  found.sort((one, other) => one.number - other.number);
  const replay = new Replay<T>();
  let lines = 0;
  let broken = 0;
  for (const segment of found) {
    let header: SegmentHeader | undefined;
    let first = true;
    segment.bytes = await eachLine(segment.file, (text) => {
      lines++;
      const value = text === undefined ? undefined : tryParseJson(text);
      if (first) {
        first = false;
        header = parseHeader(value);
        if (header !== undefined) {
          replay.begin(header);
          return;
        }
      }
      const line = header === undefined ? undefined : parseLine(value, asValue);
      if (line === undefined || !replay.take(line)) broken++;
    });
  }
  const log = replay.end();
  const hasDeleted = replay.keysRead > new Set(log?.entries.map(({ key }) => key)).size;
  return { log, segments: found, lines, broken, hasDeleted };
}

/** Calls `onLine` for each line, with undefined if it is too long. Returns the size of the file. */
async function eachLine(file: string, onLine: (text: string | undefined) => void): Promise<number> {
  await using handle = await open(file, 'r');
  const buffer = Buffer.allocUnsafe(CHUNK_BYTES + MAX_LINE_BYTES);
  let kept = 0;
  let size = 0;
  let tooLong = false;
  for (;;) {
    const { bytesRead } = await handle.read(buffer, kept, CHUNK_BYTES, size);
    if (bytesRead === 0) break;
    size += bytesRead;
    const filled = kept + bytesRead;
    const end = buffer.lastIndexOf(0x0a, filled - 1) + 1;
    if (end > 0) {
      const texts = buffer.toString('utf8', 0, end - 1).split('\n');
      for (const text of texts) {
        onLine(tooLong ? undefined : text);
        tooLong = false;
      }
    }
    kept = filled - end;
    if (kept > MAX_LINE_BYTES) {
      tooLong = true;
      kept = 0;
    }
    buffer.copyWithin(0, end, end + kept);
  }
  if (kept > 0 || tooLong) onLine(tooLong ? undefined : buffer.toString('utf8', 0, kept));
  return size;
}

/**
 * The log entries with the same key, such as the successive counts of one violation, oldest first. The list has the
 * latest entry, and the earlier entries that the controller may have read.
 */
type Chain<T> = KeptEntry<T>[];

/** Rebuilds a log by applying the lines of its files in order. */
class Replay<T> {
  readonly #chains = new Map<string, Chain<T>>();
  #incarnation = '';
  #sequence = 0;
  #acknowledged = 0;
  /**
   * The number of log keys that were read from older files and then discarded, because a later file replaces the whole
   * log.
   */
  #replacedKeys = 0;

  get keysRead(): number {
    return this.#replacedKeys + this.#chains.size;
  }

  begin(header: SegmentHeader): void {
    if (header.snapshot || header.incarnation !== this.#incarnation) {
      this.#replacedKeys += this.#chains.size;
      this.#chains.clear();
      this.#sequence = 0;
      this.#acknowledged = 0;
    }
    this.#incarnation = header.incarnation;
    this.#sequence = Math.max(this.#sequence, header.sequence);
    this.#acknowledged = Math.max(this.#acknowledged, header.acknowledged);
  }

  /**
   * Applies one line of a log file to the log that is being rebuilt. Returns false if the line contradicts the earlier
   * lines, for example because it refers to an entry that is missing.
   */
  take(line: SegmentLine<T>): boolean {
    if ('a' in line) {
      this.#acknowledged = Math.max(this.#acknowledged, line.a);
      return true;
    }
    if ('e' in line) return this.#endKey(line.e);
    const { k: key, v: value } = line;
    if ('b' in line) {
      this.#chains.set(key, [{ key, value, sequence: line.b, previous: undefined, ended: false }]);
      return true;
    }
    this.#sequence = Math.max(this.#sequence, line.s);
    return this.#addEntry({ key, value, sequence: line.s, previous: undefined, ended: false }, line.p);
  }

  end(): RecoveredLog<T> | undefined {
    if (this.#incarnation === '') return undefined;
    const entries: KeptEntry<T>[] = [];
    for (const chain of this.#chains.values()) {
      for (const entry of chain) {
        const isCurrentState = entry === chain.at(-1) && !entry.ended;
        if (isCurrentState || entry.sequence > this.#acknowledged) entries.push(entry);
      }
    }
    entries.sort((one, other) => one.sequence - other.sequence);
    return {
      incarnation: this.#incarnation,
      sequence: this.#sequence,
      acknowledged: this.#acknowledged,
      entries,
    };
  }

  #endKey(key: string): boolean {
    const chain = this.#chains.get(key);
    const newest = chain?.pop();
    if (chain === undefined || newest === undefined) return false;
    chain.push({ ...newest, ended: true });
    return true;
  }

  /**
   * Adds an entry to the log that is being rebuilt. Values are running totals, and the controller counts the increase
   * since the entry with the number `previousSequence`. If that earlier entry is missing, the increase is set to zero
   * so that nothing is counted twice, and the method returns false.
   */
  #addEntry(entry: KeptEntry<T>, previousSequence: number | undefined): boolean {
    const chain = this.#chains.getOrInsert(entry.key, []);
    // `chain` has the earlier entries with the same key, and `previousSequence` is the last of them that the controller
    // had read. The entries after that one were replaced before they were read, so they are dropped.
    while ((chain.at(-1)?.sequence ?? 0) > (previousSequence ?? 0)) chain.pop();
    const last = chain.at(-1);
    const previous = last?.sequence === previousSequence ? last : undefined;
    // The entries that the controller has acknowledged are no longer needed. Only `previous` is kept, because the new
    // entry's increase is counted from it.
    while (chain[0] !== undefined && chain[0] !== previous && chain[0].sequence <= this.#acknowledged)
      chain.shift();
    if (previousSequence === undefined) {
      chain.push(entry);
      return true;
    }
    chain.push({ ...entry, previous: { sequence: previousSequence, value: (previous ?? entry).value } });
    return previous !== undefined;
  }
}
