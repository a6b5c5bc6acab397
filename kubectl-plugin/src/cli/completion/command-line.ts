// This file reads a partly typed command line, and decides how the word at the cursor can be completed. It sends no
// request.
import { KUBE_FLAGS } from '../../cluster/kube-flags.ts';
import type { CommandSpec } from '../command-spec.ts';
import { type CompletionSource, type OptionSpec, longFlagOf, takesValue } from '../../base/option-spec.ts';

export interface Candidate {
  readonly word: string;
  readonly description?: string;
}

/** What is known about the word at the cursor: the part typed so far, its candidates, and the words before it. */
export interface Completable {
  readonly prefix: string;
  readonly candidates: readonly Candidate[];
  /** The kind of further candidates, such as policy names, that must be read from the cluster or the kubeconfig. */
  readonly source?: CompletionSource;
  readonly operands: readonly string[];
  /** The values of the options typed so far, keyed by the option's long name without dashes. */
  readonly values: ReadonlyMap<string, readonly string[]>;
}

interface KnownOption {
  readonly long: string;
  readonly short: string | undefined;
  readonly takesValue: boolean;
  readonly spec: OptionSpec;
}

/**
 * Determines how the last word of a command line can be completed.
 * @param words the arguments after `kubectl runtime-enforcer`; the last one may be empty
 */
export function completable(words: readonly string[], root: CommandSpec): Completable {
  const prefix = words.at(-1) ?? '';
  const line = new TypedLine(root);
  for (const word of words.slice(0, -1)) line.read(word);
  const { operands, values, pendingOption } = line;
  const given = { operands, values, prefix };
  if (pendingOption !== undefined) return { ...given, ...valueOf(pendingOption) };

  if (!line.isAfterOptions && prefix.startsWith('-')) {
    const equals = prefix.indexOf('=');
    const option = equals < 0 ? undefined : findOption(line.command, prefix.slice(0, equals));
    // For `--option=VALUE`, the candidates are only the values, as with the cobra library that kubectl uses.
    if (option !== undefined) return { ...given, prefix: prefix.slice(equals + 1), ...valueOf(option) };
    return { ...given, candidates: optionCandidates(line.command, line.usedOptions) };
  }

  const command = impliedBy(prefix, line.command);
  const subcommands = operands.length === 0 ? (command.subcommands ?? []) : [];
  const candidates = subcommands.map(({ name, summary }) => ({ word: name, description: summary }));
  const operand = command.operands?.[operands.length] ?? command.operands?.find(({ repeated }) => repeated);
  if (operand?.completes === undefined) return { ...given, candidates };
  return { ...given, candidates, source: operand.completes };
}

/** Tracks the command, operands and options that the words before the cursor select. Unknown options are skipped. */
class TypedLine {
  command: CommandSpec;
  readonly operands: string[] = [];
  readonly values = new Map<string, string[]>();
  readonly usedOptions = new Set<string>();
  /** The option whose value is the next word. */
  pendingOption: KnownOption | undefined;
  /** Whether `--` was read, after which no word is an option. */
  isAfterOptions = false;

  constructor(root: CommandSpec) {
    this.command = root;
  }

  read(word: string): void {
    if (this.pendingOption !== undefined) {
      this.#addValue(this.pendingOption, word);
      this.pendingOption = undefined;
    } else if (this.isAfterOptions || !word.startsWith('-') || word === '-') {
      this.#readOperand(word);
    } else if (word === '--') {
      this.isAfterOptions = true;
    } else {
      this.#readOption(word);
    }
  }

  #readOperand(word: string): void {
    this.command = impliedBy(word, this.command);
    const subcommand = this.command.subcommands?.find(({ name }) => name === word);
    if (subcommand !== undefined && this.operands.length === 0) this.command = subcommand;
    else this.operands.push(word);
  }

  #readOption(word: string): void {
    const equals = word.indexOf('=');
    const option = findOption(this.command, equals < 0 ? word : word.slice(0, equals));
    if (option === undefined) return;
    this.usedOptions.add(option.long);
    if (!option.takesValue) return;
    if (equals < 0) this.pendingOption = option;
    else this.#addValue(option, word.slice(equals + 1));
  }

  #addValue({ long }: KnownOption, value: string): void {
    this.values.getOrInsert(long, []).push(value);
  }
}

function impliedBy(word: string, command: CommandSpec): CommandSpec {
  const implied = command.subcommands?.find(({ name }) => name === command.implied);
  return implied !== undefined && word.includes('/') ? implied : command;
}

function optionCandidates(command: CommandSpec, used: ReadonlySet<string>): Candidate[] {
  const candidates = optionsOf(command)
    .filter(({ long, spec }) => spec.repeated === true || !used.has(long))
    .map(({ long, spec }) => ({ word: `--${long}`, description: spec.help }));
  return [...candidates, { word: '--help', description: 'print help' }];
}

function valueOf({ spec: { completes } }: KnownOption): Pick<Completable, 'candidates' | 'source'> {
  if (completes === undefined) return { candidates: [] };
  if (typeof completes === 'string') return { candidates: [], source: completes };
  return { candidates: completes.map((word) => ({ word: word.replace(/TEMPLATE$/, '') })) };
}

function findOption(command: CommandSpec, name: string): KnownOption | undefined {
  return optionsOf(command).find(({ long, short }) => name === `--${long}` || name === short);
}

function optionsOf({ options = [] }: CommandSpec): readonly KnownOption[] {
  return [...options, ...KUBE_FLAGS].map((spec) => ({
    long: longFlagOf(spec).slice('--'.length),
    short: /^-[a-zA-Z]\b/.exec(spec.flags)?.[0],
    // As in kubectl, the value of --dry-run is optional and needs "=".
    takesValue: takesValue(spec) && longFlagOf(spec) !== '--dry-run',
    spec,
  }));
}
