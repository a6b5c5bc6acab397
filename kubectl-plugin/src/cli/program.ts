// This file builds a commander program from the tree of `CommandSpec`s, and runs one command line with it. Mistakes in
// the command line become UsageErrors.
import { Command, CommanderError, Option } from 'commander';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { KUBE_FLAGS, type KubeFlags } from '../cluster/kube-flags.ts';
import { type CommandContext, createCommandOptions, type PlainContext } from '../cluster/command-context.ts';
import { EXIT_OK, type ExitCode } from '../base/exit-code.ts';
import { UsageError } from '../base/plugin-error.ts';
import { toClusterOptions } from '../cluster/cluster-options.ts';
import { formatLine, type Terminal } from '../base/terminal.ts';
import { normalizeArguments } from './arguments.ts';
import type { CommandSpec } from './command-spec.ts';
import { DEFAULT_WIDTH, formatCommandHelp, formatOperand, formatTiers, wrapHelpText } from './help.ts';
import type { OptionSpec } from '../base/option-spec.ts';
import type { Connection } from '../cluster/connection.ts';

const HELP_CODES = new Set(['commander.help', 'commander.helpDisplayed', 'commander.version']);
const USAGE_PREFIX = /^error: /;
/** The commands for what the manual calls pausing and resuming, which users may type instead. */
const MEANT_COMMANDS: ReadonlyMap<string, string> = new Map([
  ['pause', 'unprotect deploy/NAME --for 1h --reason TEXT'],
  ['resume', 'unprotect deploy/NAME --for 0'],
  ['unpause', 'unprotect deploy/NAME --for 0'],
]);

/** Runs a command line. Throws a UsageError if it is invalid; errors of the command propagate. */
export async function runProgram(
  root: CommandSpec,
  given: readonly string[],
  terminal: Pick<Terminal, 'write' | 'printer' | 'screen'>,
  openContext: (flags: KubeFlags) => PlainContext,
): Promise<ExitCode> {
  const args = normalizeArguments(given, root);
  let exitCode: ExitCode = EXIT_OK;
  const program = new Command(root.name)
    .description([`${root.summary}.`, root.details].filter(Boolean).join('\n\n'))
    .version(PRODUCT_VERSION, '-v, --version', 'print the version of the plugin')
    .helpOption('-h, --help', 'print help')
    .helpCommand(false)
    .configureHelp({
      boxWrap: wrapHelpText,
      formatItemList: (heading, items) => (heading !== 'Options:' ? [] : [heading, ...items, '']),
    })
    .exitOverride()
    .configureOutput({
      writeOut: terminal.write,
      writeErr: () => undefined,
      getOutHelpWidth: () => terminal.screen?.widths.stdout ?? DEFAULT_WIDTH,
    })
    .addHelpText('after', () =>
      formatTiers(root)
        .map((line) => formatLine(line, terminal, 'stdout'))
        .join(''),
    );
  for (const flag of KUBE_FLAGS) program.addOption(createOption(flag).hideHelp(!flag.flags.startsWith('-n')));
  for (const spec of root.subcommands ?? []) add(program, spec, spec.name);

  function add(parent: Command, spec: CommandSpec, path: string): void {
    const command = parent
      .command(spec.name)
      .configureHelp({
        boxWrap: wrapHelpText,
        formatHelp: (_command, layout) => formatCommandHelp(spec, path, layout),
      })
      .helpCommand(false);
    for (const subcommand of spec.subcommands ?? []) add(command, subcommand, `${path} ${subcommand.name}`);
    // Options are defined only for commands that the arguments mention, because defining all would slow every start.
    if (!args.includes(spec.name)) return;
    for (const operand of spec.operands ?? []) command.argument(formatOperand(operand));
    for (const option of spec.options ?? []) command.addOption(createOption(option));
    const { load } = spec;
    if (load === undefined) return;
    command.action(async () => {
      const flags = kubeFlags(program.opts());
      terminal.printer.clusterOptions = toClusterOptions(flags);
      const context = withOneReader(withUserTexts(openContext(flags), terminal, command.args));
      // If a parent command has an option of the same name, the commander library stores the value on the parent. So
      // read the options of the parent commands too.
      const options = createCommandOptions(command.optsWithGlobals());
      const run = await load();
      exitCode = (await run(context, command.args, options)) ?? EXIT_OK;
    });
  }

  try {
    await program.parseAsync(args, { from: 'user' });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    if (!HELP_CODES.has(error.code)) throw usageError(error, program, args);
    // For a group without a subcommand, print help to standard output.
    if (error.code === 'commander.help') commandOf(program, args).outputHelp();
  }
  return exitCode;
}

