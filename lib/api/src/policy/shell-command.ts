// Finds which programs a command or an inline shell script starts, as far as that can be read without running it.
import { forEachChild, parse, type Command, type CommandArgument, type SyntaxNode } from 'unbash';
import { fileNameOf } from '../paths/executable-path.ts';
import { dangerOf } from './dangerous-executables.ts';
import type { AllowedCommand } from '../resources/allowed-command.ts';
import { isLauncher, isMultiCall, namesShell, parseWrapperCall } from '../shell/known-programs.ts';

/** The most characters of an inline script that are analysed. */
const MAX_SCRIPT_CHARACTERS = 4_096;
/** The deepest nesting of wrappers, shells and command substitutions that is followed. */
const MAX_DEPTH = 8;
/** The most operators and substitutions in a script that is analysed. It bounds the work of the admission webhook. */
const MAX_OPERATORS = 64;
/** Matches each token that can begin a level of nesting. They are counted because each level costs time and stack. */
const NESTING = /[({[`<]|\b(?:case|coproc|for|function|if|select|until|while)\b/g;
const MAX_NESTING = 64;
/** Stands for an argument or a command that only the running shell can know, such as the output of `$(…)`. */
const COMPUTED = '$';
const OWN_INPUT = /^(?:-|\/dev\/(?:stdin|tty|fd\/.*)|\/proc\/[^/]+\/fd\/.*)$/;

/** A command of a shell script, without redirections, assignments and a leading `exec`. */
export interface SimpleCommand {
  /** The program and its arguments, without quotes. A variable stays as written, and a substitution becomes `$`. */
  readonly words: readonly string[];
}

/**
 * Returns all commands of a script, also those in substitutions. A part that cannot be parsed, or is too long or too
 * deeply nested, becomes the command `$`.
 */
export function simpleCommandsOf(script: string): SimpleCommand[] {
  const commands: SimpleCommand[] = [];
  const visit = (node: SyntaxNode, depth: number): void => {
    if (node.type === 'Script' && (depth === MAX_DEPTH || node.errors?.length)) {
      commands.push({ words: [COMPUTED] });
      if (depth === MAX_DEPTH) return;
    }
    // Do not descend into an arithmetic expression such as `$((1+2+3))`, because a long one has a very deep syntax
    // tree. If the expression may contain a command, record that an unknown command runs.
    if (
      node.type === 'ArithmeticExpansion' ||
      node.type === 'ArithmeticCommand' ||
      node.type === 'ArithmeticFor'
    ) {
      if (node.type !== 'ArithmeticExpansion' || /.\$[({]|`/s.test(node.text))
        commands.push({ words: [COMPUTED] });
      if (node.type === 'ArithmeticFor') visit(node.body, depth);
      return;
    }
    const words = node.type === 'Command' ? wordsOf(node) : [];
    if (words.length > 0) commands.push({ words });
    forEachChild(node, (child) => visit(child, node.type === 'Script' ? depth + 1 : depth));
  };
  const start = script.slice(0, MAX_SCRIPT_CHARACTERS);
  const [excess] = start.matchAll(NESTING).drop(MAX_NESTING);
  const read = start.slice(0, excess?.index);
  visit(parse(read), 0);
  if (read !== script) commands.push({ words: [COMPUTED] });
  return commands;
}

function wordsOf({ name, args }: Command): string[] {
  if (name === undefined) return [];
  const words = name.value === 'exec' ? args : [name, ...args];
  return words.map((word, index) => {
    const text = textOf(word);
    // If the program's name contains a substitution, as in `a$(cmd)`, treat the whole name as unknown. The substitution
    // can expand to several words.
    return index === 0 && word.type === 'Word' && text !== word.value ? COMPUTED : text;
  });
}

function textOf(word: CommandArgument): string {
  if (word.type !== 'Word') return word.text;
  let text = word.value;
  for (const part of word.parts ?? []) {
    for (const inner of part.type === 'DoubleQuoted' ? part.parts : [part]) {
      if (inner.type === 'CommandExpansion' || inner.type === 'ProcessSubstitution')
        text = text.replace(inner.text, () => COMPUTED);
    }
  }
  return text;
}

/**
 * What determines the programs that a command runs:
 * - `fixed`: its arguments alone, through every wrapper, shell and inline script among them. Script files are not read.
 * - `input`: its standard input or further arguments, as with a bare `bash`.
 * - `unknown`: a variable, `eval`, or a form that this file cannot read.
 */
export type CommandKind = (typeof KINDS)[number];
const KINDS = ['input', 'unknown', 'fixed'] as const;

/**
 * Finds out whether a command's arguments alone determine what it runs.
 * @param path the file that is executed, if known. It is more reliable than `argv[0]`, which can be any text.
 */
