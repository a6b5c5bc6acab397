import { EXEC_ORIGINS } from '@runtime-enforcer/api/resources/exec-origin';

export type CompletionSource =
  | 'policies'
  | 'proposals'
  | 'policyContainers'
  | 'allowablePaths'
  | 'allowedPaths'
  | 'violationIds'
  | 'workloads'
  | 'boundWorkloads'
  | 'pods'
  | 'podContainers'
  | 'namespaces'
  | 'contexts'
  | 'clusters'
  | 'users'
  | 'files';

export interface OptionSpec {
  /** The option's names and value in the syntax of the commander library, such as `-n, --namespace <name>`. */
  readonly flags: string;
  readonly help: string;
  readonly repeated?: boolean;
  /** If this is set, the help lists the option under "Options for reading images". */
  readonly readsImages?: boolean;
  readonly completes?: CompletionSource | readonly string[];
}

export const DRY_RUN: OptionSpec = {
  flags: '--dry-run <how>',
  help: 'only preview the change; the server validates it, unless you write --dry-run=client',
  completes: ['none', 'client', 'server'],
};
export const YES: OptionSpec = { flags: '-y, --yes', help: 'skip the confirmation prompt' };
/** The options of every command that the review of changes can refuse. */
export const ENFORCE: readonly OptionSpec[] = [
  repeatable(
    '--enforce-entrypoints <namespaces>',
    'in these namespaces, enforce the rules even if they deny an entrypoint',
  ),
  repeatable(
    '--enforce-privileged <namespaces>',
    'in these namespaces, enforce the rules even if they may break a privileged DaemonSet',
  ),
];
export const ALL_NAMESPACES: OptionSpec = { flags: '-A, --all-namespaces', help: 'include all namespaces' };
export const MONITOR_REASON: OptionSpec = {
  flags: '--reason <text>',
  help: 'why you switch to monitor mode; required with --for, and stored in the policy',
};
export const NO_HEADERS: OptionSpec = { flags: '--no-headers', help: 'omit column headers' };
export const RESTRICT_PROGRAMS: OptionSpec = {
  flags: '--restrict',
  help: 'forbid the application and kubectl exec to start the programs that only start-up, probes and hooks need',
};
export const DENY_SHELLS: OptionSpec = {
  flags: '--deny-shells',
  help: "for a workload: allow the files of its images, and forbid the application's unlisted shell commands",
};
export const RECORD_SHELLS: OptionSpec = {
  flags: '--record',
  help: 'with --deny-shells: record the arguments of violations, to allow shell commands; they can contain secrets',
};
export const SELECTOR: OptionSpec = {
  flags: '-l, --selector <selector>',
  help: 'only the objects with these labels, such as app=web',
};
export const FILE: OptionSpec = {
  flags: '-f, --filename <file>',
  help: 'read policies from this file or directory; - reads standard input',
  completes: 'files',
};

export const VIOLATION_FILTERS: readonly OptionSpec[] = [
  {
    flags: '--workload <workload>',
    help: 'only the violations of this workload, such as deploy/web or web',
    completes: 'workloads',
  },
  { flags: '--pod <pod>', help: 'only the violations of this pod', completes: 'pods' },
  {
    flags: '--action <action>',
    help: 'only the execs that were denied ("protect"), or only those that were reported and ran ("monitor")',
    completes: ['protect', 'monitor'],
  },
  {
    flags: '--origin <origin>',
    help: 'only these origins, separated by commas: entrypoint, exec (kubectl exec, probes, hooks), snapshot, unknown',
    completes: EXEC_ORIGINS,
  },
  { flags: '--since <time>', help: 'only the violations that occurred within this time, such as 10m or 2d' },
];

/** Returns the long name of an option, such as `--namespace`. */
export function longFlagOf({ flags }: OptionSpec): string {
  return /--[a-z-]+/.exec(flags)?.[0] ?? flags;
}

export function takesValue({ flags }: OptionSpec): boolean {
  return flags.includes('<');
}

export function repeatable(flags: string, help: string): OptionSpec {
  return { flags, help: `${help} (repeatable)`, repeated: true };
}

export function modeOption(help: string): OptionSpec {
  return { flags: '--mode <mode>', help, completes: ['monitor', 'protect'] };
}

export function outputOption(...formats: readonly string[]): OptionSpec {
  return {
    flags: '-o, --output <format>',
    help: `the output format: ${formats.join(', ')}`,
    completes: formats,
  };
}

export const ALL_FORMATS = ['table', 'wide', 'json', 'yaml', 'name', 'jsonpath=TEMPLATE'] as const;
export const DATA_FORMATS = ['table', 'json', 'yaml', 'jsonpath=TEMPLATE'] as const;
