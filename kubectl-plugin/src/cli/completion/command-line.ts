import { KUBE_FLAGS } from '../../cluster/kube-flags.ts';
import type { CommandSpec } from '../command-spec.ts';
import type { CompletionSource, OptionSpec } from '../../base/option-spec.ts';

export interface Candidate {
  readonly word: string;
  readonly description?: string;
}

/** The completion state of the word at the cursor. */
export interface Completable {
  readonly prefix: string;
  readonly candidates: readonly Candidate[];
  /** Where to fetch further candidates. */
  readonly source?: CompletionSource;
  readonly operands: readonly string[];
  /** Values of the options so far, by long name without dashes. */
  readonly values: ReadonlyMap<string, readonly string[]>;
}

interface KnownOption {
  readonly long: string;
  readonly short: string | undefined;
  readonly takesValue: boolean;
  readonly spec: OptionSpec;
}

/** @param words the arguments after `kubectl runtime-enforcer`; the last is completed and may be empty */
export function completable(words: readonly string[], root: CommandSpec): Completable {
  const prefix = words.at(-1) ?? '';
  let command = root;
  const operands: string[] = [];
  const values = new Map<string, string[]>();
  const used = new Set<string>();
  let pending: KnownOption | undefined;
  let onlyOperands = false;
  for (const word of words.slice(0, -1)) {
    if (pending !== undefined) {
      values.set(pending.long, [...(values.get(pending.long) ?? []), word]);
      pending = undefined;
    } else if (onlyOperands || !word.startsWith('-') || word === '-') {
      command = impliedBy(word, command);
      const next = operands.length === 0 ? command.subcommands?.find(({ name }) => name === word) : undefined;
      if (next === undefined) operands.push(word);
      else command = next;
    } else if (word === '--') {
      onlyOperands = true;
    } else {
      const equals = word.indexOf('=');
      const option = findOption(command, equals < 0 ? word : word.slice(0, equals));
      if (option === undefined) continue;
      used.add(option.long);
      if (!option.takesValue) continue;
      if (equals < 0) pending = option;
      else values.set(option.long, [...(values.get(option.long) ?? []), word.slice(equals + 1)]);
    }
  }

  const given = { operands, values };
  if (pending !== undefined) return { ...given, prefix, ...valueOf(pending) };
  if (!onlyOperands && prefix.startsWith('-')) {
    const equals = prefix.indexOf('=');
    const option = equals < 0 ? undefined : findOption(command, prefix.slice(0, equals));
    // Shells split words at "=", so only the value is completed.
    if (option !== undefined) return { ...given, prefix: prefix.slice(equals + 1), ...valueOf(option) };
    return { ...given, prefix, candidates: optionCandidates(command, used) };
  }
  command = impliedBy(prefix, command);
  const candidates =
    operands.length > 0
      ? []
      : (command.subcommands ?? []).map(({ name, summary }) => ({ word: name, description: summary }));
  const operand = command.operands?.[operands.length] ?? command.operands?.find(({ repeated }) => repeated);
  return { ...given, prefix, candidates, ...(operand?.completes && { source: operand.completes }) };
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
    long: /--([a-z-]+)/.exec(spec.flags)?.[1] ?? '',
    short: /^-[a-zA-Z]\b/.exec(spec.flags)?.[0],
    takesValue: spec.flags.includes('<') && !spec.flags.startsWith('--dry-run'),
    spec,
  }));
}
