import { lookedUpInVolume } from './dated-directory.ts';
import type { ExecutablePath } from './executable-path.ts';
import { findPattern, parsePathPattern, type PathPattern } from './path-pattern.ts';

export interface PatternSuggestion {
  readonly pattern: PathPattern;
  /** The allowed paths that the pattern would replace. */
  readonly paths: readonly ExecutablePath[];
}

/**
 * Matches parts of a name that are expected to change, even if only one value was seen: UUIDs, hashes, dates, versions
 * and long numbers. In a name such as `python3.11`, the major version is not matched.
 */
const CHANGING = new RegExp(
  [
    /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}/,
    /(?<![a-z0-9])(?=[a-f]*\d)[0-9a-f]{7,}(?![a-z0-9])/,
    /\d{4}[-_]\d{2}[-_]\d{2}(?:[-_:T]\d+)*/,
    /(?<=^v?|[-_@]v?)\d+(?:\.\d+)+(?:[-+_]\d+)*/,
    /(?<=[a-z]\d+\.)\d+(?:[._]\d+)*/,
    /(?<=^v?)\d+$/,
    /\d{6,}/,
  ]
    .map(({ source }) => source)
    .join('|'),
  'gi',
);
/**
 * Matches the parts of a name that count as generated if they differ between two paths. These are everything that
 * {@link CHANGING} matches, and also smaller numbers. The digits in `base64` and `sha256sum` never match.
 */
const GENERATED = new RegExp(`${CHANGING.source}|(?<![a-z0-9])\\d+(?![a-z0-9])|\\d{4,}`, 'gi');

const PROGRAM_DIRECTORIES = ['/bin', '/sbin', '/usr/bin', '/usr/sbin', '/usr/local/bin', '/usr/local/sbin'];

/** Whether a pattern matches every file in a system directory for programs, as `/usr/bin/*` does. */
export function isBroad(pattern: PathPattern): boolean {
  return PROGRAM_DIRECTORIES.some(
    (directory) => findPattern([pattern], Buffer.from(`${directory}/\x01`)) !== undefined,
  );
}

/** Suggests patterns for paths that differ only in generated text, and for single paths with a version, date or hash. */
export function suggestPatterns(allowed: readonly ExecutablePath[]): readonly PatternSuggestion[] {
  // Skip paths with `*`, because a tenant's file name must not become a wildcard. Skip paths with a backslash too,
  // because inserting a wildcard could cut an escape sequence in two.
  const candidates = allowed.filter((path) => !/[*\\]/.test(path));
  const groups = Map.groupBy(candidates, (path) =>
    namesOf(path)
      .map((name) => withStar(name, GENERATED))
      .join('/'),
  );
  return [...groups.values()].flatMap((paths) => {
    const pattern = commonPattern(paths.map(namesOf));
    return pattern === undefined || isBroad(pattern) ? [] : [{ pattern, paths }];
  });
}

function commonPattern([first = [], ...others]: readonly (readonly string[])[]): PathPattern | undefined {
  const needed = first.map((name, index) => {
    const differs = (map: (text: string) => string): boolean =>
      others.some((names) => map(names[index] ?? '') !== map(name));
    if (!differs(String)) return name;
    return withStar(name, differs((text) => withStar(text, CHANGING)) ? GENERATED : CHANGING);
  });
  const lasting = needed.map((name) => (name.includes('*') ? name : withStar(name, CHANGING)));
  return [lasting, needed].map((names) => parsePathPattern(names.join('/'))).find((parsed) => parsed.ok)
    ?.value;
}

function namesOf(path: ExecutablePath): readonly string[] {
  return lookedUpInVolume(path).path.split('/');
}

/** Replaces all matches of `generated` in a name, and everything between them, with a single `*`. */
function withStar(name: string, generated: RegExp): string {
  return name.replaceAll(generated, '*').replace(/\*.*\*/, '*');
}
