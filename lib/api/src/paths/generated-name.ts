import { lookedUpInVolume } from './dated-directory.ts';
import type { ExecutablePath } from './executable-path.ts';
import { findPattern, parsePathPattern, PATTERN_LIMITS, type PathPattern } from './path-pattern.ts';
import { isBroad } from './pattern-suggestion.ts';

const TEMPORARY_DIRECTORY = /\/(?:\.?te?mp|\.?cache|shm)\//;

/**
 * Matches the parts of a name that count as generated in any directory: the suffix of PyInstaller's `_MEI…`, a UUID, a
 * long hash, or a number of ten or more digits.
 */
const RANDOM =
  /(?<=^_MEI)\w{6,}|[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|(?<![a-z0-9])[0-9a-f]{24,}(?![a-z0-9])|\d{10,}/gi;
/**
 * Matches the parts of a name that count as generated in a temporary file. Besides {@link RANDOM}, these are shorter
 * hashes and numbers, and the names that Python's `tempfile` and libffi create.
 */
const TEMPORARY = new RegExp(
  `${RANDOM.source}|(?<![a-z0-9])(?=[a-f]*\\d)[0-9a-f]{8,}(?![a-z0-9])|\\d{5,}|(?<=^tmp)[a-z0-9_]{8}(?=\\.|$)|(?<=^ffi)[a-z0-9]{6}$`,
  'gi',
);
/**
 * Matches the random end of a directory name from `mktemp -d NAME.XXXXXX`. The suffix need not look random, because one
 * random suffix in ten looks like a word. If an ordinary name matches by mistake, it gets a needless wildcard. That
 * adds little risk, because the container can already write to the directory.
 */
const TEMPLATE_SUFFIX = /(?<=[^.]\.)(?:[A-Za-z0-9]{6}|[A-Za-z0-9]{10})$/;
/** Matches ordinary words in camel case, which may end with an acronym or a number, and so are not random. */
const WORDS = /^[A-Z]?[a-z]+(?:[A-Z][a-z]{2,})*(?:[A-Z]{3,}|\d{1,3})?$/;
/**
 * Matches a hook in a bare git repository, such as `/data/OWNER/NAME.git/hooks/update`. Some git servers write the same
 * hooks into every repository.
 */
const GIT_HOOK = /^(?<root>(?:\/[^/]+)+?)(?<owner>\/[^/]+)?\/[^/]+\.git(?<hook>\/hooks\/.+)$/;

/**
 * Suggests a pattern for a path that has a generated part, such as `/tmp/build123456/run`, so that the next name
 * matches too. A git hook on a writable volume also gets a pattern. For other paths, returns undefined if no part looks
 * generated, or if no valid and narrow pattern exists.
 * @param file `isCreated` means that the container wrote the file. `hasSiblings` means that the pattern must also match
 * other files in the same generated directory. `isOnWritableVolume` means that the container may have created the
 * file's directories, so their names are checked like those in `/tmp`.
 */
export function generatedPattern(
  path: ExecutablePath,
  file: { readonly isCreated: boolean; readonly hasSiblings: boolean; readonly isOnWritableVolume?: boolean },
): PathPattern | undefined {
  // Skip paths with `*`, because a tenant's file name must not become a wildcard. Skip paths with a backslash too,
  // because inserting a wildcard could cut an escape sequence in two.
  if (/[*\\]/.test(path)) return undefined;
  const seen = lookedUpInVolume(path).path;
  const forHook = file.isOnWritableVolume === true ? gitHookPattern(seen) : undefined;
  if (forHook !== undefined) return forHook;
  let directory = '';
  const names = seen.split('/').map((name, index, all) => {
    // Decide whether the container may have created this component of the path. On a writable volume, that holds for
    // every directory except the top-level one, which is the mount point or lies above it.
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

/**
 * Replaces the generated part of each component of a path with `replacement`. A `*` in the path counts as a generated
 * part too.
 */
export function withoutGeneratedNames(path: string, replacement: string): string {
  let directory = '';
  const names = path.split('/').map((name) => {
    const isTemporary = TEMPORARY_DIRECTORY.test(directory);
    directory += `${name}/`;
    return withWildcard(name, isTemporary).replace('*', replacement);
  });
  return names.join('/');
}

/**
 * Replaces the generated part of a temporary file's or directory's name with `*`, so `jna123456.tmp` becomes
 * `jna*.tmp`.
 */
export function withTemporaryWildcard(name: string, kind: 'file' | 'directory'): string {
  return withWildcard(kind === 'directory' ? name.replace(TEMPLATE_SUFFIX, '*') : name, true);
}

/** Replaces the generated parts of a name, and everything between them, with a single `*`. */
function withWildcard(name: string, isTemporary: boolean): string {
  const marked = name.replaceAll(isTemporary ? TEMPORARY : RANDOM, '*');
  const starred = isTemporary ? marked.replaceAll(/[A-Za-z0-9]{6,}/g, withoutRandomSuffix) : marked;
  const [prefix = '', ...rest] = starred.split('*');
  const { affixBytes } = PATTERN_LIMITS;
  if (rest.length === 0) return name;
  return `${prefix.slice(0, affixBytes)}*${(rest.at(-1) ?? '').slice(-affixBytes)}`;
}

/** Replaces the end of a word with `*` if it looks like the 6 to 10 random characters of `mkstemp` or `mktemp`. */
function withoutRandomSuffix(run: string, offset: number): string {
  if (WORDS.test(run) || !/.[A-Z]/.test(run.slice(-10)) || /^[A-Z]+$/.test(run)) return run;
  const isOwnWord = offset > 0 && run.length <= 10;
  const kept = isOwnWord ? 0 : Math.min(Math.max(3, run.length - 10), run.length - 6);
  return `${run.slice(0, kept)}*`;
}
