// Lists which kinds of suggested policy changes ("options") each plugin command and the browser page may print or
// apply. The plugin can only guess whether an exec is an attack. So safety does not rest on that guess: this table
// limits which commands may apply a risky kind of suggestion.
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';

/**
 * The kinds of changes that can be suggested for a violation.
 * - `record`: record the arguments of violations.
 * - `program`: allow a file by its path, by a pattern, or by a setting such as `initFiles`.
 * - `suspectProgram`: allow a file that the application's shell, or a file that the container wrote, has started.
 * - `writtenFile`: allow a file that the container may have written.
 * - `text`: allow a shell command.
 * - `textBesideInjection`: allow a shell command whose caller also ran one that looks like an injection.
 * - `wideText`: allow a shell command with a risky rule, for example one whose value a program can run as code.
 * - `injection`: allow a shell command that looks like an injection, or a program that only such a command names.
 * - `flagged`: allow a changed program or the host's files, which needs a flag on the command line.
 * - `unchecked`: turn off a whole check, such as that of libraries.
 * - `directory`: allow every library in a directory to which the container wrote one.
 * - `shellPath`, `lastResort`, `learnedShell`: let a program run any shell command.
 */
export type OptionKind =
  | (typeof EXPLAINED)[number]
  | 'injection'
  | 'shellPath'
  | 'lastResort'
  | 'learnedShell';

const OF_FILES = ['program', 'suspectProgram', 'writtenFile', 'flagged'] as const;
const OF_TEXTS = ['text', 'textBesideInjection', 'wideText'] as const;
const EXPLAINED = ['record', ...OF_FILES, ...OF_TEXTS, 'unchecked', 'directory'] as const;

/**
 * An objection to a policy change that the plugin could suggest for a violation. In {@link OUTLETS}, a command lists
 * under `withholds` the objections that keep it from printing or applying such a change.
 * - `intrusion`: the change allows a shell command in a workload that shows signs of an attack.
 * - `denied`: the change allows a shell command, or a file that the container wrote, that protect mode has denied. A
 *   shell command also counts if protect mode would deny it now.
 * - `intendedDenial`: protect mode denied the program because it was changed, had the wrong caller, or is in `denied`.
 * - `suspectFile`: the file may be part of an attack. If the only sign is that the container may have written the file,
 *   a library does not count, and neither does a plugin that learning saw.
 */
export type Doubt = 'intrusion' | 'denied' | 'intendedDenial' | 'suspectFile';

export interface Option {
  readonly kind: OptionKind;
  readonly doubts?: readonly Doubt[];
  /** The settings that the change adds to the container's rules. */
  readonly settings: Settings;
  /** The risks of the change, each as part of a sentence. They say what it allows beyond single files and commands. */
  readonly costs: readonly string[];
  /** The command-line flag without which `--from-violations` does not apply this change. */
  readonly flag?: 'allow-drift' | 'foreign-root' | undefined;
  /**
   * For a change of the kind `record`, how long the arguments of violations are recorded. The value `cluster` means
   * that recording is turned on in the cluster policy itself, and stays on until the user turns it off.
   */
  readonly extent?: '24h' | '7d' | 'cluster';
}

interface Row {
  readonly prints: readonly OptionKind[];
  readonly applies: readonly OptionKind[];
  /**
   * The objections, such as a suspected attack, that keep this plugin command or page from printing or applying a
   * suggested change.
   */
  readonly withholds?: readonly Doubt[];
}

/**
 * The kinds of suggested policy changes that each plugin command or page may print and apply. If several changes could
 * be applied, the kind that comes first in `applies` wins. If the user has not named the violation,
 * `findOmission` in bulk-allowance.ts can still hold the change back.
 */
const OUTLETS = {
  explain: { prints: EXPLAINED, applies: [] },
  violations: { prints: ['record', 'program', ...OF_TEXTS], applies: [], withholds: ['intendedDenial'] },
  'policy show': { prints: ['record', 'program'], applies: [], withholds: ['intendedDenial'] },
  'policy ack': { prints: ['record'], applies: [] },
  page: { prints: EXPLAINED, applies: ['program', 'suspectProgram', 'text', 'textBesideInjection'] },
  '--from-violations': {
    prints: EXPLAINED,
    applies: ['program', 'suspectProgram', 'flagged', 'text'],
  },
  '--from-violations --id': {
    prints: EXPLAINED,
    applies: ['shellPath', ...OF_FILES, 'text', 'textBesideInjection', 'injection'],
  },
  '--from-violations -A': { prints: ['record'], applies: ['text'], withholds: ['intrusion', 'denied'] },
  /**
   * The narrow rules for the shell commands that `policy allow --from-violations` has left out. command-review.ts
   * decides which of these rules get a printed command.
   */
  'left out by -A': { prints: ['text', 'textBesideInjection', 'injection'], applies: [] },
  /**
   * The preview that `protect` prints. A team may paste all the suggested commands without reading them. So the preview
   * leaves out every change that has an objection against it, such as a suspected attack.
   */
  preview: {
    prints: ['record', 'program', 'writtenFile', 'flagged', 'text', 'unchecked'],
    applies: [],
    withholds: ['intrusion', 'denied', 'intendedDenial', 'suspectFile'],
  },
  /**
   * The preview of `protect --restrict`. The changes in `applies` are made if the user confirms them at the prompt, or
   * passes `--allow-learned`.
   */
  'preview of --restrict': {
    prints: ['record', ...OF_TEXTS, 'lastResort'],
    applies: ['text'],
  },
} as const satisfies Record<string, Row>;

export type Outlet = keyof typeof OUTLETS;

/** Returns those suggested policy changes that the plugin command or page `place` may print, the narrowest first. */
export function listPrinted(options: readonly Option[], place: Outlet): Option[] {
  const kinds: readonly OptionKind[] = OUTLETS[place].prints;
  return withoutDoubted(options, place).filter(({ kind }) => kinds.includes(kind));
}

/** Returns the one suggested change that the given command or page applies, if it may apply any. */
export function findApplied(options: readonly Option[], place: Outlet): Option | undefined {
  const usable = withoutDoubted(options, place);
  return OUTLETS[place].applies.flatMap((wanted) => usable.filter(({ kind }) => kind === wanted))[0];
}

/**
 * Removes the suggested policy changes that the plugin command or page `place` must not show. The field `doubts` of a
 * change lists the objections to it, such as a suspected attack. Each command has its own list of objections that hide
 * a change.
 */
export function withoutDoubted(options: readonly Option[], place: Outlet): Option[] {
  const { withholds = [] }: Row = OUTLETS[place];
  return options.filter(({ doubts = [] }) => !doubts.some((doubt) => withholds.includes(doubt)));
}
