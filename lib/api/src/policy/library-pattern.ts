// Suggests entries of `allowedLibraries` for a library that a container has written, such as `/tmp/jna123456.tmp`. The
// name of such a file often changes with each start, upgrade or node, so an exact path would soon stop matching. The
// program may also write further libraries to the same directory months later.
import type { FileFacts } from '../resources/file-state.ts';
import { lookedUpInVolume } from '../paths/dated-directory.ts';
import type { ExecutablePath } from '../paths/executable-path.ts';
import { withTemporaryWildcard } from '../paths/generated-name.ts';
import { findPattern, parsePathPattern, PATTERN_LIMITS, type PathPattern } from '../paths/path-pattern.ts';
import { isBroad } from '../paths/pattern-suggestion.ts';

/** Matches a version in a file name, such as `1.2` or `-v3`. The digits in `lz4` and `x86_64` are not versions. */
const VERSION = /\d+\.\d|(?<![a-z\d]|x86[_-])v?\d/i;
/**
 * Matches the eight random characters that Python's `tempfile` appends to a name, as in `lib_a3x9kq2m.so`. To avoid
 * matching an ordinary word, the characters must include at least two digits, and a digit must be followed by a letter.
 */
const MIXED_END = /(?<=[_.-])(?=[a-z\d_]{0,6}\d_?[a-z])(?=(?:[a-z_]{0,6}\d){2})[a-z\d_]{8}(?=\.[a-z]+$|$)/;
/** Matches the hash by which a compiler names a module. The hash may follow a letter without a separator. */
const HASH = /[\da-f]{24,}/;
const EXTENSION = /\.(?:so|node|tmp|dll)$/;
/**
 * Matches directories that many programs share: `/`, top-level directories, temporary directories and home directories.
 * A pattern for everything below such a directory is never suggested.
 */
const SHARED_DIRECTORY =
  /^(?:\/[^/]+|\/(?:var|usr)\/(?:tmp|home)|\/dev\/shm|(?:\/var|\/usr)?\/home\/[^/]+|\/run\/user(?:\/[^/]+)?)?$/;

export interface LibraryEntries {
  /**
   * A path or pattern that matches this library, even after the generated part of its path has changed. For a library
   * in a generated directory, it can match everything below that directory. It is undefined if no suitable pattern
   * exists, for example because `/tmp/*.so` would match the directory's other libraries too.
   */
  readonly own: ExecutablePath | PathPattern | undefined;
  /**
   * A wider pattern that also matches the other libraries in the same directory. It is undefined if no suitable pattern
   * exists, or if it would equal `own`.
   */
  readonly directory: PathPattern | undefined;
}

/**
 * Suggests entries of `allowedLibraries` for a file. Returns undefined unless the file was loaded as a library and the
 * container may have written it.
 */
export function findLibraryEntries(path: ExecutablePath, file: FileFacts): LibraryEntries | undefined {
  const isWritten = file.fileState === 'Created' || (file.fileState === 'Volume' && !file.readOnlyVolume);
  // Skip paths with `*`, because a tenant's file name must not become a wildcard. Skip paths with a backslash too,
  // because inserting a wildcard could cut an escape sequence in two.
  if (file.loadedAs !== 'Library' || !isWritten || /[*\\]|^\/memfd:/.test(path)) return undefined;
  const seen = lookedUpInVolume(path).path;
  const given = seen.split('/');
  const last = given.length - 1;
  // Do not put a wildcard into the top-level directory of a file on a volume. That directory is the mount point or lies
  // above it, so the container has not generated its name.
  const names = given.map((name, index) =>
    index > 1 || index === last || file.fileState === 'Created'
      ? toLastingName(name, index === last ? 'file' : 'directory')
      : name,
  );
  const pick = (...candidates: (readonly string[])[]) =>
    candidates
      .filter((each) => each.at(-1) !== '**' || !SHARED_DIRECTORY.test(each.slice(0, -1).join('/')))
      .map((each) => parsePathPattern(each.join('/')))
      .flatMap((parsed) => (parsed.ok ? [parsed.value] : []))
      .find((pattern) => !isBroad(pattern) && findPattern([pattern], seen) !== undefined);

  const first = names.findIndex((name) => name.includes('*'));
  const anyName = `*${EXTENSION.exec(seen)?.[0] ?? ''}`;
  const besideIt = names.with(last, anyName);
  if (first < 0) return { own: path, directory: anyName === '*' ? undefined : pick(besideIt) };
  if (first === last)
    return { own: names[last] === anyName ? undefined : pick(names), directory: pick(besideIt) };

  const parent = names.slice(0, first);
  const subtree = names[first] === '*' ? [] : [...parent, names[first] ?? '', '**'];
  // A fixed file name in a randomly named directory suggests that the application unpacked an archive there. The
  // archive can hold further libraries, so prefer the pattern that covers the whole directory.
  const isRandom = (index: number) =>
    withTemporaryWildcard(given[index] ?? '', index === last ? 'file' : 'directory').includes('*');
  const isUnpacked = isRandom(first) && !isRandom(last);
  const own = isUnpacked ? pick(subtree, names) : pick(names, subtree);
  const directory = pick([...parent, '**'], subtree, besideIt);
  const isDirectory = own?.endsWith(`/*/${anyName}`) === true;
  return {
    own: isDirectory ? undefined : own,
    directory: directory === own && !isDirectory ? undefined : directory,
  };
}

/**
 * Replaces the changing part of a name with `*`, so `libfoo-1.2.3.so` becomes `libfoo-*.so`. The wildcard also covers
 * the words after a version, because they can change too, as in the kernel release `6.1.0-cloud-amd64`.
 */
function toLastingName(name: string, kind: 'file' | 'directory'): string {
  const starred = withTemporaryWildcard(name, kind);
  const [start = '', end] = (
    starred.includes('*') ? starred : name.replace(HASH.test(name) ? HASH : MIXED_END, '*')
  ).split('*');
  const version = start.search(VERSION);
  if (version < 0 && end === undefined) return name;
  const prefix = (version < 0 ? start : start.slice(0, version)).slice(0, PATTERN_LIMITS.affixBytes);
  const keepsEnd = end !== undefined && !VERSION.test(end);
  return `${prefix}*${keepsEnd ? end : (EXTENSION.exec(name)?.[0] ?? '')}`;
}
