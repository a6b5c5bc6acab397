// Defines every field of `executables` in one table. The code calls these fields "settings". Validation, the kernel's
// flags, the policy's digest and `explain` are derived from that table, and so are the functions here that merge and
// split settings. A "switch" is a setting with two values, such as `drift`. A "mark" is a letter that the kernel stores
// before the items of a list.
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
 * The longest path or pattern in `denied` and similar lists. The kernel stores each item of these lists with a prefix
 * letter, and the item must still fit into the kernel's limit for patterns after that letter is added.
 */
export const MAX_MARKED_BYTES = 240;

export type ListEntry = ExecutablePath | PathPattern;

export const executablePath: Check<ExecutablePath> = pathText(parseExecutablePath);

interface Setting {
  readonly check: Check<unknown>;
  /**
   * What happens when this field of `executables` is switched on or gets a further item: the policy allows more
   * (`permits`), allows less (`restricts`), or only records more detail in violations (`reports`). `allowedInScripts`
   * counts as `restricts`, although it also allows a program that no other list has.
   */
  readonly effect: 'permits' | 'restricts' | 'reports';
  /**
   * The `policy_flag` (bpf/abi.h) that the kernel gets if this field of `executables` is switched on or is a non-empty
   * list. The flags are part of the digest by which the controller checks that a node has loaded a policy.
   */
  readonly flag?: `POLICY_${string}`;
  /**
   * The question that the command `explain` prints for this field of `executables`. `PATH` stands for the file's path.
   */
  readonly question: string;
}

interface ListSetting extends Setting {
  /**
   * The letter that precedes each of this list's entries in the kernel, such as `D` for `denied`. It keeps the lists
   * apart in the maps that they share, and is part of a policy's digest. `allowed` and `allowedPatterns` have no
   * letter.
   */
  readonly mark: string;
}

