// Each command is in one tier. A path stands for its subcommands too.

/** The commands that cover the everyday jobs. The top page of the help lists them first. */
export const EVERYDAY: readonly string[] = [
  'protect',
  'unprotect',
  'workloads',
  'violations',
  'policy allow',
  'policy ack',
  'proposal review',
  'explain',
  'doctor',
  'ui',
];

/** For git and for experts, by purpose. */
export const EXPERT: Readonly<Record<string, readonly string[]>> = {
  'Single steps of protect': ['promote', 'bind', 'unbind'],
  'Policies in git': ['generate', 'check', 'test', 'export', 'policy diff', 'policy handover'],
  'Show objects': ['status', 'policy list', 'policy show', 'policy exceptions', 'proposal list'],
  'Edit a policy': ['policy set', 'policy create', 'policy prune'],
  'Set its mode': ['policy protect', 'policy monitor', 'policy canary'],
  'Edit a proposal': ['proposal allow', 'proposal deny', 'proposal prune'],
  'This plugin': ['version', 'completion', 'options'],
};

/** Commands that are kept for existing scripts, each with what to use instead. No hint or example names them. */
export const OLDER: Readonly<Record<string, string | undefined>> = {
  'protect-namespace': 'protect namespace',
  'unprotect-namespace': 'unprotect namespace',
  'policy show protection': 'workloads',
  'policy deny': 'policy set',
  'proposal promote': 'promote',
  'proposal show': 'proposal review',
  'proposal diff': 'policy diff',
  simulate: 'explain',
  migrate: undefined,
};

/** For the help and the reference of a command. Undefined unless it is an older one. */
export function describeOlder(path: string): string | undefined {
  if (!Object.hasOwn(OLDER, path)) return undefined;
  return OLDER[path] === undefined ? 'An older command.' : `An older command: use ${OLDER[path]}.`;
}
