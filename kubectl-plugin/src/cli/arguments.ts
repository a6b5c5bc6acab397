import { longFlagOf, takesValue } from '../base/option-spec.ts';
import { KUBE_FLAGS } from '../cluster/kube-flags.ts';
import type { CommandSpec } from './command-spec.ts';

const BOOLEAN_VALUE = /^(--[a-z-]+)=(true|false)$/;
const HELP = 'help';
const VERBOSITY = /^(?:-v=?|--v=)(\d{1,2})$/;

/**
 * Translates kubectl syntax that commander lacks: `--watch=true`, `--dry-run` without a value, `help policy
 * list`, and `-v 6` (without a number, `-v` prints the version).
 */
export function normalizeArguments(given: readonly string[], root: CommandSpec): string[] {
  const args = withImpliedCommand(given, root);
  const switches = switchNames(args, root);
  const result: string[] = [];
  const asked = askedHelp(args, root);
  if (asked !== undefined) return [...asked, '--help'];
  for (let index = 0; index < args.length; index++) {
    const arg = args[index] ?? '';
    if (arg === '--') return [...result, ...args.slice(index)];
    const [, name = '', value] = BOOLEAN_VALUE.exec(arg) ?? [];
    const level = VERBOSITY.exec(arg)?.[1];
    if (arg === '--dry-run') result.push('--dry-run=server');
    else if (switches.has(name)) result.push(...switchOf(name, value === 'true', switches));
    else if (level !== undefined) result.push(`--verbosity=${level}`);
    else if ((arg === '-v' || arg === '--v') && /^\d{1,2}$/.test(args[index + 1] ?? '')) {
      result.push(`--verbosity=${args[++index] ?? ''}`);
    } else result.push(arg);
  }
  return result;
}

/** Inserts the subcommand that users may omit, so that `protect deploy/web` becomes `protect workloads deploy/web`. */
function withImpliedCommand(args: readonly string[], root: CommandSpec): readonly string[] {
  const [first, ...others] = [...args.entries()].filter(
    ([index, arg]) => !arg.startsWith('-') && !isGlobalFlagWithValue(args[index - 1] ?? ''),
  );
  if (first === undefined) return args;
  const [groupIndex, groupName] = first;
  const group = root.subcommands?.find(({ name }) => name === groupName);
  if (group?.implied === undefined) return args;

  const words = others.map(([, word]) => word);
  const namesSubcommand = group.subcommands?.some(({ name }) => words.includes(name)) ?? false;
  const namesWorkload = words.some((word) => word.includes('/'));
  if (namesSubcommand || !namesWorkload) return args;
  return args.toSpliced(groupIndex + 1, 0, group.implied);
}

/**
 * Returns `['policy', 'list']` for `help policy list` or `policy help list`, and undefined if the arguments have
 * neither form.
 */
function askedHelp(args: readonly string[], root: CommandSpec): readonly string[] | undefined {
  const [first = '', second] = args;
  if (first === HELP) return args.slice(1);
  const isGroup = root.subcommands?.some(({ name, load }) => name === first && load === undefined) ?? false;
  return isGroup && second === HELP ? [first, ...args.slice(2)] : undefined;
}

/**
 * Translates `--FLAG=true` or `--FLAG=false` for commander. For example, `--wait=true` becomes `--wait`, and
 * `--wait=false` becomes `--no-wait`. A false flag that has no `--no-` form is dropped.
 */
function switchOf(name: string, isOn: boolean, switches: ReadonlySet<string>): string[] {
  if (isOn) return [name];
  const opposite = name.replace('--', '--no-');
  return switches.has(opposite) ? [opposite] : [];
}

function isGlobalFlagWithValue(word: string): boolean {
  return KUBE_FLAGS.some((option) => takesValue(option) && option.flags.split(/[ ,]+/).includes(word));
}

/** Returns the long names of the boolean flags of the command that the arguments select. */
function switchNames(args: readonly string[], root: CommandSpec): ReadonlySet<string> {
  const options = [...KUBE_FLAGS];
  let command = root;
  for (const [index, arg] of args.entries()) {
    const next = command.subcommands?.find(({ name }) => name === arg);
    if (next === undefined || isGlobalFlagWithValue(args[index - 1] ?? '')) continue;
    command = next;
    options.push(...(command.options ?? []));
  }
  const switches = options.filter((option) => !takesValue(option));
  return new Set(switches.map(longFlagOf));
}
