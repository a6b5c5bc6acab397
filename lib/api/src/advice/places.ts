// Which options each command and the browser page may print or apply. Safety comes from this table, and not from a guess
// about who caused a violation.
import type { Settings } from '../resources/rule-settings.ts';

/**
 * - `record`: record the arguments.
 * - `program`: allow one file. `suspectProgram`: a shell of the application, or a written file, has started it.
 *   `writtenFile`: the container may have written it.
 * - `text`: an entry for a shell's text. `textBesideInjection`: another text of its caller adds to a known one.
 *   `wideText`: the entry's program can run a value.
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

export interface Option {
  readonly kind: OptionKind;
  /** They are added to the rules of the container. */
  readonly settings: Settings;
  /** What they allow beyond single files and texts, as clauses. */
  readonly costs: readonly string[];
  /** Without this option, `--from-violations` does not apply it. */
  readonly flag?: 'allow-drift' | 'foreign-root' | undefined;
  /** How long a recording lasts. `cluster`: it goes into the rules of the cluster policy, and the user ends it. */
  readonly extent?: '24h' | '7d' | 'cluster';
}

/** Each list is in the order of preference. `--from-violations` and `--allow-learned` have always opened a shell. */
const PLACES = {
  explain: { prints: EXPLAINED, applies: [] },
  violations: { prints: ['record', 'program', ...OF_TEXTS], applies: [] },
  'policy show': { prints: ['record', 'program'], applies: [] },
  'policy ack': { prints: ['record'], applies: [] },
  page: { prints: EXPLAINED, applies: ['program', 'suspectProgram', 'text', 'textBesideInjection'] },
  '--from-violations': { prints: EXPLAINED, applies: ['shellPath', ...OF_FILES, 'text'] },
  '--from-violations --id': {
    prints: EXPLAINED,
    applies: ['shellPath', ...OF_FILES, 'text', 'textBesideInjection', 'injection'],
  },
  preview: { prints: EXPLAINED, applies: [] },
  /** A yes to its question applies the same as `--allow-learned`. */
  'preview of --restrict': {
    prints: ['record', ...OF_TEXTS, 'lastResort'],
    applies: ['text', 'learnedShell'],
  },
} as const satisfies Record<string, Record<'prints' | 'applies', readonly OptionKind[]>>;

export type Place = keyof typeof PLACES;

/** The options that a place may print, narrowest first. */
export function listPrinted(options: readonly Option[], place: Place): Option[] {
  const kinds: readonly OptionKind[] = PLACES[place].prints;
  return options.filter(({ kind }) => kinds.includes(kind));
}

/** The one option that a place applies. */
export function findApplied(options: readonly Option[], place: Place): Option | undefined {
  return PLACES[place].applies.flatMap((wanted) => options.filter(({ kind }) => kind === wanted))[0];
}
