// Follows the output of `echo` or `printf`, or a here-string, to the commands that read it. The reading command decides
// whether that output is a shell command, a credential or other data. Output that passes through a file is not
// followed.
import { fileNameOf } from '../paths/executable-path.ts';
import { findProgramWords, namesShell } from '../shell/known-programs.ts';
import { EXPANSION, type WordList } from './literal-words.ts';

export interface PipedText {
  /** The indexes of the words that the command prints. */
  readonly indexes: readonly number[];
  /**
   * The index of the word that is `printf`'s format. It is set only if arguments follow and the format is more than a
   * single `%s` or `%b` with an optional `\n`, as in `printf 'ls %s' DIR`.
   */
  readonly formatAt?: number;
  /** The words of each command that receives the output, either later in the pipeline or through `$(...)`. */
  readonly receivers: readonly (readonly string[])[];
}

/** The most receiving commands that are followed. It bounds the work for a long pipeline. */
const MAX_RECEIVERS = 8;
/** Matches a shell option that takes the next word as its value, such as `-eo` in `bash -eo pipefail`. */
const VALUED_OPTION = /^[-+][a-z]*[oO]$/;
const PLAIN_FORMAT = /^%[bs](?:\\n)?$/;

/**
 * For `echo`, `printf` or a here-string, returns the printed words and the commands that receive them. Returns
 * undefined for any other command, and if nothing receives the output.
 */
export function findPipedText(list: WordList): PipedText | undefined {
  if (list.receiver === undefined) return undefined;
  const printed = list.isCommand ? findPrinted(textsOf(list)) : { indexes: [0] };
  if (printed === undefined) return undefined;
  const receivers: string[][] = [];
  let next: WordList | undefined = list.receiver;
  for (; next !== undefined && receivers.length < MAX_RECEIVERS; next = next.receiver)
    receivers.push(textsOf(next));
  return { ...printed, receivers };
}

/** Returns the indexes of the words that are piped into a shell as its commands, as in `echo 'ls /' | sh`. */
export function findPipedCommands(piped: PipedText | undefined): readonly number[] {
  if (piped?.receivers.some(runsInput) !== true) return [];
  return piped.formatAt === undefined ? piped.indexes : [piped.formatAt];
}

function findPrinted(words: readonly string[]): Omit<PipedText, 'receivers'> | undefined {
  const programAt = findProgramWords(words).at(-1) ?? 0;
  const program = fileNameOf(words[programAt] ?? '');
  if (program !== 'echo' && program !== 'printf') return undefined;
  let first = programAt + 1;
  while (/^-(?:[neE]+|-)$/.test(words[first] ?? '')) first++;
  const indexes = [...words.keys()].slice(first);
  if (program === 'echo' || indexes.length === 1) return { indexes };
  if (PLAIN_FORMAT.test(words[first] ?? '')) return { indexes: indexes.slice(1) };
  return { indexes: indexes.slice(1), formatAt: first };
}

/**
 * Whether a command starts a shell that runs its standard input as commands, as in `echo ls | sh`. With `sh FILE` or
 * `sh -c COMMAND`, the input is only data for that script, and may be a passphrase.
 */
function runsInput(words: readonly string[]): boolean {
  // The shell is looked for in every word, because any program can be a wrapper, as in `ssh HOST sh`.
  const shellAt = words.findLastIndex(
    (word, index) => namesShell(word) || word === 'eval' || (index === 0 && /^(?:\.|source)$/.test(word)),
  );
  if (shellAt < 0) return false;
  const rest = words.slice(shellAt + 1);
  const operand = rest.find(
    (word, index) => word === '-s' || (!/^[-+]/.test(word) && !VALUED_OPTION.test(rest[index - 1] ?? '')),
  );
  return operand === undefined || ['-s', '/dev/stdin', EXPANSION].includes(operand);
}

function textsOf({ words }: WordList): string[] {
  return words.map(({ text }) => text);
}
