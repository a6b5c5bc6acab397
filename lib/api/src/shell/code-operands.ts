// Where interpreters take their code: from a script file, from an operand, or from their input.
import { quote } from '../schema/field-error.ts';
import { Refusal } from './placeholder-findings.ts';
import { namesShell } from './known-programs.ts';

/** A word of a simple command. */
export interface Operand {
  /** What the shell passes on. Undefined if the word has a placeholder, an expansion or a pattern. */
  readonly constant: string | undefined;
  /** The text before its first placeholder. Undefined without a placeholder. */
  readonly beforePlaceholder: string | undefined;
  /** It has a substitution, or a placeholder and a pattern. So it can become several words, which a value chooses. */
  readonly isExpanded?: boolean;
}

/** The options that may precede a script. After any other, it is not known which operand is the script. */
interface InterpreterOptions {
  readonly flag: RegExp;
  /** A flag whose value may have a placeholder after this start. */
  readonly setting?: RegExp;
  /** The next operand belongs to the option. */
  readonly valued?: RegExp;
  /** The next operand names the script or the module. */
  readonly script?: RegExp;
  /** The next operand is the code. */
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
/** `node inspect` and `dotnet exec` run their next operand. */
const VERBS = /^(?:eval|exec|inspect)$/;
const NO_SCRIPT_FILE = /^[-+]|(?:^|\/)(?:dev|proc)\//;

/** What an interpreter runs. Neither kind contains a value. */
export type InterpretedCode =
  | { readonly kind: 'script'; readonly name: string; readonly hasOptions: boolean }
  | { readonly kind: 'inline' };

/** Throws a {@link Refusal} unless the code is constant. */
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
  // An interpreter reads further options after its code, and one of them could take more code.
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

/** awk starts a command with `system`, or with a `|` before `getline` or after `print`. gawk also loads code with `@`. */
const AWK_STARTS_COMMAND = /system|getline|@[a-z_]|print.*(?<!\|)\|(?!\|)/is;
/** A command of sed that only selects or replaces text. GNU's `e`, as a command or as a flag, runs the line. */
const SED_ADDRESS = String.raw`(?:\d+|\$|/(?:[^/\\[]|\\.|\[[^/\]]+\])*/)`;
const SED_PARTS = ['/', '|', '#', ',', ':'].map(
  (mark) =>
    String.raw`[${mark}](?:[^${mark}\\[\n]|\\.|\[[^${mark}\]]+\])*[${mark}](?:[^${mark}\\\n]|\\.)*[${mark}]`,
);
const SED_EDIT = String.raw`(?:${SED_ADDRESS}(?:,${SED_ADDRESS})?!? ?)?(?:[dpq]|s(?:${SED_PARTS.join('|')})[gIip\d]*)`;
const SED_ONLY_EDITS = new RegExp(String.raw`^${SED_EDIT}(?:; *${SED_EDIT})*;?$`);

/** Whether a call of awk has a constant program that starts nothing. Throws a {@link Refusal} for a placeholder in the program. */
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
  // The awk of busybox also takes options after the program.
  return operands
    .slice(at + 1)
    .every((each) => (each.constant ?? each.beforePlaceholder)?.startsWith('-') === false);
}

/** The same for sed. */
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
