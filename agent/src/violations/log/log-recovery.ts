// Rebuilds the violation log from the files that previous agents wrote (see log-segment.ts for their format). A crash
// can leave an incomplete line or file, so invalid lines are skipped and counted.

import { open, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { KeptEntry, RecoveredLog } from './cumulative-log.ts';
import {
  parseHeader,
  parseLine,
  segmentNumber,
  type SegmentHeader,
  type SegmentLine,
} from './log-segment.ts';

const CHUNK_BYTES = 1024 * 1024;
/** The longest line that is read. The agent only writes shorter lines. */
const MAX_LINE_BYTES = 256 * 1024;
const UNFINISHED = '.tmp';

/** The result of reading a log from its directory. */
export interface Recovery<T> {
  /** The recovered log, or undefined if the directory has no file in a known format. */
  readonly log: RecoveredLog<T> | undefined;
  readonly segments: readonly { readonly file: string; readonly number: number; readonly bytes: number }[];
  readonly lines: number;
  /** The number of invalid lines, including an incomplete last line. */
  readonly broken: number;
  /** Whether the files still contain lines for keys that have been deleted from the log. */
  readonly hasDeleted: boolean;
}

/**
 * Reads a log from the files in a directory, and deletes files that were never finished. Invalid lines are counted and
 * skipped. If the previous value of an entry is missing, the entry counts as unchanged, so that nothing is counted
 * twice. Rejects with the file system's error.
 */
export async function recoverLog<T>(options: {
  directory: string;
  name: string;
  asValue: (value: unknown) => T | undefined;
}): Promise<Recovery<T>> {
  const { directory, name, asValue } = options;
  const found: { file: string; number: number; bytes: number }[] = [];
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
      const value = text === undefined ? undefined : parsed(text);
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

function parsed(text: string): unknown {
  try {
    return JSON.parse(text) as unknown;
  } catch {
    return undefined;
  }
}

/** Calls `onLine` for each line, with undefined if it is too long. Returns the size of the file. */
async function eachLine(file: string, onLine: (text: string | undefined) => void): Promise<number> {
  const handle = await open(file, 'r');
  try {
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
  } finally {
    await handle.close();
  }
}

/**
 * The entries of one key, oldest first. These are the entries that a reader may have received, and the latest entry.
 */
type Chain<T> = KeptEntry<T>[];

/** Rebuilds a log by applying the lines of its files in order. */
class Replay<T> {
  readonly #chains = new Map<string, Chain<T>>();
  #incarnation = '';
  #sequence = 0;
  #acknowledged = 0;
  /**
   * The number of keys that were read from older files and then discarded, because a later file holds a copy of the
   * whole log.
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

  /** Applies one line. Returns false if the line contradicts the earlier lines. */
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
   * Adds an entry to the entries of its key. The reader counts the difference to the entry `previousSequence`. If that
   * entry is missing, the new entry is added with a difference of zero, and the method returns false.
   */
  #addEntry(entry: KeptEntry<T>, previousSequence: number | undefined): boolean {
    const chain = this.#chains.get(entry.key) ?? [];
    this.#chains.set(entry.key, chain);
    // This entry names the last entry that a reader had received. Any entries of the key after that one were replaced
    // before they were read, so drop them.
    while ((chain.at(-1)?.sequence ?? 0) > (previousSequence ?? 0)) chain.pop();
    const last = chain.at(-1);
    const previous = last?.sequence === previousSequence ? last : undefined;
    // Drop the acknowledged entries, except for the one that this entry needs as its previous value.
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
