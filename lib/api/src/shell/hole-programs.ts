/**
 * Which commands an entry of `allowedShellCommands` with holes may have, and which of their operands may be holes.
 * Builtins and wrappers are accepted only where they are known to be safe. Any other program is accepted unless it is
 * known to run its operands, because the programs of an application cannot be listed.
 */
import { isLauncher, isMultiCall, namesShell, parseWrapperCall } from '../policy/known-programs.ts';
import { quote } from '../schema/field-error.ts';

/** A word of a simple command. */
export interface Operand {
  /** What the shell passes on. Undefined if the word has a hole, a variable or a pattern. */
  readonly constant: string | undefined;
  /** The text before its first hole. Undefined without a hole. */
  readonly beforeHole: string | undefined;
}

/** A simple command of an entry. */
export interface EntryCommand {
  readonly words: readonly Operand[];
  /** An earlier command, or a redirection of this one, has a hole. So a value can reach its input. */
  readonly mayReadValue: boolean;
}

export type CommandReview =
  /** `files` are the program and the script that the command runs. */
  { readonly ok: true; readonly files: readonly string[] } | { readonly ok: false; readonly reason: string };

/** The builtins of dash, busybox, bash, ksh and zsh that can run a text, or change what a later word means. */
const UNSAFE_BUILTINS = toSet(
  `. - alias autoload bg bind bindkey builtin caller chdir command compgen complete compopt coproc declare dirs disable
   disown emulate enable eval export fc fg float functions getopts hash history integer jobs let local mapfile nameref
   nocorrect noglob popd print pushd r read readarray readonly rehash repeat return sched setopt shift shopt source trap
   type typeset unalias unhash unset unsetopt vared wait whence zle zmodload zparseopts zstyle`,
);
/** Builtins that are safe with constant operands. `cd` with a value would choose the programs with relative paths. */
const BUILTINS_WITHOUT_HOLES = toSet('cd exit pwd ulimit umask');
/** The operators of `test` whose operand is a file name or a string. Others take a variable's name or an expression. */
const TEST_OPERATORS = toSet('-b -c -d -e -f -h -L -n -p -r -s -S -w -x -z');
/** Wrappers that start their command once, and pass its arguments on unchanged. */
const PLAIN_WRAPPERS = toSet('env gosu ionice nice nohup setsid stdbuf su-exec timeout');
/** Programs that run the script in their first operand, and pass the other operands to it. */
const INTERPRETERS = toSet('lua luajit node nodejs perl php pypy python ruby tclsh');
/** Programs that take code or a command from their operands or their input. */
const CODE_RUNNERS = toSet(
  `at awk batch bpftrace bun bundle capsh chrt crictl crontab ctr dc deno doas docker ed emacs ex expect find gawk gdb git
   gmake gnuplot go gtar irb java jrunscript julia kubectl ld.so ltrace m4 make mariadb mawk mongo mongosh mysql nawk nc
   ncat netcat npm npx parallel perf pip pkexec pnpm podman prlimit psql pwsh R Rscript rsync run-parts runc scp screen
   script sed setarch sftp sg socat sqlite ssh sshpass start-stop-daemon strace systemd-run tar tmux uv valgrind vi vim
   watch yarn`,
);
/** An option whose name says that its value is run, such as `--to-command` or `--compress-program`. */
const COMMAND_OPTION = /^--?(?:\w+-)*(?:cmd|command|eval|exec|execute|program|rsh|script|shell)(?:=|$)/;
const VERSION = /[-.\d]+$/;

/** Decides whether a command starts the same programs for all values of its entry. */
export function reviewCommand(command: EntryCommand): CommandReview {
  const [first, ...operands] = command.words;
  if (first === undefined) return refuse('it has a command without a program');
  if (first.beforeHole !== undefined) return refuse('a hole would choose the program');
  const program = first.constant;
  if (program === undefined) return refuse('the name of a program is not constant');
  if (program === 'exec') {
    if (operands[0]?.constant?.startsWith('-')) return refuse('exec has options');
    return reviewCommand({ ...command, words: operands });
  }
  return reviewBuiltin(program, operands) ?? reviewProgram(program, operands, command);
}

