import {
  ALL_NAMESPACES,
  DENY_SHELLS,
  DRY_RUN,
  modeOption,
  MONITOR_REASON,
  type OptionSpec,
  outputOption,
  RECORD_SHELLS,
  repeatable,
  RESTRICT_PROGRAMS,
  YES,
  ENFORCE,
} from '../base/option-spec.ts';
import type { CommandSpec, OperandSpec } from './command-spec.ts';

const NAMESPACE: OperandSpec = { name: 'NAMESPACE', completes: 'namespaces' };
const MODE: OptionSpec = modeOption(
  '"monitor" only reports violations (default for a new policy); "protect" also denies them',
);
const NAME: OptionSpec = {
  flags: '--name <name>',
  help: 'the name of the cluster policy (default only-images)',
};
const CONVERT: OptionSpec = {
  flags: '--convert',
  help: 'convert a policy with binding.namespaceDefault into one for all pods, and keep its exceptions',
};
const READY_AFTER: OptionSpec = {
  flags: '--ready-after <time>',
  help: 'with --mode protect: protect only the workloads that are ready and were monitored for this long',
};
const NO_WAIT: OptionSpec = { flags: '--no-wait', help: 'do not wait until the change takes effect' };
const OUTPUT = outputOption('json', 'yaml');
const WAIT: readonly OptionSpec[] = [
  NO_WAIT,
  { flags: '--timeout <time>', help: 'how long to wait (default 5m)' },
];
const RELAX: OptionSpec = {
  flags: '--mode <mode>',
  help: '"monitor" keeps the policy, which then only reports violations',
  completes: ['monitor'],
};
const RESTRICT: readonly OptionSpec[] = [
  {
    flags: '--restrict',
    help: 'also forbid applications to start a shell; kubectl exec, probes and hooks may still start one',
  },
  {
    flags: '--record',
    help: 'record the arguments of violations, to see and allow shell commands; arguments can contain secrets',
  },
  {
    flags: '--allow-learned',
    help: 'with --restrict: add exceptions for the shell commands that the agents have recorded',
  },
];
const OPEN_FOR: OptionSpec = {
  flags: '--for <time>',
  help: 'switch to monitor mode for this time only, such as 1h; 0 ends that time early',
};
const WRITE = [YES, ...WAIT, DRY_RUN, OUTPUT];
const WORKLOADS: OperandSpec = { name: 'WORKLOAD', optional: true, repeated: true, completes: 'workloads' };
const ROLLOUT: readonly OptionSpec[] = [
  ALL_NAMESPACES,
  { flags: '-l, --selector <selector>', help: 'only the workloads with these labels' },
  { flags: '--parallel <count>', help: 'how many workloads replace their pods at the same time (default 5)' },
  { flags: '--timeout <time>', help: 'how long to wait for each policy and each rollout (default 5m)' },
  {
    flags: '--no-wait',
    help: 'do not wait for nodes and rollouts; all workloads then replace their pods at the same time',
  },
  ...ENFORCE,
  YES,
  DRY_RUN,
];

const FIRST_STEP = 'Report the programs that are not from their image';
const RESTRICTED_STEP = "For workloads that rarely change, also report every application's shell commands";
const SHELL_STEP = "Report a Deployment's shell commands, with a policy of its own";
const GRADUAL_STEP =
  'Start denying only in the workloads that are ready and were monitored for seven days. The others stay in monitor mode';

const STARTS_IN_MONITOR_MODE =
  'A new policy starts in monitor mode: it reports violations, and denies nothing until you give --mode protect.';

