import { lookedUpInVolume } from './dated-directory.ts';
import type { ExecutablePath } from './executable-path.ts';
import { findPattern, parsePathPattern, PATTERN_LIMITS, type PathPattern } from './path-pattern.ts';
import { isBroad } from './pattern-suggestion.ts';

const TEMPORARY_DIRECTORY = /\/(?:\.?te?mp|\.?cache|shm)\//;

/** Generated wherever it is: PyInstaller's directory, a UUID, a long hash, a random or time-based number. */
const RANDOM =
  /(?<=^_MEI)\w{6,}|[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|(?<![a-z0-9])[0-9a-f]{24,}(?![a-z0-9])|\d{10,}/gi;
/** Generated among temporary files: also a hash, a shorter number, and the names of Python's `tempfile` and of libffi. */
const TEMPORARY = new RegExp(
  `${RANDOM.source}|(?<![a-z0-9])(?=[a-f]*\\d)[0-9a-f]{8,}(?![a-z0-9])|\\d{5,}|(?<=^tmp)[a-z0-9_]{8}(?=\\.|$)|(?<=^ffi)[a-z0-9]{6}$`,
  'gi',
);
/**
 * The end of `mktemp -d NAME.XXXXXX`. One name in ten looks like a word, so the form alone decides. A wrong guess costs
 * little, because the container can write to the listed directory too.
 */
const TEMPLATE_SUFFIX = /(?<=[^.]\.)(?:[A-Za-z0-9]{6}|[A-Za-z0-9]{10})$/;
/** Words in camel case, possibly with an acronym or a number at the end. */
const WORDS = /^[A-Z]?[a-z]+(?:[A-Z][a-z]{2,})*(?:[A-Z]{3,}|\d{1,3})?$/;
/** A git server writes the same hooks into each bare repository, and keeps the repositories in a directory per owner. */
const GIT_HOOK = /^(?<root>(?:\/[^/]+)+?)(?<owner>\/[^/]+)?\/[^/]+\.git(?<hook>\/hooks\/.+)$/;

/**
 * A pattern that also matches the next name, if a part of the path is generated at each start or for each repository.
 * @param file `isCreated`: the container wrote it. `hasSiblings`: a generated directory holds more files that are needed.
 * `isOnWritableVolume`: its directories are then judged like those of temporary files.
 */
export function generatedPattern(
  path: ExecutablePath,
  file: { readonly isCreated: boolean; readonly hasSiblings: boolean; readonly isOnWritableVolume?: boolean },
): PathPattern | undefined {
  // A tenant's file name must not become a wildcard, and an escape must not be cut.
  if (/[*\\]/.test(path)) return undefined;
  const seen = lookedUpInVolume(path).path;
  const forHook = file.isOnWritableVolume === true ? gitHookPattern(seen) : undefined;
  if (forHook !== undefined) return forHook;
  let directory = '';
  const names = seen.split('/').map((name, index, all) => {
    // The first directory is at or above the volume's mount point.
    const isWritten =
      index === all.length - 1 ? file.isCreated : file.isOnWritableVolume === true && index > 1;
    const isTemporary = isWritten || TEMPORARY_DIRECTORY.test(directory);
    directory += `${name}/`;
    if (!isTemporary) return withWildcard(name, false);
    return withTemporaryWildcard(name, index < all.length - 1 ? 'directory' : 'file');
  });
  const first = names.findIndex((name) => name.includes('*'));
  if (first < 0) return undefined;
  const subtree = [...names.slice(0, first + 1), '**'];
  const isUnpacked = file.hasSiblings && names[first] !== '*' && names.at(-1)?.includes('*') === false;
  return (isUnpacked ? [subtree] : [names, subtree])
    .map((each) => parsePathPattern(each.join('/')))
    .flatMap((parsed) => (parsed.ok ? [parsed.value] : []))
    .find((pattern) => !isBroad(pattern) && findPattern([pattern], seen) !== undefined);
}

function gitHookPattern(path: ExecutablePath): PathPattern | undefined {
  const { root, owner, hook } = GIT_HOOK.exec(path)?.groups ?? {};
  if (root === undefined || hook === undefined) return undefined;
  const pattern = parsePathPattern(`${root}${owner === undefined ? '' : '/*'}/*.git${hook}`);
  return pattern.ok ? pattern.value : undefined;
}

/** Replaces each generated part of a name or a path that has no star. Nothing else is known of the file. */
export function withoutGeneratedNames(path: string, replacement: string): string {
  let directory = '';
  const names = path.split('/').map((name) => {
    const isTemporary = TEMPORARY_DIRECTORY.test(directory);
    directory += `${name}/`;
    return withWildcard(name, isTemporary).replace('*', replacement);
  });
  return names.join('/');
}

/** The name of a file or directory that a container has made, with a star for its generated parts. */
export function withTemporaryWildcard(name: string, kind: 'file' | 'directory'): string {
  return withWildcard(kind === 'directory' ? name.replace(TEMPLATE_SUFFIX, '*') : name, true);
}

/** Replaces everything from the first generated part to the last. */
function withWildcard(name: string, isTemporary: boolean): string {
  const marked = name.replaceAll(isTemporary ? TEMPORARY : RANDOM, '*');
  const starred = isTemporary ? marked.replaceAll(/[A-Za-z0-9]{6,}/g, withoutRandomSuffix) : marked;
  const [prefix = '', ...rest] = starred.split('*');
  const { affixBytes } = PATTERN_LIMITS;
  if (rest.length === 0) return name;
  return `${prefix.slice(0, affixBytes)}*${(rest.at(-1) ?? '').slice(-affixBytes)}`;
}

/** `mkstemp` and `mktemp` end a name with 6 to 10 random letters and digits. */
function withoutRandomSuffix(run: string, offset: number): string {
  if (WORDS.test(run) || !/.[A-Z]/.test(run.slice(-10)) || /^[A-Z]+$/.test(run)) return run;
  const isOwnWord = offset > 0 && run.length <= 10;
  const kept = isOwnWord ? 0 : Math.min(Math.max(3, run.length - 10), run.length - 6);
  return `${run.slice(0, kept)}*`;
}
