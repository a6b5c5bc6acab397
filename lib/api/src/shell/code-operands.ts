// Finds which argument of an interpreter holds its code or script, to check that no placeholder can choose that code.
import { quote } from '../schema/field-error.ts';
import { Refusal } from './placeholder-findings.ts';
import { namesShell } from './known-programs.ts';

/** One word of a command in an entry of `allowedShellCommands`. */
export interface Operand {
  /**
   * The word without its quotes. Undefined if it has a placeholder, a variable, a command substitution or a wildcard. A
   * leading `~` is kept, although the shell expands it.
   */
  readonly constant: string | undefined;
  /**
   * The text before the word's first placeholder, such as `--out=` in `--out={}`. Undefined if it has no placeholder.
   */
  readonly beforePlaceholder: string | undefined;
  /**
   * True if the word has a command substitution, or both a placeholder and a wildcard. The shell can then expand it to
   * several words, and a placeholder's value may decide what those words are.
   */
  readonly isExpanded?: boolean;
}

/**
 * The known options that may precede an interpreter's script. If a command has any other option, it is unknown which
 * word is the script, because that option may take a value.
 */
interface InterpreterOptions {
  readonly flag: RegExp;
  /**
   * Matches the start of an option that only sets a property, such as Java's `-Dname=`. A placeholder may follow it.
   */
  readonly setting?: RegExp;
  /** Matches an option that takes the next word as its value. */
  readonly valued?: RegExp;
  /** Matches an option that is followed by the name of the script or module, such as Python's `-m`. */
  readonly script?: RegExp;
  /** Matches an option that is followed by the code itself, such as Python's `-c`. */
  readonly code?: RegExp;
}

const SHELL_OPTIONS: InterpreterOptions = { flag: /^-[eluvx]+$/, valued: /^-[eux]*o$/, code: /^-[eluvx]*c$/ };
const OPTIONS_BY_NAME: readonly (readonly [RegExp, InterpreterOptions])[] = [
  [/^(?:python|pypy)/, { flag: /^-[bBEIOPqsSu]+$/, valued: /^-[WX]$/, script: /^-m$/, code: /^-c$/ }],
  [/^perl/, { flag: /^-(?:[tTwW]+|I.+)$/, valued: /^-I$/, code: /^-[alnpw]*[eE]$/ }],
  [/^ruby/, { flag: /^-(?:w|W\d?|I.+)$/, valued: /^-I$/, code: /^-[alnpw]*e$/ }],
  [/^php[\d.]*$/, { flag: /^-(?:[nq]|d.+)$/, valued: /^-[cd]$/, script: /^-f$/, code: /^-r$/ }],
  [
    /^node/,
    { flag: /^--(?:max-[\w-]+=\d+|no-[\w-]+|enable-source-maps)$/, code: /^(?:-[ep]|--eval|--print)$/ },
  ],
  [
    /^java$/,
    {
      flag: /^-(?:[DX].+|server|ea|-add-[a-z]+=.+)$/,
      setting: /^-D(?!java\.|jdk\.|sun\.)[\w.]+=/,
      valued: /^(?:-cp|-classpath|--class-path)$/,
      script: /^-jar$/,
    },
  ],
];
/** Matches subcommands that run the next word, as in `node inspect` and `dotnet exec`, and so are not script names. */
const VERBS = /^(?:eval|exec|inspect)$/;
const NO_SCRIPT_FILE = /^[-+]|(?:^|\/)(?:dev|proc)\//;

/** What an interpreter runs: a script file or inline code. Neither contains a placeholder. */
export type InterpretedCode =
  | { readonly kind: 'script'; readonly name: string; readonly hasOptions: boolean }
  | { readonly kind: 'inline' };

/**
 * Finds the script or inline code that an interpreter runs. Throws a {@link Refusal} if a placeholder could choose that
 * code, or if it is not clear which argument holds the code.
 */
