import {
  ALL_NAMESPACES,
  DRY_RUN,
  modeOption,
  type OptionSpec,
  outputOption,
  repeatable,
  UNUSED_YES,
  YES,
} from '../base/option-spec.ts';
import type { CommandSpec, OperandSpec } from './command-spec.ts';

const NAMESPACE: OperandSpec = { name: 'NAMESPACE', completes: 'namespaces' };
const MODE: OptionSpec = modeOption('"monitor" only reports (default for a new policy); "protect" denies');
const NAME: OptionSpec = { flags: '--name <name>', help: 'the ClusterWorkloadPolicy (default only-images)' };
const CONVERT: OptionSpec = {
  flags: '--convert',
  help: 'turn a namespace default into a policy for all pods, with its exceptions',
};
const READY_AFTER: OptionSpec = {
  flags: '--ready-after <time>',
  help: 'with --mode protect: protect only the workloads that are ready and were observed this long; the others wait in monitor mode',
};
const NO_WAIT: OptionSpec = { flags: '--no-wait', help: 'do not wait until the change takes effect' };
const OUTPUT = outputOption('json', 'yaml');
const WAIT: readonly OptionSpec[] = [
  NO_WAIT,
  { flags: '--timeout <time>', help: 'how long to wait (default 5m)' },
];
const RELAX: OptionSpec = {
  flags: '--mode <mode>',
  help: '"monitor": keep the policy, and report instead of denying',
  completes: ['monitor'],
};
const RESTRICT: readonly OptionSpec[] = [
  {
    flags: '--restrict',
    help: 'also forbid applications to start a shell; kubectl exec, probes and hooks keep theirs',
  },
  {
    flags: '--allow-learned',
    help: 'with --restrict: write exceptions for the applications that were seen to start a shell',
  },
];
const OPEN_FOR: OptionSpec = {
  flags: '--for <time>',
  help: 'report instead of denying for this time, under every policy that you may change; 0 ends it',
};
const OPEN_REASON: OptionSpec = {
  flags: '--reason <text>',
  help: 'with --for: the reason, which is stored with the exception',
};
const WRITE = [YES, ...WAIT, DRY_RUN, OUTPUT];
const WORKLOADS: OperandSpec = { name: 'WORKLOAD', optional: true, repeated: true, completes: 'workloads' };
const ROLLOUT: readonly OptionSpec[] = [
  ALL_NAMESPACES,
  { flags: '-l, --selector <selector>', help: 'only the workloads with these labels' },
  { flags: '--parallel <count>', help: 'how many workloads replace their pods at the same time (default 5)' },
  { flags: '--timeout <time>', help: 'how long to wait for each policy and each rollout (default 5m)' },
  { flags: '--no-wait', help: 'do not wait for nodes and rollouts, so that all workloads roll at once' },
  YES,
  DRY_RUN,
];

const FIRST_STEP = 'Report programs that are not from their image, and shells that applications start';

