import {
  ALL_FORMATS,
  ALL_NAMESPACES,
  DRY_RUN,
  modeOption,
  NO_HEADERS,
  type OptionSpec,
  outputOption,
  repeatable,
  RESTRICT_PROGRAMS,
  SELECTOR,
} from '../base/option-spec.ts';
import type { CommandSpec } from './command-spec.ts';
import { IMAGE_OPTIONS } from './image-commands.ts';

const MODE: OptionSpec = modeOption(
  '"monitor" only reports violations (default); "protect" also denies them',
);

const AMENDMENTS: readonly OptionSpec[] = [
  {
    flags: '--patterns',
    help: 'replace the paths that change, such as those with a generated name, with the suggested patterns',
  },
  { flags: '--hook-commands', help: 'add the programs of probes and lifecycle hooks that have not run yet' },
  {
    flags: '--compare-draft',
    help: "read the workload's images, and list the programs that they may start and the proposal lacks",
  },
  { flags: '--add-draft', help: 'add the programs that --compare-draft lists' },
  ...IMAGE_OPTIONS,
];

const ENTRIES = {
  operands: [
    { name: 'PROPOSAL', completes: 'proposals' },
    { name: 'CONTAINER' },
    { name: 'EXECUTABLE', repeated: true },
  ],
  options: [
    { flags: '--pattern', help: 'treat each EXECUTABLE as a pattern, which may contain * or end with /**' },
    DRY_RUN,
  ],
} as const;

/** The options of `promote` and `export` that decide what the policy made from a proposal contains. */
export const PROMOTION_CHOICES: readonly OptionSpec[] = [
  MODE,
  {
    flags: '--deny-drift',
    help: 'forbid a changed or created file even if its path is allowed, unless it is on a volume or the application wrote it during learning',
  },
  RESTRICT_PROGRAMS,
  ...AMENDMENTS,
  {
    flags: '--name <name>',
    help: 'the name of the policy (default: the name of the proposal, shortened if needed)',
  },
  {
    flags: '-y, --yes',
    help: 'with --mode protect: promote even if the policy may deny a learned program or an entrypoint, and do not ask',
  },
];

export const PROMOTE_COMMAND: CommandSpec = {
  name: 'promote',
  summary: 'Turn a learned proposal into a policy',
  lead: 'The policy starts in monitor mode, unless you give --mode protect. It applies to the workload only after you have run "bind".',
  details:
    '"promote" asks the controller to turn each proposal into a policy, and waits until the policy exists. The controller then deletes the proposal. To see what the policy will allow, run "proposal review" first.\n\nWith --mode protect, the command fails if learning has observed a container but has not seen it start, because the entrypoint may then be missing.\n\nTo promote the proposal of a workload and bind the workload in one step, run "protect deploy/web" instead. That policy also denies drift, as with --deny-drift.',
  operands: [{ name: 'PROPOSAL', optional: true, repeated: true, completes: 'proposals' }],
  options: [
    ...PROMOTION_CHOICES,
    { flags: '--all', help: 'promote all proposals in the namespace' },
    SELECTOR,
    DRY_RUN,
    { flags: '--no-wait', help: 'do not wait for the policies' },
    { flags: '--wait', help: 'wait for the policies (default)' },
    { flags: '--timeout <time>', help: 'how long to wait for each policy (default 30s)' },
  ],
  mainOptions: ['--mode', '--deny-drift', '--restrict', '--all', '--dry-run'],
  examples: [
    ['promote deploy-web --deny-drift', 'Create the policy deploy-web, which also forbids changed files'],
    [
      'promote deploy-web --deny-drift --restrict',
      'Also reserve the shell for the entrypoint, probes and hooks',
    ],
    ['promote --all --deny-drift -n shop', 'Promote every proposal in a namespace'],
  ],
  load: async () => (await import('../commands/promote.ts')).promote,
};

