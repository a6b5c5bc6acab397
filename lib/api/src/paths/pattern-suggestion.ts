import { lookedUpInVolume } from './dated-directory.ts';
import type { ExecutablePath } from './executable-path.ts';
import { findPattern, parsePathPattern, type PathPattern } from './path-pattern.ts';

export interface PatternSuggestion {
  readonly pattern: PathPattern;
  /** The paths that it replaces. */
  readonly paths: readonly ExecutablePath[];
}

/** Text that will change, even if only one value was seen. A version that follows letters keeps its major number. */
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
/** Also numbers that count as generated only where they differ. Those in `base64` and `sha256sum` never do. */
const GENERATED = new RegExp(`${CHANGING.source}|(?<![a-z0-9])\\d+(?![a-z0-9])|\\d{4,}`, 'gi');

const PROGRAM_DIRECTORIES = ['/bin', '/sbin', '/usr/bin', '/usr/sbin', '/usr/local/bin', '/usr/local/sbin'];

/** Whether a pattern allows any file of a system directory for programs. */
export function isBroad(pattern: PathPattern): boolean {
  return PROGRAM_DIRECTORIES.some(
    (directory) => findPattern([pattern], Buffer.from(`${directory}/\x01`)) !== undefined,
  );
}

/** Suggests patterns for paths that differ only in generated text, and for single paths with a version, date or hash. */
export function suggestPatterns(allowed: readonly ExecutablePath[]): readonly PatternSuggestion[] {
  // A tenant's file name must not become a wildcard, and an escape must not be cut.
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

/** Replaces everything from the first match to the last. */
function withStar(name: string, generated: RegExp): string {
  return name.replaceAll(generated, '*').replace(/\*.*\*/, '*');
}
