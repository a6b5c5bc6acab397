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
  'promote',
  'bind',
  'explain',
  'doctor',
  'ui',
];

/** The further commands, by their purpose. */
export const EXPERT: Readonly<Record<string, readonly string[]>> = {
  'Policies in git': ['generate', 'check', 'test', 'export', 'policy diff', 'policy handover'],
  'Show objects': ['status', 'policy list', 'policy show', 'policy exceptions', 'proposal list'],
  'Edit a policy': ['policy set', 'policy create', 'policy prune'],
  "Set a policy's mode": ['policy protect', 'policy monitor', 'policy canary'],
  'Undo a binding': ['unbind'],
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
  return OLDER[path] === undefined
    ? 'This is an older command.'
    : `This is an older command. Use "${OLDER[path]}" instead.`;
}
