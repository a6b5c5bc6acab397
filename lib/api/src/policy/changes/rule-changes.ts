// Compares and edits the rules of containers. An edit returns the new rules, or the reason why it cannot be made.
import {
  type RulesByContainer,
  extendRules,
  withExecutables,
  type ContainerRules,
} from '../../resources/container-rules.ts';
import {
  allowsSharedMappings,
  entriesOf,
  isEnabled,
  LIST_NAMES,
  SWITCH_NAMES,
  switchValue,
  isPattern,
  joinSettings,
  type Settings,
  type SettingName,
  ALL_LIST_NAMES,
  formatEntries,
  splitSettings,
  findMissing,
  hasNoSettings,
  type AnyListName,
} from '../../resources/rule-settings.ts';
import { compileShellCommands } from '../../shell/table-compiler.ts';
import { mergedRules, type RuleSpec } from '../binding.ts';
import type { ExecutablePath } from '../../paths/executable-path.ts';
import {
  MAX_COMMANDS_PER_CONTAINER,
  MAX_CONTAINERS,
  MAX_PATHS_PER_CONTAINER,
} from '../../resources/limits.ts';
import { findExcessShape, type PathPattern } from '../../paths/path-pattern.ts';
import type { Writable } from '../../base/writable.ts';

/** The container name that stands for `defaultRules` wherever a command of the plugin takes or prints a name. */
export const OTHER_CONTAINERS = '*';

/** Returns the rules as they are written, by container name. `defaultRules` is under {@link OTHER_CONTAINERS}. */
export function writtenRules({ rulesByContainer, defaultRules }: RuleSpec): RulesByContainer {
  return defaultRules === undefined
    ? rulesByContainer
    : new Map(rulesByContainer).set(OTHER_CONTAINERS, defaultRules);
}

/** Like {@link writtenRules}, but with `defaultRules` merged into each container that has `extendsDefault`. */
export function allRules(spec: RuleSpec): RulesByContainer {
  return writtenRules({ ...spec, rulesByContainer: mergedRules(spec) });
}

/** The changes of one container's allow-list, and the new value of each setting that changed. */
export interface RulesDifference extends Readonly<Partial<Record<SettingName | 'mode', string>>> {
  readonly containerName: string;
  /** Whether only the new rules name the container (`added`), only the old rules (`removed`), or `both`. */
  readonly container: 'added' | 'removed' | 'both';
  readonly added: readonly ExecutablePath[];
  readonly removed: readonly ExecutablePath[];
  readonly common: number;
  /** The changes of `allowedPatterns`, if there are any. */
  readonly patterns?: { readonly added: readonly PathPattern[]; readonly removed: readonly PathPattern[] };
  /** The `allowedShellCommands` that only the old rules have, if there are any. */
  readonly removedShellCommands?: readonly string[];
}

/** Returns the containers that differ, sorted by name. */
export function compareRules(from: RulesByContainer, to: RulesByContainer): readonly RulesDifference[] {
  const names = [...new Set([...from.keys(), ...to.keys()])].toSorted();
  return names.flatMap((containerName) => {
    const before = from.get(containerName);
    const after = to.get(containerName);
    const { added, removed } = compareLists(before?.executables.allowed, after?.executables.allowed);
    const patterns = compareLists(before?.executables.allowedPatterns, after?.executables.allowedPatterns);
    const container = sideOf(before, after);
    const previous = settingsOf(before);
    const settings = Object.entries(settingsOf(after ?? before)).filter(
      ([name, value]) => previous[name] !== value,
    );
    const shares = allowsSharedMappings(after?.executables);
    const keepsDenying = [before, after].every((rules) => isEnabled(rules?.executables, 'memoryFiles'));
    if (keepsDenying && shares !== allowsSharedMappings(before?.executables))
      settings.push(['memoryFiles', shares ? 'Deny, except shared mappings' : 'Deny']);
    const hasPatterns = patterns.added.length + patterns.removed.length > 0;
    const differs = added.length + removed.length + settings.length > 0 || hasPatterns;
    if (container === 'both' && !differs) return [];
    const common = (before?.executables.allowed.length ?? 0) - removed.length;
    const difference: Writable<RulesDifference> = { containerName, container, added, removed, common };
    if (hasPatterns) difference.patterns = patterns;
    const commands = compareLists(
      before?.executables.allowedShellCommands,
      after?.executables.allowedShellCommands,
    );
    if (after !== undefined && commands.removed.length > 0)
      difference.removedShellCommands = commands.removed;
    return [{ ...difference, ...Object.fromEntries(settings) }];
  });
}

