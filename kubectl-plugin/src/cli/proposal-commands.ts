import {
  ALL_FORMATS,
  ALL_NAMESPACES,
  DATA_FORMATS,
  DRY_RUN,
  modeOption,
  NO_HEADERS,
  type OptionSpec,
  outputOption,
  repeatable,
  SELECTOR,
} from '../base/option-spec.ts';
import type { CommandSpec } from './command-spec.ts';
import { IMAGE_OPTIONS } from './image-commands.ts';

const MODE: OptionSpec = modeOption('"monitor" only reports (default); "protect" denies');

const AMENDMENTS: readonly OptionSpec[] = [
  { flags: '--patterns', help: 'replace paths that change with the suggested patterns' },
  { flags: '--hook-commands', help: 'add the files of probes and lifecycle hooks that never ran' },
  {
    flags: '--compare-draft',
    help: "read the workload's images, and list the paths that only their draft has",
  },
  { flags: '--add-draft', help: 'like --compare-draft, and add those paths' },
  ...IMAGE_OPTIONS,
];

const ENTRIES = {
  operands: [
    { name: 'PROPOSAL', completes: 'proposals' },
    { name: 'CONTAINER' },
    { name: 'EXECUTABLE', repeated: true },
  ],
  options: [{ flags: '--pattern', help: 'treat the executables as patterns with * or a final /**' }, DRY_RUN],
} as const;

/** The options that decide which policy a proposal becomes. */
export const PROMOTION_CHOICES: readonly OptionSpec[] = [
  MODE,
  { flags: '--deny-drift', help: 'deny allowed programs after they were overwritten, as protect does' },
  {
    flags: '--restrict',
    help: 'reserve the programs of start-up, probes and hooks, such as the shell, for those callers; the application and kubectl exec lose them',
  },
  ...AMENDMENTS,
  {
    flags: '--name <name>',
    help: 'name of the policy (default: that of the proposal, shortened if needed)',
  },
  {
    flags: '-y, --yes',
    help: 'with --mode protect: promote although the policy would deny what was learned, and do not ask about gaps in learning',
  },
];

export const PROMOTE_COMMAND: CommandSpec = {
  name: 'promote',
  summary: 'Promote proposals to policies',
  details: 'Labels each proposal and waits for its policy. The controller then deletes the proposal.',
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
    ['promote deploy-web --deny-drift', 'Create the policy that protect deploy/web would create'],
    [
      'promote deploy-web --deny-drift --restrict',
      'Also reserve the shell for the entrypoint and the probes',
    ],
    ['promote --all --deny-drift -n shop', 'Promote every proposal in a namespace'],
  ],
  load: async () => (await import('../commands/promote.ts')).promote,
};

export const PROPOSAL_COMMANDS: CommandSpec = {
  name: 'proposal',
  summary: 'Review and promote learned proposals',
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
      name: 'show',
      summary: 'Show one proposal',
      operands: [{ name: 'PROPOSAL', completes: 'proposals' }],
      options: [outputOption('table', 'json', 'yaml', 'name', 'jsonpath=TEMPLATE')],
      load: async () => (await import('../commands/show.ts')).showProposal,
    },
    {
      name: 'review',
      summary: 'Show the evidence and concerns for each path of a proposal',
      details:
        '--patterns, --hook-commands and --add-draft change the proposal. Exits with 3 if a rule is dangerous, or if a path is dangerous, was started only through kubectl exec, or is in a world-writable directory.',
      operands: [{ name: 'PROPOSAL', completes: 'proposals' }],
      options: [
        ...AMENDMENTS,
        { flags: '--unused-for <time>', help: 'mark paths that were not used for this long' },
        outputOption('table', 'wide', 'json', 'yaml', 'jsonpath=TEMPLATE'),
        NO_HEADERS,
      ],
      mainOptions: ['--output', '--unused-for', '--patterns'],
      examples: [
        ['proposal review deploy-web', 'Show how often, when and how each path was started'],
        ['proposal review deploy-web -o wide', 'Also show pods, nodes, callers, and why a path is dangerous'],
        ['proposal review deploy-web --unused-for 14d', 'Mark the paths that have not run for two weeks'],
      ],
      load: async () => (await import('../commands/review.ts')).review,
    },
    {
      name: 'allow',
      summary: 'Add executables to a proposal',
      details: 'A pattern replaces the paths that it matches.',
      operands: ENTRIES.operands,
      options: [
        repeatable(
          '--command <arguments>',
          'for --restrict: replace the recorded commands of a shell, as in "[sh, -c, date]"',
        ),
        ...ENTRIES.options,
      ],
      examples: [['proposal allow deploy-web nginx /usr/bin/ps', 'Add an executable that learning missed']],
      load: async () => (await import('../commands/proposal-allow.ts')).allowInProposal,
    },
    {
      name: 'deny',
      summary: 'Remove executables from a proposal',
      details: 'Learning can add a path again if it runs before the promotion.',
      ...ENTRIES,
      examples: [['proposal deny deploy-web nginx /bin/sh', 'Remove the shell']],
      load: async () => (await import('../commands/entries.ts')).createProposalCommand('deny'),
    },
    {
      name: 'prune',
      summary: 'Remove unused paths from a proposal',
      details:
        'Keeps what running pods needed to start, the files of probes and hooks, and paths added by hand.',
      operands: [{ name: 'PROPOSAL', completes: 'proposals' }],
      options: [
        { flags: '--unused-for <time>', help: 'remove paths that were not used for this long' },
        DRY_RUN,
      ],
      examples: [['proposal prune deploy-web --unused-for 14d', 'Remove what has not run for two weeks']],
      load: async () => (await import('../commands/entries.ts')).pruneProposal,
    },
    {
      name: 'diff',
      summary: 'Compare a proposal with a policy',
      details: 'The policy defaults to the name of the proposal. Exits with 3 if they differ.',
      operands: [
        { name: 'PROPOSAL', completes: 'proposals' },
        { name: 'POLICY', optional: true, completes: 'policies' },
      ],
      options: [outputOption(...DATA_FORMATS.slice(0, 3))],
      load: async () => (await import('../commands/compare.ts')).diffProposal,
    },
    { ...PROMOTE_COMMAND, examples: [] },
  ],
};
