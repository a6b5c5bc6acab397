// Suggests patterns for names that vary but do not look generated, such as the names of repositories or customers. The
// varying part is found by comparing a path with similar paths.
import { lookedUpInVolume } from './dated-directory.ts';
import type { ExecutablePath } from './executable-path.ts';
import { parsePathPattern, type PathPattern } from './path-pattern.ts';
import { isBroad } from './pattern-suggestion.ts';

/**
 * The index of the first path component that may get a wildcard. The top-level directory never does, because it is a
 * volume's mount point or lies above it.
 */
const FIRST_VARYING = 2;

/**
 * Suggests a pattern that covers `entry` and those of `others` that differ from it in only one or two directories, such
 * as `/data/a/run` and `/data/b/run`. The top-level directory and the file name stay fixed.
 * @param entry a pattern, or a path that contains no literal `*`
 * @param others paths and patterns. One that would need a third wildcard is ignored.
 */
export function directoryPattern(
  entry: ExecutablePath | PathPattern,
  others: readonly string[],
): PathPattern | undefined {
  const names = namesOf(entry);
  if (entry.includes('\\') || names.at(-1)?.includes('*') !== false) return undefined;
  const isAlike = (other: readonly string[]): boolean =>
    other.length === names.length &&
    other.at(-1) === names.at(-1) &&
    other.slice(0, FIRST_VARYING).every((name, index) => name === names[index]);
  let pattern: PathPattern | undefined;
  for (const other of others.toSorted().map(namesOf).filter(isAlike)) {
    const known = pattern?.split('/') ?? names;
    const joined = known.map((name, index) => joinNames(name, other[index] ?? ''));
    pattern = toPattern(joined) ?? pattern;
  }
  return pattern;
}

/**
 * Suggests a pattern such as `/data/jobs/run-*` for a file and an allowed file in the same directory. Their names must
 * have the same length, and the same start up to a `.`, `_` or `-`, so that unrelated programs are not combined.
 */
export function fileNamePattern(path: ExecutablePath, listed: readonly string[]): PathPattern | undefined {
  if (/[*\\]/.test(path)) return undefined;
  const directories = namesOf(path);
  const name = directories.pop() ?? '';
  if (directories.length < FIRST_VARYING) return undefined;
  const directory = `${directories.join('/')}/`;
  for (const entry of listed) {
    const other = entry.slice(directory.length);
    if (!entry.startsWith(directory) || /[*/]/.test(other) || other.length !== name.length) continue;
    const start = other === name ? '' : commonStart(name, other);
    const pattern = start === '' ? undefined : toPattern([...directories, `${start}*`]);
    if (pattern !== undefined) return pattern;
  }
  return undefined;
}

/**
 * Combines two names, which may contain `*`, into one that matches both. `app-a.git` and `app-b.git` yield `app-*.git`.
 */
function joinNames(one: string, other: string): string {
  if (coversName(one, other)) return one;
  if (coversName(other, one)) return other;
  const start = commonStart(one, other);
  const [extension = '', otherExtension] = [one, other].map(
    (name) => /\.[a-z]+$/i.exec(name.slice(start.length))?.[0],
  );
  return `${start}*${extension === otherExtension ? extension : ''}`;
}

function coversName(name: string, other: string): boolean {
  const [start = '', end] = name.split('*');
  if (end === undefined) return name === other;
  return other.startsWith(start) && other.slice(start.length).endsWith(end);
}

/** Returns the common start of two names, up to and including its last `.`, `_` or `-`. It never contains a `*`. */
function commonStart(one: string, other: string): string {
  let end = 0;
  while (end < one.length && one[end] === other[end] && one[end] !== '*') end++;
  return /^.*[._-]/s.exec(one.slice(0, end))?.[0] ?? '';
}

function toPattern(names: readonly string[]): PathPattern | undefined {
  const pattern = parsePathPattern(names.join('/'));
  return pattern.ok && !isBroad(pattern.value) ? pattern.value : undefined;
}

function namesOf(entry: string): string[] {
  return lookedUpInVolume(entry as ExecutablePath).path.split('/');
}
