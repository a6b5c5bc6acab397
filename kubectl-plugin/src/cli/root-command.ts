import {
  ALL_NAMESPACES,
  DATA_FORMATS,
  DRY_RUN,
  NO_HEADERS,
  type OptionSpec,
  outputOption,
  SELECTOR,
  VIOLATION_FILTERS,
  YES,
  ENFORCE,
} from '../base/option-spec.ts';
import { STATES } from '../model/workload-row.ts';
import type { CommandSpec } from './command-spec.ts';
import { IMAGE_COMMANDS } from './image-commands.ts';
import { POLICY_COMMANDS } from './policy-commands.ts';
import { PROPOSAL_COMMANDS, PROMOTE_COMMAND, PROMOTION_CHOICES } from './proposal-commands.ts';
import { PROTECT_COMMANDS } from './protect-commands.ts';

const WAIT: readonly OptionSpec[] = [
  { flags: '--wait', help: 'wait until all pods have been replaced and are available' },
  { flags: '--timeout <time>', help: 'how long to wait (default 5m)' },
];

const WAYS_TO_BEGIN = `Each new policy starts in monitor mode, which reports the programs that it does not allow, and denies nothing.

Begin with the whole cluster. Report every program that is not from its container's image. No pod restarts:
  kubectl runtime-enforcer protect cluster

That policy does not stop an injected shell command. So give each workload that handles untrusted input a policy that reports its shells. Its pods are replaced, and the recorded arguments can contain secrets:
  kubectl runtime-enforcer protect deploy/web --deny-shells --record

To allow a workload only the programs that the agents have learned from it, review them, turn them into a policy, and bind the workload to that policy instead:
  kubectl runtime-enforcer proposal review deploy-web
  kubectl runtime-enforcer promote deploy-web --deny-drift
  kubectl runtime-enforcer bind deploy/web deploy-web`;