export function findInterpretedCode(name: string, operands: readonly Operand[]): InterpretedCode {
  const options = namesShell(name) ? SHELL_OPTIONS : OPTIONS_BY_NAME.find(([names]) => names.test(name))?.[1];
  const constantAt = (index: number): string => operands[index]?.constant ?? '-';
  let at = 0;
  for (;;) {
    const { beforePlaceholder = '', isExpanded = false } = operands[at] ?? {};
    if (options?.flag.test(constantAt(at)) || (!isExpanded && options?.setting?.test(beforePlaceholder)))
      at += 1;
    else if (options?.valued?.test(constantAt(at)) && operands[at + 1]?.constant !== undefined) at += 2;
    else break;
  }
  const isInline = options?.code?.test(constantAt(at)) === true;
  if (isInline || options?.script?.test(constantAt(at))) at++;
  const code = constantAt(at);
  // An interpreter still reads options after its inline code, and such an option could supply more code.
  const hasLaterOption = operands
    .slice(at + 1)
    .some(({ constant, beforePlaceholder }) => (constant ?? beforePlaceholder)?.startsWith('-'));
  if (isInline && !/^[-+]/.test(code) && !hasLaterOption) return { kind: 'inline' };
  if (isInline) throw new Refusal(`${quote(name)} could run the value of a placeholder as code`);
  if (VERBS.test(code) || NO_SCRIPT_FILE.test(code))
    throw new Refusal(
      `${quote(name)} could run the value of a placeholder, because its first argument is not a script file`,
    );
  return { kind: 'script', name: code, hasOptions: at > 0 };
}

/**
 * Matches an awk program that may start a command: one with `system`, with any `getline`, or with a `|` after `print`.
 * It also matches `@`, with which gawk loads code.
 */
const AWK_STARTS_COMMAND = /system|getline|@[a-z_]|print.*(?<!\|)\|(?!\|)/is;
/**
 * These patterns match a sed script that only selects or replaces text. They exclude GNU sed's `e`, which runs a
 * command.
 */
const SED_ADDRESS = String.raw`(?:\d+|\$|/(?:[^/\\[]|\\.|\[[^/\]]+\])*/)`;
const SED_PARTS = ['/', '|', '#', ',', ':'].map(
  (mark) =>
    String.raw`[${mark}](?:[^${mark}\\[\n]|\\.|\[[^${mark}\]]+\])*[${mark}](?:[^${mark}\\\n]|\\.)*[${mark}]`,
);
const SED_EDIT = String.raw`(?:${SED_ADDRESS}(?:,${SED_ADDRESS})?!? ?)?(?:[dpq]|s(?:${SED_PARTS.join('|')})[gIip\d]*)`;
const SED_ONLY_EDITS = new RegExp(String.raw`^${SED_EDIT}(?:; *${SED_EDIT})*;?$`);

/**
 * Whether a call of awk has a fixed program that starts no command. Throws a {@link Refusal} if the program has a
 * placeholder.
 */
export function isPlainAwk(operands: readonly Operand[]): boolean {
  let at = 0;
  for (;;) {
    const { constant, beforePlaceholder } = operands[at] ?? {};
    if (constant === '-F' || constant === '-v') at += 2;
    else if (/^-[Fv]/.test(constant ?? beforePlaceholder ?? '')) at += 1;
    else break;
  }
  const isOption = operands[at]?.constant?.startsWith('-') === true;
  const { constant, beforePlaceholder } = operands[isOption ? at + 1 : at] ?? {};
  if (beforePlaceholder !== undefined)
    throw new Refusal('the value of a placeholder would become part of the awk program');
  if (isOption || constant === undefined || AWK_STARTS_COMMAND.test(constant)) return false;
  // The awk of busybox also accepts options after the program, so no later argument may begin with `-`.
  return operands
    .slice(at + 1)
    .every((each) => (each.constant ?? each.beforePlaceholder)?.startsWith('-') === false);
}

/**
 * Whether a call of sed has a fixed script that only edits text. Throws a {@link Refusal} if the script has a
 * placeholder.
 */
export function isPlainSed(operands: readonly Operand[]): boolean {
  const scripts: Operand[] = [];
  const files: Operand[] = [];
  let isPlain = true;
  for (const [at, operand] of operands.entries()) {
    const previous = operands[at - 1]?.constant ?? '';
    const start = operand.constant ?? operand.beforePlaceholder ?? '-';
    if (/^(?:-[Enrsuz]*[ef]|--expression|--file)$/.test(previous)) scripts.push(operand);
    else if (!start.startsWith('-')) files.push(operand);
    else if (operand.beforePlaceholder !== undefined) scripts.push(operand);
    else if (!/^-(?:[Enrsuz]+e?|e|i)$/.test(start)) isPlain = false;
  }
  if (scripts.length === 0) scripts.push(...files.slice(0, 1));
  if (scripts.some(({ beforePlaceholder }) => beforePlaceholder !== undefined))
    throw new Refusal('the value of a placeholder would become part of the sed script');
  return isPlain && scripts.every(({ constant = '' }) => SED_ONLY_EDITS.test(constant));
}