function sideOf(
  before: ContainerRules | undefined,
  after: ContainerRules | undefined,
): RulesDifference['container'] {
  if (before === undefined) return 'added';
  return after === undefined ? 'removed' : 'both';
}

function compareLists<T extends string>(
  from: readonly T[] = [],
  to: readonly T[] = [],
): { added: T[]; removed: T[] } {
  const [before, after] = [new Set(from), new Set(to)];
  return { added: [...after.difference(before)].sort(), removed: [...before.difference(after)].sort() };
}

function settingsOf(rules: ContainerRules | undefined): Readonly<Record<string, string>> {
  const { mode = 'that of the policy', executables } = withExecutables(rules, {});
  const lists = ALL_LIST_NAMES.filter((name) => !isAllowList(name));
  return Object.fromEntries([
    ...SWITCH_NAMES.map((name) => [name, switchValue(executables, name)] as const),
    ...lists.map((name) => [name, `[${formatSorted(executables, name).join(', ')}]`] as const),
    ['mode', mode],
  ]);
}

function formatSorted(settings: Settings, name: AnyListName): readonly string[] {
  // Sort shell commands before they are formatted, so that the added quotation marks do not affect the order.
  if (name === 'allowedShellCommands')
    return formatEntries({ [name]: settings[name]?.toSorted() ?? [] }, name);
  return formatEntries(settings, name).toSorted();
}

export type RulesRefusal =
  | 'noRules'
  | 'unknownContainer'
  | 'tooManyContainers'
  | 'tooManyCommands'
  | 'tooManyShellCommands'
  | 'tooManyPaths'
  | 'tooManyPatterns';

/** What to allow or deny in one container. */
export interface RuleEntries {
  readonly paths?: readonly ExecutablePath[];
  readonly patterns?: readonly PathPattern[];
  /**
   * Values to add to or remove from any list of the rules, such as `allowedLibraries`. {@link allowEntries} also
   * applies on/off fields such as `drift` from here.
   */
  readonly settings?: Settings;
}

/** The phrase that represents `foreignRoot: Allow` in the list of changes that is shown to the user. */
export const HOST_FILES = 'all host files';

export type ChangedRules =
  | { readonly ok: true; readonly rules: RulesByContainer; readonly changed: readonly string[] }
  | { readonly ok: false; readonly refusal: RulesRefusal };

/**
 * Adds paths, patterns, commands and on/off fields such as `drift` to a container's rules. If the container has no
 * rules of its own, it gets new rules, which have `extendsDefault` if the policy has `defaultRules`.
 * @param missing what to do if the policy has neither rules for the container nor `defaultRules`: return an error
 * (`refuse`), or `add` the container
 */
export function allowEntries(
  rules: RulesByContainer,
  containerName: string,
  entries: RuleEntries,
  missing: 'refuse' | 'add' = 'refuse',
): ChangedRules {
  const found = findEntry(rules, containerName, missing);
  if ('refusal' in found) return found;
  const { entry, effective } = found;
  const added = findMissing(effective.executables, toSettings(entries));
  const refusal = findExceededLimit(joinSettings(effective.executables, added), added);
  if (refusal !== undefined) return { ok: false, refusal };
  // The API server fills in `otherMountNamespaces: deny` by default. So a container with `extendsDefault` cannot use
  // that value to override `defaultRules`: the merge ignores it. If the user asks for `deny`, copy the inherited rules
  // into the container instead, so that no merge takes place.
  const base = added.otherMountNamespaces === 'deny' ? effective : entry;
  const extended = withExecutables(base, joinSettings(base.executables, added));
  return withEntry(rules, containerName, extended, describeChanged(added));
}

function findExceededLimit(result: Settings, added: Settings): RulesRefusal | undefined {
  if ((result.allowedCommands?.length ?? 0) > MAX_COMMANDS_PER_CONTAINER) return 'tooManyCommands';
  if (added.allowedShellCommands !== undefined && !isWithinShellLimits(result.allowedShellCommands ?? []))
    return 'tooManyShellCommands';
  for (const name of LIST_NAMES) {
    if (added[name] === undefined) continue;
    const entries = entriesOf(result, name);
    if (entries.length > MAX_PATHS_PER_CONTAINER)
      return name === 'allowed' ? 'tooManyPaths' : 'tooManyPatterns';
    if (name !== 'allowed' && findExcessShape(entries.filter(isPattern)) !== undefined)
      return 'tooManyPatterns';
  }
  return undefined;
}

