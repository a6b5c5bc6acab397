import {
  ALL_FORMATS,
  ALL_NAMESPACES,
  DATA_FORMATS,
  DRY_RUN,
  FILE,
  MONITOR_REASON,
  NO_HEADERS,
  type OptionSpec,
  outputOption,
  repeatable,
  SELECTOR,
  VIOLATION_FILTERS,
  YES,
  ENFORCE,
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

const ONE_CONTAINER: OptionSpec = {
  flags: '--container <name>',
  help: 'change the mode of this container only',
};
const PATTERN: OptionSpec = {
  flags: '--pattern',
  help: 'treat each EXECUTABLE as a pattern, which may contain * or end with /**',
};

const LIBRARY: OptionSpec = {
  flags: '--library',
  help: 'treat each EXECUTABLE as a library to load (allowedLibraries), not as a program',
};
const IMAGE: OptionSpec = {
  flags: '--image <image>',
  help: 'add an exception for only the containers with this image, whatever its tag',
};
const EVERYWHERE: OptionSpec = {
  ...ALL_NAMESPACES,
  help: 'with --image or --workload: apply the change in all namespaces of a cluster policy',
};
const ADDITIONS: readonly OptionSpec[] = [
  { flags: '--add-container', help: 'add the container to the policy if it is missing' },
  { flags: '--workload <kind/name>', help: 'add an exception for only this workload, such as deploy/web' },
  { flags: '--for <time>', help: 'add an exception that ends after this time, such as 2h; 0 removes it' },
  { flags: '--reason <text>', help: 'why the exception is needed; it is stored in the policy' },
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
      summary: 'Show the rules, the state and the violations of a policy',
      details: 'To show a policy named "protection", use: policy show wp/protection',
      operands: [{ ...POLICY, optional: true }],
      options: [outputOption('table', 'json', 'yaml', 'name', 'jsonpath=TEMPLATE')],
      examples: [['policy show deploy-web', 'Show the policy deploy-web']],
      load: async () => (await import('../commands/show.ts')).showPolicy,
      subcommands: [
        {
          name: 'protection',
          summary: 'List workloads with their policies',
          options: [ALL_NAMESPACES, outputOption(...DATA_FORMATS), NO_HEADERS],
          examples: [['policy show protection -A', 'List the workloads of all namespaces']],
          load: async () => (await import('../kubewarden/protection.ts')).showProtection,
        },
      ],
    },
    {
      name: 'protect',
      summary: 'Switch a policy to protect mode, which denies what the policy does not allow',
      details:
        'The command lists the known programs that protect mode will deny. The change applies to the next exec. No pod restarts, and no running program is stopped.\n\nThe command changes nothing and fails if protect mode would deny the entrypoint of a container, if neither learning nor monitor mode has seen a learned container start, or if a privileged DaemonSet may break.',
      operands: [POLICY],
      options: [
        ONE_CONTAINER,
        {
          flags: '--workload <kind/name>',
          help: 'only end the exception that keeps this workload in monitor mode',
        },
        { flags: '--image <image>', help: 'only end the exception that keeps this image in monitor mode' },
        { ...YES, help: 'switch even if that may deny an entrypoint or break a privileged DaemonSet' },
        ...ENFORCE,
        DRY_RUN,
        ...WAIT,
      ],
      examples: [
        ['policy protect deploy-web', 'Start denying the programs that the policy does not allow'],
        [
          'policy protect only-images --workload deploy/web',
          'Protect a workload that an exception has kept in monitor mode',
        ],
        ['policy protect deploy-web --wait', 'Start denying, and wait until the nodes enforce the new mode'],
      ],
      load: async () => (await import('../commands/policy-mode.ts')).createModeCommand('protect'),
    },
    {
      name: 'monitor',
      summary: 'Switch a policy to monitor mode, which only reports violations',
      details:
        'With --workload or --image, the policy keeps its mode, and gets an exception that keeps only those containers in monitor mode. The exception lasts until you run "policy protect" with the same option.\n\nWith --workload and --for, monitor mode ends by itself after that time. This temporary exception is stored outside the spec, so a sync from git does not remove it. To extend the time, repeat the command.',
      operands: [POLICY],
      options: [
        ONE_CONTAINER,
        {
          flags: '--workload <kind/name>',
          help: 'switch only this workload, which need not exist yet',
        },
        { flags: '--image <image>', help: 'switch only the containers with this image, whatever its tag' },
        {
          flags: '--for <time>',
          help: 'with --workload: switch for this time only, such as 2h; 0 ends that time early',
        },
        MONITOR_REASON,
        DRY_RUN,
        ...WAIT,
      ],
      examples: [
        ['policy monitor deploy-web', 'Let the policy report violations instead of denying them'],
        [
          'policy monitor only-images --workload deploy/orders --for 2h --reason "release 1.0"',
          'Let a new workload run in monitor mode for two hours',
        ],
      ],
      load: async () => (await import('../commands/policy-mode.ts')).createModeCommand('monitor'),
    },
    {
      name: 'canary',
      summary: 'Let canary pods run in monitor mode for a time, while the other pods stay protected',
      details:
        'A canary pod is a pod with the label runtimeenforcer.kubewarden.io/mode=monitor. Use one to find out which programs a new image needs before you roll the image out. When the time that you allowed for canary pods has passed, the label has no effect any more. Cluster policies and policies for all pods of a namespace ignore the label, and can still deny.',
      operands: [POLICY],
      options: [
        {
          flags: '--for <time>',
          help: 'how long canary pods stay in monitor mode; 0 ends that time early (default 1h)',
        },
        DRY_RUN,
        ...WAIT,
      ],
      examples: [
        [
          'policy canary deploy-web --for 2h',
          'Let the canary pods of a policy run in monitor mode for two hours',
        ],
      ],
      load: async () => (await import('../commands/policy-mode.ts')).canary,
    },
    {
      name: 'allow',
      summary: 'Allow a program, or what the violations report',
      details:
        'Write each path as an absolute path with all symbolic links resolved. On Debian, for example, /bin/sh is /usr/bin/dash. What the policy already allows stays allowed. The container "*" stands for defaultRules, which apply to every container that has no rules of its own.\n\nFor a cluster policy, the command adds an exception, so that the policy stays as strict for everything else. With --from-violations, the exception covers the workload that had the violation. For an injected sidecar, or a Deployment that an operator generates for each version, it covers the image instead.\n\nWith --from-violations and -A, and without --workload or --image, "policy allow" allows only shell commands. It shows the shell commands that were recorded in monitor mode, asks for confirmation, and allows each workload its own shell commands. To do that in one namespace, write ns/NAME instead of -A. That form also works for the policy of "protect namespace --restrict".\n\nFor one policy, --from-violations exits with 3 if it leaves out a violation, and with 1 if --id names it.\n\nTo change when an exception ends, repeat the command with another --for.',
      operands: [POLICY, CONTAINER, { ...EXECUTABLE, completes: 'allowablePaths' }],
      options: [
        {
          flags: '--from-violations',
          help: 'allow what the listed violations report, except written files and what may be an attack',
        },
        {
          flags: '--allow-drift',
          help: 'with --from-violations: also allow programs that drift: Deny forbids, because they were changed or created in the container',
        },
        repeatable(
          '--id <id>',
          'with --from-violations: allow only the violation with this ID, even if it may be an attack',
        ),
        {
          flags: '--image <image>',
          help: 'add an exception for only this image; with --from-violations: allow only the violations of this image',
        },
        PATTERN,
        LIBRARY,
        { flags: '--foreign-root', help: 'allow the container to run every program of the node (dangerous)' },
        ...ADDITIONS,
        {
          ...EVERYWHERE,
          help: 'apply the change in all namespaces of a cluster policy; needs --from-violations, --image or --workload',
        },
        { ...YES, help: 'with --from-violations -A or ns/NAME: skip the confirmation prompt' },
        ...ENFORCE,
        DRY_RUN,
        ...WAIT,
      ],
      mainOptions: ['--from-violations', '--workload', '--for', '--reason', '--dry-run'],
      examples: [
        ['policy allow deploy-web nginx /usr/bin/ps', 'Allow one program in the container nginx'],
        ['policy allow deploy-web --from-violations', 'Allow what the violations of the policy report'],
        [
          'policy allow deploy-web --from-violations --image example.org/web:2.0',
          'Allow only what one version of an image was reported for',
        ],
        [
          'policy allow only-images --from-violations -A',
          'Review the recorded shell commands of all workloads, and allow them',
        ],
        [
          'policy allow only-images ns/shop --from-violations',
          'Do the same for the workloads of one namespace',
        ],
        [
          'policy allow only-images app /data/tool --workload deploy/web --for 2h --reason "migration"',
          'Allow a program in one workload only, for two hours',
        ],
        [
          'policy allow only-images app /data/tool --workload deploy/web --for 0',
          'Remove that exception before its time has passed',
        ],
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
        '"policy deny" also removes the executables from the exceptions for that container. With --workload or --image, it changes only the exceptions for that workload or image. A program still runs if a pattern or imageFiles: All allows it. To forbid a program whatever else allows it, use "policy set POLICY CONTAINER denied+=PATH".',
      operands: [POLICY, CONTAINER, { ...EXECUTABLE, completes: 'allowedPaths' }],
      options: [
        PATTERN,
        LIBRARY,
        { flags: '--foreign-root', help: 'stop allowing the container to run the programs of the node' },
        { flags: '--workload <kind/name>', help: 'change only the exceptions for this workload' },
        { flags: '--image <image>', help: 'change only the exceptions for this image' },
        EVERYWHERE,
        ...ENFORCE,
        DRY_RUN,
        ...WAIT,
      ],
      examples: [['policy deny deploy-web nginx /usr/bin/ps', 'Remove /usr/bin/ps from the allow-list']],
      load: async () => (await import('../commands/entries.ts')).deny,
    },
    {
      name: 'set',
      summary: 'Change the rules that a policy has for a container',
      details:
        'Write NAME=VALUE to set a field, LIST+=ENTRY to add to a list, and LIST-=ENTRY to remove from a list. You can change extendsDefault, and every field that "kubectl explain workloadpolicy.spec.defaultRules.executables" describes.\n\nThe container "*" stands for defaultRules, which apply to every container that has no rules of its own. If a shell command has line breaks, write it as a JSON string, in double quotes.',
      operands: [
        POLICY,
        { name: 'CONTAINER', completes: 'policyContainers' },
        { name: 'SETTING', repeated: true },
      ],
      options: [IMAGE, ...ADDITIONS, EVERYWHERE, ...ENFORCE, DRY_RUN, ...WAIT],
      examples: [
        [
          'policy set deploy-web app drift=Deny memoryFiles=Allow',
          'Forbid files that were changed in the container, but let it load code from memory (memfd) files',
        ],
        ["policy set only-images '*' 'denied+=/usr/bin/apt*'", 'Forbid a package manager in all containers'],
        [
          "policy set only-images '*' violationArguments=Record -A",
          'Record the arguments of each violation, in all namespaces',
        ],
        ['policy set db postgres "allowedCommands+=[sh, -c, pg_isready]"', 'Allow the command of a probe'],
        [
          'policy set deploy-web app "allowedShellCommands+=ping -c1 {}"',
          'Let the application run one shell command. The placeholder {} stands for one value, here any host name',
        ],
      ],
      load: async () => (await import('../commands/entries.ts')).set,
    },
    {
      name: 'exceptions',
      summary: 'List the exceptions, with what they cover, who added them, why, and when they end',
      options: [ALL_NAMESPACES, outputOption('wide', ...DATA_FORMATS), NO_HEADERS],
      examples: [['policy exceptions -A', 'List the exceptions of the whole cluster']],
      load: async () => (await import('../commands/exceptions.ts')).exceptions,
    },
    {
      name: 'ack',
      summary: 'Acknowledge violations, without allowing anything',
      details:
        'An acknowledged violation leaves the list of violations, and is kept with your reason. The rules of the policy do not change.\n\nSelect the violations in one of three ways: by their IDs, with filters such as --workload, or with --all. Unless you give IDs, the command lists the selected violations, and on a terminal asks for confirmation.\n\nA suspected attack still counts after an acknowledgement, unless you add --harmless. That option needs IDs, and also accepts a violation that is already acknowledged. For the copy of a cluster policy, it needs the permission to update that cluster policy.',
      operands: [
        { ...POLICY, optional: true },
        { name: 'VIOLATION-ID', optional: true, repeated: true, completes: 'violationIds' },
      ],
      options: [
        {
          flags: '--reason <text>',
          help: 'why you acknowledge the violations; without this option, it is read from standard input',
        },
        repeatable('--id <id>', 'acknowledge the violation with this ID'),
        {
          flags: '--harmless',
          help: 'declare that the violations were not an attack; their execs stay forbidden',
        },
        ...VIOLATION_FILTERS,
        { flags: '--all', help: 'acknowledge all violations of POLICY, or without POLICY, of the namespace' },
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
        'With only POLICY, the command compares the policy with the proposal of the same name. With -f, it compares the policy with the file instead.\n\nWith -f and without POLICY, it compares every policy in the files with the cluster. It also lists the policies that exist in the same namespaces and are missing from the files. With -A, it looks for those in all namespaces.\n\nThe exit code is 3 if there is a difference.',
      operands: [
        { ...POLICY, optional: true },
        { name: 'PROPOSAL', optional: true, completes: 'proposals' },
      ],
      options: [FILE, ALL_NAMESPACES, outputOption(...DATA_FORMATS.slice(0, 3))],
      examples: [
        ['policy diff deploy-web -f web.yaml', 'Show what applying a file would change'],
        ['policy diff -A -f policies/', 'Compare the files that "export -A" wrote with the cluster'],
      ],
      load: async () => (await import('../commands/compare.ts')).diffPolicy,
    },
    {
      name: 'handover',
      summary: 'Let your GitOps tool take over a policy that it did not create',
      details:
        "Kubernetes records who wrote each field of an object. If the plugin or the controller wrote a field, deleting that field from your file in git may not remove it from the cluster. This command makes the tool that applies the file, such as Argo CD or Flux, the only owner of the policy's spec.\n\nThe command itself changes no rule, but the next sync removes the fields that your file lacks. If there are such fields, the command lists them first, and on a terminal asks for confirmation.",
      operands: [POLICY],
      options: [YES, DRY_RUN],
      examples: [
        [
          'policy handover deploy-web',
          'Hand over a promoted policy, after you have committed it and it was synced once',
        ],
      ],
      load: async () => (await import('../commands/handover.ts')).handOver,
    },
    {
      name: 'prune',
      summary: 'Remove the allowed paths that the images of a workload no longer contain',
      details:
        'The command reads the images of the pods that use the policy, and the images in the rollout history of their workloads, so that "kubectl rollout undo" keeps working. It lists the allowed paths that none of these images contains, and asks before it removes them.',
      operands: [POLICY],
      options: [YES, IGNORE, DRY_RUN, ...IMAGE_OPTIONS],
      examples: [['policy prune deploy-web --dry-run', 'Only list the paths that would be removed']],
      load: async () => (await import('../commands/policy-prune.ts')).prunePolicy,
    },
    {
      name: 'create',
      summary: 'Create policies from a file, or from a preset',
      details:
        'The command validates all policies in the file before it creates the first one. A preset is a ready-made policy for a common sidecar or node agent.',
      options: [
        FILE,
        repeatable('--from <preset>', 'create a policy in monitor mode from this preset, such as fluent-bit'),
        {
          flags: '--name <name>',
          help: 'with --from: the name of the policy (default: that of the first preset)',
        },
        {
          flags: '-c, --container <name>',
          help: 'with a single --from: the name that the container has in your pods',
        },
        ...ENFORCE,
        DRY_RUN,
        outputOption('name', 'json', 'yaml'),
      ],
      examples: [
        [
          'policy create -f web.yaml --dry-run=server',
          'Let the server validate the policies of a file, without creating them',
        ],
        ['policy create --from fluent-bit', 'Create a policy for Fluent Bit'],
      ],
      load: async () => (await import('../commands/create.ts')).createPolicies,
    },
  ],
};
