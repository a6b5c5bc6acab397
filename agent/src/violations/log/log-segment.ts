// Defines the format of the violation log on disk. The log is a series of numbered files, called segments. Each has one
// line of JSON as its header, and then one line for each change. A snapshot is a segment that holds the whole log.

import type { LogEntry, KeptEntry } from './cumulative-log.ts';
import { isCount } from '../node-violation.ts';

/** The version of the file format. Files with another version are not read. */
export const SEGMENT_VERSION = 1;
const NUMBER_DIGITS = 12;
const NAME = /^(.+)-([0-9]{12})\.jsonl$/;

/** The first line of each file of the log. */
export interface SegmentHeader {
  readonly version: typeof SEGMENT_VERSION;
  readonly incarnation: string;
  readonly sequence: number;
  readonly acknowledged: number;
  /** Whether this file holds the whole log, and so replaces all earlier files. */
  readonly snapshot: boolean;
}

/**
 * A line of a log file. One of these fields gives its kind:
 * - `s`: an entry with this sequence number, key `k` and value `v`. `p` is the number of the key's previous entry.
 * - `b`: the earlier value that the next entry refers to as previous, in a snapshot.
 * - `e`: this key has ended.
 * - `a`: the reader has acknowledged everything up to this sequence number.
 */
export type SegmentLine<T> =
  | { readonly s: number; readonly k: string; readonly v: T; readonly p?: number }
  | { readonly b: number; readonly k: string; readonly v: T }
  | { readonly e: string }
  | { readonly a: number };

/** Returns the name of a log file, such as `NAME-000000000012.jsonl`. */
export function segmentName(name: string, number: number): string {
  return `${name}-${String(number).padStart(NUMBER_DIGITS, '0')}.jsonl`;
}

/** Returns the number in the name of a log file, or undefined if the file does not belong to the log `name`. */
export function segmentNumber(name: string, file: string): number | undefined {
  const match = NAME.exec(file);
  return match?.[1] === name ? Number(match[2]) : undefined;
}

export function headerLine(header: SegmentHeader): string {
  return `${JSON.stringify(header)}\n`;
}

export function entryLine({ key, sequence, value, previous }: LogEntry<unknown>): string {
  const entry = { s: sequence, k: key, v: value };
  const line: SegmentLine<unknown> = previous === undefined ? entry : { ...entry, p: previous.sequence };
  return `${JSON.stringify(line)}\n`;
}

function baseLine(key: string, base: { readonly sequence: number; readonly value: unknown }): string {
  return `${JSON.stringify({ b: base.sequence, k: key, v: base.value } satisfies SegmentLine<unknown>)}\n`;
}

export function endedLine(key: string): string {
  return `${JSON.stringify({ e: key } satisfies SegmentLine<never>)}\n`;
}

export function acknowledgedLine(cursor: number): string {
  return `${JSON.stringify({ a: cursor } satisfies SegmentLine<never>)}\n`;
}

/** Validates the first line of a segment. Returns undefined if it is not a header of a known version. */
export function parseHeader(value: unknown): SegmentHeader | undefined {
  if (typeof value !== 'object' || value === null) return undefined;
  const { version, incarnation, sequence, acknowledged, snapshot } = value as Partial<
    Record<keyof SegmentHeader, unknown>
  >;
  if (version !== SEGMENT_VERSION || typeof incarnation !== 'string' || incarnation === '') return undefined;
  if (!isCount(sequence) || !isCount(acknowledged) || typeof snapshot !== 'boolean') return undefined;
  return { version, incarnation, sequence, acknowledged, snapshot };
}

/**
 * Validates a parsed line of a log file, and returns undefined if the line is invalid.
 * @param asValue validates the value of an entry, and returns undefined if the value is invalid
 */
export function parseLine<T>(
  value: unknown,
  asValue: (value: unknown) => T | undefined,
): SegmentLine<T> | undefined {
  if (typeof value !== 'object' || value === null) return undefined;
  const { s, b, k, v, p, e, a } = value as Partial<Record<'s' | 'b' | 'k' | 'v' | 'p' | 'e' | 'a', unknown>>;
  if (isCount(a)) return { a };
  if (typeof e === 'string') return { e };
  if (typeof k !== 'string') return undefined;
  const state = asValue(v);
  if (state === undefined) return undefined;
  if (isCount(b)) return { b, k, v: state };
  if (!isCount(s)) return undefined;
  if (p === undefined) return { s, k, v: state };
  return isCount(p) && p < s ? { s, k, v: state, p } : undefined;
}

/** The approximate length of the pieces in which a copy of the whole log is written. */
const CHUNK_CHARACTERS = 256 * 1024;

/**
 * Yields the text of a file that holds the whole log, in pieces. Keys that do not fit into `maxBytes` are left out.
 * Active keys are written before ended keys, and recently changed keys first.
 * @param entries all entries, in the order of their sequence numbers
 * @param header the first line of the file
 * @param onOmitted called with the number of keys that were left out, if there are any
 */
export function* snapshotTexts<T>(
  entries: readonly KeptEntry<T>[],
  maxBytes: number,
  header: string,
  onOmitted: (count: number) => void,
): Generator<string> {
  const active: KeptEntry<T>[][] = [];
  const ended: KeptEntry<T>[][] = [];
  for (const chain of Map.groupBy(entries, ({ key }) => key).values()) {
    if (chain.at(-1)?.ended === true) ended.push(chain);
    else active.push(chain);
  }
  const newestFirst = (one: KeptEntry<T>[], other: KeptEntry<T>[]): number =>
    (other.at(-1)?.sequence ?? 0) - (one.at(-1)?.sequence ?? 0);
  let text = header;
  let bytes = Buffer.byteLength(header);
  let omitted = 0;
  for (const chains of [active, ended]) {
    for (const chain of chains.sort(newestFirst)) {
      const lines = chainLines(chain);
      const size = Buffer.byteLength(lines);
      if (bytes + size > maxBytes) {
        omitted++;
        continue;
      }
      bytes += size;
      text += lines;
      if (text.length < CHUNK_CHARACTERS) continue;
      yield text;
      text = '';
    }
  }
  yield text;
  if (omitted > 0) onOmitted(omitted);
}

/** Returns the lines that store one key. `chain` has the key's entries in the order of their sequence numbers. */
function chainLines<T>(chain: readonly KeptEntry<T>[]): string {
  const [first] = chain;
  const last = chain.at(-1);
  if (first === undefined || last === undefined) return '';
  const base = first.previous === undefined ? '' : baseLine(first.key, first.previous);
  return base + chain.map(entryLine).join('') + (last.ended ? endedLine(last.key) : '');
}
