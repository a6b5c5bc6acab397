import type { ExecFacts } from '@runtime-enforcer/api/resources/violation';
import { currentClusterOptions } from '../base/programs.ts';
import { posixWord, shellWord } from '../base/shell-word.ts';

export { isPlainWord, posixWord, powerShellWord, shellWord } from '../base/shell-word.ts';

/** Formats the recorded arguments of a violation as a POSIX command line, with an ellipsis if they were truncated. */
export function formatArguments(record: Pick<ExecFacts, 'arguments' | 'argumentsTruncated'>): string {
  return `${(record.arguments ?? []).map(posixWord).join(' ')}${record.argumentsTruncated === true ? '…' : ''}`;
}

/**
 * Joins words into a quoted command line, and appends the user's options that select the cluster, such as `--context`.
 * Returns an empty string if there are no words.
 */
export function formatClusterCommand(words: readonly string[]): string {
  return words.length === 0 ? '' : [...words.map(shellWord), ...currentClusterOptions().kubectl].join(' ');
}

/** Returns a command line that runs `second` if `first` succeeds. PowerShell before version 7 has no `&&`. */
export function chainCommands(first: string, second: string): string {
  return process.platform === 'win32' ? `${first}; if ($?) { ${second} }` : `${first} && ${second}`;
}

/** Pipes a command through `grep WORD`, or through `Select-String` on Windows, which has no `grep`. */
export function filterLines(command: string, word: string): string {
  return `${command} | ${process.platform === 'win32' ? 'Select-String' : 'grep'} ${shellWord(word)}`;
}