interface SwitchSetting extends Setting {
  readonly off: string;
  readonly on: string;
  /**
   * The warning to show when the field gets its less strict value. It is part of a sentence, and says what is then
   * possible.
   */
  readonly opens: string;
  /**
   * The name of another field of `executables` from which this field takes its default. For example, `libraries`
   * follows `drift`: if `libraries` is absent and `drift` is `Deny`, then `libraries` is `Deny` too. Other fields
   * default to off.
   */
  readonly follows?: string;
  /**
   * Set if this field of `executables` makes the kernel compare files with the image, as `drift` does. That works only
   * if the container's root is an overlay mount.
   */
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
 * The fields of `executables` that have two values, such as `drift`. Add new ones at the end. Their order is part of a
 * policy's digest, and agents and controllers of different releases must compute the same digest.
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

/** The fields of `executables` that allow or deny a program depending on who starts it. */
export const CONDITIONS = [
  'allowedInScripts',
  'unlistedCommands',
  'shells',
] as const satisfies readonly SettingName[];

export type ListName = keyof typeof LISTS;
export type AnyListName = ListName | keyof typeof COMMAND_LISTS;
export type SwitchName = keyof typeof SWITCHES;
export type SettingName = keyof typeof SETTINGS;
/** The name of a field of `executables`, such as `drift`, for which the kernel stores a flag. */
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

/**
 * Whether a field of `executables` is in effect. A list is in effect if it is not empty. A two-valued field such as
 * `libraries` is in effect if it is switched on, or if it is absent and the field that supplies its default is on.
 */
export function isEnabled(settings: Settings | undefined, name: SettingName): boolean {
  const value = settings?.[name];
  const setting = SETTINGS[name];
  if (!('on' in setting)) return value !== undefined && value.length > 0;
  if (value === undefined) return 'follows' in setting && isEnabled(settings, setting.follows);
  return value === setting.on;
}

/**
 * Whether the policy denies memory files, but still lets a JIT compiler such as .NET's map them as shared memory. That
 * is the case if `memoryFiles` is absent and inherits `Deny` from `libraries`. An explicit `memoryFiles: Deny` denies
 * shared mappings too.
 */
export function allowsSharedMappings(settings: Settings | undefined): boolean {
  return settings?.memoryFiles === undefined && isEnabled(settings, 'memoryFiles');
}

/** Returns the value of a two-valued field such as `drift`, for example `Deny`. An absent field yields its default. */
export function switchValue(settings: Settings | undefined, name: SwitchName): string {
  return SWITCHES[name][isEnabled(settings, name) ? 'on' : 'off'];
}

/**
 * Parses a path or pattern for a list such as `denied`. Returns an array that holds the parsed value, or an empty array
 * if the text is invalid or too long.
 */
export function toMarked(text: string): ListEntry[] {
  const entry = parseMarkedEntry(text);
  return entry.ok ? [entry.value] : [];
}

export function entriesOf(settings: Settings | undefined, name: ListName): readonly ListEntry[] {
  return settings?.[name] ?? [];
}

/** Formats each entry of a list on one line, for display. A shell command is put into quotation marks. */
export function formatEntries(settings: Settings, name: AnyListName): readonly string[] {
  if (name === 'allowedCommands') return settings[name]?.map(formatCommand) ?? [];
  if (name === 'allowedShellCommands') return settings[name]?.map(formatShellCommand) ?? [];
  return entriesOf(settings, name);
}

type AnyEntry = string | AllowedCommand;

/**
 * Merges several `executables` objects. Lists are joined without duplicates, and for a field such as `drift` the last
 * value wins. Two paths that differ only in the kubelet's timestamped directory (`..2026_01_02_…`) are both kept.
 * Dropping one would change the kernel's allow-list and the policy's digest.
 */
export function joinSettings(base: Settings, ...added: readonly Settings[]): Settings {
  return finishSteps(joinInSteps(added, base));
}

/**
 * Merges `executables` objects like {@link joinSettings}, but pauses after each list, so that a server can do other
 * work.
 */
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
 * Splits an `executables` object into what `others` also contains (`common`) and everything else (`rest`). Lists keep
 * their order. In `allowed`, paths count as equal if they differ only in the kubelet's timestamped directory
 * (`..2026_01_02_…`). Empty lists are omitted, because an older agent rejects an unknown field even if it is empty.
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

/** Compares two `executables` objects, and returns the list items and field values that only `wanted` has. */
export function findMissing(present: Settings | undefined, wanted: Settings): Settings {
  const { common, rest } = splitSettings(wanted, present);
  if (common.allowed === undefined) return rest;
  // A listed path with the kubelet's timestamped directory, such as `/config/..2026_01_02_…/run`, allows only the file
  // in a volume. It does not fully cover a wanted `/config/run`, so that plain path still counts as missing.
  const listed = new Set(present?.allowed);
  const plain = common.allowed.filter(
    (path) => !listed.has(path) && withoutDatedDirectory(path) === undefined,
  );
  return plain.length === 0 ? rest : joinSettings(rest, { allowed: plain });
}

/** Compares two `executables` objects: whether `present` has every list item and field value of `wanted`. */
export function hasSettings(present: Settings | undefined, wanted: Settings = {}): boolean {
  return hasNoSettings(findMissing(present, wanted));
}

export function hasNoSettings(settings: Settings): boolean {
  return Object.keys(settings).length === 0;
}

/**
 * Removes `otherMountNamespaces: deny`. The API server writes that default into every `executables` object, including
 * those of exceptions and containers, so the value must not override what they inherit.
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
 * Whether `executables` restricts who may start a program or with which arguments, as `shells: Deny` does.
 * `allowedCommands` does not count, because it restricts nothing and only lifts such restrictions for some commands.
 */
export function hasConditions(settings: Settings | undefined): boolean {
  return CONDITIONS.some((name) => isEnabled(settings, name));
}

/**
 * Returns the items of all lists in `executables` except `allowedShellCommands`, in the form that the kernel stores.
 * The kernel keeps commands in the same maps as paths, so `paths` also holds the encoded `allowedCommands`.
 */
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