export const ROOT: CommandSpec = {
  name: 'kubectl runtime-enforcer',
  summary: 'Decide which programs the containers of a cluster may start',
  details: WAYS_TO_BEGIN,
  subcommands: [
    ...PROTECT_COMMANDS,
    PROMOTE_COMMAND,
    PROPOSAL_COMMANDS,
    POLICY_COMMANDS,
    ...IMAGE_COMMANDS,
    {
      name: 'violations',
      summary: 'List the execs that policies reported or denied',
      details:
        'A violation stays in the list until you allow its program with "policy allow", or acknowledge it with "policy ack".\n\nOn a terminal, the violations of a shell command that differ only in their values share one row, which shows the newest of them. With -o wide, and in a pipe, each has its own row.\n\nThe origin of a violation shows how its program was started, and --origin filters by it. The origin "entrypoint" means that the entrypoint of the container, or a process below it, started the program. The origin "exec" means that kubectl exec, a probe or a hook did. The origin "snapshot" means that the agent found the program already running. To find the violations of probes, use --origin exec, because --origin probe matches nothing.',
      operands: [{ name: 'POLICY', optional: true, completes: 'policies' }],
      options: [
        { flags: '-w, --watch', help: 'after the list, keep printing new violations' },
        ...VIOLATION_FILTERS,
        { flags: '--policy <policy>', help: 'only the violations of this policy', completes: 'policies' },
        { flags: '--acknowledged', help: 'list the acknowledged violations instead, with their reasons' },
        ALL_NAMESPACES,
        outputOption('table', 'wide', 'json', 'yaml', 'jsonpath=TEMPLATE'),
        NO_HEADERS,
      ],
      mainOptions: ['--watch', '--all-namespaces', '--workload', '--since', '--output'],
      examples: [
        ['violations -A', 'List the violations of all namespaces'],
        ['violations -w', 'Watch for new violations'],
        [
          'violations -A --action protect --origin exec',
          'List the programs that kubectl exec, probes and hooks were denied',
        ],
        [
          'violations --policy deploy-web --since 1h -o wide',
          'Show the last hour of one policy, with the reason, origin, parent process, node and caller of each violation',
        ],
      ],
      load: async () => (await import('../commands/violations.ts')).listViolations,
    },
    {
      name: 'bind',
      summary: 'Bind a workload to a policy, which replaces its pods',
      details:
        'The command sets the label runtimeenforcer.kubewarden.io/policy in the pod template of the workload, so Kubernetes replaces the pods. The policy keeps its mode. The command warns if a container would no longer be checked, would change to monitor mode, or would lose a restriction such as drift: Deny. It does not warn if the new policy only allows more programs. It asks for confirmation before it changes the workload.',
      operands: [
        { name: 'WORKLOAD', completes: 'workloads' },
        { name: 'POLICY', completes: 'policies' },
      ],
      options: [...ENFORCE, YES, DRY_RUN, ...WAIT],
      mainOptions: ['--wait', '--yes', '--dry-run'],
      examples: [
        ['bind deployment/web deploy-web', 'Bind the Deployment web to the policy deploy-web'],
        ['bind deployment/web deploy-web --wait', 'Also wait until the new pods are available'],
      ],
      load: async () => (await import('../commands/bind.ts')).bind,
    },
    {
      name: 'unbind',
      summary: 'Remove the policy label from a workload, which replaces its pods',
      details:
        'When a workload is unbound, its policy is kept, and the policies of the cluster and of the namespace still apply to the new pods. The command asks for confirmation first.',
      operands: [{ name: 'WORKLOAD', completes: 'boundWorkloads' }],
      options: [...ENFORCE, YES, DRY_RUN, ...WAIT],
      examples: [['unbind deployment/web --yes', 'Unbind a Deployment without being asked for confirmation']],
      load: async () => (await import('../commands/bind.ts')).bind,
    },
    {
      name: 'migrate',
      summary: 'Convert the policies, proposals and labels of the previous API group, security.rancher.io',
      details:
        'The command copies the policies and proposals to the current API group, and keeps the old objects. It then changes the labels in the pod templates, which replaces the pods. It asks for confirmation first. The exit code is 3 if you must change an object by hand.',
      options: [ALL_NAMESPACES, ...ENFORCE, YES, DRY_RUN],
      examples: [['migrate -A --dry-run', 'Show what the command would convert in all namespaces']],
      load: async () => (await import('../kubewarden/migrate.ts')).migrate,
    },
    {
      name: 'explain',
      summary: 'Show whether a program would run in a pod, and why',
      details:
        'The command starts nothing in the pod. Its answer is "Runs" or "Denied", or "Not confirmed" if it is not known which rules the node enforces. POD can also be a workload, such as deploy/web.\n\nSome policies also check who starts a program, and with which arguments. To ask about such a rule, name the caller with --caller, and write the program and its arguments after --, as for kubectl exec.\n\nThe exit code is 3 if the exec would be a violation, in either mode.',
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
        { flags: '--library', help: 'ask whether the file may be loaded as a library' },
        {
          flags: '--caller <who>',
          help: 'who starts the program: a path, FirstProgram (the entrypoint) or Runtime (probes, hooks, kubectl exec)',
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
          'Ask whether a probe may run "sh -c pg_isready"',
        ],
      ],
      load: async () => (await import('../commands/explain.ts')).explain,
    },
    {
      name: 'test',
      summary: 'Run policy tests without a cluster',
      details:
        'The command runs every PolicyTest in the YAML and JSON files of DIRECTORY and its subdirectories, and follows symbolic links. A PolicyTest is a document that names a policy file, and lists execs that the policy should allow or deny. The exit code is 3 if a test fails.',
      operands: [{ name: 'DIRECTORY', completes: 'files' }],
      options: [
        outputOption('text', 'junit'),
        { flags: '--junit <file>', help: 'also write a JUnit report to this file', completes: 'files' },
      ],
      examples: [['test policies/ --junit report.xml', 'Run all tests and write a report for CI']],
      load: async () => (await import('../commands/test-policies.ts')).testPolicies,
    },
    {
      name: 'export',
      summary: 'Write policies as YAML for a git repository',
      details:
        'The YAML has no status, no default values outside its exceptions, and no exceptions that were added with --for. With -A, the command also exports cluster policies, but never their copies in the namespaces. A policy that a tool such as Flux manages is exported only if you name it, or if --directory has its file.\n\nWith --directory, the command overwrites files of the same name, and deletes no file. The exit code is 3 if the file of a policy that a tool manages is outdated but cannot be replaced, for example because it has comments.',
      operands: [{ name: 'POLICY', optional: true, repeated: true, completes: 'policies' }],
      options: [
        {
          flags: '-d, --directory <path>',
          help: 'write one file for each policy into this directory, instead of printing the policies',
          completes: 'files',
        },
        {
          flags: '--proposals',
          help: 'also export each proposal, as the policy that promote would create from it',
        },
        ALL_NAMESPACES,
        ...PROMOTION_CHOICES,
      ],
      mainOptions: ['--directory', '--proposals', '--all-namespaces', '--deny-drift', '--restrict'],
      examples: [
        ['export -A -d policies/', 'Write all policies of the cluster into a directory'],
        [
          'export deploy-web --proposals --deny-drift',
          'Print a proposal as a policy, so that you can commit it instead of promoting it',
        ],
      ],
      load: async () => (await import('../commands/export.ts')).exportPolicies,
    },
    {
      name: 'status',
      summary: 'Show the state of the agents, the controller and the policies',
      options: [
        { flags: '--pods', help: 'list each pod with its node, its policies, and whether they are enforced' },
        ALL_NAMESPACES,
        outputOption('table', 'wide', 'json', 'yaml', 'jsonpath=TEMPLATE'),
        NO_HEADERS,
      ],
      examples: [['status --pods -n shop', 'List the pods that have a policy']],
      load: async () => (await import('../commands/status.ts')).status,
    },
    {
      name: 'workloads',
      summary: 'Show how each workload is protected, and its next step',
      details:
        'The least protected workloads come first. The column NEXT STEP suggests a command for each workload. To run that command, type "kubectl runtime-enforcer" before it. A step that already begins with kubectl is a complete command.',
      options: [
        {
          flags: '--state <state>',
          help: `only these states, separated by commas: ${STATES.join(', ')}`,
          repeated: true,
          completes: STATES,
        },
        {
          flags: '--policy <policy>',
          help: 'list only the workloads that use this policy',
          completes: 'policies',
        },
        {
          flags: '--with-violations',
          help: 'list only the workloads with violations that are neither allowed nor acknowledged',
        },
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
      summary: 'Check the installation, and suggest repairs',
      details: 'The exit code is 3 if the command finds an error or a warning.',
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
          help: 'only check a rollback: list the policies with fields that this earlier version does not have',
        },
        outputOption(...DATA_FORMATS, 'wide'),
      ],
      mainOptions: ['--nodes', '--rollback-to', '--output'],
      examples: [
        ['doctor', 'Check the installation and all bound workloads'],
        ['doctor -o wide', 'Also show whether pods can start before the agent of a new or rebooted node'],
        ['doctor --nodes', 'Check the nodes before the installation'],
        ['doctor --rollback-to 0.11.0', 'Check the policies before you roll back to version 0.11.0'],
      ],
      load: async () => (await import('../commands/doctor.ts')).doctor,
    },
    {
      name: 'ui',
      summary: 'Review workloads and violations in a browser',
      details:
        'The command serves a page on 127.0.0.1 with the workloads, their proposals and their violations. The page reads and changes the cluster with your own permissions. Without -n, it shows all namespaces, provided that you may list their policies.',
      options: [
        { flags: '--no-browser', help: 'print the address of the page, and do not open a browser' },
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
      examples: [['version --client', 'Print the version of the plugin, without contacting a cluster']],
      load: async () => (await import('../commands/version.ts')).version,
    },
    {
      name: 'completion',
      summary: 'Print the shell completion script for kubectl',
      details:
        'Save the script as kubectl_complete-runtime_enforcer in a directory on your PATH, and make it executable. kubectl then uses the script to complete the commands of this plugin.',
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
