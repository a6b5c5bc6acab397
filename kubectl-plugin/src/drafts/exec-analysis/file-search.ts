import {
  type Directory,
  type FileNode,
  isExecutable,
  isUnknown,
  type Resolved,
  resolvePath,
} from '../../image/file-tree.ts';
import { UNKNOWN, valueOf, type Variables } from './values.ts';

const MAX_GLOB_MATCHES = 10_000;

/** The files and variables that a process sees. */
export interface Scope {
  readonly root: Directory;
  readonly variables: Variables;
}

export interface FoundFile extends Resolved {
  /**
   * The absolute path by which the file was named, with symbolic links unresolved. The analysis uses this path as a
   * script's `$0`.
   */
  readonly called: string;
}

/**
 * Resolves a path as a process would. A relative path gives one result for each possible working directory. Paths with
 * a part that is known only at run time are left out.
 */
export function locate({ root, variables }: Scope, path: string): FoundFile[] {
  const paths = path.startsWith('/')
    ? [path]
    : valueOf(variables, 'PWD').map((directory) => `${directory}/${path}`);
  return paths
    .filter((called) => !called.includes(UNKNOWN))
    .map((called) => ({ called, ...resolvePath(root, called) }));
}

export interface TextFile {
  readonly path: string;
  readonly text: string;
}

/** Reads the text of the files that a path may refer to. Skips missing files, and files whose text was not kept. */
export function readFiles(scope: Scope, file: string): readonly TextFile[] {
  return locate(scope, file).flatMap(({ path, node }) =>
    node?.kind === 'file' && node.readText !== undefined ? [{ path, text: node.readText() }] : [],
  );
}

/**
 * Lists the paths at which `execvp` would look for a program, whether or not a file exists there. Paths with a part
 * that is known only at run time are left out.
 */
export function listCandidates(scope: Scope, name: string): FoundFile[] {
  if (name.includes('/')) return locate(scope, name);
  return valueOf(scope.variables, 'PATH').flatMap((directories) => locateIn(scope, directories, name));
}

function locateIn(scope: Scope, directories: string, name: string): FoundFile[] {
  return directories.split(':').flatMap((directory) => locate(scope, `${directory || '.'}/${name}`));
}

/**
 * Searches `PATH` for a program, as `execvp` does. The analysis may know several possible values of `PATH`, and each
 * value can give one result. A directory on a volume whose files are not known might contain the program too. Such a
 * path is returned only if no other directory in the same value of `PATH` has the program.
 */
export function searchPath(
  scope: Scope,
  name: string,
  isWanted: (node: FileNode | undefined) => boolean = isExecutable,
): FoundFile[] {
  if (name.includes('/')) return locate(scope, name).filter(({ node }) => isWanted(node) || isUnknown(node));
  const found = valueOf(scope.variables, 'PATH').flatMap((directories) => {
    const candidates = locateIn(scope, directories, name);
    return (
      candidates.find(({ node }) => isWanted(node)) ?? candidates.find(({ node }) => isUnknown(node)) ?? []
    );
  });
  return [...new Map(found.map((file) => [file.called, file])).values()];
}

/** Expands a shell glob, such as `*.sh`, to paths in the container. */
export function expandGlob(scope: Scope, pattern: string): string[] {
  let prefixes = [''];
  for (const part of pattern.split('/')) {
    const namesIn = ({ node }: Resolved): string[] => {
      if (node?.kind !== 'directory') return [];
      if (node.isUnknown) return [UNKNOWN];
      return [...node.entries.keys()]
        .filter((name) => (!name.startsWith('.') || part.startsWith('.')) && isMatch(part, name))
        .sort();
    };
    prefixes = prefixes
      .flatMap((prefix) =>
        (/[*?[]/.test(part) ? locate(scope, prefix).flatMap(namesIn) : [part]).map(
          (name) => `${prefix}${name}/`,
        ),
      )
      .slice(0, MAX_GLOB_MATCHES);
  }
  return prefixes.map((prefix) => prefix.slice(0, -1));
}

/**
 * Returns whether a text matches a shell glob, without exponential backtracking. As a simplification, a bracket
 * expression such as `[a-z]` matches any character.
 */
export function isMatch(pattern: string, text: string): boolean {
  const wanted = pattern.replaceAll(/\[[^[\]]+\]/g, '?');
  let [at, star, resumeAt] = [0, -1, 0];
  for (let index = 0; index < text.length;) {
    if (wanted[at] === '*') [star, resumeAt] = [at++, index];
    else if (wanted[at] === '?' || wanted[at] === text[index]) [at, index] = [at + 1, index + 1];
    else if (star >= 0) [at, index] = [star + 1, ++resumeAt];
    else return false;
  }
  return /^\**$/.test(wanted.slice(at));
}
