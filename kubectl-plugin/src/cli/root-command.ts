import {
  ALL_NAMESPACES,
  DATA_FORMATS,
  DRY_RUN,
  FILE,
  modeOption,
  NO_HEADERS,
  type OptionSpec,
  outputOption,
  SELECTOR,
  VIOLATION_FILTERS,
  YES,
} from '../base/option-spec.ts';
import { STATES } from '../output/workload-row.ts';
import type { CommandSpec } from './command-spec.ts';
import { IMAGE_COMMANDS } from './image-commands.ts';
import { POLICY_COMMANDS } from './policy-commands.ts';
import { PROPOSAL_COMMANDS, PROMOTE_COMMAND, PROMOTION_CHOICES } from './proposal-commands.ts';
import { DEFAULT_POLICY_COMMANDS, PROTECT_COMMANDS } from './protect-commands.ts';

const WAIT: readonly OptionSpec[] = [
  { flags: '--wait', help: 'wait until all pods are new and available' },
  { flags: '--timeout <time>', help: 'how long to wait (default 5m)' },
];

export const ROOT: CommandSpec = {
  name: 'kubectl runtime-enforcer',
  summary: 'Decide which executables the containers of a cluster may start',
  details:
    'The first step reports every program that is not from its image, and every shell that an application starts. It denies nothing:\n  kubectl runtime-enforcer protect cluster --restrict',
  subcommands: [
    ...PROTECT_COMMANDS,
    ...DEFAULT_POLICY_COMMANDS,
    PROMOTE_COMMAND,
    PROPOSAL_COMMANDS,
    POLICY_COMMANDS,
    ...IMAGE_COMMANDS,
    {
      name: 'violations',
      summary: 'List policy violations',
      operands: [{ name: 'POLICY', optional: true, completes: 'policies' }],
      options: [
        { flags: '-w, --watch', help: 'watch for new violations after listing' },
        ...VIOLATION_FILTERS,
        { flags: '--policy <policy>', help: 'only the violations of a policy', completes: 'policies' },
        { flags: '--acknowledged', help: 'list acknowledged violations with their reasons' },
        ALL_NAMESPACES,
        outputOption('table', 'wide', 'json', 'yaml', 'jsonpath=TEMPLATE'),
        NO_HEADERS,
      ],
      mainOptions: ['--watch', '--all-namespaces', '--workload', '--since', '--output'],
      examples: [
        ['violations -A', 'List the active violations of all namespaces'],
        ['violations -w', 'Watch for new violations'],
        [
          'violations -A --action protect --origin exec',
          'List what was denied in kubectl exec, probes and hooks',
        ],
        [
          'violations --policy deploy-web --since 1h -o wide',
          'Include reason, origin, parent, node and caller',
        ],
      ],
      load: async () => (await import('../commands/violations.ts')).listViolations,
    },
    {
      name: 'bind',
      summary: 'Bind a workload to a policy',
      details:
        'Labels the pod template, which replaces the pods. Says what protection they lose, and asks for confirmation first.',
      operands: [
        { name: 'WORKLOAD', completes: 'workloads' },
        { name: 'POLICY', completes: 'policies' },
      ],
      options: [YES, DRY_RUN, ...WAIT],
      examples: [['bind deployment/web deploy-web', 'Bind a Deployment']],
      load: async () => (await import('../commands/bind.ts')).bind,
    },
    {
      name: 'unbind',
      summary: 'Unbind a workload from its policy',
      operands: [{ name: 'WORKLOAD', completes: 'boundWorkloads' }],
      options: [YES, DRY_RUN, ...WAIT],
      examples: [['unbind deployment/web --yes', 'Return a Deployment to learning']],
      load: async () => (await import('../commands/bind.ts')).bind,
    },
    {
      name: 'migrate',
      summary: 'Convert objects and labels of the API group security.rancher.io',
      details:
        'Copies policies and proposals, then relabels pod templates, which replaces the pods. Asks for confirmation first, and keeps the old objects. Exits with 3 if an object needs a manual change.',
      options: [ALL_NAMESPACES, YES, DRY_RUN],
      load: async () => (await import('../legacy/migrate.ts')).migrate,
    },
    {
      name: 'explain',
      summary: 'Explain whether a container may start an executable',
      details:
        'The answer is "Runs", "Denied" or "Not confirmed". POD can also be a workload, such as deploy/web. For conditions, the command follows --, as in kubectl exec. Exits with 3 if the exec is a violation.',
      operands: [
        { name: 'POD', completes: 'pods' },
        { name: 'EXECUTABLE' },
        { name: 'COMMAND', optional: true, repeated: true },
      ],
      options: [
        {
          flags: '-c, --container <name>',
          help: 'the container (default: the one that kubectl exec chooses)',
          completes: 'podContainers',
        },
        { flags: '--changed', help: 'assume that the file was changed or created in the container' },
        { flags: '--library', help: 'ask about loading the file as a library' },
        {
          flags: '--caller <who>',
          help: 'the path of the calling program, FirstProgram, or Runtime for probes, hooks and kubectl exec',
          completes: ['FirstProgram', 'Runtime'],
        },
        outputOption(...DATA_FORMATS, 'wide'),
      ],
      mainOptions: ['--container', '--changed', '--caller'],
      examples: [
        ['explain deploy/web /usr/bin/curl', 'Ask whether a Deployment may start curl, and why'],
        [
          'explain deploy/web /usr/bin/ls --changed',
          'Ask about a file that was overwritten in the container',
        ],
        [
          'explain db-0 /usr/bin/dash --caller Runtime -- sh -c pg_isready',
          'Ask about the command of a probe',
        ],
      ],
      load: async () => (await import('../commands/explain.ts')).explain,
    },
    {
      name: 'simulate',
      summary: 'Evaluate recorded execs against a policy',
      details:
        'The execs come from the violations of the policy (including acknowledged ones), the proposal of the same name, or a violation file written by the agent. Exits with 3 if any exec is a violation.',
      operands: [{ name: 'POLICY', optional: true, completes: 'policies' }],
      options: [
        FILE,
        {
          flags: '--recorded <what>',
          help: '"violations" (default), "proposal", or a file of JSON lines; - for standard input',
          completes: ['violations', 'proposal'],
        },
        modeOption('override the policy mode'),
        outputOption(...DATA_FORMATS),
        NO_HEADERS,
      ],
      load: async () => (await import('../commands/simulate.ts')).simulatePolicy,
    },
    {
      name: 'test',
      summary: 'Run policy tests without a cluster',
      details:
        'A PolicyTest document names a policy file and the execs that it should allow or deny. Exits with 3 if a test fails.',
      operands: [{ name: 'DIRECTORY', completes: 'files' }],
      options: [
        outputOption('text', 'junit'),
        { flags: '--junit <file>', help: 'also write a JUnit report', completes: 'files' },
      ],
      examples: [['test policies/ --junit report.xml', 'Run all tests and write a report for CI']],
      load: async () => (await import('../commands/test-policies.ts')).testPolicies,
    },
    {
      name: 'export',
      summary: 'Write policies as YAML for a git repository',
      details:
        'Leaves out the status, defaults and managed policies, and the policies of Argo CD, Flux or Helm that you do not name. With -A it includes cluster policies. It replaces files, and deletes none.',
      operands: [{ name: 'POLICY', optional: true, repeated: true, completes: 'policies' }],
      options: [
        {
          flags: '-d, --directory <path>',
          help: 'write one file for each policy, instead of printing them',
          completes: 'files',
        },
        {
          flags: '--proposals',
          help: 'include proposals, as the policies that promote would create with the same options',
        },
        ALL_NAMESPACES,
        ...PROMOTION_CHOICES,
      ],
      mainOptions: ['--directory', '--proposals', '--all-namespaces', '--deny-drift', '--restrict'],
      examples: [
        ['export -A -d policies/', 'Write all policies of the cluster'],
        ['export deploy-web --proposals --deny-drift', 'Print a learned policy, for git to create'],
      ],
      load: async () => (await import('../commands/export.ts')).exportPolicies,
    },
    {
      name: 'status',
      summary: 'Summarize components, policies and pods',
      options: [
        { flags: '--pods', help: 'list the policy, node and enforcement state of each pod' },
        ALL_NAMESPACES,
        outputOption('table', 'wide', 'json', 'yaml', 'jsonpath=TEMPLATE'),
        NO_HEADERS,
      ],
      examples: [['status --pods -n shop', 'List the pods that have a policy']],
      load: async () => (await import('../commands/status.ts')).status,
    },
    {
      name: 'workloads',
      summary: 'List every workload with its state, policies, violations and next step',
      details:
        'The least protected workloads come first. The next step is a command of this plugin, unless it begins with kubectl.',
      options: [
        {
          flags: '--state <state>',
          help: `list only these states, separated by commas: ${STATES.join(', ')}`,
          repeated: true,
          completes: STATES,
        },
        {
          flags: '--policy <policy>',
          help: 'list only the workloads that use this policy',
          completes: 'policies',
        },
        { flags: '--with-violations', help: 'list only the workloads with active violations' },
        SELECTOR,
        ALL_NAMESPACES,
        outputOption('table', 'wide', 'json', 'yaml', 'csv', 'jsonpath=TEMPLATE'),
        NO_HEADERS,
      ],
      mainOptions: ['--all-namespaces', '--state', '--with-violations', '--output'],
      examples: [
        ['workloads -A', 'Show how each workload of the cluster is protected'],
        ['workloads -A --state withoutPolicy,learning', 'List the workloads that have no policy'],
        ['workloads -A -o csv > workloads.csv', 'Write a table for a spreadsheet'],
      ],
      load: async () => (await import('../commands/workloads.ts')).workloads,
    },
    {
      name: 'doctor',
      summary: 'Diagnose problems and suggest repair commands',
      details: 'Exits with 3 if it finds an error or a warning.',
      options: [
        {
          flags: '--nodes',
          help: 'only check whether the nodes can run the agent, with a short-lived pod on each',
        },
        {
          flags: '--image <image>',
          help: "with --nodes: the agent's image (default: the one that npm run images builds)",
        },
        { flags: '-l, --selector <selector>', help: 'with --nodes: check only the nodes with these labels' },
        {
          flags: '--rollback-to <version>',
          help: 'only name what this release cannot read, or would deny again',
        },
        outputOption(...DATA_FORMATS, 'wide'),
      ],
      mainOptions: ['--nodes', '--rollback-to', '--output'],
      examples: [
        ['doctor', 'Check the installation and all bound workloads'],
        ['doctor -o wide', 'Also show whether pods can start before the agent of a new or rebooted node'],
        ['doctor --nodes', 'Check the nodes before the installation'],
        ['doctor --rollback-to 0.3.0', 'Check the policies before a rollback'],
      ],
      load: async () => (await import('../commands/doctor.ts')).doctor,
    },
    {
      name: 'ui',
      summary: 'Review workloads, proposals and violations in a browser',
      details:
        'Serves a page on 127.0.0.1 that acts with your permissions. Without -n, it shows all namespaces if you may list their policies.',
      options: [
        { flags: '--no-browser', help: 'only print the address' },
        { flags: '--port <port>', help: 'the local port (default: a free one)' },
        {
          flags: '--idle-timeout <time>',
          help: 'exit this long after the last page was closed; 0 never exits (default 15m)',
        },
      ],
      mainOptions: ['--no-browser', '--port'],
      examples: [
        ['ui -n shop', 'Open the page for one namespace'],
        ['ui --no-browser --port 8080', 'Only print the address, for example to forward the port with ssh'],
      ],
      load: async () => (await import('../ui/ui-command.ts')).serveUi,
    },
    {
      name: 'version',
      summary: 'Print the versions of the plugin and the cluster components',
      options: [{ flags: '--client', help: 'print only the plugin version' }, outputOption(...DATA_FORMATS)],
      examples: [['version --client', 'Print the version without a cluster']],
      load: async () => (await import('../commands/version.ts')).version,
    },
    {
      name: 'completion',
      summary: 'Print the shell completion script for kubectl',
      details: 'kubectl looks for it on PATH under the name kubectl_complete-runtime_enforcer.',
      examples: [
        [
          'completion > ~/bin/kubectl_complete-runtime_enforcer && chmod +x ~/bin/kubectl_complete-runtime_enforcer',
          'Install the script',
        ],
      ],
      load: async () => (await import('../commands/usage.ts')).printCompletion,
    },
    {
      name: 'options',
      summary: 'List the global options that every command accepts',
      load: async () => (await import('../commands/usage.ts')).printKubeOptions,
    },
  ],
};
