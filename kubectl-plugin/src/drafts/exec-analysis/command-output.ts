import { basename, dirname } from 'node:path/posix';
import { walk } from '../../image/file-tree.ts';
import { expandGlob, isMatch, locate, type Scope, searchPath } from './file-search.ts';
import { UNKNOWN, valueOf } from './values.ts';

/**
 * Predicts the possible outputs of a command with which scripts compute paths, such as `dirname` or `which`. For any
 * other command, the output is {@link UNKNOWN}.
 */
export function predictOutput(
  scope: Scope,
  [program = '', ...args]: readonly string[],
  input: readonly string[],
): readonly string[] {
  const operands = args.filter((word) => !word.startsWith('-'));
  const [first = '.', second] = operands;
  if (first.includes(UNKNOWN)) return [UNKNOWN];
  switch (basename(program)) {
    case 'echo':
      return [args.filter((word) => !/^-[ne]$/.test(word)).join(' ')];
    case 'printf':
      return [/^%s(?:\\n|\n)?$/.test(first) ? (second ?? '') : UNKNOWN];
    case 'dirname':
      return [dirname(first)];
    case 'basename':
      return [basename(first, second)];
    case 'uname':
      return [args.every((word) => word === '-s') ? 'Linux' : UNKNOWN];
    case 'pwd':
      return valueOf(scope.variables, 'PWD');
    case 'readlink':
    case 'realpath':
      return locate(scope, first).map(({ path }) => path);
    case 'command':
    case 'type':
    case 'which':
      return searchPath(scope, first).map(({ called }) => called);
    case 'sort':
      return operands.length === 0 ? input : [UNKNOWN];
    case 'ls': {
      const names = expandGlob(scope, `${first}/*`).map((path) => basename(path));
      return [(names.length > 0 ? names : operands).join('\n')];
    }
    case 'find':
      return [predictFind(scope, args).join('\n')];
    default:
      return [UNKNOWN];
  }
}

/**
 * Predicts which files `find ARGS` lists below its starting points. Only a plain `-name` test is applied, so
 * the result may have too many files. Directories are never listed, and files that cannot be predicted are represented
 * by {@link UNKNOWN}.
 */
export function predictFind(scope: Scope, args: readonly string[]): readonly string[] {
  const isPlain = args.includes('-name') && !args.some((word) => ['!', '-not', '-o', '-or'].includes(word));
  const pattern = (isPlain ? args[args.indexOf('-name') + 1] : undefined) ?? '*';
  return startingPointsOf(args).flatMap((start) => listFiles(scope, start, pattern));
}

/** Returns the paths between the options of `find` and its expression. Without any, `find` searches `.`. */
function startingPointsOf(args: readonly string[]): readonly string[] {
  const starts: string[] = [];
  for (const word of args) {
    if (starts.length === 0 && /^-(?:[HLP-]|O\d)$/.test(word)) continue;
    if (/^(?:-|[(!]$)/.test(word)) break;
    starts.push(word);
  }
  return starts.length === 0 ? ['.'] : starts;
}

function listFiles(scope: Scope, start: string, pattern: string): readonly string[] {
  // Do not list files if the search starts at the root directory. That usually comes from an unset variable, as in
  // `find "$DIR/"`, and the result would be every file of the image.
  const places = start === '' ? [] : locate(scope, start).filter(({ path }) => path !== '/');
  if (places.length === 0) return [UNKNOWN];
  return places.flatMap(({ path, node }) => {
    if (node?.kind === 'file') return isMatch(pattern, basename(start)) ? [path] : [];
    if (node?.kind !== 'directory') return [];
    if (node.isUnknown) return [UNKNOWN];
    return Array.from(walk(node, path), ([file]) => file).filter((file) => isMatch(pattern, basename(file)));
  });
}
