// Defines every setting under `executables` in one table. Validation, the kernel's flags, the policy's digest and
// `explain` are derived from that table, and so are the functions here that merge and split settings. A "switch" is a
// setting with two values, such as `drift`. A "mark" is a letter that the kernel stores before the entries of a list.
import { finishSteps, type Steps } from '../base/steps.ts';
import { lookedUpInVolume, withoutDatedDirectory } from '../paths/dated-directory.ts';
import { executablePathBytes, parseExecutablePath, type ExecutablePath } from '../paths/executable-path.ts';
import {
  findExcessShape,
  parsePathPattern,
  PATTERN_LIMITS,
  type PathPattern,
} from '../paths/path-pattern.ts';
import { fieldError, quote, type Parsed, type PathSegment } from '../schema/field-error.ts';
import { list, mapped, oneOf, postponedList, report, type Check } from '../schema/validators.ts';
import {
  allowedCommand,
  toCommandEntries,
  uniqueCommands,
  type AllowedCommand,
  commandKey,
  formatCommand,
} from './allowed-command.ts';
import { MAX_COMMANDS_PER_CONTAINER, MAX_PATHS_PER_CONTAINER } from './limits.ts';
import { shellCommands, formatShellCommand } from './shell-commands.ts';

/**
 * The longest entry in lists such as `denied`, whose entries the kernel stores with a prefix letter. With that letter,
 * an entry still stays within the kernel's limits for patterns.
 */
export const MAX_MARKED_BYTES = 240;

export type ListEntry = ExecutablePath | PathPattern;

export const executablePath: Check<ExecutablePath> = pathText(parseExecutablePath);

interface Setting {
  readonly check: Check<unknown>;
  /**
   * Whether turning the setting on, or adding an entry, allows more, allows less, or only adds detail to violations.
   */
  readonly effect: 'permits' | 'restricts' | 'reports';
  /**
   * The `policy_flag` in bpf/abi.h that is set while the setting is on or has entries. These flags are part of the
   * digest by which the controller checks that a node has loaded a policy.
   */
  readonly flag?: `POLICY_${string}`;
  /** The question that `explain` prints when it consults this setting. `PATH` is replaced with the file's path. */
  readonly question: string;
}

interface ListSetting extends Setting {
  /**
   * The letter that precedes each of this list's entries in the kernel, such as `D` for `denied`. The kernel stores all
   * lists in one map, and keeps them apart by this letter. The letter is also part of a policy's digest.
   */
  readonly mark: string;
}

interface SwitchSetting extends Setting {
  readonly off: string;
  readonly on: string;
  /** What the less strict value of the setting permits, as a clause for warnings. */
  readonly opens: string;
  /**
   * The name of another setting that supplies the default. For example, `libraries` follows `drift`, so it is `Deny`
   * whenever it is absent and `drift` is `Deny`. A setting without `follows` is off by default.
   */
  readonly follows?: string;
  /** Set if the setting compares files with the image, which requires the container's root to be an overlay mount. */
  readonly comparesWithImage?: true;
}

/** The lists of `executables` whose entries are paths and patterns. */
export const LISTS = {
  allowed: {
    check: postponedList(executablePath, pathSet, MAX_PATHS_PER_CONTAINER),
    mark: '',
    effect: 'permits',
    question: 'Is PATH an allowed path?',
  },
  allowedPatterns: {
    check: patternSet(pathText(parsePathPattern)),
    mark: '',
    effect: 'permits',
    question: 'Does a pattern match it?',
  },
  allowedLibraries: {
    check: patternSet(pathText(parseMarkedEntry)),
    mark: 'L',
    effect: 'permits',
    question: 'Is it in allowedLibraries?',
  },
  denied: {
    check: patternSet(pathText(parseMarkedEntry)),
    mark: 'D',
    flag: 'POLICY_HAS_DENIED',
    effect: 'restricts',
    question: 'Is PATH in the list denied?',
  },
  allowedInScripts: {
    check: patternSet(pathText(parseMarkedEntry)),
    mark: 'S',
    flag: 'POLICY_HAS_RESTRICTED_PROGRAMS',
    effect: 'restricts',
    question: 'Is PATH in allowedInScripts?',
  },
  allowedDrift: {
    check: patternSet(pathText(parseMarkedEntry)),
    mark: 'C',
    effect: 'permits',
    question: 'Is PATH in allowedDrift?',
  },
  shellCallers: {
    check: patternSet(pathText(parseMarkedEntry)),
    mark: 'K',
    effect: 'permits',
    question: 'Is PATH a shell, a wrapper, or in shellCallers?',
  },
} as const satisfies Record<string, ListSetting>;

