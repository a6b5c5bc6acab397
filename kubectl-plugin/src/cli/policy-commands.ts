import {
  ALL_FORMATS,
  ALL_NAMESPACES,
  DATA_FORMATS,
  DRY_RUN,
  FILE,
  NO_HEADERS,
  type OptionSpec,
  outputOption,
  repeatable,
  SELECTOR,
  UNUSED_YES,
  VIOLATION_FILTERS,
  YES,
} from '../base/option-spec.ts';
import type { CommandSpec, OperandSpec } from './command-spec.ts';
import { IGNORE, IMAGE_OPTIONS } from './image-commands.ts';

const POLICY: OperandSpec = { name: 'POLICY', completes: 'policies' };
const EXECUTABLE = { name: 'EXECUTABLE', optional: true, repeated: true } as const;
const CONTAINER: OperandSpec = { name: 'CONTAINER', optional: true, completes: 'policyContainers' };
const WAIT: readonly OptionSpec[] = [
  { flags: '--wait', help: 'wait until the change is in force' },
  { flags: '--timeout <time>', help: 'how long to wait (default 1m)' },
];

const ONE_CONTAINER: OptionSpec = { flags: '--container <name>', help: 'switch only this container' };
const PATTERN: OptionSpec = {
  flags: '--pattern',
  help: 'treat the executables as patterns with * or a final /**',
};

const LIBRARY: OptionSpec = {
  flags: '--library',
  help: 'treat the executables as entries of allowedLibraries',
};
const IMAGE: OptionSpec = {
  flags: '--image <image>',
  help: 'write an exception that covers only this repository',
};
const EVERYWHERE: OptionSpec = {
  ...ALL_NAMESPACES,
  help: 'for a cluster policy, with --image or --workload: in all namespaces',
};
const ADDITIONS: readonly OptionSpec[] = [
  { flags: '--add-container', help: 'add the container to the policy if it is missing' },
  { flags: '--workload <kind/name>', help: 'write an exception that covers only this workload' },
  { flags: '--for <time>', help: 'write an exception that ends after this time; 0 withdraws it' },
  { flags: '--reason <text>', help: 'the reason of the exception' },
];

