// Which options each command and the browser page may print or apply. Safety comes from this table, and not from a guess
// about who caused a violation.
import type { Settings } from '../resources/rule-settings.ts';

/**
 * - `record`: record the arguments.
 * - `program`: allow one file. `suspectProgram`: a shell of the application, or a written file, has started it.
 *   `writtenFile`: the container may have written it.
 * - `text`: an entry for a shell's text. `textBesideInjection`: another text of its caller adds to a known one.
 *   `wideText`: the entry has a cost of its own, such as a program that can run a value, or a script that was downloaded.
 * - `injection`: allow a text that adds to a known one, or a program that only such a text names.
 * - `flagged`: allow a changed program, or the host's files. `unchecked`: end a whole check.
 * - `directory`: allow every library beside one that the container wrote.
 * - `shellPath`, `lastResort` and `learnedShell` let a program give a shell any text.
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
 * What speaks against an option of any kind.
 * - `intrusion`: it allows a shell command in a workload that has a dropped program or an addition.
 * - `denied`: it allows a shell command or a written file that protect mode has denied.
 * - `intendedDenial`: protect mode has denied the program as a changed file, for its caller, or by `denied`.
 * - `suspectFile`: the file has a suspicion, and is neither a library nor a plugin that learning has seen.
 */
export type Doubt = 'intrusion' | 'denied' | 'intendedDenial' | 'suspectFile';

export interface Option {
  readonly kind: OptionKind;
  readonly doubts?: readonly Doubt[];
  /** They are added to the rules of the container. */
  readonly settings: Settings;
  /** What they allow beyond single files and texts, as clauses. */
  readonly costs: readonly string[];
  /** Without this option, `--from-violations` does not apply it. */
  readonly flag?: 'allow-drift' | 'foreign-root' | undefined;
  /** How long a recording lasts. `cluster`: it goes into the rules of the cluster policy, and the user ends it. */
  readonly extent?: '24h' | '7d' | 'cluster';
}

interface Row {
  readonly prints: readonly OptionKind[];
  readonly applies: readonly OptionKind[];
  /** The place neither prints nor applies an option that has one of these. */
  readonly withholds?: readonly Doubt[];
}

/** Each list is in the order of preference. `--from-violations` and `--allow-learned` have always opened a shell. */
export const PLACES = {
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
  /** The list at the end of that command. Each printed command stands below the shell command that it allows. */
  'left out by -A': { prints: ['text', 'textBesideInjection', 'injection'], applies: [] },
  /** A team may paste the whole list. */
  preview: {
    prints: ['record', 'program', 'writtenFile', 'flagged', 'text', 'unchecked'],
    applies: [],
    withholds: ['intrusion', 'denied', 'intendedDenial', 'suspectFile'],
  },
  /** A yes to its question applies the same as `--allow-learned`. */
  'preview of --restrict': {
    prints: ['record', ...OF_TEXTS, 'lastResort'],
    applies: ['text', 'learnedShell'],
  },
} as const satisfies Record<string, Row>;

export type Place = keyof typeof PLACES;

/** The options that a place may print, narrowest first. */
export function listPrinted(options: readonly Option[], place: Place): Option[] {
  const kinds: readonly OptionKind[] = PLACES[place].prints;
  return withoutDoubted(options, place).filter(({ kind }) => kinds.includes(kind));
}

/** The one option that a place applies. */
export function findApplied(options: readonly Option[], place: Place): Option | undefined {
  const usable = withoutDoubted(options, place);
  return PLACES[place].applies.flatMap((wanted) => usable.filter(({ kind }) => kind === wanted))[0];
}

/** The options, of any kind, that a place does not withhold for a doubt. */
export function withoutDoubted(options: readonly Option[], place: Place): Option[] {
  const { withholds = [] }: Row = PLACES[place];
  return options.filter(({ doubts = [] }) => !doubts.some((doubt) => withholds.includes(doubt)));
}