export const PROPOSAL_COMMANDS: CommandSpec = {
  name: 'proposal',
  summary: 'Review and edit proposals, which list the programs that the agents have learned',
  subcommands: [
    {
      name: 'list',
      summary: 'List proposals',
      operands: [{ name: 'PROPOSAL', optional: true, repeated: true, completes: 'proposals' }],
      options: [ALL_NAMESPACES, SELECTOR, outputOption(...ALL_FORMATS), NO_HEADERS],
      examples: [['proposal list -A', 'List the proposals of all namespaces']],
      load: async () => (await import('../commands/listing.ts')).listProposals,
    },
    {
      name: 'review',
      summary: 'Show what was learned, and what looks risky',
      details:
        'The command only reads the proposal, unless you give --patterns, --hook-commands or --add-draft. Those options change the proposal.\n\nThe exit code is 3 if the proposal needs a closer look. That is the case if it has a dangerous rule or program, a program that only kubectl exec has started, or a program in a directory that everybody can write to.',
      operands: [{ name: 'PROPOSAL', completes: 'proposals' }],
      options: [
        ...AMENDMENTS,
        {
          flags: '--unused-for <time>',
          help: 'mark the programs that have not run for this long, such as 14d',
        },
        outputOption('table', 'wide', 'json', 'yaml', 'jsonpath=TEMPLATE'),
        NO_HEADERS,
      ],
      mainOptions: ['--output', '--unused-for', '--patterns'],
      examples: [
        ['proposal review deploy-web', 'Show how often, when and how each program was started'],
        [
          'proposal review deploy-web -o wide',
          'Also show pods, nodes and callers, and why a program is dangerous',
        ],
        ['proposal review deploy-web --unused-for 14d', 'Mark the programs that have not run for two weeks'],
      ],
      load: async () => (await import('../commands/review.ts')).review,
    },
    {
      name: 'allow',
      summary: 'Add executables to a proposal',
      details: 'If you add a pattern to a proposal, the pattern replaces the listed paths that it matches.',
      operands: ENTRIES.operands,
      options: [
        repeatable(
          '--command <arguments>',
          'replace the recorded commands of a shell, which "promote --restrict" allows, as in "[sh, -c, date]"',
        ),
        ...ENTRIES.options,
      ],
      examples: [['proposal allow deploy-web nginx /usr/bin/ps', 'Add an executable that learning missed']],
      load: async () => (await import('../commands/entries.ts')).createProposalCommand('allow'),
    },
    {
      name: 'deny',
      summary: 'Remove executables from a proposal',
      details:
        'Write each path as "proposal review" shows it, with all symbolic links resolved. The command fails if you name a path that is not listed, while the proposal lists a program of the same name, or a shell in place of sh. If a removed program runs again before you promote the proposal, the agents can add it to the proposal again.',
      ...ENTRIES,
      examples: [
        [
          'proposal deny deploy-web nginx /usr/bin/dash',
          'Remove the shell of a Debian image, if the container does not need it',
        ],
      ],
      load: async () => (await import('../commands/entries.ts')).createProposalCommand('deny'),
    },
    {
      name: 'prune',
      summary: 'Remove the programs that have not run for some time from a proposal',
      details:
        'Choose a time that is longer than the interval of your rarest job, or the programs of that job are removed from the proposal. The command keeps the programs that running pods needed for their start, the programs of probes and hooks, and the paths that you added yourself.',
      operands: [{ name: 'PROPOSAL', completes: 'proposals' }],
      options: [
        {
          flags: '--unused-for <time>',
          help: 'remove the programs that have not run for this long, such as 14d (required)',
        },
        DRY_RUN,
      ],
      examples: [['proposal prune deploy-web --unused-for 14d', 'Remove what has not run for two weeks']],
      load: async () => (await import('../commands/entries.ts')).pruneProposal,
    },
    {
      ...PROMOTE_COMMAND,
      summary: 'Another name for "promote", which turns a learned proposal into a policy',
      examples: [['proposal promote deploy-web', 'Create the policy deploy-web']],
    },
  ],
};