/** Returns undefined for a program that is no builtin, or that is safe with any operand, such as `echo` and `kill`. */
function reviewBuiltin(name: string, operands: readonly Operand[]): CommandReview | undefined {
  const accepted = { ok: true, files: [] } as const;
  if (UNSAFE_BUILTINS.has(name)) return refuse(`the builtin ${name} can change what a value means`);
  if (BUILTINS_WITHOUT_HOLES.has(name))
    return operands.some(hasHole) ? refuse(`a hole is an operand of the builtin ${name}`) : accepted;
  if (name === 'set') {
    const options = operands.map(({ constant }) => constant ?? '?').join(' ');
    return /^(?:-[eu]+|-[eu]*o pipefail)$/.test(options)
      ? accepted
      : refuse('set has other options than -e, -u and -o pipefail');
  }
  if (name === 'printf') {
    const format = operands[0]?.constant ?? '-';
    const isPlain = !format.startsWith('-') && !format.replaceAll(/%[s%]/g, '').includes('%');
    return isPlain ? accepted : refuse('the format of printf is not a constant with only %s');
  }
  if (name === 'test' || name === '[') {
    const isSafe = operands.every((operand, at) => !hasHole(operand) || isTestOperand(operands, at));
    return isSafe ? accepted : refuse('a hole in test is not the operand of a file or string operator');
  }
  return undefined;
}

function isTestOperand(operands: readonly Operand[], at: number): boolean {
  const previous = operands[at - 1]?.constant ?? '';
  const next = operands[at + 1]?.constant ?? '';
  if (TEST_OPERATORS.has(previous) || previous === '=' || previous === '!=') return true;
  return (next === '=' || next === '!=') && !previous.startsWith('-');
}

function reviewProgram(program: string, operands: readonly Operand[], command: EntryCommand): CommandReview {
  const name = program.slice(program.lastIndexOf('/') + 1);
  const family = name.replace(VERSION, '');
  if (!command.mayReadValue && !operands.some(hasHole)) return { ok: true, files: [program] };
  if (isMultiCall(name)) return reviewCommand({ ...command, words: operands });
  if (PLAIN_WRAPPERS.has(name)) return reviewWrapper(name, operands, command);
  if (namesShell(name) || INTERPRETERS.has(family)) {
    const script = operands[0]?.constant ?? '-';
    if (/^[-+]|(?:^|\/)(?:dev|proc)\//.test(script))
      return refuse(`${quote(name)} could run a value, because its first operand is not a script file`);
    return { ok: true, files: [program, script] };
  }
  const isKnownLauncher = isLauncher(name) && !name.endsWith('.sh');
  if (isKnownLauncher || CODE_RUNNERS.has(family) || CODE_RUNNERS.has(name) || name.startsWith('ld-'))
    return refuse(`${quote(name)} can take a value for code or for a command`);
  const reason = findCommandOperand(operands);
  return reason === undefined ? { ok: true, files: [program] } : refuse(reason);
}

function reviewWrapper(name: string, operands: readonly Operand[], command: EntryCommand): CommandReview {
  const words = operands.map(({ constant }) => constant ?? '');
  const call = parseWrapperCall([name, ...words]);
  const ownCount = operands.length - (call?.command.length ?? 0);
  const hasUnknownOption =
    words.some((word) => name === 'env' && word.startsWith('-S')) ||
    call?.options.values().some((value) => value === '') === true;
  if (hasUnknownOption) return refuse(`it is not known where the command of ${name} begins`);
  if (operands.slice(0, ownCount).some(({ constant }) => constant === undefined))
    return refuse(`an operand of ${name} before its command is not constant`);
  return reviewCommand({ ...command, words: operands.slice(ownCount) });
}

/** An unknown program can be a wrapper too. Returns the sign of that, if its operands have one. */
function findCommandOperand(operands: readonly Operand[]): string | undefined {
  for (const [at, { constant, beforeHole }] of operands.entries()) {
    if (constant !== undefined && !constant.startsWith('-') && namesShell(constant))
      return `${quote(constant)} among the operands could run a value`;
    if (beforeHole === undefined) continue;
    const previous = operands[at - 1]?.constant ?? '';
    const option = beforeHole.startsWith('-') || previous.includes('=') ? beforeHole : previous;
    if (COMMAND_OPTION.test(option)) return `a hole is the value of ${quote(option)}, which names a command`;
  }
  return undefined;
}

function hasHole({ beforeHole }: Operand): boolean {
  return beforeHole !== undefined;
}

function refuse(reason: string): CommandReview {
  return { ok: false, reason };
}

function toSet(names: string): ReadonlySet<string> {
  return new Set(names.split(/\s+/));
}