/**
 * The on/off settings of `executables`. Add new ones at the end, because their order is part of a policy's digest, on
 * which agents and controllers of different releases must agree.
 */
export const SWITCHES = {
  otherMountNamespaces: {
    ...values('deny', 'unchecked'),
    flag: 'POLICY_OTHER_MOUNT_NAMESPACES_UNCHECKED',
    effect: 'permits',
    question: 'Are other mount namespaces left unchecked?',
    opens: 'other mount namespaces are not checked',
  },
  foreignRoot: {
    ...values('Deny', 'Allow'),
    flag: 'POLICY_ALLOWS_HOST_FILES',
    effect: 'permits',
    question: 'May files of the host run?',
    opens: 'every file of the host may run',
  },
  drift: {
    ...values('Allow', 'Deny'),
    flag: 'POLICY_DENIES_DRIFT',
    effect: 'restricts',
    comparesWithImage: true,
    question: 'Are files that were changed or created in the container forbidden?',
    opens: 'allowed paths may run after they were overwritten',
  },
  imageFiles: {
    ...values('Listed', 'All'),
    flag: 'POLICY_ALLOWS_IMAGE_FILES',
    effect: 'permits',
    comparesWithImage: true,
    question: 'May every unchanged file of the image run?',
    opens: 'every file of the image may run',
  },
  libraries: {
    ...values('Allow', 'Deny'),
    follows: 'drift',
    flag: 'POLICY_DENIES_LIBRARIES',
    effect: 'restricts',
    comparesWithImage: true,
    question: 'Are libraries that are not from the image forbidden?',
    opens: 'libraries that are not from the image may be loaded',
  },
  memoryFiles: {
    ...values('Allow', 'Deny'),
    follows: 'libraries',
    flag: 'POLICY_DENIES_MEMORY_FILES',
    effect: 'restricts',
    comparesWithImage: true,
    question: 'Is code in memory files forbidden?',
    opens: 'code in memory files may be loaded',
  },
  readOnlyVolumes: {
    ...values('Deny', 'Allow'),
    flag: 'POLICY_ALLOWS_READ_ONLY_VOLUMES',
    effect: 'permits',
    question: 'Do files on read-only volumes count as files of the image?',
    opens: 'files on read-only volumes count as files of the image',
  },
  unlistedCommands: {
    ...values('Allow', 'Deny'),
    flag: 'POLICY_DENIES_UNLISTED_COMMANDS',
    effect: 'restricts',
    question: 'May the runtime start only listed commands?',
    opens: 'kubectl exec may start every allowed program, with any arguments',
  },
  violationArguments: {
    ...values('Omit', 'Record'),
    flag: 'POLICY_RECORDS_ARGUMENTS',
    effect: 'reports',
    question: 'Are the arguments of violations recorded?',
    opens: 'everybody who can read violations sees their arguments, which can hold secrets',
  },
  shells: {
    ...values('Allow', 'Deny'),
    flag: 'POLICY_DENIES_SHELLS',
    effect: 'restricts',
    question: 'Is PATH a shell or a wrapper, which the application may not start?',
    opens: 'the application may start every shell',
  },
  initFiles: {
    ...values('Deny', 'Allow'),
    flag: 'POLICY_ALLOWS_INIT_FILES',
    effect: 'permits',
    question: 'Do files that init containers left on a volume count as files of the image?',
    opens: 'files that init containers left on a volume count as files of the image',
  },
} as const satisfies Record<string, SwitchSetting>;

