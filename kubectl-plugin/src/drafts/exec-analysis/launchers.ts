import { basename } from 'node:path/posix';
import { textAt } from '../../base/json-field.ts';
import { predictFind } from './command-output.ts';
import { expandGlob, locate, type Scope } from './file-search.ts';
import { concatenate, UNKNOWN, type Value, valueOf } from './values.ts';

/** A command that a program executes because of its arguments. */
export interface Launch {
  readonly words: readonly string[];
  /** Those that the program sets. */
  readonly variables?: readonly (readonly [name: string, value: Value])[];
  readonly isCertain: boolean;
}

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
    xargs: { valued: '-a -d -E -I -L -n -P -s' },
  }),
);

/** What the program of this name executes when it gets these arguments. */
export function findLaunches(scope: Scope, name: string, args: readonly string[]): readonly Launch[] {
  const after = (option: string) => (args.includes(option) ? args[args.indexOf(option) + 1] : undefined);
  const script = after('-c');
  if (script !== undefined && (name === 'su' || (name === 'runuser' && !args.includes('-u'))))
    return [{ words: [after('-s') ?? loginShell(scope, args), '-c', script], isCertain: true }];
  const syntax = LAUNCHERS.get(name);
  if (syntax !== undefined) return [parseLaunch(name, syntax, args)];
  if (['npm', 'pnpm', 'yarn'].includes(name)) return findPackageScripts(scope, args);
  return findPossibleCommands(scope, name, args).map((words) => ({ words, isCertain: false }));
}

function parseLaunch(name: string, { valued = '', operands = 0 }: Syntax, args: readonly string[]): Launch {
  const words = [...args];
  const variables: [string, Value][] = [];
  while (words[0]?.startsWith('-')) {
    const option = words.shift() ?? '';
    if (option === '--') break;
    if (name === 'env' && option.startsWith('-S')) {
      words.unshift(...(option.slice(2) || (words.shift() ?? '')).trim().split(/\s+/));
    } else if (valued.split(' ').includes(option)) {
      const value = words.shift() ?? '';
      if (name === 'env' && ['-C', '--chdir'].includes(option)) variables.push(['PWD', [value]]);
    }
  }
  const [operand] = words.splice(0, operands);
  // Below another root, the command names other files.
  if (name === 'chroot' && operand !== '/') return { words: [UNKNOWN], isCertain: false };
  if (name === 'flock' && words[0] === '-c') words.unshift('/bin/sh');
  if (name === 'xargs' && words.length === 0) words.push('echo');
  while (/^\w+=/.test(words[0] ?? '')) {
    const [variable = '', ...value] = (words.shift() ?? '').split('=');
    variables.push([variable, [value.join('=')]]);
  }
  return { words, variables, isCertain: name !== 'xargs' };
}

function findPossibleCommands(
  scope: Scope,
  name: string,
  args: readonly string[],
): readonly (readonly string[])[] {
  if (name === 'run-parts')
    return args
      .filter((word) => /^[^-]/.test(word))
      .flatMap((directory) => expandGlob(scope, `${directory}/*`).map((file) => [file]));
  if (name !== 'find') return [];
  return args.flatMap((word, index) => {
    if (word !== '-exec' && word !== '-execdir') return [];
    const command = args.slice(index + 1);
    const [program = '', script] = command;
    const runsFiles = program === '{}' || (script === '{}' && basename(program).endsWith('sh'));
    return runsFiles
      ? predictFind(scope, args).map((file) => command.with(command.indexOf('{}'), file))
      : [command];
  });
}

function loginShell(scope: Scope, args: readonly string[]): string {
  const users = readFiles(scope, '/etc/passwd').flatMap((text) =>
    text.split('\n').map((line) => line.split(':')),
  );
  return (users.find(([user = '']) => args.includes(user)) ?? users[0])?.[6] ?? '/bin/sh';
}

/** `npm start` and its relatives run scripts of package.json in a shell. */
function findPackageScripts(scope: Scope, args: readonly string[]): readonly Launch[] {
  const name = args.find((word) => !word.startsWith('-') && word !== 'run' && word !== 'run-script') ?? '';
  const path = concatenate([
    valueOf(scope.variables, 'PWD'),
    ['/node_modules/.bin:'],
    valueOf(scope.variables, 'PATH'),
  ]);
  return readFiles(scope, 'package.json').flatMap((text) => {
    let manifest: unknown;
    try {
      manifest = JSON.parse(text);
    } catch {
      return [{ words: [UNKNOWN], isCertain: false }];
    }
    return [`pre${name}`, name, `post${name}`]
      .map((key) => textAt(manifest, 'scripts', key) || (key === 'start' ? 'node server.js' : ''))
      .filter((script) => script !== '')
      .map((script): Launch => ({
        words: ['sh', '-c', script],
        variables: [['PATH', path]],
        isCertain: true,
      }));
  });
}

function readFiles(scope: Scope, path: string): readonly string[] {
  return locate(scope, path).flatMap(({ node }) => (node?.kind === 'file' ? (node.readText?.() ?? []) : []));
}