/** Returns a phrase for each list entry and on/off setting, to show the user what an edit adds or removes. */
function describeChanged(settings: Settings): string[] {
  const phrases: string[] = [];
  for (const name of ALL_LIST_NAMES) {
    for (const entry of formatEntries(settings, name))
      phrases.push(isAllowList(name) ? entry : `${entry} (${name})`);
  }
  for (const name of SWITCH_NAMES) {
    const value = settings[name];
    if (value === undefined) continue;
    phrases.push(name === 'foreignRoot' && value === 'Allow' ? HOST_FILES : `${name}: ${value}`);
  }
  return phrases;
}

/**
 * Removes paths, patterns and commands from a container's rules. An on/off field such as `drift` is removed if it has
 * the given value.
 *
 * Removing `/config/run` also removes `/config/..2026_01_02_03_04_05.1/run`, which is the kubelet's timestamped path of
 * the same file. If the container inherits a path from `defaultRules`, it gets its own copy of those rules, and the
 * path is removed from that copy.
 */
export function denyEntries(
  rules: RulesByContainer,
  containerName: string,
  entries: RuleEntries,
): ChangedRules {
  const found = findEntry(rules, containerName, 'refuse');
  if ('refusal' in found) return found;
  const unwanted = toSettings(entries);
  const { entry, effective, inherited } = found;
  const isInherited =
    inherited !== undefined && !hasNoSettings(splitSettings(inherited.executables, unwanted).common);
  const { executables, ...base } = isInherited ? effective : entry;
  const { common, rest } = splitSettings(executables, unwanted);
  return withEntry(rules, containerName, withExecutables(base, rest), describeChanged(common));
}

/**
 * Turns `extendsDefault` on or off for a container. When it is turned off, the rules that the container inherited from
 * `defaultRules` are copied into its own rules.
 */
export function setExtendsDefault(
  rules: RulesByContainer,
  containerName: string,
  wanted: 'extend' | 'detach',
): ChangedRules {
  const found = findEntry(rules, containerName, 'refuse');
  if ('refusal' in found) return found;
  const { entry, effective } = found;
  const isExtending = wanted === 'extend';
  const changed = (entry.extendsDefault === true) === isExtending ? [] : [`extendsDefault: ${isExtending}`];
  return withEntry(
    rules,
    containerName,
    isExtending ? { ...entry, extendsDefault: true } : effective,
    changed,
  );
}

type Refused = Extract<ChangedRules, { ok: false }>;

function findEntry(
  rules: RulesByContainer,
  containerName: string,
  missing: 'refuse' | 'add',
): Refused | { entry: ContainerRules; effective: ContainerRules; inherited?: ContainerRules | undefined } {
  const defaults = rules.get(OTHER_CONTAINERS);
  const known = rules.get(containerName);
  if (known === undefined && defaults === undefined && missing === 'refuse')
    return { ok: false, refusal: rules.size === 0 ? 'noRules' : 'unknownContainer' };
  const entry = known ?? withExecutables(defaults && { extendsDefault: true }, {});
  if (entry.extendsDefault !== true) return { entry, effective: entry };
  return { entry, effective: extendRules(defaults, entry), inherited: defaults };
}

function withEntry(
  rules: RulesByContainer,
  name: string,
  entry: ContainerRules,
  changed: readonly string[],
): ChangedRules {
  if (changed.length === 0) return { ok: true, rules, changed };
  const after = new Map(rules).set(name, entry);
  const isFull = after.size - Number(after.has(OTHER_CONTAINERS)) > MAX_CONTAINERS;
  return isFull ? { ok: false, refusal: 'tooManyContainers' } : { ok: true, rules: after, changed };
}

function toSettings({ paths = [], patterns = [], settings = {} }: RuleEntries): Settings {
  // Sort the new shell commands, because the policy stores them in the order in which they are added here.
  const allowedShellCommands = settings.allowedShellCommands?.toSorted() ?? [];
  return joinSettings(
    {},
    { ...settings, allowedShellCommands },
    { allowed: paths, allowedPatterns: patterns },
  );
}

function isWithinShellLimits(entries: readonly string[]): boolean {
  return entries.length <= MAX_COMMANDS_PER_CONTAINER && compileShellCommands(entries) !== undefined;
}

/** Whether a list is one of the two plain allow-lists. Messages show their entries without the name of the list. */
function isAllowList(name: AnyListName): boolean {
  return name === 'allowed' || name === 'allowedPatterns';
}
