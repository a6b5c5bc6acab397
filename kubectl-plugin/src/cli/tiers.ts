// This file sorts the commands into the three lists of the main help page: everyday commands, further commands, and
// older commands that are kept for scripts. The page shows the older commands only with `--all`. Each command is in
// exactly one list. Listing a command such as `protect` also covers those of its subcommands that no list names.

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

/**
 * The commands that are kept only for existing scripts, each with its replacement if it has one. Hints and examples
 * must not suggest them.
 */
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

/** Returns the sentence that marks an older command in the help and the reference, or undefined for other commands. */
export function describeOlder(path: string): string | undefined {
  if (!Object.hasOwn(OLDER, path)) return undefined;
  return OLDER[path] === undefined
    ? 'This is an older command.'
    : `This is an older command. Use "${OLDER[path]}" instead.`;
}