export const PROTECT_COMMANDS: readonly CommandSpec[] = [
  {
    name: 'protect',
    summary: 'Give a cluster, namespaces or workloads a policy',
    lead: STARTS_IN_MONITOR_MODE,
    details:
      'The policy of a cluster or a namespace allows the unchanged files of each container\'s image, the files on read-only volumes, and the files that init containers left on an emptyDir. It applies to every pod in addition to the pod\'s own policy, and no pod restarts. With --restrict, applications may not start a shell, but kubectl exec keeps its shell.\n\nWith --deny-shells, the policy of a workload allows the same files, and forbids the application\'s unlisted shell commands. Otherwise it allows only the programs that the agents have learned from that workload. The pods get a label that names the policy, so they are replaced. With --restrict, the programs that only the entrypoint, probes and hooks need are reserved for them, and kubectl exec loses its shell. "protect deploy/web" is short for "protect workloads deploy/web".',
    implied: 'workloads',
    examples: [
      ['protect cluster', FIRST_STEP],
      ['protect cluster --mode protect --ready-after 7d', GRADUAL_STEP],
      ['protect namespace shop', 'Begin with one namespace instead of the cluster'],
      ['protect deploy/web -n shop --deny-shells --record', SHELL_STEP],
      ['protect deploy/web -n shop', 'Give a Deployment its learned allow-list, in monitor mode'],
    ],
    subcommandOptions: [
      MODE,
      DENY_SHELLS,
      {
        flags: '--restrict',
        help: 'also forbid applications to start a shell; for a workload, kubectl exec loses its shell too',
      },
      DRY_RUN,
    ],
    subcommands: [
      {
        name: 'cluster',
        summary: 'Give all namespaces a policy, including future ones',
        lead: STARTS_IN_MONITOR_MODE,
        details:
          "The command creates or updates a ClusterWorkloadPolicy, which the users of a namespace cannot change. The policy allows the unchanged files of each container's image, the files on read-only volumes, and the files that init containers left on an emptyDir. No pod restarts. kube-system and the namespaces in the chart value admission.exemptNamespaces are left out, unless --selector lists them by name.\n\nIf the policy already exists, the command changes only what your options ask for. If the policy is already in protect mode, --restrict and --deny do not deny at once, unless you also give --mode protect. They start a trial, in which the new rules only report. To enforce the new rules, run the command again with --mode protect.\n\nWith --ready-after, a workload is ready if protect mode would deny nothing that it is known to need, and if one of its pods has started while the policy was monitoring. Every other workload gets an exception that keeps it in monitor mode. Repeat the command later to protect the workloads that have become ready.\n\nWithout --ready-after, the command fails instead of denying an entrypoint or a program of a privileged DaemonSet, also with --yes. It also fails for a privileged DaemonSet that has no exception, and that has not started a pod while the rules were monitored.\n\nOn a terminal, the command asks before the policy starts denying. In a script it does not ask. It then waits until the policy is in force in all namespaces, unless you give --no-wait or -o.",
        options: [
          { flags: '-l, --selector <selector>', help: 'only the namespaces with these labels' },
          MODE,
          READY_AFTER,
          ...RESTRICT,
          repeatable('--deny <path>', 'forbid this path or pattern, even if the file is from the image'),
          {
            flags: '--init-files',
            help: 'also allow the files that init containers left on an emptyDir; a new policy already does',
          },
          ...ENFORCE,
          NAME,
          CONVERT,
          ...WRITE,
        ],
        mainOptions: ['--mode', '--ready-after', '--restrict', '--record', '--dry-run'],
        examples: [
          ['protect cluster', FIRST_STEP],
          ['protect cluster --mode protect --ready-after 7d', GRADUAL_STEP],
          ['protect cluster --mode protect', 'Start denying in all workloads at once'],
          ['protect cluster --restrict --record', RESTRICTED_STEP],
          [
            'protect cluster -l stage=production --dry-run',
            'Preview the policy for the namespaces with a label',
          ],
        ],
        load: async () => (await import('../commands/protect.ts')).protectCluster,
      },
      {
        name: 'namespace',
        summary: 'Give all pods of some namespaces a policy',
        lead: STARTS_IN_MONITOR_MODE,
        details:
          'The command creates the policy only-images in each namespace. If a namespace already has its own policy for all pods, the command updates that policy instead. A new policy allows the unchanged files of each container\'s image, the files on read-only volumes, and the files that init containers left on an emptyDir. No pod restarts.\n\n"protect cluster --help" explains when a workload is ready for --ready-after. Without that option, the command fails instead of denying an entrypoint or a program of a privileged DaemonSet, also with --yes.\n\nOn a terminal, the command asks before the policy starts denying. In a script it does not ask. It then waits until the nodes have loaded the policy, unless you give --no-wait or -o.',
        operands: [{ ...NAMESPACE, repeated: true }],
        options: [MODE, READY_AFTER, ...RESTRICT, ...ENFORCE, CONVERT, ...WRITE],
        mainOptions: ['--mode', '--ready-after', '--restrict', '--record', '--dry-run'],
        examples: [
          ['protect namespace shop billing', FIRST_STEP],
          ['protect namespace shop --mode protect --ready-after 7d', GRADUAL_STEP],
          ['protect namespace shop --restrict --record', RESTRICTED_STEP],
        ],
        load: async () => (await import('../commands/protect.ts')).protectNamespaces,
      },
      {
        name: 'workloads',
        summary: 'Give each workload a policy that denies shells, or a learned allow-list',
        lead: `${STARTS_IN_MONITOR_MODE} The pods are replaced, because they need a label that names the policy.`,
        details:
          'With --deny-shells, a workload without a policy gets one that allows the files of its images, and forbids the application to start a shell, except for the shell commands that you list. That policy starts with whatever the policies of the namespace and the cluster allow for the workload, and its rules apply to all containers of the pods.\n\nWithout that option, the command does the same as "promote --deny-drift" followed by "bind". For a workload whose policy is in monitor mode, --mode protect starts denying, and replaces no pod.\n\nWith --restrict, the programs that only the entrypoint, probes and hooks need, such as the shell, are reserved for them. The application and kubectl exec may no longer start those programs. If the policy is already in protect mode, they are denied at once.\n\nThe command first shows its plan, with the workloads that it leaves out and the reasons, and asks for confirmation. If a rollout fails, the command stops, and you can run it again to continue. The exit code is 3 if a workload that you named is left out.',
        operands: [WORKLOADS],
        options: [
          modeOption('"monitor" only reports violations (default); "protect" also denies them'),
          DENY_SHELLS,
          RECORD_SHELLS,
          {
            flags: '--ignore-gaps',
            help: 'also promote proposals that may lack programs, for example because no pod was seen starting',
          },
          RESTRICT_PROGRAMS,
          ...ROLLOUT,
        ],
        mainOptions: ['--mode', '--deny-shells', '--record', '--restrict', '--dry-run'],
        examples: [
          ['protect deploy/web --deny-shells --record', SHELL_STEP],
          ['protect deploy/web', 'Give a Deployment its learned allow-list, in monitor mode'],
          [
            'protect deploy/web --mode protect',
            'After you have reviewed the violations, deny what the policy does not allow',
          ],
          ['protect workloads -A', 'Give the workloads of all namespaces their allow-lists, in monitor mode'],
          [
            'protect workloads -n shop --mode protect',
            'Start denying in all monitored workloads of a namespace',
          ],
        ],
        load: async () => (await import('../commands/protect-workloads.ts')).protectWorkloads,
      },
    ],
  },
  {
    name: 'unprotect',
    summary: 'Remove a policy, or only stop it from denying',
    lead: 'For a cluster or a namespace, the command without options deletes the policy that "protect" created. For a workload, it removes the policy label, which replaces the pods. To stop only the denials, give --mode monitor or --for.',
    details:
      'A pod can be under three policies at once: that of the cluster, that of its namespace, and that of its workload. Each of them can deny a program. With --for, "unprotect" temporarily switches all policies of a workload or a namespace to monitor mode, as far as your permissions allow. Otherwise it changes only the policy of the scope that you name.\n\nWith --for or --mode monitor, the command fails if a policy still denies programs in that scope, and prints the command that stops those denials.',
    implied: 'workloads',
    examples: [
      [
        'unprotect deploy/web --for 1h --reason "incident 4711"',
        'Stop denying in one Deployment for an hour',
      ],
      ['unprotect cluster --mode monitor', 'Keep the cluster policy, but let it only report violations'],
      ['unprotect namespace shop', 'Delete the policy that "protect namespace shop" created'],
      ['unprotect deploy/web', 'Remove the policy label from a Deployment, which replaces its pods'],
    ],
    subcommandOptions: [RELAX, OPEN_FOR, MONITOR_REASON, DRY_RUN],
    subcommands: [
      {
        name: 'cluster',
        summary: 'Delete a cluster policy, or only stop it from denying',
        lead: 'Without options, the command deletes the policy that "protect cluster" created, with its exceptions and its violations.',
        details:
          'The policies of namespaces and workloads stay in force. With --for, the policy only reports in all its namespaces until the time has passed, even where an exception sets protect mode.\n\nOn a terminal, the command asks before it deletes the policy, and with --mode. It then waits until the change has reached all namespaces.',
        options: [
          RELAX,
          OPEN_FOR,
          MONITOR_REASON,
          { flags: '--trial', help: 'keep the policy, and drop only the new rules that it has on trial' },
          { flags: '--restrict', help: 'keep the policy, and let applications start shells again' },
          NAME,
          ...ENFORCE,
          YES,
          ...WAIT,
          DRY_RUN,
        ],
        mainOptions: ['--for', '--reason', '--mode', '--trial', '--restrict'],
        examples: [
          [
            'unprotect cluster --for 1h --reason "incident 4711"',
            'Stop the denials of the cluster policy for an hour',
          ],
          ['unprotect cluster --mode monitor', 'Keep the cluster policy, but let it only report violations'],
          ['unprotect cluster', 'Delete the policy that "protect cluster" created'],
        ],
        load: async () => (await import('../commands/protect.ts')).unprotectCluster,
      },
      {
        name: 'namespace',
        summary: 'Remove the policy of some namespaces, or only stop it from denying',
        lead: 'Without options, the command deletes the policy that "protect namespace" created, with its exceptions and its violations.',
        details:
          "If you wrote the namespace's policy for all pods yourself, under another name, the command keeps that policy, and only stops it from applying to all pods. It also keeps a policy that pods name in their label.\n\nA cluster policy and the policies of workloads stay in force, except with --for. That option switches the policies of the namespace to monitor mode until the time has passed, as far as your permissions let you edit or pause those policies.\n\nWithout --for, the command asks for confirmation on a terminal. With --mode or --for, it waits until the nodes have loaded the change.",
        operands: [{ ...NAMESPACE, repeated: true }],
        options: [
          RELAX,
          OPEN_FOR,
          MONITOR_REASON,
          YES,
          ...WAIT,
          { flags: '--wait', help: 'wait until the change takes effect (default with --mode or --for)' },
          DRY_RUN,
        ],
        mainOptions: ['--mode', '--for', '--reason', '--dry-run'],
        examples: [
          [
            'unprotect namespace shop --for 1h --reason "incident 4711"',
            'Stop denying in a namespace for an hour',
          ],
          [
            'unprotect namespace shop --mode monitor',
            'Keep the policy of the namespace, but let it only report violations',
          ],
          ['unprotect namespace shop', 'Delete the policy that "protect namespace shop" created'],
        ],
        load: async () => (await import('../commands/protect.ts')).unprotectNamespaces,
      },
      {
        name: 'workloads',
        summary: 'Unbind workloads from their policies, or only stop the denials',
        lead: 'Without options, the command removes the policy label from each workload, which replaces the pods. The policy is kept, and is switched to monitor mode. If you name no workload, the command changes every workload of the namespace.',
        details:
          'The policies of the cluster and of the namespace stay in force, except with --for. That option puts only this workload into monitor mode for the time that you give, in every policy that you have permission to edit or pause. Neither --for nor --mode monitor replaces a pod.\n\nWithout --for, the command first shows its plan, with the workloads that it leaves out, and asks for confirmation.',
        operands: [{ ...WORKLOADS, completes: 'boundWorkloads' }],
        options: [RELAX, OPEN_FOR, MONITOR_REASON, ...ROLLOUT],
        mainOptions: ['--for', '--reason', '--mode', '--dry-run'],
        examples: [
          [
            'unprotect deploy/web --for 1h --reason "incident 4711"',
            'Stop denying in one Deployment for an hour',
          ],
          ['unprotect workloads -A --mode monitor', 'Switch the policy of every workload to monitor mode'],
          ['unprotect deploy/web', 'Remove the policy label from a Deployment, which replaces its pods'],
        ],
        load: async () => (await import('../commands/protect-workloads.ts')).unprotectWorkloads,
      },
    ],
  },
];
