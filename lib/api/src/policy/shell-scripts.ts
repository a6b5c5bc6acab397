// Whether listed commands leave the choice of what a shell runs to the application. The kernel compares the arguments of a
// shell, and not the script that the shell then reads. So `wget URL/x.sh; sh x.sh` is constant, and runs anything.
import { basename, dirname } from 'node:path/posix';
import { setNewest } from '../base/bounded-map.ts';
import { isWorldWritable } from '../paths/world-writable.ts';
import type { Settings } from '../resources/rule-settings.ts';
import { quote } from '../schema/field-error.ts';
import { HOLE } from '../shell/holes.ts';
import { findProgramWords, namesShell } from '../shell/known-programs.ts';
import { toSet } from '../shell/operand-use.ts';
import { readShellOperand, simpleCommandsOf } from './shell-command.ts';

type Command = readonly string[];

/** What one listed command does with files. */
interface FileUses {
  /** A clause, if the command alone lets the application choose. */
  problem: string | undefined;
  /** The scripts that a shell reads. */
  readonly scripts: string[];
  /** The files that it may write. */
  readonly named: string[];
  /** The operands of the programs that fill a directory. */
  readonly filled: string[];
}

const MAX_DEPTH = 4;
const CACHED_COMMANDS = 1024;
const READERS = toSet(
  '[ cat cd chmod dirname echo grep head ls md5sum printf readlink rm sha256sum stat tail test wc',
);
const FILLERS = toSet('aws cp cpio curl git gsutil install mv rclone rsync scp svn tar tee unzip wget');
const OUTPUT = />\|?[ \t]*['"]?([^\s;&|<>()'"]+)/g;
const PATTERN = /[*?]|\[.+\]/;
/** Without one of these, a shell command reads no script and computes no name. */
const MAY_CHOOSE = /sh\b|\bsource\b|\beval\b|(?<![^\s;&|('"])\.\s|[$`*[]|(?<!\}|-)\?/;

const usesByCommand = new Map<string, FileUses>();

/** The commands with which the application may start a shell or a wrapper. An entry keeps its placeholders. */
export function listApplicationCommands({
  allowedCommands = [],
  allowedShellCommands = [],
}: Settings = {}): Command[] {
  return [
    ...allowedCommands.filter(({ startedBy }) => startedBy === 'Anyone').map(({ command }) => command),
    ...allowedShellCommands.map((entry) => ['sh', '-c', entry]),
  ];
}

/**
 * Why the application can choose the script or the program that a command runs, as a clause.
 * @param others the further commands that the application may run
 */
export function findChosenCode(command: Command, others: readonly Command[]): string | undefined {
  const isShellCommand = command.length === 3 && command[1] === '-c';
  if (isShellCommand && !MAY_CHOOSE.test(command[2] ?? '')) return undefined;
  const { problem, scripts } = usesOf(command);
  if (problem !== undefined) return problem;
  const written = scripts.find((script) => others.some((other) => mayWrite(usesOf(other), script)));
  return written && `a shell runs ${quote(written)}, which another shell command can write`;
}

function mayWrite({ named, filled }: FileUses, script: string): boolean {
  const isBeside = (file: string) =>
    file.includes(HOLE) && file.includes('/') && dirname(file) === dirname(script);
  if (named.some((file) => basename(file) === basename(script))) return true;
  return filled.some((file) => isBeside(file) || script.startsWith(`${file.replace(/(?<=.)\/$/, '')}/`));
}

function usesOf(command: Command): FileUses {
  const key = JSON.stringify(command);
  let uses = usesByCommand.get(key);
  if (uses === undefined) {
    uses = { problem: undefined, scripts: [], named: [], filled: [] };
    readCommand(command, uses, { text: '', directory: '', depth: 0 });
  }
  setNewest(usesByCommand, key, uses, CACHED_COMMANDS);
  return uses;
}

/** Where a simple command stands. */
interface Surroundings {
  readonly text: string;
  /** The operand of the latest `cd`. */
  directory: string;
  readonly depth: number;
}

function readCommand(words: Command, uses: FileUses, around: Surroundings): void {
  const [program = '', ...operands] = words.slice(findProgramWords(words).at(-1));
  const name = basename(program);
  if (name === 'eval' || isComputed(program, around)) {
    uses.problem ??= 'a shell computes the name of a program';
  } else if (name === '.' || name === 'source') {
    readScript(operands[0] ?? '', uses, around);
  } else if (namesShell(program)) {
    const { operand = '', letters } = readShellOperand(operands);
    if (letters.includes('c')) readText(operand, uses, around);
    else if (!letters.includes('s')) readScript(operand, uses, around);
  } else if (name === 'cd') {
    around.directory = operands[0] ?? '';
  } else if (!READERS.has(name)) {
    const files = operands
      .map((operand) => operand.replace(/^[\w-]+=|^-[a-zA-Z](?=.)|\?.*/gs, ''))
      .filter(Boolean);
    uses.named.push(...files);
    if (FILLERS.has(name)) uses.filled.push(...files);
  }
}

function readText(text: string, uses: FileUses, { directory, depth }: Surroundings): void {
  if (depth === MAX_DEPTH) {
    uses.problem ??= 'it has too many shells within one another to show what they run';
    return;
  }
  const outputs = Array.from(text.matchAll(OUTPUT), ([, file = '']) => file);
  uses.named.push(...outputs);
  uses.filled.push(...outputs.filter((file) => file.includes(HOLE)));
  const around = { text, directory, depth: depth + 1 };
  for (const { words } of simpleCommandsOf(text)) readCommand(words, uses, around);
}

function readScript(script: string, uses: FileUses, { directory }: Surroundings): void {
  if (script === '') return;
  const path = script.startsWith('/') || directory === '' ? script : `${directory}/${script}`;
  // A download or an archive can put any name into the working directory.
  const mayBeUnpacked = !script.startsWith('/') && uses.filled.length > 0;
  uses.scripts.push(path);
  if (path.includes('$') || PATTERN.test(path)) uses.problem ??= 'a shell computes the name of its script';
  else if (isWorldWritable(path)) uses.problem ??= `a shell runs the temporary file ${quote(path)}`;
  else if (mayBeUnpacked || mayWrite(uses, path))
    uses.problem ??= `a shell runs ${quote(path)}, which the same shell command can write`;
}

/** A directory such as `$JAVA_HOME` comes from the image, unless the shell command sets that variable. */
function isComputed(program: string, { text }: Surroundings): boolean {
  if (basename(program).includes('$') || PATTERN.test(program)) return true;
  const variables = Array.from(program.matchAll(/\$\{?(\w*)/g), ([, name = '']) => name);
  return variables.some((name) => name === '' || new RegExp(String.raw`(?<![\w{$])${name}\b`).test(text));
}
