import type { CommandSpec, OperandSpec } from './command-spec.ts';
import { DRY_RUN, type OptionSpec, outputOption, YES } from './option-spec.ts';

const NAMESPACE: OperandSpec = { name: 'NAMESPACE', completes: 'namespaces' };
const MODE: OptionSpec = {
  flags: '--mode <mode>',
  help: '"monitor" (default for a new policy) or "protect"',
  completes: ['monitor', 'protect'],
};
const NAME: OptionSpec = { flags: '--name <name>', help: 'the ClusterWorkloadPolicy (default only-images)' };
const CONVERT: OptionSpec = {
  flags: '--convert',
  help: 'turn a namespace default into a policy for all pods, with its exceptions',
};
const WAIT: readonly OptionSpec[] = [
  { flags: '--no-wait', help: 'do not wait until the change takes effect' },
  { flags: '--timeout <time>', help: 'how long to wait (default 2m)' },
];
const WRITE = [YES, ...WAIT, DRY_RUN, outputOption('json', 'yaml')];

export const PROTECT_COMMANDS: readonly CommandSpec[] = [
  {
    name: 'protect',
    summary: 'Allow only the files of the images in a cluster or in namespaces',
    details:
      'The policy applies to every pod in addition to its own, without a restart. It allows the unchanged files of each image, and the files on read-only volumes.',
    subcommands: [
      {
        name: 'cluster',
        summary: 'Protect all namespaces, including future ones',
        details:
          'Creates or updates a ClusterWorkloadPolicy, which tenants cannot change. It leaves out kube-system and the exempt namespaces, unless the selector names them. An existing policy keeps its rules, and its mode and selector unless you give them. Asks on a terminal before protect mode begins. Waits for all namespaces, unless -o is given.',
        options: [
          { flags: '-l, --selector <selector>', help: 'only the namespaces with these labels' },
          MODE,
          NAME,
          CONVERT,
          ...WRITE,
        ],
        examples: [
          ['protect cluster', 'Report programs that are not from the images'],
          ['protect cluster --mode protect', 'Deny them'],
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
        options: [MODE, CONVERT, ...WRITE],
        examples: [
          ['protect namespace shop billing', 'Report programs that are not from the images'],
          ['protect namespace shop --mode protect', 'Deny them'],
        ],
        load: async () => (await import('../commands/protect.ts')).protectNamespaces,
      },
    ],
  },
  {
    name: 'unprotect',
    summary: 'Take back the command protect',
    subcommands: [
      {
        name: 'cluster',
        summary: 'Delete a cluster policy',
        details: 'Names its namespaces, and asks on a terminal. Other policies stay in force.',
        options: [NAME, YES, ...WAIT, DRY_RUN],
        examples: [['unprotect cluster', 'Delete the policy of protect cluster']],
        load: async () => (await import('../commands/unprotect.ts')).unprotectCluster,
      },
      {
        name: 'namespace',
        summary: 'Remove the policy for all pods of some namespaces',
        details:
          'Deletes the policy of protect namespace. Other policies only stop applying to all pods. A cluster policy stays in force.',
        operands: [{ ...NAMESPACE, repeated: true }],
        options: [DRY_RUN],
        examples: [['unprotect namespace shop', 'Leave each pod with its own policy']],
        load: async () => (await import('../commands/unprotect.ts')).unprotectNamespaces,
      },
    ],
  },
];

export const DEFAULT_POLICY_COMMANDS: readonly CommandSpec[] = [
  {
    name: 'protect-namespace',
    summary: 'Set a default policy that allows only the files of the images',
    details:
      'Prefer protect namespace, which no label of a pod can weaken. This command creates or updates the policy namespace-default, which applies to every pod that names no policy. It also allows executable ConfigMap, Secret and projected volumes. Waits for all nodes, unless -o is given.',
    operands: [NAMESPACE],
    options: [MODE, ...WRITE],
    examples: [['protect-namespace shop --mode protect', 'Deny other programs in pods that name no policy']],
    load: async () => (await import('../commands/protect-namespace.ts')).protectNamespace,
  },
  {
    name: 'unprotect-namespace',
    summary: 'Remove the default policy of a namespace',
    details: 'Deletes the policy namespace-default. Other policies only stop being the default.',
    operands: [NAMESPACE],
    options: [DRY_RUN],
    examples: [['unprotect-namespace shop', 'Release the pods that name no policy']],
    load: async () => (await import('../commands/unprotect.ts')).unprotectDefault,
  },
];