export const POLICY_COMMANDS: CommandSpec = {
  name: 'policy',
  summary: 'View and change policies',
  subcommands: [
    {
      name: 'list',
      summary: 'List policies',
      operands: [{ name: 'POLICY', optional: true, repeated: true, completes: 'policies' }],
      options: [ALL_NAMESPACES, SELECTOR, outputOption(...ALL_FORMATS), NO_HEADERS],
      examples: [['policy list -A', 'List the policies of all namespaces']],
      load: async () => (await import('../commands/listing.ts')).listPolicies,
    },
    {
      name: 'show',
      summary: 'Show a policy',
      details: 'To show a policy named "protection", use: policy show wp/protection',
      operands: [{ ...POLICY, optional: true }],
      options: [outputOption('table', 'json', 'yaml', 'name', 'jsonpath=TEMPLATE')],
      examples: [['policy show deploy-web', 'Show allow-lists, node status and violations']],
      load: async () => (await import('../commands/show.ts')).showPolicy,
      subcommands: [
        {
          name: 'protection',
          summary: 'List workloads with their policies',
          options: [ALL_NAMESPACES, outputOption(...DATA_FORMATS), NO_HEADERS],
          load: async () => (await import('../legacy/protection.ts')).showProtection,
        },
      ],
    },
    {
      name: 'protect',
      summary: 'Switch a policy to protect mode, which denies unlisted executables',
      details: 'Lists the recorded executables that it will deny.',
      operands: [POLICY],
      options: [
        ONE_CONTAINER,
        { flags: '--workload <kind/name>', help: 'only withdraw the exemption of this workload' },
        { flags: '--image <image>', help: 'only withdraw the exemption of this repository' },
        UNUSED_YES,
        DRY_RUN,
        ...WAIT,
      ],
      examples: [
        ['policy protect deploy-web', 'Switch the mode without restarting pods'],
        ['policy protect deploy-web --wait', 'Wait until the nodes enforce the new mode'],
      ],
      load: async () => (await import('../commands/policy-mode.ts')).createModeCommand('protect'),
    },
    {
      name: 'monitor',
      summary: 'Switch a policy to monitor mode, which only reports unlisted executables',
      details:
        'With --workload, it writes an exception without an end. With --for too, it writes an opening, which a sync from git leaves alone. Repeat the command to extend the opening.',
      operands: [POLICY],
      options: [
        ONE_CONTAINER,
        {
          flags: '--workload <kind/name>',
          help: 'exempt only this workload, which need not exist yet',
        },
        { flags: '--image <image>', help: 'exempt only this repository, by an exception without an end' },
        { flags: '--for <time>', help: 'with --workload: open it only for this time; 0 closes it' },
        { flags: '--reason <text>', help: 'with --for: the reason of the opening' },
        DRY_RUN,
        ...WAIT,
      ],
      examples: [
        ['policy monitor deploy-web', 'Stop denying executables'],
        [
          'policy monitor only-images --workload deploy/orders --for 2h --reason "release 1.0"',
          'Let a new workload run in monitor mode for two hours',
        ],
      ],
      load: async () => (await import('../commands/policy-mode.ts')).createModeCommand('monitor'),
    },
    {
      name: 'canary',
      summary: 'Let labelled pods of a protected workload run in monitor mode for a time',
      details: 'Applies to pods with the label runtimeenforcer.kubewarden.io/mode=monitor.',
      operands: [POLICY],
      options: [
        { flags: '--for <time>', help: 'length of the window; 0 ends it (default 1h)' },
        DRY_RUN,
        ...WAIT,
      ],
      examples: [['policy canary deploy-web --for 2h', 'Monitor labelled pods for two hours']],
      load: async () => (await import('../commands/policy-mode.ts')).canary,
    },
    {
      name: 'allow',
      summary: 'Add executables to the allow-list of a container',
      details:
        'Paths must be absolute, with all symbolic links resolved. Existing entries are kept. The container "*" stands for defaultRules. For a cluster policy, the command adds an exception. With --from-violations, that exception covers the workload of the violation, or the image of an injected sidecar or a generated Deployment. A later --for replaces the end of an exception. With --from-violations -A alone, it shows the shell commands that monitor mode has recorded, asks, and grants each workload its own. With ns/NAME in place of -A, it does so in one namespace.',
      operands: [POLICY, CONTAINER, { ...EXECUTABLE, completes: 'allowablePaths' }],
      options: [
        {
          flags: '--from-violations',
          help: 'make the narrowest change that resolves the active violations, or those of the given executables',
        },
        {
          flags: '--allow-drift',
          help: 'with --from-violations: also allow programs that were changed or created',
        },
        repeatable('--id <id>', 'with --from-violations: only this violation'),
        {
          flags: '--image <image>',
          help: `${IMAGE.help}; with --from-violations: only the violations of this repository, or of this tag`,
        },
        PATTERN,
        LIBRARY,
        { flags: '--foreign-root', help: 'allow all host files (dangerous)' },
        ...ADDITIONS,
        {
          ...EVERYWHERE,
          help: `${EVERYWHERE.help}; with --from-violations alone: the shell commands of all workloads`,
        },
        { ...YES, help: 'with --from-violations -A or ns/NAME: skip the confirmation prompt' },
        DRY_RUN,
        ...WAIT,
      ],
      mainOptions: ['--from-violations', '--workload', '--for', '--reason', '--dry-run'],
      examples: [
        ['policy allow deploy-web nginx /usr/bin/ps', 'Allow one executable in the container nginx'],
        ['policy allow deploy-web --from-violations', 'Allow what the active violations report'],
        [
          'policy allow only-images --from-violations -A',
          'Grant all workloads their recorded shell commands',
        ],
        [
          'policy allow only-images app /data/tool --workload deploy/web --for 2h --reason "migration"',
          'Make an exception for one workload, for two hours',
        ],
        ['policy allow only-images app /data/tool --workload deploy/web --for 0', 'Withdraw that exception'],
        [
          "policy allow only-images '*' /vault/agent --image hashicorp/vault -A",
          "Allow a sidecar's program in all namespaces of the cluster policy",
        ],
      ],
      load: async () => (await import('../commands/entries.ts')).allow,
    },
    {
      name: 'deny',
      summary: 'Remove executables from the allow-list of a container',
      details:
        'It also withdraws them from the exceptions for that container. With --workload or --image, only from those exceptions.',
      operands: [POLICY, CONTAINER, { ...EXECUTABLE, completes: 'allowedPaths' }],
      options: [
        PATTERN,
        LIBRARY,
        { flags: '--foreign-root', help: 'stop allowing host files' },
        { flags: '--workload <kind/name>', help: 'withdraw only from the exceptions for this workload' },
        { flags: '--image <image>', help: 'withdraw only from the exceptions for this repository' },
        EVERYWHERE,
        DRY_RUN,
        ...WAIT,
      ],
      load: async () => (await import('../commands/entries.ts')).deny,
    },
    {
      name: 'set',
      summary: 'Change the settings of a container',
      details:
        'A setting is NAME=VALUE, LIST+=ENTRY or LIST-=ENTRY, for any field of executables and for extendsDefault. The container "*" stands for defaultRules. Write a shell command with line breaks as a string of JSON.',
      operands: [
        POLICY,
        { name: 'CONTAINER', completes: 'policyContainers' },
        { name: 'SETTING', repeated: true },
      ],
      options: [IMAGE, ...ADDITIONS, EVERYWHERE, DRY_RUN, ...WAIT],
      examples: [
        [
          'policy set deploy-web app drift=Deny memoryFiles=Allow',
          'Deny changed files, and allow memory files',
        ],
        ["policy set only-images '*' 'denied+=/usr/bin/apt*'", 'Forbid a package manager in all containers'],
        ["policy set only-images '*' violationArguments=Record -A", 'Record arguments in the whole cluster'],
        ['policy set db postgres "allowedCommands+=[sh, -c, pg_isready]"', 'Allow the command of a probe'],
        [
          'policy set deploy-web app "allowedShellCommands+=ping -c1 {}"',
          'Allow one shell call, with any host name',
        ],
      ],
      load: async () => (await import('../commands/entries.ts')).set,
    },
    {
      name: 'exceptions',
      summary: 'List exceptions: whom each covers, who granted it, why, and when it ends',
      options: [ALL_NAMESPACES, outputOption('wide', ...DATA_FORMATS), NO_HEADERS],
      examples: [['policy exceptions -A', 'List the exceptions of the whole cluster']],
      load: async () => (await import('../commands/exceptions.ts')).exceptions,
    },
    {
      name: 'ack',
      summary: 'Acknowledge violations',
      details:
        'Select violations by id, by filters, or with --all. Without ids, the command lists the violations and asks on a terminal. An acknowledgement allows nothing.',
      operands: [
        { ...POLICY, optional: true },
        { name: 'VIOLATION-ID', optional: true, repeated: true, completes: 'violationIds' },
      ],
      options: [
        { flags: '--reason <text>', help: 'the reason; read from standard input if omitted' },
        ...VIOLATION_FILTERS,
        { flags: '--all', help: 'all active violations of the policy, or else of the namespace' },
        ALL_NAMESPACES,
        YES,
        DRY_RUN,
        ...WAIT,
      ],
      mainOptions: ['--reason', '--workload', '--origin', '--all'],
      examples: [
        ['policy ack deploy-web 3 --reason "debug session of 12 May"', 'Acknowledge violation 3'],
        [
          'policy ack --workload deploy/web --origin exec --reason "incident 4711"',
          'Acknowledge what kubectl exec, probes and hooks started in a Deployment',
        ],
      ],
      load: async () => (await import('../commands/acknowledge.ts')).acknowledge,
    },
    {
      name: 'diff',
      summary: 'Compare policies with a proposal, a file or a directory',
      details:
        'The proposal defaults to the name of the policy. Without a policy, it compares all that -f has, and names those that the files lack: in their namespaces, or with -A in the whole cluster. Exits with 3 if they differ.',
      operands: [
        { ...POLICY, optional: true },
        { name: 'PROPOSAL', optional: true, completes: 'proposals' },
      ],
      options: [FILE, ALL_NAMESPACES, outputOption(...DATA_FORMATS.slice(0, 3))],
      examples: [
        ['policy diff deploy-web -f web.yaml', 'Preview a file before applying it'],
        ['policy diff -A -f policies/', 'Compare the files of export -A with the cluster'],
      ],
      load: async () => (await import('../commands/compare.ts')).diffPolicy,
    },
    {
      name: 'handover',
      summary: 'Let git remove any field of a policy that git did not create',
      details:
        'Makes the tool that applies the policy the only owner of its spec. The next sync then removes what the file lacks. Lists those fields first, and asks on a terminal.',
      operands: [POLICY],
      options: [YES, DRY_RUN],
      examples: [['policy handover deploy-web', 'After the first sync of a promoted policy']],
      load: async () => (await import('../commands/handover.ts')).handOver,
    },
    {
      name: 'prune',
      summary: 'Remove the paths that no image of the rollout history contains',
      details:
        'Reads the images of all pods and stored revisions. Lists the paths and asks for confirmation first.',
      operands: [{ ...POLICY, optional: true }],
      options: [
        {
          flags: '--rollback-to <version>',
          help: 'instead, remove from all exceptions what this release cannot read',
        },
        YES,
        IGNORE,
        DRY_RUN,
        ...IMAGE_OPTIONS,
      ],
      examples: [
        ['policy prune deploy-web --dry-run', 'List the paths of images that are no longer used'],
        ['policy prune --rollback-to 0.2.0', 'Keep a rollback from widening an exception'],
      ],
      load: async () => (await import('../commands/policy-prune.ts')).prunePolicy,
    },
    {
      name: 'create',
      summary: 'Create policies from a file, or from a preset',
      details: 'All policies in the file are validated before the first is created.',
      options: [
        FILE,
        repeatable('--from <preset>', 'copy the preset of a common sidecar or node agent, in monitor mode'),
        {
          flags: '--name <name>',
          help: 'with --from: the name of the policy (default: that of the first preset)',
        },
        { flags: '-c, --container <name>', help: 'with one --from: the name of the container' },
        DRY_RUN,
        outputOption('name', 'json', 'yaml'),
      ],
      examples: [
        ['policy create -f web.yaml --dry-run=server', 'Validate the policies on the server'],
        ['policy create --from fluent-bit', 'Create a policy for Fluent Bit'],
      ],
      load: async () => (await import('../commands/create.ts')).createPolicies,
    },
  ],
};
