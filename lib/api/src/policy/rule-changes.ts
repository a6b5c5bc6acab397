import {
  type RulesByContainer,
  extendRules,
  withExecutables,
  type ContainerRules,
} from '../resources/container-rules.ts';
import {
  entriesOf,
  LIST_NAMES,
  LISTS,
  SWITCH_NAMES,
  switchValue,
  isPattern,
  joinSettings,
  type ListEntry,
  type ListName,
  type Settings,
  type SettingName,
} from '../resources/rule-settings.ts';
import { commandKey, formatCommand, type AllowedCommand } from '../resources/allowed-command.ts';
import { formatShellCommand } from '../resources/shell-commands.ts';
import { compileShellCommands } from '../shell/shell-table.ts';
import { mergedRules } from './binding.ts';
import { lookedUpInVolume } from '../paths/dated-directory.ts';
import type { ExecutablePath } from '../paths/executable-path.ts';
import { MAX_COMMANDS_PER_CONTAINER, MAX_CONTAINERS, MAX_PATHS_PER_CONTAINER } from '../resources/limits.ts';
import { findExcessShape, type PathPattern } from '../paths/path-pattern.ts';
import type { WorkloadPolicySpec } from '../resources/workload-policy.ts';

/** Stands for `defaultRules` wherever a command takes or prints a container name. */
export const OTHER_CONTAINERS = '*';

type RuleSpec = Pick<WorkloadPolicySpec, 'rulesByContainer' | 'defaultRules'>;

/** The rules by container name as they are written, with `defaultRules` as {@link OTHER_CONTAINERS}. */
export function writtenRules({ rulesByContainer, defaultRules }: RuleSpec): RulesByContainer {
  return defaultRules === undefined
    ? rulesByContainer
    : new Map(rulesByContainer).set(OTHER_CONTAINERS, defaultRules);
}

/** Like {@link writtenRules}, with `extendsDefault` resolved. */
export function allRules(spec: RuleSpec): RulesByContainer {
  return writtenRules({ ...spec, rulesByContainer: mergedRules(spec) });
}

/** The changes of one container's allow-list, and the new value of each setting that changed. */
export interface RulesDifference extends Readonly<Partial<Record<SettingName | 'mode', string>>> {
  readonly containerName: string;
  /** `added`, `removed`: only one side names the container. */
  readonly container: 'added' | 'removed' | 'both';
  readonly added: readonly ExecutablePath[];
  readonly removed: readonly ExecutablePath[];
  readonly common: number;
  /** Present if the patterns differ. */
  readonly patterns?: { readonly added: readonly PathPattern[]; readonly removed: readonly PathPattern[] };
}

/** Returns the containers that differ, sorted by name. */
export function compareRules(from: RulesByContainer, to: RulesByContainer): readonly RulesDifference[] {
  const names = [...new Set([...from.keys(), ...to.keys()])].toSorted();
  return names.flatMap((containerName) => {
    const before = from.get(containerName);
    const after = to.get(containerName);
    const { added, removed } = compareLists(before?.executables.allowed, after?.executables.allowed);
    const patterns = compareLists(before?.executables.allowedPatterns, after?.executables.allowedPatterns);
    const container = before === undefined ? 'added' : after === undefined ? 'removed' : 'both';
    const previous = settingsOf(before);
    const settings = Object.entries(settingsOf(after ?? before)).filter(
      ([name, value]) => previous[name] !== value,
    );
    const more = {
      ...(patterns.added.length + patterns.removed.length > 0 && { patterns }),
      ...Object.fromEntries(settings),
    };
    if (container === 'both' && added.length + removed.length + Object.keys(more).length === 0) return [];
    const common = (before?.executables.allowed.length ?? 0) - removed.length;
    return [{ containerName, container, added, removed, common, ...more } as const];
  });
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
  const lists = LIST_NAMES.filter((name) => LISTS[name].mark !== '');
  return Object.fromEntries([
    ...SWITCH_NAMES.map((name) => [name, switchValue(executables, name)] as const),
    ...lists.map((name) => [name, `[${entriesOf(executables, name).toSorted().join(', ')}]`] as const),
    ['allowedCommands', `[${(executables.allowedCommands ?? []).map(formatCommand).sort().join(', ')}]`],
    [
      'allowedShellCommands',
      `[${(executables.allowedShellCommands ?? []).toSorted().map(formatShellCommand).join(', ')}]`,
    ],
    ['mode', mode],
  ]);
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
  /** Entries of any list, and for `allowEntries` values of switches. */
  readonly settings?: Settings;
}

/** Stands for `foreignRoot` among the changed paths and patterns. */
export const HOST_FILES = 'all host files';

export type ChangedRules =
  | { readonly ok: true; readonly rules: RulesByContainer; readonly changed: readonly string[] }
  | { readonly ok: false; readonly refusal: RulesRefusal };

