import { Command, CommanderError, Option } from 'commander';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { toPlainText } from '../../base/line.ts';
import { createCommandOptions } from '../../cluster/command-context.ts';
import { reportError } from '../../base/error-text.ts';
import { EXIT_ERROR, EXIT_OK, type ExitCode } from '../../base/exit-code.ts';
import { createOption } from '../../cli/program.ts';
import type { Terminal } from '../../base/terminal.ts';
import { normalizeArguments } from '../../cli/arguments.ts';
import { DRAFT_MODE, IMAGE_OPTIONS } from '../../cli/image-commands.ts';
import { type OptionSpec, outputOption } from '../../base/option-spec.ts';
import { checkPolicy } from './check.ts';
import { draftImage, draftWorkloads } from './draft.ts';
import { createPainter } from './output.ts';

const SCAN: readonly OptionSpec[] = [
  {
    flags: '--include-libraries',
    help: 'also count the shared libraries that have an execute bit as executables',
  },
  {
    flags: '--include-unknown',
    help: 'also count the files of unknown type that have an execute bit as executables',
  },
  ...IMAGE_OPTIONS,
];
const DRAFT: readonly OptionSpec[] = [
  DRAFT_MODE,
  outputOption('yaml', 'json'),
  {
    flags: '--warn-threshold <count>',
    help: 'warn if a container has more executables than this; 0 never warns (default 50)',
  },
  ...SCAN,
];

const COMMANDS = [
  {
    name: 'image',
    operand: 'IMAGE',
    summary: 'Draft a policy that allows every program and script of an image',
    options: [
      { flags: '--container-name <name>', help: 'the name of the container (default main)' },
      { flags: '--name <name>', help: "the name of the policy (default: the end of the image's repository)" },
      { flags: '--namespace <name>', help: 'the namespace of the policy (default "default")' },
      ...DRAFT,
    ],
    run: draftImage,
  },
  {
    name: 'workload',
    operand: 'FILE',
    summary:
      'Draft a policy for each workload in FILE that allows every program and script of its images; - reads standard input',
    options: DRAFT,
    run: draftWorkloads,
  },
  {
    name: 'check',
    operand: 'POLICY_FILE',
    summary: 'List the paths that a policy allows, but that are not executables in the images',
    options: [
      {
        flags: '--workload <file>',
        help: 'check the images of the workload in this file; - reads standard input',
      },
      { flags: '--image <image>', help: 'check this image, which one container of the policy runs' },
      {
        flags: '--container-name <name>',
        help: 'the container that runs --image; needed if the policy has several containers',
      },
      { flags: '--list-not-allowed', help: 'also list the executables that the policy does not allow' },
      outputOption('table', 'json'),
      ...SCAN,
    ],
    run: checkPolicy,
  },
];

/**
 * Runs the command line of `wpgen`, and prints errors instead of throwing. An error or a failed check gives exit code
 * 1.
 */
export async function runWpgen(args: readonly string[], terminal: Terminal): Promise<ExitCode> {
  let exitCode: ExitCode = EXIT_OK;
  const program = new Command('wpgen')
    .description('Draft policies from container images, and compare policies with them.')
    .version(`wpgen version ${PRODUCT_VERSION}`, '-v, --version', 'print the version')
    .addOption(
      new Option('--color <when>', 'when to colour the messages')
        .choices(['auto', 'always', 'never'])
        .default('auto'),
    )
    .exitOverride()
    .configureOutput({
      writeOut: terminal.write,
      writeErr: (text) => terminal.note({ verbatim: text.trimEnd() }),
    });
  const painter = () => createPainter(String(program.opts()['color']));
  for (const { name, operand, summary, options, run } of COMMANDS) {
    const command = program.command(`${name} <${operand}>`).description(summary);
    for (const option of options) command.addOption(createOption(option));
    command.action(async (value: string) => {
      exitCode = await run({ ...terminal, colors: painter() }, value, createCommandOptions(command.opts()));
    });
  }
  try {
    const words = normalizeArguments(args, { name: 'wpgen', summary: '', subcommands: COMMANDS });
    await program.parseAsync(words.length === 0 ? ['--help'] : words, { from: 'user' });
    return exitCode;
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT_OK : EXIT_ERROR;
    terminal.note(painter().red(toPlainText(reportError(error).text)));
    return EXIT_ERROR;
  }
}