/** The lists of `executables` whose entries are commands. */
const COMMAND_LISTS = {
  allowedCommands: {
    check: postponedList(
      allowedCommand,
      (item) => mapped(list(item, { max: MAX_COMMANDS_PER_CONTAINER }), uniqueCommands),
      MAX_COMMANDS_PER_CONTAINER,
    ),
    effect: 'permits',
    question: 'Is the command in allowedCommands for this caller?',
  },
  allowedShellCommands: {
    check: shellCommands,
    effect: 'permits',
    question: 'Does the command after -c fit an entry of allowedShellCommands?',
  },
} as const satisfies Record<string, Setting>;

export const SETTINGS = { ...LISTS, ...COMMAND_LISTS, ...SWITCHES };

/** The settings that make the decision about an exec depend on its caller. */
export const CONDITIONS = [
  'allowedInScripts',
  'unlistedCommands',
  'shells',
] as const satisfies readonly SettingName[];

export type ListName = keyof typeof LISTS;
export type AnyListName = ListName | keyof typeof COMMAND_LISTS;
export type SwitchName = keyof typeof SWITCHES;
export type SettingName = keyof typeof SETTINGS;
/** The name of a setting that the kernel stores as one of a policy's flags. */
export type FlagSetting = {
  [N in SettingName]: (typeof SETTINGS)[N] extends { flag: string } ? N : never;
}[SettingName];

/** The `executables` of a container as they are written. */
export type Settings = {
  readonly [N in SettingName]?: (typeof SETTINGS)[N]['check'] extends Check<infer T> ? Readonly<T> : never;
};

export const LIST_NAMES = Object.keys(LISTS) as readonly ListName[];
export const ALL_LIST_NAMES = Object.keys({ ...LISTS, ...COMMAND_LISTS }) as readonly AnyListName[];
export const SWITCH_NAMES = Object.keys(SWITCHES) as readonly SwitchName[];
export const FLAG_SETTINGS = [...SWITCH_NAMES, ...LIST_NAMES].filter(
  (name): name is FlagSetting => 'flag' in SETTINGS[name],
);
export const SETTING_CHECKS = Object.fromEntries(
  Object.entries(SETTINGS).map(([name, { check }]) => [name, check]),
) as { readonly [N in SettingName]: (typeof SETTINGS)[N]['check'] };

/** Whether an on/off setting is on (possibly because it follows another setting), or a list has entries. */
export function isEnabled(settings: Settings | undefined, name: SettingName): boolean {
  const value = settings?.[name];
  const setting = SETTINGS[name];
  if (!('on' in setting)) return value !== undefined && value.length > 0;
  if (value === undefined) return 'follows' in setting && isEnabled(settings, setting.follows);
  return value === setting.on;
}

/**
 * Whether memory files are denied except for shared mappings, in which a JIT compiler such as .NET's keeps its code.
 * That is the case if `memoryFiles` is absent and inherits `Deny` from `libraries`. An explicit `memoryFiles: Deny`
 * denies every mapping.
 */
export function allowsSharedMappings(settings: Settings | undefined): boolean {
  return settings?.memoryFiles === undefined && isEnabled(settings, 'memoryFiles');
}

/** Returns the value that an on/off setting has, such as `Deny`, or its default if it is absent. */
export function switchValue(settings: Settings | undefined, name: SwitchName): string {
  return SWITCHES[name][isEnabled(settings, name) ? 'on' : 'off'];
}

/**
 * Parses a path or pattern for a list such as `denied`. Returns one entry, or none if the text is invalid or too long.
 */
export function toMarked(text: string): ListEntry[] {
  const entry = parseMarkedEntry(text);
  return entry.ok ? [entry.value] : [];
}

export function entriesOf(settings: Settings | undefined, name: ListName): readonly ListEntry[] {
  return settings?.[name] ?? [];
}

/** Formats each entry of a list on one line, in the form that `policy set` accepts. */
export function formatEntries(settings: Settings, name: AnyListName): readonly string[] {
  if (name === 'allowedCommands') return settings[name]?.map(formatCommand) ?? [];
  if (name === 'allowedShellCommands') return settings[name]?.map(formatShellCommand) ?? [];
  return entriesOf(settings, name);
}

type AnyEntry = string | AllowedCommand;