/** Gives the command one connection, whose reader has read nothing yet and forgets its answers after each write. */
function withOneReader(context: PlainContext): CommandContext {
  let connection: Promise<Connection> | undefined;
  async function connect(): Promise<Connection> {
    // The import is dynamic so that a command without a cluster does not load the Kubernetes client.
    const { withNewReader } = await import('../cluster/connection.ts');
    return withNewReader(await context.connect());
  }
  return { ...context, connect: async () => await (connection ??= connect()) };
}

/**
 * Keeps paths and shell commands from being split across lines when messages are wrapped to the terminal's width. To
 * tell `screen` which texts those are, this function passes it the command's operands. The returned context also passes
 * it the API server's response to each request, but not the events of a watch.
 */
function withUserTexts(
  context: PlainContext,
  { screen }: Pick<Terminal, 'screen'>,
  operands: readonly string[],
): PlainContext {
  if (screen === undefined) return context;
  // `keepWhole` protects a text from being split across lines. For an operand such as `allowedShellCommands+=TEXT`,
  // messages print only TEXT, so remove the part before TEXT.
  screen.keepWhole({ arguments: operands.map((operand) => operand.replace(/^\w+[+-]?=/, '')) });
  return {
    ...context,
    async connect() {
      const connection = await context.connect();
      const request: ApiClient['request'] = async (given) => {
        const response = await connection.client.request(given);
        screen.keepWhole(response);
        return response;
      };
      return { ...connection, client: { ...connection.client, request } };
    },
  };
}

export function createOption({ flags, help, repeated = false }: OptionSpec): Option {
  const option = new Option(flags, help);
  return repeated
    ? option.argParser((value: string, before: readonly string[] | undefined) => [...(before ?? []), value])
    : option;
}

function usageError(error: CommanderError, program: Command, args: readonly string[]): UsageError {
  const [message = '', ...more] = error.message.replace(USAGE_PREFIX, '').split('\n');
  const command = commandOf(program, args);
  const remedy = `see ${fullName(command)} --help`;
  const meant = MEANT_COMMANDS.get(/^unknown command '(.*)'$/.exec(message)?.[1] ?? '');
  if (meant !== undefined)
    return new UsageError(
      `${message} (Did you mean "${meant}"?)`,
      `see ${fullName(program)} unprotect --help`,
    );
  // The user may have left out the first word of a command, as in `ack` for `policy ack`. Look for such longer
  // commands, so that the error can suggest them.
  const elsewhere =
    error.code === 'commander.unknownCommand' && (command === program || more.length === 0)
      ? [...findInGroups(command, message), ...findInGroups(program, `'${command.name()}'`)]
      : [];
  if (elsewhere.length === 0) return new UsageError([message, ...more].join(' '), remedy);
  return new UsageError(`${message} (Did you mean ${elsewhere.join(' or ')}?)`, remedy);
}

/** Returns the subcommands whose name is quoted in an error message, such as `policy ack` for `'ack'`. */
function findInGroups({ commands }: Command, message: string): readonly string[] {
  return commands.flatMap((group) =>
    group.commands
      .filter((each) => message.includes(`'${each.name()}'`))
      .map((each) => `${group.name()} ${each.name()}`),
  );
}

/** Returns the innermost subcommand that the arguments select. */
function commandOf(program: Command, args: readonly string[]): Command {
  let command = program;
  for (const arg of args) {
    const next = command.commands.find((each) => each.name() === arg);
    if (next !== undefined) command = next;
  }
  return command;
}

function fullName(command: Command): string {
  return command.parent === null ? command.name() : `${fullName(command.parent)} ${command.name()}`;
}

function kubeFlags(given: Readonly<Record<string, unknown>>): KubeFlags {
  const { verbosity, ...flags } = given;
  if (typeof verbosity !== 'string') return flags;
  return { ...flags, verbosity: Number(verbosity) };
}
