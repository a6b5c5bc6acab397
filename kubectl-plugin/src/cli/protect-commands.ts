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
const MODE: OptionSpec = modeOption('"monitor" (default for a new policy) or "protect"');
const NAME: OptionSpec = { flags: '--name <name>', help: 'the ClusterWorkloadPolicy (default only-images)' };
const CONVERT: OptionSpec = {
  flags: '--convert',
  help: 'turn a namespace default into a policy for all pods, with its exceptions',
};
const NO_WAIT: OptionSpec = { flags: '--no-wait', help: 'do not wait until the change takes effect' };
const OUTPUT = outputOption('json', 'yaml');
const WAIT: readonly OptionSpec[] = [
  NO_WAIT,
  { flags: '--timeout <time>', help: 'how long to wait (default 5m)' },
];
const RELAX: OptionSpec = {
  flags: '--mode <mode>',
  help: '"monitor": only stop denying',
  completes: ['monitor'],
};
const RESTRICT: readonly OptionSpec[] = [
  { flags: '--restrict', help: 'also keep shells from applications' },
  {
    flags: '--allow-learned',
    help: 'with --restrict: write exceptions for the applications that were seen to start a shell',
  },
];
const OPEN: readonly OptionSpec[] = [
  {
    flags: '--for <time>',
    help: 'only report for this time, under every policy that you may change; 0 ends it',
  },
  { flags: '--reason <text>', help: 'with --for: why' },
];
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

export const PROTECT_COMMANDS: readonly CommandSpec[] = [
  {
    name: 'protect',
    summary: 'Protect a cluster, namespaces or workloads',
    details:
      'The policy of a cluster or namespace applies to every pod in addition to its own, without a restart. It allows the unchanged files of each image, and the files on read-only volumes.\n\nA workload gets the allow-list that it has learned. "protect deploy/web" is short for "protect workloads deploy/web".',
    implied: 'workloads',
    subcommands: [
      {
        name: 'cluster',
        summary: 'Protect all namespaces, including future ones',
        details:
          'Creates or updates a ClusterWorkloadPolicy, which tenants cannot change. It leaves out kube-system and the exempt namespaces, unless the selector names them. An existing policy keeps its rules, and its mode and selector unless you give them. If it is in protect mode, --restrict and --deny start a trial, which only reports until --mode protect adopts it. Asks on a terminal before protect mode begins. Waits for all namespaces, unless -o is given.',
        options: [
          { flags: '-l, --selector <selector>', help: 'only the namespaces with these labels' },
          MODE,
          ...RESTRICT,
          repeatable('--deny <path>', 'also deny this path or pattern'),
          NAME,
          CONVERT,
          ...WRITE,
        ],
        examples: [
          ['protect cluster', 'Report programs that are not from the images'],
          ['protect cluster --mode protect', 'Deny them'],
          ['protect cluster --restrict', 'Also report the shells that applications start'],
          ['protect cluster -l stage=production --dry-run', 'Preview it for some namespaces'],
        ],
        load: async () => (await import('../commands/protect.ts')).protectCluster,
      },
      {
        name: 'namespace',
        summary: 'Protect all pods of some namespaces',
        details:
          'Creates the policy only-images in each, or updates the one that already applies to all pods. Asks on a terminal before protect mode begins. Waits for all nodes, unless -o is given.',
        operands: [{ ...NAMESPACE, repeated: true }],
        options: [MODE, ...RESTRICT, CONVERT, ...WRITE],
        examples: [
          ['protect namespace shop billing', 'Report programs that are not from the images'],
          ['protect namespace shop --mode protect', 'Deny them'],
        ],
        load: async () => (await import('../commands/protect.ts')).protectNamespaces,
      },
      {
        name: 'workloads',
        summary: 'Give workloads the allow-lists that they have learned',
        details:
          'Promotes their proposals in monitor mode with drift: Deny, and binds them, which replaces their pods. With --mode protect, it switches those that are monitored. It shows one plan, lists what it leaves out, and asks once. It stops when a rollout fails; run it again to continue. Exits with 3 if a named workload is left out.',
        operands: [WORKLOADS],
        options: [
          modeOption('"monitor" (default) or "protect"'),
          { flags: '--ignore-gaps', help: 'also promote proposals with gaps in learning' },
          { flags: '--restrict', help: 'promote with conditions, or add them to the policy of a workload' },
          ...ROLLOUT,
        ],
        examples: [
          ['protect deploy/web', 'Monitor one Deployment'],
          ['protect workloads -A', 'Monitor all workloads'],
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
      'With --mode monitor, the policies stay and only report. Each scope has its own policies, so it names those that still deny. With --for, all policies of a workload or namespace only report for that time.',
    implied: 'workloads',
    subcommands: [
      {
        name: 'cluster',
        summary: 'Switch a cluster policy to monitor mode, or delete it',
        details: 'Asks on a terminal, and waits for all namespaces. Other policies stay in force.',
        options: [
          RELAX,
          { flags: '--trial', help: 'only drop its trial' },
          { flags: '--restrict', help: 'only give applications their shells back' },
          NAME,
          YES,
          ...WAIT,
          DRY_RUN,
        ],
        examples: [
          ['unprotect cluster --mode monitor', 'Stop denying'],
          ['unprotect cluster', 'Delete the policy of protect cluster'],
        ],
        load: async () => (await import('../commands/protect.ts')).unprotectCluster,
      },
      {
        name: 'namespace',
        summary: 'Switch the policy for all pods of some namespaces to monitor mode, or remove it',
        details:
          'With --mode, it asks on a terminal and waits for all nodes. Without, it deletes the policy of protect namespace; other policies only stop applying to all pods. A cluster policy stays in force.',
        operands: [{ ...NAMESPACE, repeated: true }],
        options: [
          RELAX,
          ...OPEN,
          YES,
          ...WAIT,
          { flags: '--wait', help: 'wait also without --mode' },
          DRY_RUN,
        ],
        examples: [
          ['unprotect namespace shop --mode monitor', 'Stop denying'],
          ['unprotect namespace shop', 'Leave each pod with its own policy'],
        ],
        load: async () => (await import('../commands/protect.ts')).unprotectNamespaces,
      },
      {
        name: 'workloads',
        summary: 'Return workloads to monitor mode, and unbind them',
        details:
          'Unbinding replaces their pods; --mode monitor replaces none. Their policies are kept. It shows one plan, and asks once. Policies for all pods stay in force.',
        operands: [{ ...WORKLOADS, completes: 'boundWorkloads' }],
        options: [RELAX, ...OPEN, ...ROLLOUT],
        examples: [
          [
            'unprotect deploy/web --for 1h --reason "incident 4711"',
            'Stop denying in one Deployment for an hour',
          ],
          ['unprotect workloads -A --mode monitor', 'Stop denying in all workloads'],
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
      'The label of a pod can weaken it. It creates or updates the policy namespace-default, which applies to every pod that names no policy. It also allows executable ConfigMap, Secret and projected volumes. Waits for all nodes, unless -o is given.',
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