/**
 * Merges settings. Lists are joined without repeats, and the last value of an on/off setting wins. Paths that differ
 * only in the kubelet's timestamped directory (`..2026_01_02_…`) are not treated as repeats, because the kernel's
 * allow-list and its digest are built from the result.
 */
export function joinSettings(base: Settings, ...added: readonly Settings[]): Settings {
  return finishSteps(joinInSteps(added, base));
}

/** Does the same as {@link joinSettings}, but yields after each list, so that a server can do other work in between. */
export function* joinInSteps(added: readonly Settings[], base: Settings = {}): Steps<Settings> {
  const joined: Record<string, unknown> = { ...base };
  for (const settings of added) Object.assign(joined, settings);
  for (const name of ALL_LIST_NAMES) {
    if (added.every((settings) => settings[name] === undefined)) continue;
    const entries = new Map<string, AnyEntry>();
    for (const settings of [base, ...added]) {
      const own = settings[name];
      if (own === undefined) continue;
      for (const entry of own) {
        const key = toEntryKey(entry);
        if (!entries.has(key)) entries.set(key, entry);
      }
      yield;
    }
    joined[name] = [...entries.values()];
  }
  return joined;
}

/**
 * Splits settings into the part that `others` also has, and the rest, keeping the order. In `allowed`, paths that
 * differ only in the kubelet's timestamped directory count as equal. Neither part contains an empty list, because older
 * agents reject fields that they do not know.
 */
export function splitSettings(
  settings: Settings,
  others: Settings = {},
): { common: Settings; rest: Settings } {
  const common: Record<string, unknown> = {};
  const rest: Record<string, unknown> = {};
  for (const name of Object.keys(settings) as SettingName[]) {
    if (isSwitch(name)) {
      const part = settings[name] === others[name] ? common : rest;
      part[name] = settings[name];
      continue;
    }
    const entries: readonly AnyEntry[] = settings[name] ?? [];
    const toKey = name === 'allowed' ? toFileKey : toEntryKey;
    const keys = new Set(others[name]?.map(toKey));
    const parts = Object.groupBy(entries, (entry) => (keys.has(toKey(entry)) ? 'common' : 'rest'));
    if (parts.common !== undefined) common[name] = parts.common;
    if (parts.rest !== undefined) rest[name] = parts.rest;
  }
  return { common, rest };
}

/** Returns the entries and on/off values of `wanted` that `present` does not have yet. */
export function findMissing(present: Settings | undefined, wanted: Settings): Settings {
  const { common, rest } = splitSettings(wanted, present);
  if (common.allowed === undefined) return rest;
  // An entry with the kubelet's timestamped directory (`/config/..2026_01_02_…/run`) applies only in a volume. The
  // plain path `/config/run` allows more, so it counts as missing even if the timestamped form is listed.
  const listed = new Set(present?.allowed);
  const plain = common.allowed.filter(
    (path) => !listed.has(path) && withoutDatedDirectory(path) === undefined,
  );
  return plain.length === 0 ? rest : joinSettings(rest, { allowed: plain });
}

/** Whether `present` already contains all entries and on/off values of `wanted`. */
export function hasSettings(present: Settings | undefined, wanted: Settings = {}): boolean {
  return hasNoSettings(findMissing(present, wanted));
}

export function hasNoSettings(settings: Settings): boolean {
  return Object.keys(settings).length === 0;
}

/**
 * Removes `otherMountNamespaces: deny`. The API server writes that default into every exception and every container's
 * rules, so it must not override what they inherit.
 */
export function withoutServerDefault(settings: Settings = {}): Settings {
  const { otherMountNamespaces, ...others } = settings;
  return otherMountNamespaces === 'unchecked' ? settings : others;
}

function isSwitch(name: SettingName): name is SwitchName {
  return name in SWITCHES;
}

function toEntryKey(entry: AnyEntry): string {
  return typeof entry === 'string' ? entry : commandKey(entry);
}

function toFileKey(entry: AnyEntry): string {
  return lookedUpInVolume(entry as ExecutablePath).path;
}

/**
 * Whether the settings have a rule on callers or arguments, such as `shells: Deny`. `allowedCommands` does not count,
 * because it only allows execs that such a rule would deny.
 */
