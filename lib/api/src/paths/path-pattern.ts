// Parses path patterns, checks them against the kernel program's limits, and matches them exactly as that program does.
import { executablePathBytes, parseExecutablePath, type ExecutablePath } from './executable-path.ts';
import { fieldError, quote, type Parsed, type PathSegment } from '../schema/field-error.ts';

declare const pathPattern: unique symbol;

/**
 * A canonical path with one or two wildcards: `*` for any bytes within a component, and a final `/**` for everything
 * below a directory.
 */
export type PathPattern = string & { readonly [pathPattern]: true };

/** The limits of the BPF program. A test compares them with bpf/abi.h. */
export const PATTERN_LIMITS = {
  bytes: 505,
  /** The most bytes of the directory that precedes the first wildcard. */
  directoryBytes: 248,
  /** The most bytes before a `*`, and the most bytes after it, within its path component. */
  affixBytes: 63,
  /** The most path components from the first wildcard to the second. */
  distance: 31,
  shapesPerDirectory: 16,
} as const;

/** The BPF program looks up a pattern's directory by the length of its path and by this many bytes from its end. */
export const DIRECTORY_TAIL_BYTES = 8;
const SUBTREE = '**';
const PLAIN_ASCII = /^[ -[\]-~]*$/;
const EXPECTED = 'a path with one or two wildcards: "*" within a component, or a final "/**"';

/** The positions of a pattern's wildcards, called its shape. `/a/x*` and `/a/y*` have the same shape. */
export interface PatternShape {
  /** For each `*`, the number of bytes before it and after it within its path component. */
  readonly stars: readonly (readonly [prefix: number, suffix: number])[];
  readonly subtree: boolean;
  /** The number of path components from the first wildcard to the last. */
  readonly distance: number;
}

/** Parses a pattern, which is written like an executable path. `at` is the field path for errors. */
export function parsePathPattern(text: string, at: readonly PathSegment[] = []): Parsed<PathPattern> {
  const path = parseExecutablePath(text, at);
  if (!path.ok) return path;
  const pattern = path.value as string as PathPattern;
  const problem = problemOf(pattern);
  if (problem === undefined) return { ok: true, value: pattern };
  return {
    ok: false,
    errors: [fieldError(at, { message: `${quote(text)} ${problem}`, expected: EXPECTED })],
  };
}

function problemOf(pattern: PathPattern): string | undefined {
  const bytes = toByteString(pattern);
  if (bytes.length > PATTERN_LIMITS.bytes) return `has more than ${PATTERN_LIMITS.bytes} bytes`;
  if (!bytes.includes('*')) return 'has no wildcard and belongs in "allowed"';
  const starred = bytes.replace(/\/\*\*$/, '');
  if (starred.includes(SUBTREE)) return 'has "**" elsewhere than as its last component';
  if (/\*[^/]*\*/.test(starred)) return 'has two wildcards in one component';
  const { directory, shape } = splitPattern(toByteString(pattern));
  const { directoryBytes, affixBytes, distance } = PATTERN_LIMITS;
  if (shape.stars.length + Number(shape.subtree) > 2) return 'has more than two wildcards';
  if (directory.length > directoryBytes)
    return `has a directory of more than ${directoryBytes} bytes before its wildcard`;
  if (shape.stars.some((affixes) => Math.max(...affixes) > affixBytes))
    return `has more than ${affixBytes} bytes before or after "*" in one component`;
  return shape.distance > distance
    ? `has wildcards that are more than ${distance} components apart`
    : undefined;
}

/**
 * Splits a pattern into the directory before its first wildcard (with the final slash) and the positions of its
 * wildcards.
 * @param bytes the pattern, converted with {@link toByteString}
 */
export function splitPattern(bytes: string): {
  readonly directory: string;
  readonly shape: PatternShape;
} {
  const directory = bytes.slice(0, bytes.lastIndexOf('/', bytes.indexOf('*')) + 1);
  const components = bytes.slice(directory.length).split('/');
  const stars = components
    .filter((name) => name !== SUBTREE && name.includes('*'))
    .map((name) => [name.indexOf('*'), name.length - name.indexOf('*') - 1] as const);
  const distance = components.findLastIndex((name) => name.includes('*'));
  return { directory, shape: { stars, subtree: components.at(-1) === SUBTREE, distance } };
}

/**
 * The kernel stores a limited number of shapes (positions of the wildcards) for each directory. For example, `/a/x*`
 * and `/a/xy*` are two shapes for `/a/`. Returns the first pattern that exceeds this limit, or undefined.
 */
export function findExcessShape(patterns: readonly PathPattern[]): PathPattern | undefined {
  if (patterns.length <= PATTERN_LIMITS.shapesPerDirectory) return undefined;
  const byDirectory = new Map<string, Set<string>>();
  return patterns.find((pattern) => {
    const { directory, shape } = splitPattern(toByteString(pattern));
    const key = `${directory.length} ${directory.slice(-DIRECTORY_TAIL_BYTES)}`;
    const shapes = byDirectory.getOrInsertComputed(key, () => new Set()).add(JSON.stringify(shape));
    return shapes.size > PATTERN_LIMITS.shapesPerDirectory;
  });
}

/** Caches each list of patterns split into components, because one list is matched against many paths. */
const splitLists = new WeakMap<readonly PathPattern[], readonly (readonly string[])[]>();

/** Returns the first pattern that matches a path. Compares bytes, like the BPF program. */
export function findPattern(
  patterns: readonly PathPattern[] | undefined,
  path: ExecutablePath | Uint8Array,
): PathPattern | undefined {
  if (patterns === undefined) return undefined;
  const names = toByteString(path).split('/');
  const split = splitLists.getOrInsertComputed(patterns, () =>
    patterns.map((pattern) => toByteString(pattern).split('/')),
  );
  return patterns.find((_, index) => {
    const components = split[index] ?? [];
    const fits =
      components.at(-1) === SUBTREE ? names.length >= components.length : names.length === components.length;
    return fits && startsAlike(components, names);
  });
}

/** Whether the pattern can match the directory itself, or a file below it. */
export function reachesInto(pattern: PathPattern, directory: string): boolean {
  const names = toByteString(Buffer.from(directory.replace(/\/$/, ''))).split('/');
  const components = toByteString(pattern).split('/');
  return (
    (components.at(-1) === SUBTREE || components.length >= names.length) && startsAlike(components, names)
  );
}

function startsAlike(components: readonly string[], names: readonly string[]): boolean {
  return components.every((component, index) => {
    const name = names[index];
    if (name === undefined || component === SUBTREE) return true;
    const star = component.indexOf('*');
    if (star < 0) return component === name;
    return (
      name.length >= component.length - 1 &&
      name.startsWith(component.slice(0, star)) &&
      name.endsWith(component.slice(star + 1))
    );
  });
}

/**
 * Converts a path into a string with one character per byte (Latin-1), so that lengths and comparisons are in bytes.
 */
export function toByteString(path: ExecutablePath | PathPattern | Uint8Array): string {
  if (typeof path !== 'string') return Buffer.from(path).toString('latin1');
  return PLAIN_ASCII.test(path) ? path : toByteString(executablePathBytes(path as ExecutablePath));
}
