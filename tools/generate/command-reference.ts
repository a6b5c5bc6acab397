import type { CommandSpec } from '@runtime-enforcer/kubectl-plugin/cli/command-spec';
import { type OptionSpec, longFlagOf } from '@runtime-enforcer/kubectl-plugin/base/option-spec';
import { escapeMarkdown, toCodeList } from './markdown.ts';

const PROGRAM = 'kubectl runtime-enforcer';
/** An option that at least this many commands share is described once, at the top, instead of under each command. */
const MIN_COMMANDS_OF_COMMON_OPTION = 3;

/** Renders the reference of all the plugin's commands as Markdown. */
export function commandReference(root: CommandSpec): string {
  const commands = listCommands(root, []);
  const common = findCommonOptions(commands);
  const sections = commands.map(({ command, path }) => section(command, path, common));
  const head =
    common.length === 0
      ? ''
      : `Several commands accept the following options, which are described only here:\n\n${common.join('\n')}\n\n`;
  return head + sections.join('');
}

/**
 * Returns the Markdown lines for the options that many commands share with the same description. If a flag has several
 * descriptions, only the most frequent one can count as shared.
 */
function findCommonOptions(commands: readonly Listed[]): string[] {
  const options = commands.flatMap(({ command }) => command.options ?? []);
  return Array.from(Map.groupBy(options, longFlagOf).values()).flatMap((uses) => {
    const [line, alike = []] =
      [...Map.groupBy(uses, optionLine)].toSorted(([, a], [, b]) => b.length - a.length)[0] ?? [];
    return line !== undefined && alike.length >= MIN_COMMANDS_OF_COMMON_OPTION ? [line] : [];
  });
}

interface Listed {
  readonly command: CommandSpec;
  readonly path: string;
}

function listCommands({ subcommands = [] }: CommandSpec, parents: readonly string[]): Listed[] {
  return subcommands.flatMap((command) => {
    const words = [...parents, command.name];
    return [...(command.load ? [{ command, path: words.join(' ') }] : []), ...listCommands(command, words)];
  });
}

function section(
  { summary, lead, details, operands = [], options = [], mainOptions = [], examples = [] }: CommandSpec,
  path: string,
  common: readonly string[],
): string {
  const words = operands.map(({ name, optional = false, repeated = false }) => {
    const word = repeated ? `${name}...` : name;
    return optional ? `[${word}]` : word;
  });
  const title = [path, ...words].join(' ');
  // `proposal promote` is another name for `promote`, so its details and options are not listed a second time.
  const isAlias = path === 'proposal promote';
  const text = isAlias ? `${summary}.` : [`${summary}.`, lead, details].filter(Boolean).join(' ');
  const lines = [`### \`${title}\``, ''];
  if (examples.length > 0) {
    const shown = examples.map(([command, effect]) => `# ${effect}\n${PROGRAM} ${command}`);
    lines.push('```sh', shown.join('\n\n'), '```', '');
  }
  lines.push(escapeMarkdown(text), '');
  if (options.length > 0 && !isAlias)
    lines.push(...optionLines(withMainOptionsFirst(options, mainOptions), common), '');
  return `${lines.join('\n')}\n`;
}

function withMainOptionsFirst(options: readonly OptionSpec[], mainFlags: readonly string[]): OptionSpec[] {
  const main = mainFlags.flatMap((flag) => options.filter((option) => longFlagOf(option) === flag));
  return [...main, ...options.filter((option) => !main.includes(option))];
}

function optionLines(options: readonly OptionSpec[], common: readonly string[]): string[] {
  const own = options.map(optionLine).filter((line) => !common.includes(line));
  const shared = options.filter((option) => common.includes(optionLine(option))).map(longFlagOf);
  return shared.length === 0 ? own : [...own, `- [Common options](#commands): ${toCodeList(shared)}`];
}

function optionLine({ flags, help }: OptionSpec): string {
  return `- \`${flags}\`: ${escapeMarkdown(help)}`;
}