export function hasConditions(settings: Settings | undefined): boolean {
  return CONDITIONS.some((name) => isEnabled(settings, name));
}

/** Returns the entries of all lists as the kernel stores them. The entries of `allowedCommands` are among the paths. */
export function toListEntries(settings: Settings): { paths: ExecutablePath[]; patterns: PathPattern[] } {
  // Leave a path out of `allowed` if it is also in `allowedInScripts`. The kernel would otherwise allow it to any
  // caller.
  const restricted = new Set(settings.allowedInScripts);
  const paths = (settings.allowed ?? []).filter((path) => !restricted.has(path));
  const entries = { paths, patterns: [...(settings.allowedPatterns ?? [])] };
  for (const name of LIST_NAMES) {
    const { mark } = LISTS[name];
    // `allowed` and `allowedPatterns` have no prefix, and were added above.
    if (mark === '') continue;
    for (const entry of entriesOf(settings, name)) {
      if (isPattern(entry)) entries.patterns.push(withMark(mark, entry));
      else entries.paths.push(withMark(mark, entry));
    }
  }
  entries.paths.push(...((settings.allowedCommands ?? []).flatMap(toCommandEntries) as ExecutablePath[]));
  return entries;
}

/** Prefixes an entry with its list's letter, such as `D` for `denied`, so that the kernel can keep the lists apart. */
export function withMark<T extends ListEntry>(mark: string, entry: T): T {
  return `${mark}${entry}` as T;
}

export function comparesWithImage(name: SettingName): boolean {
  return 'comparesWithImage' in SETTINGS[name];
}

export function isPattern(entry: ListEntry): entry is PathPattern {
  return entry.includes('*');
}

function values<const Off extends string, const On extends string>(off: Off, on: On) {
  return { off, on, check: oneOf([off, on]) };
}

function pathText<T>(parse: (text: string, at: readonly PathSegment[]) => Parsed<T>): Check<T> {
  return (input, at, findings) => {
    if (typeof input !== 'string') {
      return report(findings, at, { message: 'the path is not text', expected: 'a path in quotation marks' });
    }
    const parsed = parse(input, at);
    if (parsed.ok) return parsed.value;
    findings.errors.push(...parsed.errors);
    return null;
  };
}

/**
 * Validates a list of paths. Like the API server, it rejects only identical strings. Two spellings of one path are
 * merged.
 */
function pathSet<T>(item: Check<T>): Check<T[]> {
  const texts = list(item, { max: MAX_PATHS_PER_CONTAINER, key: (_, text) => String(text) });
  return mapped(texts, (paths) => [...new Set(paths)]);
}

export function parseMarkedEntry(text: string, at: readonly PathSegment[] = []): Parsed<ListEntry> {
  const path = parseExecutablePath(text, at);
  if (path.ok && executablePathBytes(path.value).length > MAX_MARKED_BYTES) {
    const problem = { message: `${quote(text)} is too long`, expected: `at most ${MAX_MARKED_BYTES} bytes` };
    return { ok: false, errors: [fieldError(at, problem)] };
  }
  return text.includes('*') ? parsePathPattern(text, at) : path;
}

function patternSet<T extends ListEntry>(item: Check<T>): Check<T[]> {
  return postponedList(item, (checked) => withinShapeLimit(pathSet(checked)), MAX_PATHS_PER_CONTAINER);
}

function withinShapeLimit<T extends ListEntry>(set: Check<T[]>): Check<T[]> {
  return (input, at, findings) => {
    const entries = set(input, at, findings);
    const all: readonly ListEntry[] = entries ?? [];
    const excess = findExcessShape(all.filter(isPattern));
    return excess === undefined ? entries : report(findings, at, describeExcessShape(excess));
  };
}

export function describeExcessShape(pattern: string) {
  return {
    message: `${quote(pattern)} has its wildcards in a new position, and its directory already has too many such positions`,
    expected: `at most ${PATTERN_LIMITS.shapesPerDirectory} different positions of wildcards below one directory`,
    remedy: 'merge some of the patterns',
  };
}
