import { dangerOf } from './dangerous-executables.ts';
import type { AllowedCommand } from '../resources/allowed-command.ts';
import { isLauncher, isMultiCall, namesShell, parseWrapperCall } from './known-programs.ts';

/** Only this much of an inline script is read. */
const MAX_SCRIPT_CHARACTERS = 4_096;
/** Wrappers, shells and substitutions within one another. */
const MAX_DEPTH = 8;
/** Operators and substitutions of a script. Bounds the work that the commands of one policy cause at admission. */
const MAX_OPERATORS = 64;
/** A comment, a redirection with its target, an operator, or a word with its quotations. */
const SHELL_TOKEN = /#.*|[\d&]?[<>]+&? *[^\s;&|()]*|[;&|()\n`]|(?:"[^"]*"|'[^']*'|\\.|[^\s;&|()<>`"'\\])+/g;
/** Words that are followed by a command. */
const BEFORE_COMMAND = /^(?:if|then|elif|else|while|until|do|exec|time|[!{]|\w+=.*)$/s;
const OWN_INPUT = /^(?:-|\/dev\/(?:stdin|tty|fd\/.*)|\/proc\/[^/]+\/fd\/.*)$/;

/** A command of a shell script, without redirections, assignments and the words that only precede it. */
export interface SimpleCommand {
  /** With their quotation marks. */
  readonly words: readonly string[];
  /** It follows `)`, so it is either a branch of `case`, or the rest of a command with a substitution. */
  readonly isAfterParenthesis: boolean;
}

export function* simpleCommandsOf(script: string): Generator<SimpleCommand> {
  const text = `${script.slice(0, MAX_SCRIPT_CHARACTERS).replaceAll('\\\n', ' ')}\n`;
  let words: string[] = [];
  let isAfterParenthesis = false;
  for (const [token] of text.matchAll(SHELL_TOKEN)) {
    if (/^(?:#|[\d&]?[<>])/.test(token)) continue;
    if (/^[;&|()\n`]$/.test(token)) {
      if (words.length > 0) yield { words, isAfterParenthesis };
      [words, isAfterParenthesis] = [[], token === ')'];
    } else if (words.length > 0 || !BEFORE_COMMAND.test(token)) words.push(token);
  }
}

export function withoutQuotes(word: string): string {
  return word.replaceAll(/["']/g, '');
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
  const name = program.slice(program.lastIndexOf('/') + 1);
  if (depth === 0 || name.includes('$') || name === 'eval') return 'unknown';
  if (isMultiCall(name)) return kindOf(args, depth - 1);
  if (namesShell(program)) return kindOfShell(args, depth - 1);
  if (name === '.' || name === 'source') return OWN_INPUT.test(args[0] ?? '-') ? 'input' : 'fixed';
  if (name === 'su' || (name === 'runuser' && !args.includes('-u'))) {
    const at = args.findIndex((each) => /^(?:-[a-z]*c|--command)$/.test(each));
    return at < 0 ? 'input' : kindOfShell(['-c', ...args.slice(at + 1, at + 2)], depth - 1);
  }
  const call = parseWrapperCall(words);
  if (call !== undefined) {
    if (name === 'env' && call.command.length === 0) return 'unknown';
    // xargs takes arguments from its input.
    return widest([kindOf(call.command, depth - 1), name === 'xargs' ? 'unknown' : 'fixed']);
  }
  if (dangerOf(name)?.class === 'interpreter' && (args.length === 0 || /^-i?$/.test(args[0] ?? '')))
    return 'input';
  // Any other program can be a wrapper too, as a secret loader or `script -c bash` is.
  const at = args.findIndex((each) => namesShell(each.split(' ')[0] ?? '') || each === 'su');
  if (at < 0) return 'fixed';
  const [first = '', option = ''] = args.slice(at);
  if (!first.includes(' ') && !/^-[a-z]*c$/.test(option)) return 'unknown';
  const inner = first.includes(' ') ? kindOfScript(first, depth - 1) : kindOf(args.slice(at), depth - 1);
  return inner === 'fixed' ? 'fixed' : 'unknown';
}

function kindOfShell(args: readonly string[], depth: number): CommandKind {
  const at = args.findIndex(
    (word, index) =>
      !/^[-+]./.test(word) && !/^(?:[-+][a-zA-Z]*[oO]|--rcfile|--init-file)$/.test(args[index - 1] ?? ''),
  );
  const [operand] = at < 0 ? [] : args.slice(at);
  const letters = args
    .slice(0, at)
    .filter((option) => /^-[a-zA-Z]+$/.test(option))
    .join('');
  if (operand === undefined || letters.includes('s')) return 'input';
  if (letters.includes('c')) return kindOfScript(operand, depth);
  if (OWN_INPUT.test(operand)) return 'input';
  return operand.includes('$') ? 'unknown' : 'fixed';
}

function kindOfScript(script: string, depth: number): CommandKind {
  const isComplex = script.split(/[;&|(\n`]+/, MAX_OPERATORS + 1).length > MAX_OPERATORS;
  if (depth <= 0 || isComplex || script.length > MAX_SCRIPT_CHARACTERS) return 'unknown';
  const commands = Array.from(simpleCommandsOf(script), ({ words }) =>
    kindOf(
      words.map((word) => withoutQuotes(word).replaceAll('\\', '')),
      depth,
    ),
  );
  // The tokens hide a substitution that stands within quotation marks.
  const quoted = Array.from(script.matchAll(SHELL_TOKEN), ([token]) => {
    const start = token.startsWith('#') ? -1 : token.search(/\$\(|`./s);
    return start < 0 ? 'fixed' : kindOfScript(token.slice(start + 1), depth - 1);
  });
  return widest([...commands, ...quoted]);
}

function widest(kinds: readonly CommandKind[]): CommandKind {
  return KINDS.find((kind) => kinds.includes(kind)) ?? 'fixed';
}
