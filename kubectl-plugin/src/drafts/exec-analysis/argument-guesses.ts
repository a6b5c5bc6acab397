import { basename, dirname } from 'node:path/posix';
import { oncePerObject } from '../../base/memoize.ts';
import { type Directory, type FileNode, walk } from '../../image/file-tree.ts';
import type { Effect, Invocation, Launch } from './effect.ts';
import { expandGlob, type FoundFile, readFiles, type Scope, searchPath } from './file-search.ts';
import { SUBCOMMANDS } from './program-names.ts';
import { STARTABLE_FORMATS } from '../../image/executables.ts';

const MAX_CONFIGURATION_FILES = 256;
const COMMAND_SETTING = /^[\s-]*(?:command|cmd|exec\w*|run)\s*[=:]/i;
const INCLUDE_SETTING = /^\s*(?:include\w*|files)\b/i;

/** Returns the paths of the programs in all `bin` and `.bin` directories of a file tree, grouped by file name. */
const binariesOf = oncePerObject((root: Directory) => {
  const programs = walk(root)
    .filter(([path, node]) => /\/\.?bin\/[^/]+$/.test(path) && (node.kind === 'symlink' || isStartable(node)))
    .map(([path]) => path);
  return Map.groupBy(programs, (path) => basename(path));
});

/**
 * Returns whether a file is an executable binary or script. The execute bit alone is not enough, because mounted data
 * files often have it too.
 */
function isStartable(node: FileNode | undefined): boolean {
  return node?.kind === 'file' && node.hasExecuteBit && STARTABLE_FORMATS.includes(node.format);
}

/**
 * Returns the program that a command-line argument names, either as a path or as a name in `PATH`. Returns undefined
 * for an argument that starts with `-`, and for a path on a volume whose files are not known.
 */
export function findNamedProgram(scope: Scope, word: string): FoundFile | undefined {
  return /^[^-]/.test(word)
    ? searchPath(scope, word, isStartable).find(({ node }) => isStartable(node))
    : undefined;
}

/**
 * Guesses which programs an unknown program starts, by looking for program names in its arguments. The unknown program
 * may be a wrapper, such as a tracer, a loader of secrets or `bundle exec`.
 */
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
      // In `poetry run NAME` or `bundle exec NAME`, the tool adds a directory of its own to `PATH`. That directory is
      // not known here, so look for NAME in every `bin` directory of the image.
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
      // Stop searching, because the remaining arguments belong to the program that was just found. The exception is a
      // path that follows an option, as in `--shell /bin/sh`. The real command may then come later.
      if (!isValue || !isPath) break;
    }
  }
  return effects;
}

/**
 * Returns whether the image's `/etc/passwd` has a user of this name. This keeps a user name, as in `psql -U postgres`,
 * from being mistaken for a program.
 */
function isUser(scope: Scope, name: string): boolean {
  return readFiles(scope, '/etc/passwd').some(({ text }) => `\n${text}`.includes(`\n${name}:`));
}

/**
 * Guesses which programs are started from configuration files, by looking for lines that name a program, such as
 * `command=/usr/bin/worker`. It also reads the files that these configuration files include.
 */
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
