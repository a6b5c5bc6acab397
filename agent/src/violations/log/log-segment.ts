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
 * One line of a log file, as JSON. There are four kinds of line:
 * - `{s, k, v, p}`: the key `k` got the value `v` at the sequence number `s`. `p` is the sequence number of the key's
 *   last entry that the controller had read by then, and is absent if there is none.
 * - `{b, k, v}`: the key `k` had the value `v` at the sequence number `b`. In a file that holds the whole log, this
 *   line supplies the previous value for the next line.
 * - `{e}`: the key `e` was removed.
 * - `{a}`: the controller has acknowledged all entries up to the sequence number `a`.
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

/** When the whole log is rewritten into a new file, the text is written in pieces of about this many characters. */
const CHUNK_CHARACTERS = 256 * 1024;

/**
 * Yields the text of a file that holds the whole log, in pieces. If the log is larger than `maxBytes`, some keys are
 * left out. Keys that are still in use have priority over removed keys, and recently changed keys over older ones.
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

/**
 * Returns the lines of a log file that store all entries with the same key, such as the successive counts of one
 * violation. `chain` must be sorted by sequence number.
 */
function chainLines<T>(chain: readonly KeptEntry<T>[]): string {
  const [first] = chain;
  const last = chain.at(-1);
  if (first === undefined || last === undefined) return '';
  const base = first.previous === undefined ? '' : baseLine(first.key, first.previous);
  return base + chain.map(entryLine).join('') + (last.ended ? endedLine(last.key) : '');
}
