import { displayExecutable } from '@runtime-enforcer/api/paths/executable-path';
import {
  DIRECTORY_TAIL_BYTES,
  parsePathPattern,
  splitPattern,
  toByteString,
  type PathPattern,
  type PatternShape,
} from '@runtime-enforcer/api/paths/path-pattern';
import {
  PATTERN_HINT_BITS,
  SHAPE_AFFIX_BITS,
  SHAPE_DISTANCE_SHIFT,
  SHAPE_SECOND_SHIFT,
  ShapeFlag,
} from '../kernel/gen/abi.ts';

// Encodes path patterns as entries of the BPF maps, in the format that bpf/pattern.h describes. A pattern begins with a
// directory that has no wildcards. For example, `/opt/engine-*/run` begins with the directory /opt. The "shape" of the
// pattern says where the wildcards are in the rest. The BPF program needs the shape in order to look a path up.
//
// In the encoded strings of this file, such as `TableEntry.text`, each character stands for one byte.

const STORED_STAR = '\0/';
const DIRECTORY_HASH_MULTIPLIER = 0x9e3779b97f4a7c15n;
/**
 * A special value in the BPF map `pattern_hints`. An entry of that map normally says where the wildcards of a pattern
 * are. This value says that there are several possibilities, which the BPF program must look up in the allow-list.
 */
export const SEVERAL_SHAPES = BigInt(ShapeFlag.SHAPE_MORE);

export interface TableEntry {
  /** The part of the map key that follows the allow-list ID. */
  readonly text: string;
  readonly value: number;
}

export interface Hint {
  readonly index: number;
  readonly value: bigint;
}

/**
 * Returns the BPF map entries that store these patterns. Each pattern gets one entry. Further entries tell the BPF
 * program where the wildcards are: for each directory that precedes a wildcard, there is one such entry for each
 * distinct arrangement of the wildcards.
 */
export function toPatternEntries(patterns: readonly PathPattern[]): TableEntry[] {
  const entries = toByteStrings(patterns).map((bytes) => ({
    text: bytes.replace(/\*\*$/, '').replaceAll('*', STORED_STAR),
    value: 0,
  }));
  for (const [directory, shapes] of shapesByDirectory(patterns)) {
    for (const [index, shape] of shapes.entries()) {
      const more = index + 1 < shapes.length ? ShapeFlag.SHAPE_MORE : 0;
      entries.push({ text: `\0\0${String.fromCharCode(index)}${directory}`, value: shape + more });
    }
  }
  return entries;
}

export function toHints(listId: number, patterns: readonly PathPattern[]): Hint[] {
  return Array.from(shapesByDirectory(patterns), ([directory, [shape = 0, ...others]]) => {
    const bytes = BigInt(directory.charCodeAt(0));
    const tail = Buffer.from(directory, 'latin1').readBigUInt64LE(1);
    const hash = BigInt.asUintN(64, (tail ^ (bytes << 56n) ^ BigInt(listId)) * DIRECTORY_HASH_MULTIPLIER);
    return {
      index: Number(hash >> BigInt(64 - PATTERN_HINT_BITS)),
      value: others.length > 0 ? SEVERAL_SHAPES : BigInt.asUintN(64, hash << 32n) | BigInt(shape),
    };
  });
}

export function isShapeEntry(text: Buffer): boolean {
  return text[0] === 0;
}

/** Decodes a map entry into the pattern that it stores. Returns undefined if the entry is not a pattern. */
export function parsePatternEntry(text: Buffer): PathPattern | undefined {
  const bytes = text.toString('latin1').replaceAll(STORED_STAR, '*').replace(/\/$/, '/**');
  const parsed = parsePathPattern(displayExecutable(Buffer.from(bytes, 'latin1'), 'file'));
  return parsed.ok ? parsed.value : undefined;
}

/** Caches the decoded patterns, because loading an allow-list needs them several times and decoding is slow. */
const byteStrings = new WeakMap<readonly PathPattern[], readonly string[]>();

function toByteStrings(patterns: readonly PathPattern[]): readonly string[] {
  return byteStrings.getOrInsertComputed(patterns, () => patterns.map((pattern) => toByteString(pattern)));
}

/**
 * Groups patterns by the directory that precedes their first wildcard. Each value lists the distinct positions of the
 * wildcards in those patterns, encoded as numbers. Each key is the directory in the format of `struct shape_key`: one
 * byte for its length, followed by its last bytes.
 */
function shapesByDirectory(patterns: readonly PathPattern[]): ReadonlyMap<string, readonly number[]> {
  const byDirectory = new Map<string, number[]>();
  for (const bytes of toByteStrings(patterns)) {
    const { directory, shape } = splitPattern(bytes);
    const tail = directory.slice(-DIRECTORY_TAIL_BYTES).padStart(DIRECTORY_TAIL_BYTES, '\0');
    const key = `${String.fromCharCode(directory.length)}${tail}`;
    const shapes = byDirectory.get(key) ?? [];
    const encoded = encodeShape(shape);
    if (!shapes.includes(encoded)) byDirectory.set(key, [...shapes, encoded]);
  }
  return byDirectory;
}

function encodeShape({ stars, subtree, distance }: PatternShape): number {
  const [first = 0, second = 0] = stars.map(([prefix, suffix]) => prefix | (suffix << SHAPE_AFFIX_BITS));
  const flags = (stars.length > 0 ? ShapeFlag.SHAPE_STAR : 0) | (subtree ? ShapeFlag.SHAPE_SUBTREE : 0);
  return first | (second << SHAPE_SECOND_SHIFT) | (distance << SHAPE_DISTANCE_SHIFT) | flags;
}
