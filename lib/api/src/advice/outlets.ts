// Lists, for each command and for the browser page, which kinds of suggested policy changes ("options") it may print or
// apply. Recognizing an attacker is only a guess, so it is this table that keeps risky changes from being applied.
import type { Settings } from '../resources/rule-settings.ts';

/**
 * The kinds of changes that can be suggested for a violation.
 * - `record`: record the arguments of violations.
 * - `program`: allow one file.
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
 * The reasons against a suggested change, whatever its kind.
 * - `intrusion`: it allows a shell command in a workload that shows signs of an attack.
 * - `denied`: it allows a shell command, or a file that the container wrote, that protect mode has denied.
 * - `intendedDenial`: protect mode denied the program because it was changed, had the wrong caller, or is in `denied`.
 * - `suspectFile`: the file may be part of an attack, and is neither a library nor a plugin that learning saw.
 */
export type Doubt = 'intrusion' | 'denied' | 'intendedDenial' | 'suspectFile';

export interface Option {
  readonly kind: OptionKind;
  readonly doubts?: readonly Doubt[];
  /** The settings that the change adds to the container's rules. */
  readonly settings: Settings;
  /** The risks of the change, as clauses. They say what it allows beyond single files and shell commands. */
  readonly costs: readonly string[];
  /** The command-line flag without which `--from-violations` does not apply this change. */
  readonly flag?: 'allow-drift' | 'foreign-root' | undefined;
  /**
   * How long arguments are recorded, for the kind `record`. With `cluster`, the setting goes into the rules of the
   * cluster policy, and stays until the user removes it.
   */
  readonly extent?: '24h' | '7d' | 'cluster';
}

interface Row {
  readonly prints: readonly OptionKind[];
  readonly applies: readonly OptionKind[];
  /** This command or page neither prints nor applies a change that has one of these objections, such as `intrusion`. */
  readonly withholds?: readonly Doubt[];
}

/**
 * The kinds of changes that each command or page may print and apply. `applies` is in order of preference.
 * `--from-violations` and `--allow-learned` may allow arbitrary shell commands, as they did in earlier releases.
 */
const OUTLETS = {
  explain: { prints: EXPLAINED, applies: [] },
  violations: { prints: ['record', 'program', ...OF_TEXTS], applies: [], withholds: ['intendedDenial'] },
  'policy show': { prints: ['record', 'program'], applies: [], withholds: ['intendedDenial'] },
  'policy ack': { prints: ['record'], applies: [] },
  page: { prints: EXPLAINED, applies: ['program', 'suspectProgram', 'text', 'textBesideInjection'] },
  '--from-violations': { prints: [...EXPLAINED, 'injection'], applies: ['shellPath', ...OF_FILES, 'text'] },
  '--from-violations --id': {
    prints: EXPLAINED,
    applies: ['shellPath', ...OF_FILES, 'text', 'textBesideInjection', 'injection'],
  },
  '--from-violations -A': { prints: ['record'], applies: ['text'], withholds: ['intrusion', 'denied'] },
  /**
   * The list of shell commands that `--from-violations -A` did not allow, each with a `policy allow` command for it.
   */
  'left out by -A': { prints: ['text', 'textBesideInjection', 'injection'], applies: [] },
  /**
   * The preview of `protect`. A team may paste all its suggested commands unread, so it prints no change against which
   * there is an objection, such as a suspected attack.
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
    applies: ['text', 'learnedShell'],
  },
} as const satisfies Record<string, Row>;

export type Outlet = keyof typeof OUTLETS;

/** Returns the suggested changes that the given command or page may print, the narrowest first. */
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
 * Removes the suggested changes that the given command or page must not show because of an objection in their `doubts`,
 * such as a suspected attack on the workload.
 */
export function withoutDoubted(options: readonly Option[], place: Outlet): Option[] {
  const { withholds = [] }: Row = OUTLETS[place];
  return options.filter(({ doubts = [] }) => !doubts.some((doubt) => withholds.includes(doubt)));
}
