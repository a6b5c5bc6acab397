// Writes printed commands for the user's shell. Their arguments carry texts of workloads, and administrators paste them into a shell.
import type { ExecFacts } from '@runtime-enforcer/api/resources/violation';
import { currentClusterOptions } from '../base/programs.ts';

/** zsh expands a word that begins with `=`. */
const PLAIN = /^[\w@%+:,./-][\w@%+=:,./-]*$/;
/** PowerShell also splats `@name`, makes an array of `a,b`, and splits `-a.b` and `-a:b`. */
const PLAIN_IN_POWERSHELL = /^(?:[\w/][\w+=:./-]*|-[\w-]*)$/;
/** Each of them ends a string of PowerShell, unless it is doubled. */
const SINGLE_QUOTES = /['\u2018-\u201b]/g;
/** Before 7.3, PowerShell passes these to a program without escaping them, so one argument can become several, or none. */
const CHANGED_BY_OLD_POWERSHELL = /^$|"|[\s\u0085].*\\$/s;

/** Whether the text is one literal shell word without quoting. */
export function isPlainWord(text: string): boolean {
  return PLAIN.test(text);
}

/** The recorded arguments of a violation as one line of a POSIX shell. An ellipsis marks what was cut. */
export function formatArguments(record: Pick<ExecFacts, 'arguments' | 'argumentsTruncated'>): string {
  return `${(record.arguments ?? []).map(posixWord).join(' ')}${record.argumentsTruncated === true ? '…' : ''}`;
}

/** Quotes an argument of a suggested command for the shell of this platform, which on Windows is PowerShell. */
export function shellWord(text: string): string {
  return process.platform === 'win32' ? powerShellWord(text) : posixWord(text);
}

/** A command of kubectl, or the arguments of the plugin, with the options that chose the cluster. Empty without words. */
export function formatClusterCommand(words: readonly string[]): string {
  return words.length === 0 ? '' : [...words.map(shellWord), ...currentClusterOptions().kubectl].join(' ');
}

/** One line that runs `second` if `first` succeeds. Before 7, PowerShell has no `&&`. */
export function chainCommands(first: string, second: string): string {
  return process.platform === 'win32' ? `${first}; if ($?) { ${second} }` : `${first} && ${second}`;
}

/** A command that prints only those lines of `command` that contain the word. Windows has no `grep`. */
export function filterLines(command: string, word: string): string {
  return `${command} | ${process.platform === 'win32' ? 'Select-String' : 'grep'} ${shellWord(word)}`;
}

/** Also for fish, which reads `\\` and `\'` as escapes inside single quotes. */
export function posixWord(text: string): string {
  return isPlainWord(text) ? text : `'${text.replaceAll(/'|\\(?=['\\]|$)/g, String.raw`'\$&'`)}'`;
}

/** An argument that the running version of PowerShell cannot pass to a program stops the command with an error. */
export function powerShellWord(text: string): string {
  if (PLAIN_IN_POWERSHELL.test(text)) return text;
  // Even in quotes, it makes PowerShell pass the following arguments unquoted.
  if (text === '--%') return `$(throw 'PowerShell cannot pass the argument --%')`;
  if (!CHANGED_BY_OLD_POWERSHELL.test(text)) return toLiteral(text);
  // With white space, the older versions also differ from each other.
  const forOld = /[\s\u0085]/.test(text)
    ? `throw 'this command needs PowerShell 7.3'`
    : toLiteral(text === '' ? '""' : text.replaceAll(/(\\*)"/g, String.raw`$1$1\"`));
  return `$(if ($PSNativeCommandArgumentPassing -in 'Standard','Windows') { ${toLiteral(text)} } else { ${forOld} })`;
}

function toLiteral(text: string): string {
  return `'${text.replaceAll(SINGLE_QUOTES, '$&$&')}'`;
}