export function kindOfCommand({ command }: AllowedCommand, path = ''): CommandKind {
  const [name = '', ...rest] = command;
  return kindOf([isLauncher(path) && !isMultiCall(path) ? path : name || 'sh', ...rest], MAX_DEPTH);
}

/** Whether a command is known to give its user a shell or an interpreter that runs anything, as a bare `bash` does. */
export function isOpenShell(entry: AllowedCommand): boolean {
  return kindOfCommand(entry) === 'input';
}

function kindOf(words: readonly string[], depth: number): CommandKind {
  const [program, ...args] = words;
  // Without a command, a wrapper such as `sudo -i` or `chroot /` starts a shell.
  if (program === undefined) return 'input';
  const name = fileNameOf(program);
  if (depth === 0 || name.includes('$') || name === 'eval') return 'unknown';
  if (isMultiCall(name)) return kindOf(args, depth - 1);
  if (namesShell(program)) return kindOfShell(args, depth - 1);
  if (name === '.' || name === 'source') return OWN_INPUT.test(args[0] ?? '-') ? 'input' : 'fixed';
  if (name === 'su' || (name === 'runuser' && !args.includes('-u'))) return kindOfSu(args, depth - 1);
  const call = parseWrapperCall(words);
  if (call !== undefined) return kindOfWrapped(name, call.command, depth - 1);
  if (isInteractiveInterpreter(name, args)) return 'input';
  return kindOfUnknownProgram(args, depth - 1);
}

function kindOfSu(args: readonly string[], depth: number): CommandKind {
  const at = args.findIndex((each) => /^(?:-[a-z]*c|--command)$/.test(each));
  return at < 0 ? 'input' : kindOfShell(['-c', ...args.slice(at + 1, at + 2)], depth);
}

function kindOfWrapped(wrapper: string, command: readonly string[], depth: number): CommandKind {
  if (wrapper === 'env' && command.length === 0) return 'unknown';
  const kind = kindOf(command, depth);
  // xargs takes further arguments from its input, so its own arguments never fully determine what runs.
  return wrapper === 'xargs' ? widest([kind, 'unknown']) : kind;
}

function isInteractiveInterpreter(name: string, [first]: readonly string[]): boolean {
  return dangerOf(name)?.class === 'interpreter' && (first === undefined || first === '-' || first === '-i');
}

/**
 * Classifies the arguments of an unknown program by searching them for a shell. Any program can start another one, as a
 * secret loader or `script -c bash` does.
 */
function kindOfUnknownProgram(args: readonly string[], depth: number): CommandKind {
  const at = args.findIndex((each) => namesShell(each.split(' ')[0] ?? '') || each === 'su');
  if (at < 0) return 'fixed';
  const [first = '', option = ''] = args.slice(at);
  const isScript = first.includes(' ');
  if (!isScript && !/^-[a-z]*c$/.test(option)) return 'unknown';
  const inner = isScript ? kindOfScript(first, depth) : kindOf(args.slice(at), depth);
  return inner === 'fixed' ? 'fixed' : 'unknown';
}

/** Splits a shell's arguments into its option letters and first operand. `-ec ls` yields `-ec` and `ls`. */
export function readShellOperand(args: readonly string[]): { operand: string | undefined; letters: string } {
  const at = args.findIndex(
    (word, index) =>
      !/^[-+]./.test(word) && !/^(?:[-+][a-zA-Z]*[oO]|--rcfile|--init-file)$/.test(args[index - 1] ?? ''),
  );
  const [operand] = at < 0 ? [] : args.slice(at);
  const letters = args
    .slice(0, at)
    .filter((option) => /^-[a-zA-Z]+$/.test(option))
    .join('');
  return { operand, letters };
}

function kindOfShell(args: readonly string[], depth: number): CommandKind {
  const { operand, letters } = readShellOperand(args);
  if (operand === undefined || letters.includes('s')) return 'input';
  if (letters.includes('c')) return kindOfScript(operand, depth);
  if (OWN_INPUT.test(operand)) return 'input';
  return operand.includes('$') ? 'unknown' : 'fixed';
}

function kindOfScript(script: string, depth: number): CommandKind {
  const isComplex = script.split(/[;&|(\n`]+/, MAX_OPERATORS + 1).length > MAX_OPERATORS;
  if (depth <= 0 || isComplex || script.length > MAX_SCRIPT_CHARACTERS) return 'unknown';
  return widest(simpleCommandsOf(script).map(({ words }) => kindOf(words, depth)));
}

function widest(kinds: readonly CommandKind[]): CommandKind {
  return KINDS.find((kind) => kinds.includes(kind)) ?? 'fixed';
}
