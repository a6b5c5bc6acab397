// Which programs a command or an inline shell script starts, as far as its text shows.
import { forEachChild, parse, type Command, type CommandArgument, type SyntaxNode } from 'unbash';
import { fileNameOf } from '../paths/executable-path.ts';
import { dangerOf } from './dangerous-executables.ts';
import type { AllowedCommand } from '../resources/allowed-command.ts';
import { isLauncher, isMultiCall, namesShell, parseWrapperCall } from '../shell/known-programs.ts';

/** Only this much of an inline script is read. */
const MAX_SCRIPT_CHARACTERS = 4_096;
/** Wrappers, shells and substitutions within one another. */
const MAX_DEPTH = 8;
/** Operators and substitutions of a script. Bounds the work that the commands of one policy cause at admission. */
const MAX_OPERATORS = 64;
/** The parser takes time and stack for each level of nesting, and each level needs one of these. */
const NESTING = /[({[`<]|\b(?:case|coproc|for|function|if|select|until|while)\b/g;
const MAX_NESTING = 64;
/** Stands for a word or a command that only the running shell knows. */
const COMPUTED = '$';
const OWN_INPUT = /^(?:-|\/dev\/(?:stdin|tty|fd\/.*)|\/proc\/[^/]+\/fd\/.*)$/;

/** A command of a shell script, without redirections, assignments and a leading `exec`. */
export interface SimpleCommand {
  /** Without their quotation marks. A variable stays as it is written, and a substitution is `$`. */
  readonly words: readonly string[];
}

/** The commands of a script, also those in substitutions. A part that cannot be read is the command `$`. */
export function simpleCommandsOf(script: string): SimpleCommand[] {
  const commands: SimpleCommand[] = [];
  const visit = (node: SyntaxNode, depth: number): void => {
    if (node.type === 'Script' && (depth === MAX_DEPTH || node.errors?.length)) {
      commands.push({ words: [COMPUTED] });
      if (depth === MAX_DEPTH) return;
    }
    // An arithmetic expression is as deep as it is long, so its commands are not searched.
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
    // A substitution can be several words, of which the first is the program.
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
 * Who decides what a command runs.
 * - `fixed`: its arguments do, through every wrapper, shell and inline script among them.
 * - `input`: its standard input does, or the arguments that may follow.
 * - `unknown`: a variable, `eval`, or a form that this function cannot read.
 */
export type CommandKind = (typeof KINDS)[number];
const KINDS = ['input', 'unknown', 'fixed'] as const;

/** @param path the file that the command starts, if that is known. The first argument can be any text. */
export function kindOfCommand({ command }: AllowedCommand, path = ''): CommandKind {
  const [name = '', ...rest] = command;
  return kindOf([isLauncher(path) && !isMultiCall(path) ? path : name || 'sh', ...rest], MAX_DEPTH);
}

/** Whether a command is known to give its user a shell. */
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
  // xargs takes arguments from its input.
  return wrapper === 'xargs' ? widest([kind, 'unknown']) : kind;
}

function isInteractiveInterpreter(name: string, [first]: readonly string[]): boolean {
  return dangerOf(name)?.class === 'interpreter' && (first === undefined || first === '-' || first === '-i');
}

/** Any program can be a wrapper, as a secret loader or `script -c bash` is. So its arguments are searched for a shell. */
function kindOfUnknownProgram(args: readonly string[], depth: number): CommandKind {
  const at = args.findIndex((each) => namesShell(each.split(' ')[0] ?? '') || each === 'su');
  if (at < 0) return 'fixed';
  const [first = '', option = ''] = args.slice(at);
  const isScript = first.includes(' ');
  if (!isScript && !/^-[a-z]*c$/.test(option)) return 'unknown';
  const inner = isScript ? kindOfScript(first, depth) : kindOf(args.slice(at), depth);
  return inner === 'fixed' ? 'fixed' : 'unknown';
}

/** The first operand of a shell, and the letters of the options before it. */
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
