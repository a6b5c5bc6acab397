// This file quotes the commands that the plugin suggests. Their arguments can contain text that a workload controls,
// and administrators paste those commands into a shell.
import type { ExecFacts } from '@runtime-enforcer/api/resources/violation';

/**
 * Matches a word that needs no quotes in a POSIX shell. It must not begin with `=`, because zsh expands such a word.
 */
const PLAIN = /^[\w@%+:,./-][\w@%+=:,./-]*$/;
/**
 * Matches a word that needs no quotes in PowerShell. More words need quotes there than in a POSIX shell, because
 * PowerShell expands `@name`, makes an array of `a,b`, and splits `-a.b` and `-a:b`.
 */
const PLAIN_IN_POWERSHELL = /^(?:[\w/][\w+=:./-]*|-[\w-]*)$/;
/** Matches the straight and typographic single quotes. Each ends a PowerShell string, unless it is doubled. */
const SINGLE_QUOTES = /['\u2018-\u201b]/g;
/**
 * Matches the arguments that PowerShell before 7.3 passes to a program without proper escaping, so that one argument
 * can become several, or disappear.
 */
const CHANGED_BY_OLD_POWERSHELL = /^$|"|[\s\u0085].*\\$/s;

/** Returns whether a POSIX shell reads the text as one literal word without quotes. */
export function isPlainWord(text: string): boolean {
  return PLAIN.test(text);
}

/** Formats the recorded arguments of a violation as a POSIX command line, with an ellipsis if they were truncated. */
export function formatArguments(record: Pick<ExecFacts, 'arguments' | 'argumentsTruncated'>): string {
  return `${(record.arguments ?? []).map(posixWord).join(' ')}${record.argumentsTruncated === true ? '…' : ''}`;
}

/** Quotes an argument of a suggested command for the shell of this platform, which on Windows is PowerShell. */
export function shellWord(text: string): string {
  return process.platform === 'win32' ? powerShellWord(text) : posixWord(text);
}

/**
 * Quotes an argument for a POSIX shell. The result also works in fish, which reads `\\` and `\'` as escapes inside
 * single quotes.
 */
export function posixWord(text: string): string {
  return isPlainWord(text) ? text : `'${text.replaceAll(/'|\\(?=['\\]|$)/g, String.raw`'\$&'`)}'`;
}

/**
 * Quotes an argument for PowerShell. If the user's version of PowerShell cannot pass the argument to a program
 * unchanged, the result makes the command fail with an error instead.
 */
export function powerShellWord(text: string): string {
  if (PLAIN_IN_POWERSHELL.test(text)) return text;
  // Even in quotes, the argument `--%` makes PowerShell pass all following arguments without their quotes.
  if (text === '--%') return `$(throw 'PowerShell cannot pass the argument --%')`;
  if (!CHANGED_BY_OLD_POWERSHELL.test(text)) return toLiteral(text);
  // Before 7.3, the versions of PowerShell disagree on arguments such as `a "b"` or `a b\`, which combine white space
  // with a quote or a final backslash. No escaping works in all those versions, so make the command fail in them.
  const forOld = /[\s\u0085]/.test(text)
    ? `throw 'this command needs PowerShell 7.3'`
    : toLiteral(text === '' ? '""' : text.replaceAll(/(\\*)"/g, String.raw`$1$1\"`));
  return `$(if ($PSNativeCommandArgumentPassing -in 'Standard','Windows') { ${toLiteral(text)} } else { ${forOld} })`;
}

function toLiteral(text: string): string {
  return `'${text.replaceAll(SINGLE_QUOTES, '$&$&')}'`;
}