/**
 * Adds entries and sets switches in a container's rules. A container without an entry gets one that extends the default
 * rules; `missing` is the action if there are none.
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
  const wanted = toSettings(entries);
  const lists = LIST_NAMES.map((name) => {
    const listed = new Set(entriesOf(effective.executables, name));
    return [name, entriesOf(wanted, name).filter((each) => !listed.has(each))] as const;
  }).filter(([, added]) => added.length > 0);
  const switches = SWITCH_NAMES.filter(
    (name) => ![undefined, effective.executables[name]].includes(wanted[name]),
  );
  const known = new Set(effective.executables.allowedCommands?.map(commandKey));
  const commands = (wanted.allowedCommands ?? []).filter((each) => !known.has(commandKey(each)));
  const texts = compareLists(effective.executables.allowedShellCommands, wanted.allowedShellCommands).added;
  const added: Settings = Object.fromEntries<unknown>([
    ...lists,
    ...(texts.length > 0 ? [['allowedShellCommands', texts] as const] : []),
    ...(commands.length > 0 ? [['allowedCommands', commands] as const] : []),
    ...switches.map((name) => [name, wanted[name]] as const),
  ]);
  const result = joinSettings(effective.executables, added);
  if ((result.allowedCommands?.length ?? 0) > MAX_COMMANDS_PER_CONTAINER)
    return { ok: false, refusal: 'tooManyCommands' };
  if (texts.length > 0 && !isWithinShellLimits(result.allowedShellCommands ?? []))
    return { ok: false, refusal: 'tooManyShellCommands' };
  for (const [name] of lists) {
    const all = entriesOf(result, name);
    const hasExcess = name !== 'allowed' && findExcessShape(all.filter(isPattern)) !== undefined;
    if (hasExcess || all.length > MAX_PATHS_PER_CONTAINER)
      return { ok: false, refusal: name === 'allowed' ? 'tooManyPaths' : 'tooManyPatterns' };
  }
  // An entry that extends the default rules cannot take this one back.
  const base = added.otherMountNamespaces === 'deny' ? effective : entry;
  return withEntry(rules, containerName, withExecutables(base, joinSettings(base.executables, added)), [
    ...lists.flatMap(([name, each]) => each.map((one) => describeEntry(name, one))),
    ...commands.map(describeCommand),
    ...texts.map(describeShellCommand),
    ...switches.map((name) =>
      name === 'foreignRoot' && wanted[name] === 'Allow' ? HOST_FILES : `${name}: ${wanted[name] ?? ''}`,
    ),
  ]);
}

/**
 * Removes entries from a container's lists, including every dated form of a volume file, since each allows it, and the
 * switches that have the given value. To remove what it has from the default rules, the container gets a copy of them.
 */
export function denyEntries(
  rules: RulesByContainer,
  containerName: string,
  entries: RuleEntries,
): ChangedRules {
  const found = findEntry(rules, containerName, 'refuse');
  if ('refusal' in found) return found;
  const unwanted = toSettings(entries);
  const remove = ({ executables }: ContainerRules) => {
    const changed: string[] = [];
    const kept = Object.entries(executables).flatMap(([name, value]): [string, unknown][] => {
      if (typeof value === 'string') {
        if (value !== Reflect.get(unwanted, name)) return [[name, value]];
        changed.push(name === 'foreignRoot' ? HOST_FILES : `${name}: ${value}`);
        return [];
      }
      if (name === 'allowedCommands') {
        const keys = new Set(unwanted.allowedCommands?.map(commandKey));
        const { removed = [], left = [] } = Object.groupBy(executables.allowedCommands ?? [], (each) =>
          keys.has(commandKey(each)) ? 'removed' : 'left',
        );
        changed.push(...removed.map(describeCommand));
        return left.length > 0 ? [[name, left]] : [];
      }
      if (name === 'allowedShellCommands') {
        const { removed = [], left = [] } = Object.groupBy(executables.allowedShellCommands ?? [], (each) =>
          unwanted.allowedShellCommands?.includes(each) === true ? 'removed' : 'left',
        );
        changed.push(...removed.map(describeShellCommand));
        return left.length > 0 ? [[name, left]] : [];
      }
      const list = name as ListName;
      const toKey = (each: ListEntry) =>
        list === 'allowed' ? lookedUpInVolume(each as ExecutablePath).path : each;
      const keys = new Set(entriesOf(unwanted, list).map(toKey));
      const { removed = [], left = [] } = Object.groupBy<string, ListEntry>(
        entriesOf(executables, list),
        (each) => (keys.has(toKey(each)) ? 'removed' : 'left'),
      );
      changed.push(...removed.map((each) => describeEntry(list, each)));
      // Unused fields are removed, because earlier agents reject them.
      return left.length > 0 ? [[name, left]] : [];
    });
    return { changed, kept: Object.fromEntries(kept) as Settings };
  };
  const isInherited = found.inherited !== undefined && remove(found.inherited).changed.length > 0;
  const { executables: _, ...base } = isInherited ? found.effective : found.entry;
  const { changed, kept } = remove(isInherited ? found.effective : found.entry);
  return withEntry(rules, containerName, withExecutables(base, kept), changed);
}

/** Makes an entry extend the default rules, or gives it a copy of what it had from them. */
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
): Refused | { entry: ContainerRules; effective: ContainerRules; inherited?: ContainerRules } {
  const defaults = rules.get(OTHER_CONTAINERS);
  const known = rules.get(containerName);
  if (known === undefined && defaults === undefined && missing === 'refuse')
    return { ok: false, refusal: rules.size === 0 ? 'noRules' : 'unknownContainer' };
  const entry = known ?? withExecutables(defaults && { extendsDefault: true }, {});
  if (entry.extendsDefault !== true) return { entry, effective: entry };
  return { entry, effective: extendRules(defaults, entry), ...(defaults && { inherited: defaults }) };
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
  return joinSettings(settings, { allowed: paths, allowedPatterns: patterns });
}

function describeCommand(entry: AllowedCommand): string {
  return `${formatCommand(entry)} (allowedCommands)`;
}

function describeShellCommand(entry: string): string {
  return `${formatShellCommand(entry)} (allowedShellCommands)`;
}

function isWithinShellLimits(entries: readonly string[]): boolean {
  return entries.length <= MAX_COMMANDS_PER_CONTAINER && compileShellCommands(entries) !== undefined;
}

function describeEntry(list: ListName, entry: ListEntry): string {
  return LISTS[list].mark === '' ? entry : `${entry} (${list})`;
}
