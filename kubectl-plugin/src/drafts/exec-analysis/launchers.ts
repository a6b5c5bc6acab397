import { basename } from 'node:path/posix';
import { predictFind } from './command-output.ts';
import type { Effect, Invocation, Launch } from './effect.ts';
import { expandGlob, readFiles } from './file-search.ts';
import { MODIFIERS } from './program-names.ts';
import { UNKNOWN, type Value } from './values.ts';

/** A command line of the form `PROGRAM [OPTION...] [OPERAND...] COMMAND...`. */
interface Syntax {
  /** The options whose value is the next word. */
  readonly valued?: string;
  readonly operands?: number;
}

const TINI: Syntax = { valued: '-p -e' };
const LAUNCHERS = new Map<string, Syntax>(
  Object.entries({
    catatonit: {},
    chpst: { valued: '-u -U -b -e -n -l -L -m -d -o -p -f -c' },
    chroot: { valued: '--userspec --groups', operands: 1 },
    'docker-init': TINI,
    'dumb-init': { valued: '-r --rewrite' },
    env: { valued: '-u --unset -C --chdir' },
    flock: { valued: '-w --timeout -E', operands: 1 },
    'go-runner': { valued: '-log-file --log-file' },
    gosu: { operands: 1 },
    ionice: { valued: '-c --class -n --classdata' },
    nice: { valued: '-n --adjustment' },
    nohup: {},
    nsenter: { valued: '-t --target -S --setuid -G --setgid' },
    numactl: { valued: '-i -m -N -C -p' },
    runuser: { valued: '-u --user -g --group -G' },
    's6-setuidgid': { operands: 1 },
    setpriv: {
      valued:
        '--reuid --regid --ruid --rgid --euid --egid --groups --inh-caps --ambient-caps --bounding-set --securebits --pdeathsig',
    },
    setsid: {},
    stdbuf: { valued: '-i -o -e' },
    'su-exec': { operands: 1 },
    sudo: { valued: '-u --user -g --group' },
    taskset: { operands: 1 },
    time: { valued: '-f -o' },
    timeout: { valued: '-s --signal -k --kill-after', operands: 1 },
    tini: TINI,
    'tini-static': TINI,
    unshare: { valued: '-R --root -w --wd -S --setuid -G --setgid --propagation' },
    xargs: { valued: '-a -d -E -I -L -n -P -s' },
  }),
);
const COMPRESSORS = [
  { program: 'gzip', flag: 'z', word: /^--g(?:un)?zip$|\.t?gz$/ },
  { program: 'bzip2', flag: 'j', word: /^--bzip2$|\.t?bz2$/ },
  { program: 'xz', flag: 'J', word: /^--xz$|\.t?xz$/ },
];

export function isWrapper(name: string): boolean {
  return LAUNCHERS.has(name);
}

/** What a program of a known command line starts; undefined for any other program. */
export function findLaunches(invocation: Invocation): readonly Effect[] | undefined {
  const { name, args } = invocation;
  const after = (option: string) => (args.includes(option) ? args[args.indexOf(option) + 1] : undefined);
  const script = after('-c');
  if (script !== undefined && (name === 'su' || (name === 'runuser' && !args.includes('-u'))))
    return [{ words: [after('-s') ?? loginShell(invocation), '-c', script], certainty: 'certain' }];
  const syntax = LAUNCHERS.get(name);
  if (syntax !== undefined) return [parseLaunch(invocation, syntax)];
  return findPossibleCommands(invocation)?.map((words) => ({ words, certainty: 'possible' }));
}

function parseLaunch(invocation: Invocation, { valued = '', operands = 0 }: Syntax): Effect {
  const { name, args } = invocation;
  const words = [...args];
  const options = new Map<string, string>();
  while (words[0]?.startsWith('-')) {
    const option = words.shift() ?? '';
    if (option === '--') break;
    if (name === 'env' && option.startsWith('-S'))
      words.unshift(...(option.slice(2) || (words.shift() ?? '')).trim().split(/\s+/));
    else options.set(option, valued.split(' ').includes(option) ? (words.shift() ?? '') : '');
  }
  const has = (pattern: RegExp) => options.keys().some((option) => pattern.test(option));
  const [operand] = words.splice(0, operands);
  if (name === 'nsenter' && has(/^--(?:all|mount|root)|^-[cinpuCTU]*[amr]/))
    return {
      message: "nsenter starts a program outside the container; the host's programs need foreignRoot: Allow",
      closedBy: 'foreignRoot',
    };
  if (name === 'unshare' && has(/^--mount|^-[a-zA-Z]*m/))
    return {
      message:
        'unshare starts a program in a new mount namespace, which needs otherMountNamespaces: unchecked',
      closedBy: 'otherMountNamespaces',
    };
  if ((name === 'chroot' && operand !== '/') || (name === 'unshare' && has(/^(?:-R|--root)/)))
    return { message: `${name} starts a program below another root, where its path names another file` };
  if (name === 'xargs') return withInput(invocation, words.length > 0 ? words : ['echo'], options);
  if (name === 'flock' && words[0] === '-c') words.unshift('/bin/sh');
  const directory = name === 'env' ? (options.get('-C') ?? options.get('--chdir')) : undefined;
  const variables: [string, Value][] = directory === undefined ? [] : [['PWD', [directory]]];
  while (/^\w+=/.test(words[0] ?? '')) {
    const [variable = '', ...value] = (words.shift() ?? '').split('=');
    variables.push([variable, [value.join('=')]]);
  }
  return { words, variables, certainty: 'certain' };
}

/** The command of `xargs`. */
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

/** Only a change needs the names of the files. For other commands they stay unknown. */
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
  // Busybox decompresses by itself.
  if (name === 'tar' && basename(file.path) === name) {
    const flags = args.filter((word, index) => (index === 0 ? /^-?\w+$/ : /^-\w+$/).test(word)).join('');
    return COMPRESSORS.filter(
      ({ flag, word }) => flags.includes(flag) || args.some((each) => word.test(each)),
    ).map(({ program }) => [program]);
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