export const PROTECT_COMMANDS: readonly CommandSpec[] = [
  {
    name: 'protect',
    summary: 'Protect a cluster, namespaces or workloads',
    details:
      'The policy of a cluster or namespace allows the unchanged files of each image, the files on read-only volumes, and those that init containers left on an emptyDir. It applies to every pod in addition to the pod\'s own policy, without a restart.\n\nA workload gets the allow-list that it has learned, and its pods are replaced. "protect deploy/web" is short for "protect workloads deploy/web".',
    implied: 'workloads',
    examples: [
      ['protect cluster --restrict', FIRST_STEP],
      ['protect cluster --mode protect', 'Deny those programs and shells'],
      ['protect namespace shop', 'In one namespace, report only the programs that are not from their image'],
      ['protect deploy/web -n shop', 'Give a Deployment its learned allow-list, in monitor mode'],
    ],
    subcommandOptions: [
      MODE,
      {
        flags: '--restrict',
        help: 'for a cluster or namespace: forbid applications to start a shell; kubectl exec keeps its shell.\nFor a workload: reserve the shell for start-up, probes and hooks; kubectl exec loses its shell',
      },
      DRY_RUN,
    ],
    subcommands: [
      {
        name: 'cluster',
        summary: 'Protect all namespaces, including future ones',
        details:
          'Creates or updates a ClusterWorkloadPolicy, which tenants cannot change. The policy leaves out kube-system and the exempt namespaces, unless the selector names them. You can run this command again: it changes only what your options name. If the policy is in protect mode, --restrict and --deny start a trial, which only reports until --mode protect adopts it. Asks on a terminal before protect mode begins. Waits for all namespaces, unless -o is given.',
        options: [
          { flags: '-l, --selector <selector>', help: 'only the namespaces with these labels' },
          MODE,
          READY_AFTER,
          ...RESTRICT,
          repeatable('--deny <path>', 'also deny this path or pattern'),
          { flags: '--init-files', help: 'add initFiles: Allow to an existing policy; a new one has it' },
          NAME,
          CONVERT,
          ...WRITE,
        ],
        mainOptions: ['--mode', '--ready-after', '--restrict', '--selector', '--dry-run'],
        examples: [
          ['protect cluster --restrict', FIRST_STEP],
          ['protect cluster --mode protect', 'Deny those programs and shells'],
          [
            'protect cluster --mode protect --ready-after 7d',
            'Deny them only in the workloads that are ready',
          ],
          ['protect cluster', 'Report only the programs that are not from their image'],
          [
            'protect cluster -l stage=production --dry-run',
            'Preview the policy for the namespaces with a label',
          ],
        ],
        load: async () => (await import('../commands/protect.ts')).protectCluster,
      },
      {
        name: 'namespace',
        summary: 'Protect all pods of some namespaces',
        details:
          'Creates the policy only-images in each namespace, or updates the policy that already applies to all pods. Asks on a terminal before protect mode begins. Waits for the nodes, unless -o is given.',
        operands: [{ ...NAMESPACE, repeated: true }],
        options: [MODE, READY_AFTER, ...RESTRICT, CONVERT, ...WRITE],
        mainOptions: ['--mode', '--ready-after', '--restrict', '--dry-run'],
        examples: [
          ['protect namespace shop billing', 'Report every program that is not from its image; deny nothing'],
          ['protect namespace shop --mode protect', 'Deny those programs'],
        ],
        load: async () => (await import('../commands/protect.ts')).protectNamespaces,
      },
      {
        name: 'workloads',
        summary: 'Give workloads the allow-lists that they have learned',
        details:
          'Promotes the proposal of each workload in monitor mode with drift: Deny, and binds the workload, which replaces its pods. With --mode protect, switches the monitored workloads to protect mode. Shows one plan, lists the workloads that it leaves out, and asks once. Stops when a rollout fails; run the command again to continue. Exits with 3 if a named workload is left out.',
        operands: [WORKLOADS],
        options: [
          modeOption('"monitor" only reports (default); "protect" denies'),
          { flags: '--ignore-gaps', help: 'also promote proposals with gaps in learning' },
          {
            flags: '--restrict',
            help: 'reserve the programs of start-up, probes and hooks, such as the shell, for those callers; the application and kubectl exec lose them',
          },
          ...ROLLOUT,
        ],
        mainOptions: ['--mode', '--restrict', '--all-namespaces', '--dry-run'],
        examples: [
          ['protect deploy/web', 'Give a Deployment its learned allow-list, in monitor mode'],
          ['protect deploy/web --mode protect', 'Then deny what the allow-list lacks'],
          ['protect workloads -A', 'Monitor the workloads of all namespaces'],
          [
            'protect workloads -n shop --mode protect',
            'Deny violations in the monitored workloads of a namespace',
          ],
        ],
        load: async () => (await import('../commands/protect-workloads.ts')).protectWorkloads,
      },
    ],
  },
  {
    name: 'unprotect',
    summary: 'Stop denying, or remove the protection of a cluster, namespaces or workloads',
    details:
      'A cluster, a namespace and a workload each have their own policies, so the command names the policies that still deny. Without --mode or --for, it removes the protection.',
    implied: 'workloads',
    examples: [
      [
        'unprotect deploy/web --for 1h --reason "incident 4711"',
        'Stop denying in one Deployment for an hour',
      ],
      ['unprotect cluster --mode monitor', 'Let the cluster policy report instead of denying'],
      ['unprotect namespace shop', 'Remove the policy of protect namespace'],
    ],
    subcommandOptions: [
      RELAX,
      { ...OPEN_FOR, help: `for a workload or namespace: ${OPEN_FOR.help}` },
      OPEN_REASON,
      DRY_RUN,
    ],
    subcommands: [
      {
        name: 'cluster',
        summary: 'Switch a cluster policy to monitor mode, or delete it',
        details: 'Asks on a terminal, and waits for all namespaces. Other policies stay in force.',
        options: [
          RELAX,
          { flags: '--trial', help: 'keep the policy, and drop only its trial' },
          { flags: '--restrict', help: 'keep the policy, and let applications start shells again' },
          NAME,
          YES,
          ...WAIT,
          DRY_RUN,
        ],
        mainOptions: ['--mode', '--trial', '--restrict', '--dry-run'],
        examples: [
          ['unprotect cluster --mode monitor', 'Report instead of denying'],
          ['unprotect cluster', 'Delete the policy of protect cluster'],
        ],
        load: async () => (await import('../commands/protect.ts')).unprotectCluster,
      },
      {
        name: 'namespace',
        summary: 'Switch the policy for all pods of some namespaces to monitor mode, or remove it',
        details:
          'With --mode, asks on a terminal and waits for the nodes. Without --mode or --for, deletes the policy of protect namespace; other policies only stop applying to all pods. A cluster policy stays in force.',
        operands: [{ ...NAMESPACE, repeated: true }],
        options: [
          RELAX,
          OPEN_FOR,
          OPEN_REASON,
          YES,
          ...WAIT,
          { flags: '--wait', help: 'wait also without --mode' },
          DRY_RUN,
        ],
        mainOptions: ['--mode', '--for', '--reason', '--dry-run'],
        examples: [
          [
            'unprotect namespace shop --for 1h --reason "incident 4711"',
            'Stop denying in a namespace for an hour',
          ],
          ['unprotect namespace shop --mode monitor', "Let the namespace's policy report instead of denying"],
          ['unprotect namespace shop', 'Leave each pod with its own policy'],
        ],
        load: async () => (await import('../commands/protect.ts')).unprotectNamespaces,
      },
      {
        name: 'workloads',
        summary: 'Return workloads to monitor mode, and unbind them',
        details:
          'Unbinding replaces the pods; --mode monitor and --for replace no pod. The policies are kept. Shows one plan, and asks once. Policies for all pods stay in force.',
        operands: [{ ...WORKLOADS, completes: 'boundWorkloads' }],
        options: [RELAX, OPEN_FOR, OPEN_REASON, ...ROLLOUT],
        mainOptions: ['--for', '--reason', '--mode', '--dry-run'],
        examples: [
          [
            'unprotect deploy/web --for 1h --reason "incident 4711"',
            'Stop denying in one Deployment for an hour',
          ],
          ['unprotect workloads -A --mode monitor', 'Switch the policy of every workload to monitor mode'],
          ['unprotect deploy/web', 'Unbind one Deployment'],
        ],
        load: async () => (await import('../commands/protect-workloads.ts')).unprotectWorkloads,
      },
    ],
  },
];

export const DEFAULT_POLICY_COMMANDS: readonly CommandSpec[] = [
  {
    name: 'protect-namespace',
    summary: 'Set a default policy that allows only the files of the images',
    details:
      'The label of a pod can weaken it. It creates or updates the policy namespace-default, which applies to every pod that names no policy. It also allows executable ConfigMap, Secret and projected volumes. Waits for the nodes, unless -o is given.',
    operands: [NAMESPACE],
    options: [
      MODE,
      UNUSED_YES,
      NO_WAIT,
      { flags: '--timeout <time>', help: 'how long to wait (default 2m)' },
      DRY_RUN,
      OUTPUT,
    ],
    load: async () => (await import('../legacy/protect-namespace.ts')).protectNamespace,
  },
  {
    name: 'unprotect-namespace',
    summary: 'Remove the default policy of a namespace',
    details: 'Deletes the policy namespace-default. Other policies only stop being the default.',
    operands: [NAMESPACE],
    options: [DRY_RUN],
    load: async () => (await import('../legacy/protect-namespace.ts')).unprotectNamespace,
  },
];
