// The entries for a library that a container has written. Its name changes with each start, upgrade or node, and its
// program may write further libraries months later.
import type { FileFacts } from '../resources/file-state.ts';
import { lookedUpInVolume } from '../paths/dated-directory.ts';
import type { ExecutablePath } from '../paths/executable-path.ts';
import { withTemporaryWildcard } from '../paths/generated-name.ts';
import { findPattern, parsePathPattern, PATTERN_LIMITS, type PathPattern } from '../paths/path-pattern.ts';
import { isBroad } from '../paths/pattern-suggestion.ts';

/** Dotted numbers, or a number that is a word of its own. Those in `lz4` and `x86_64` are parts of names. */
const VERSION = /\d+\.\d|(?<![a-z\d]|x86[_-])v?\d/i;
/** Python's `tempfile` appends eight such characters to any prefix. Without a digit before a letter, they pass for a word. */
const MIXED_END = /(?<=[_.-])(?=[a-z\d_]{0,6}\d_?[a-z])(?=(?:[a-z_]{0,6}\d){2})[a-z\d_]{8}(?=\.[a-z]+$|$)/;
/** A compiler names a module by the hash of its source, also directly after a letter. */
const HASH = /[\da-f]{24,}/;
const EXTENSION = /\.(?:so|node|tmp|dll)$/;
/** The root and its directories, temporary directories and homes. Many programs keep their files below each. */
const SHARED_DIRECTORY =
  /^(?:\/[^/]+|\/(?:var|usr)\/(?:tmp|home)|\/dev\/shm|(?:\/var|\/usr)?\/home\/[^/]+|\/run\/user(?:\/[^/]+)?)?$/;

export interface LibraryEntries {
  /** For this library under its next names. Undefined if only its directory would match them. */
  readonly own: ExecutablePath | PathPattern | undefined;
  /** For the libraries beside it too. Undefined if that is no wider, or no valid pattern. */
  readonly directory: PathPattern | undefined;
}

/** Undefined unless the container may have written the file, and loaded it as a library. */
export function findLibraryEntries(path: ExecutablePath, file: FileFacts): LibraryEntries | undefined {
  const isWritten = file.fileState === 'Created' || (file.fileState === 'Volume' && !file.readOnlyVolume);
  // A tenant's file name must not become a wildcard, and an escape must not be cut.
  if (file.loadedAs !== 'Library' || !isWritten || /[*\\]|^\/memfd:/.test(path)) return undefined;
  const seen = lookedUpInVolume(path).path;
  const given = seen.split('/');
  const last = given.length - 1;
  // The first directory is at or above a volume's mount point.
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
  // An archive that is unpacked under a random name holds further libraries.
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

/** Replaces everything from the first random part or version to the last. A kernel's release can end with any words. */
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
