import { basename, dirname } from 'node:path/posix';
import { type Directory, type FileNode, walk } from '../../image/file-tree.ts';
import type { Effect, Invocation, Launch } from './effect.ts';
import { expandGlob, type FoundFile, readFiles, type Scope, searchPath } from './file-search.ts';
import { SUBCOMMANDS } from './program-names.ts';
import { memoize } from '../../base/memoize.ts';

const MAX_CONFIGURATION_FILES = 256;
const COMMAND_SETTING = /^[\s-]*(?:command|cmd|exec\w*|run)\s*[=:]/i;
const INCLUDE_SETTING = /^\s*(?:include\w*|files)\b/i;

/** For each tree, the programs in directories named `bin` by their names. */
const binariesOf = memoize((root: Directory) => {
  const programs = walk(root)
    .filter(([path, node]) => /\/\.?bin\/[^/]+$/.test(path) && (node.kind === 'symlink' || isStartable(node)))
    .map(([path]) => path);
  return Map.groupBy(programs, (path) => basename(path));
}, new WeakMap());

/** Mounted files often have an execute bit although they are data. */
function isStartable(node: FileNode | undefined): boolean {
  return (
    node?.kind === 'file' && node.hasExecuteBit && (node.format === 'program' || node.format === 'script')
  );
}

/** The program of the image that a word names. A volume of unknown content does not count. */
export function findNamedProgram(scope: Scope, word: string): FoundFile | undefined {
  return /^[^-]/.test(word)
    ? searchPath(scope, word, isStartable).find(({ node }) => isStartable(node))
    : undefined;
}

/** The programs that the arguments of an unknown program name. It may be a tracer, a secret loader or `bundle exec`. */
export function guessFromArguments(invocation: Invocation): readonly Effect[] {
  const { args, name } = invocation;
  const effects: Effect[] = [];
  for (const [index, argument] of args.entries()) {
    const rest = args.slice(index + 1);
    if (argument === '--') return [...effects, { words: rest, certainty: 'possible' }];
    const value = argument.replace(/^-[\w.:-]+=/, '');
    const isValue = value !== argument || /^-./.test(args[index - 1] ?? '');
    const [first = '', ...more] = value.trim().split(/\s+/);
    const isPath = first.includes('/');
    const found = findNamedProgram(invocation, first);
    if (found === undefined) {
      const followsVerb = /^(?:exec|run)$/.test(args[index - 1] ?? '');
      // Tools such as `poetry run` and `bundle exec` add a directory of their own to `PATH`.
      for (const path of followsVerb ? (binariesOf(invocation.root).get(argument) ?? []) : [])
        effects.push({ words: [path, ...rest], certainty: 'guess' });
      continue;
    }
    if (more.length > 0) {
      const message = `${name} gets a command as one argument, and may run it in a shell`;
      effects.push({ words: [first, ...more], certainty: 'guess' }, { message, closedBy: 'imageFiles' });
    } else if (value !== argument) {
      if (isPath) effects.push({ words: [first], certainty: 'guess' });
    } else if (isPath || !(SUBCOMMANDS.has(first) || (isValue && isUser(invocation, first)))) {
      effects.push({ words: [first, ...rest], certainty: 'guess' });
      // The remaining arguments are that program's, unless it is only the value of an option.
      if (!isValue || !isPath) break;
    }
  }
  return effects;
}

/** As in `psql -U postgres`. */
function isUser(scope: Scope, name: string): boolean {
  return readFiles(scope, '/etc/passwd').some(({ text }) => `\n${text}`.includes(`\n${name}:`));
}

/** The programs that configuration files name, and the files that these include. */
export function guessFromConfiguration(scope: Scope, paths: readonly string[]): readonly Launch[] {
  const pending = new Set(paths);
  const launches: Launch[] = [];
  for (const wanted of pending.values().take(MAX_CONFIGURATION_FILES)) {
    for (const { path, text } of readFiles(scope, wanted).filter(({ text }) => !text.startsWith('#!'))) {
      for (const [index, line] of text.split('\n').entries()) {
        if (/^\s*[#;]/.test(line)) continue;
        const isCommand = COMMAND_SETTING.test(line) || basename(path) === 'Procfile';
        const words = (isCommand ? line.replace(/^[^=:]*[=:]/, '') : line).match(/[^\s"',;=[\]]+/g) ?? [];
        const at = words.findIndex(
          (word, position) =>
            (word.startsWith('/') || (isCommand && position === 0)) && findNamedProgram(scope, word),
        );
        if (at >= 0)
          launches.push({ words: words.slice(at), certainty: 'guess', place: `${path}:${index + 1}` });
        if (!INCLUDE_SETTING.test(line)) continue;
        for (const word of words.slice(1))
          for (const file of expandGlob(scope, word.startsWith('/') ? word : `${dirname(path)}/${word}`))
            pending.add(file);
      }
    }
  }
  return launches;
}
