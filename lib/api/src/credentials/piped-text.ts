// Follows the text of `echo`, `printf` or a here-string to the commands that receive it. The receiver decides whether
// that text is a shell command, a credential or other data. A text that passes through a file is not followed.
import { fileNameOf } from '../paths/executable-path.ts';
import { findProgramWords, namesShell } from '../shell/known-programs.ts';
import { EXPANSION, type WordList } from './literal-words.ts';

export interface PipedText {
  /** Which words of the command are passed on. */
  readonly indexes: readonly number[];
  /** Which word is a format of `printf` that puts those words into another text. */
  readonly formatAt?: number;
  /** The words of each later command of the pipeline, and of a command around it. */
  readonly receivers: readonly (readonly string[])[];
}

/** Bounds the work for a long pipeline. */
const MAX_RECEIVERS = 8;
/** As in `bash -eo pipefail`. */
const VALUED_OPTION = /^[-+][a-z]*[oO]$/;
const PLAIN_FORMAT = /^%[bs](?:\\n)?$/;

/** Undefined if the command prints none of its words, or if no command receives them. */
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

/** The indexes of the words that a known shell gets as its commands. */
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

/** A shell with a script or a constant command leaves its input to that, which may read a passphrase. */
function runsInput(words: readonly string[]): boolean {
  // Any program can be a wrapper, as `ssh HOST sh` is.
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
