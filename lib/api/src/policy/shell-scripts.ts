// Finds allowed commands that let the application choose what a shell runs. The kernel compares the arguments of a
// shell, but not the script that the shell then reads. For example, the text of `wget URL/x.sh; sh x.sh` is fixed, but
// the downloaded script can do anything.
import { basename, dirname } from 'node:path/posix';
import { setNewest } from '../base/bounded-map.ts';
import { isWorldWritable } from '../paths/world-writable.ts';
import type { Settings } from '../resources/rule-settings.ts';
import { quote } from '../schema/field-error.ts';
import { PLACEHOLDER } from '../shell/placeholders.ts';
import { findProgramWords, namesShell } from '../shell/known-programs.ts';
import { toSet } from '../shell/operand-use.ts';
import { readShellOperand, simpleCommandsOf } from './shell-command.ts';

type Command = readonly string[];

/** The files that some commands may write. They are kept in sets, so that checking all commands takes linear time. */
class WrittenFiles {
  /**
   * The names of the files that may be written. Directories are dropped, because different paths can lead to one file.
   */
  readonly names = new Set<string>();
  /**
   * The directories in which the commands may write a file of any name. These are the operands of programs such as
   * `tar` and `cp`, and the directory of a path with a placeholder, such as `/data/{}`.
   */
  readonly directories = new Set<string>();

  addDirectory(path: string): void {
    this.directories.add(path.includes(PLACEHOLDER) ? dirname(path) : path.replace(/(?<=.)\/$/, ''));
  }

  has(script: string): boolean {
    for (let at = script.indexOf('/', 1); at >= 0; at = script.indexOf('/', at + 1))
      if (this.directories.has(script.slice(0, at))) return true;
    return this.names.has(basename(script));
  }
}

/** The scripts that one allowed command runs, and the files that it may write. */
interface FileUses {
  /**
   * A part of a sentence that explains how this one command lets the application choose what runs. It is undefined if
   * no such way was found.
   */
  problem: string | undefined;
  /** The scripts that a shell reads. */
  readonly scripts: string[];
  readonly written: WrittenFiles;
}

