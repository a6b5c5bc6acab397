import { basename } from 'node:path/posix';
import { parseWrapperCall, type WrapperCall } from '@runtime-enforcer/api/shell/known-programs';
import { predictFind } from './command-output.ts';
import type { Effect, Invocation, Launch } from './effect.ts';
import { expandGlob, readFiles } from './file-search.ts';
import { MODIFIERS } from './program-names.ts';
import { UNKNOWN, type Value } from './values.ts';

const COMPRESSORS = [
  { program: 'gzip', flag: 'z', word: /^--g(?:un)?zip$|\.t?gz$/ },
  { program: 'bzip2', flag: 'j', word: /^--bzip2$|\.t?bz2$/ },
  { program: 'xz', flag: 'J', word: /^--xz$|\.t?xz$/ },
];

/**
 * Returns the commands that a wrapper such as `su`, `env` or `find` runs, for example `server` for `env A=1 server`.
 * Returns undefined if the program is not a known wrapper.
 */
export function findLaunches(invocation: Invocation): readonly Effect[] | undefined {
  const { name, args } = invocation;
  const after = (option: string) => (args.includes(option) ? args[args.indexOf(option) + 1] : undefined);
  const script = after('-c');
  if (script !== undefined && (name === 'su' || (name === 'runuser' && !args.includes('-u'))))
    return [{ words: [after('-s') ?? loginShell(invocation), '-c', script], certainty: 'certain' }];
  const call = parseWrapperCall([name, ...args]);
  if (call !== undefined) return [toLaunch(invocation, call)];
  return findPossibleCommands(invocation)?.map((words) => ({ words, certainty: 'possible' }));
}

function toLaunch(invocation: Invocation, call: WrapperCall): Effect {
  const { name } = invocation;
  const { options, operands, command: words } = call;
  const has = (pattern: RegExp) => options.keys().some((option) => pattern.test(option));
  if (name === 'nsenter' && has(/^--(?:all|mount|root)|^-[cinpuCTU]*[amr]/))
    return {
      message:
        "nsenter starts a program outside the container. To allow the host's programs, the policy needs foreignRoot: Allow",
      closedBy: 'foreignRoot',
    };
  if (name === 'unshare' && has(/^--mount|^-[a-zA-Z]*m/))
    return {
      message:
        'unshare starts a program in a new mount namespace, which needs otherMountNamespaces: unchecked',
      closedBy: 'otherMountNamespaces',
    };
  if ((name === 'chroot' && operands[0] !== '/') || (name === 'unshare' && has(/^(?:-R|--root)/)))
    return {
      message: `${name} starts a program under another root directory, so the plugin cannot determine which file the path refers to`,
    };
  if (name === 'xargs') return withInput(invocation, words.length > 0 ? words : ['echo'], options);
  const directory = name === 'env' ? (options.get('-C') ?? options.get('--chdir')) : undefined;
  const variables: [string, Value][] = directory === undefined ? [] : [['PWD', [directory]]];
  for (const [variable, value] of call.variables) variables.push([variable, [value]]);
  return { words, variables, certainty: 'certain' };
}

/** Returns the command that `xargs` runs, with its input appended, or inserted at the marker of `-I`. */
function withInput(
  { input }: Invocation,
  command: readonly string[],
  options: ReadonlyMap<string, string>,
): Launch {
  const [option, value = ''] = options.entries().find(([each]) => /^-[iI]|^--replace/.test(each)) ?? [];
  const mark = option && (value || option.replace(/^-[iI]|^--replace=?/, '') || '{}');
  const words = mark === undefined ? [...command, '{}'] : command;
  return { words: substitute(words, mark ?? '{}', input), certainty: 'possible' };
}

/**
 * Replaces the marker for file names, such as `{}`, in a command of `xargs` or `find -exec`. If the command modifies
 * files, as `chmod` does, the marker becomes the list `files`. In any other command, the marker becomes
 * {@link UNKNOWN}.
 */
function substitute(command: readonly string[], mark: string, files: readonly string[]): readonly string[] {
  const isChange = MODIFIERS.has(basename(command[0] ?? ''));
  return command.flatMap((word) => (isChange && word === mark ? files : word.replaceAll(mark, UNKNOWN)));
}

function findPossibleCommands(invocation: Invocation): readonly (readonly string[])[] | undefined {
  const { name, args, file } = invocation;
  if (name === 'run-parts')
    return args
      .filter((word) => /^[^-]/.test(word))
      .flatMap((directory) => expandGlob(invocation, `${directory}/*`).map((path) => [path]));
  // `tar` starts a compressor such as `gzip` as a separate program. Skip a `tar` that is a link to busybox, because
  // busybox decompresses archives without starting another program.
  if (name === 'tar' && basename(file.path) === name) {
    const flags = args.filter((word, index) => (index === 0 ? /^-?\w+$/ : /^-\w+$/).test(word)).join('');
    // GNU tar starts its compressor through the shell when it creates an archive.
    const shell = flags.includes('c') || args.includes('--create') ? ['/bin/sh', '-c'] : [];
    return COMPRESSORS.filter(
      ({ flag, word }) => flags.includes(flag) || args.some((each) => word.test(each)),
    ).map(({ program }) => [...shell, program]);
  }
  if (name !== 'find') return undefined;
  return args.flatMap((word, index) => {
    if (!/^-(?:exec|ok)(?:dir)?$/.test(word)) return [];
    const rest = args.slice(index + 1);
    const end = rest.findIndex((each, at) => each === ';' || (each === '+' && rest[at - 1] === '{}'));
    const command = end < 0 ? rest : rest.slice(0, end);
    const [program = '', script] = command;
    const files = predictFind(invocation, args);
    const runsFiles = program === '{}' || (script === '{}' && basename(program).endsWith('sh'));
    return runsFiles
      ? files.map((path) => command.with(command.indexOf('{}'), path))
      : [substitute(command, '{}', files)];
  });
}

function loginShell(invocation: Invocation): string {
  const users = readFiles(invocation, '/etc/passwd').flatMap(({ text }) =>
    text.split('\n').map((line) => line.split(':')),
  );
  return (users.find(([user = '']) => invocation.args.includes(user)) ?? users[0])?.[6] ?? '/bin/sh';
}