const MAX_DEPTH = 4;
const CACHED_COMMANDS = 1024;
const READERS = toSet(
  '[ cat cd chmod dirname echo grep head ls md5sum printf readlink rm sha256sum stat tail test wc',
);
const FILLERS = toSet('aws cp cpio curl git gsutil install mv rclone rsync scp svn tar tee unzip wget');
const OUTPUT = />\|?[ \t]*['"]?([^\s;&|<>()'"]+)/g;
const PATTERN = /[*?]|\[.+\]/;
/** A quick filter: a shell command that does not match this reads no script and computes no program name. */
const MAY_CHOOSE = /sh\b|\bsource\b|\beval\b|(?<![^\s;&|('"])\.\s|[$`*[]|(?<!\}|-)\?|\{(?!\})/;

const usesByCommand = new Map<string, FileUses>();
const writtenByList = new WeakMap<readonly Command[], WrittenFiles>();

/**
 * Returns the commands that the policy lets the application itself run, as lists of arguments. An item of
 * `allowedShellCommands`, such as `gzip {}`, is returned as `['sh', '-c', 'gzip {}']`.
 */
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
 * Explains how the application can choose the script or program that a command runs, as a clause for a message. Returns
 * undefined if no such way is found.
 * @param others all commands that the application may run, because one of them may write the script
 */
export function findChosenCode(command: Command, others: readonly Command[]): string | undefined {
  const isShellCommand = command.length === 3 && command[1] === '-c';
  const text = command[2] ?? '';
  // Also test the command without its quotes, because quotes can split a name, as in `s''h`.
  if (isShellCommand && !MAY_CHOOSE.test(`${text} ${text.replaceAll(/['"\\]/g, '')}`)) return undefined;
  const { problem, scripts } = usesOf(command);
  if (problem !== undefined) return problem;
  const written = scripts.find((script) => writtenBy(others).has(script));
  return written && `a shell runs ${quote(written)}, which another shell command can write`;
}

function writtenBy(commands: readonly Command[]): WrittenFiles {
  return writtenByList.getOrInsertComputed(commands, () => {
    const all = new WrittenFiles();
    for (const { written } of commands.map(usesOf)) {
      for (const name of written.names) all.names.add(name);
      for (const directory of written.directories) all.directories.add(directory);
    }
    return all;
  });
}

function usesOf(command: Command): FileUses {
  const key = JSON.stringify(command);
  let uses = usesByCommand.get(key);
  if (uses === undefined) {
    uses = { problem: undefined, scripts: [], written: new WrittenFiles() };
    readCommand(command, uses, { text: '', directory: '', depth: 0 });
  }
  setNewest(usesByCommand, key, uses, CACHED_COMMANDS);
  return uses;
}

/** The context of one command within a shell command: the whole string, the working directory and the nesting depth. */
interface Surroundings {
  readonly text: string;
  /** The working directory, as the latest `cd` in the shell command has set it. It is empty if there was no `cd`. */
  directory: string;
  readonly depth: number;
}

function readCommand(words: Command, uses: FileUses, around: Surroundings): void {
  if (uses.problem !== undefined) return;
  const programAt = findProgramWords(words).at(-1) ?? 0;
  const [program = '', ...operands] = words.slice(programAt);
  // Braces expand to several words, so a wrapper's operand can hide the program, as in `timeout {5,bash} a`.
  const isInBraces = words.slice(0, programAt + 1).some((word) => !/^\w+=/.test(word) && hasBraces(word));
  const name = basename(program);
  if (name === 'eval' || isInBraces || isComputed(program, around)) {
    uses.problem = 'a shell computes the name of a program';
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
    for (const file of files) {
      uses.written.names.add(basename(file));
      if (FILLERS.has(name)) uses.written.addDirectory(file);
    }
  }
}

function readText(text: string, uses: FileUses, { directory, depth }: Surroundings): void {
  if (depth === MAX_DEPTH) {
    uses.problem ??= 'the command nests so many shells that it is not clear what they run';
    return;
  }
  for (const [, file = ''] of text.matchAll(OUTPUT)) {
    uses.written.names.add(basename(file));
    if (file.includes(PLACEHOLDER)) uses.written.addDirectory(file);
  }
  const around = { text, directory, depth: depth + 1 };
  for (const { words } of simpleCommandsOf(text)) readCommand(words, uses, around);
}

function readScript(script: string, uses: FileUses, { directory }: Surroundings): void {
  if (script === '') return;
  const path = script.startsWith('/') || directory === '' ? script : `${directory}/${script}`;
  // A download or an unpacked archive can put any file into the working directory, so it could supply a script that has
  // a relative path.
  const mayBeUnpacked = !script.startsWith('/') && uses.written.directories.size > 0;
  uses.scripts.push(path);
  if (path.includes('$') || PATTERN.test(path) || hasBraces(path))
    uses.problem ??= 'a shell computes the name of its script';
  else if (isWorldWritable(path)) uses.problem ??= `a shell runs the temporary file ${quote(path)}`;
  else if (mayBeUnpacked || uses.written.has(path))
    uses.problem ??= `a shell runs ${quote(path)}, which the same shell command can write`;
}

/**
 * Whether a variable or a wildcard determines which program runs, as in `$CMD` or `/bin/s*`. A variable in the
 * directory, as in `$JAVA_HOME/bin/java`, normally does not count, because the image sets its value. It does count if
 * the shell command itself may assign to that variable.
 */
function isComputed(program: string, { text }: Surroundings): boolean {
  if (basename(program).includes('$') || PATTERN.test(program)) return true;
  const variables = Array.from(program.matchAll(/\$\{?(\w*)/g), ([, name = '']) => name);
  const isSet = (name: string) => text.replaceAll(`$${name}`, '').replaceAll(`\${${name}`, '').includes(name);
  return variables.some(isSet);
}

/** Whether bash may expand the word, as it does `{curl,URL}` and `{a..c}`. Placeholders and variables do not count. */
function hasBraces(word: string): boolean {
  const start = word.search(/(?<!\$)\{(?!\})/);
  return start >= 0 && /,|\.\./.test(word.slice(start, word.lastIndexOf('}') + 1));
}
