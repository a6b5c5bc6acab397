import { type RulesByContainer, withExecutables, type ContainerRules } from '../resources/container-rules.ts';
import {
  entriesOf,
  LIST_NAMES,
  LISTS,
  SWITCH_NAMES,
  switchValue,
  type SettingName,
} from '../resources/rule-settings.ts';
import { mergedRules } from './binding.ts';
import { lookedUpInVolume } from '../paths/dated-directory.ts';
import type { ExecutablePath } from '../paths/executable-path.ts';
import { MAX_CONTAINERS, MAX_PATHS_PER_CONTAINER } from '../resources/limits.ts';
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
    ['mode', mode],
  ]);
}

export type RulesRefusal =
  | 'noRules'
  | 'unknownContainer'
  | 'tooManyContainers'
  | 'tooManyPaths'
  | 'tooManyPatterns';

/** What to allow or deny in one container. */
export interface RuleEntries {
  readonly paths?: readonly ExecutablePath[];
  readonly patterns?: readonly PathPattern[];
  readonly hostFiles?: boolean;
}

/** Stands for `foreignRoot` among the changed paths and patterns. */
export const HOST_FILES = 'all host files';

export type ChangedRules =
  | { readonly ok: true; readonly rules: RulesByContainer; readonly changed: readonly string[] }
  | { readonly ok: false; readonly refusal: RulesRefusal };

/**
 * Appends new entries to a container's allow-list. An unlisted container starts from a copy of the default rules;
 * `missing` is the action if there are none.
 */
export function allowEntries(
  rules: RulesByContainer,
  containerName: string,
  { paths = [], patterns = [], hostFiles = false }: RuleEntries,
  missing: 'refuse' | 'add' = 'refuse',
): ChangedRules {
  const known = rules.get(containerName) ?? rules.get(OTHER_CONTAINERS);
  if (known === undefined && missing === 'refuse') {
    return { ok: false, refusal: rules.size === 0 ? 'noRules' : 'unknownContainer' };
  }
  if (known === undefined && rules.size >= MAX_CONTAINERS) return { ok: false, refusal: 'tooManyContainers' };
  const before = withExecutables(known, {}).executables;
  const allowed = [...new Set([...before.allowed, ...paths])];
  const allowedPatterns = [...new Set([...(before.allowedPatterns ?? []), ...patterns])];
  if (allowed.length > MAX_PATHS_PER_CONTAINER) return { ok: false, refusal: 'tooManyPaths' };
  if (allowedPatterns.length > MAX_PATHS_PER_CONTAINER || findExcessShape(allowedPatterns) !== undefined)
    return { ok: false, refusal: 'tooManyPatterns' };
  const changed = [
    ...allowed.slice(before.allowed.length),
    ...allowedPatterns.slice(before.allowedPatterns?.length),
    ...(hostFiles && before.foreignRoot !== 'Allow' ? [HOST_FILES] : []),
  ];
  const after = withExecutables(known, {
    allowed,
    ...(patterns.length > 0 && { allowedPatterns }),
    ...(hostFiles && { foreignRoot: 'Allow' }),
  });
  return { ok: true, rules: new Map(rules).set(containerName, after), changed };
}

/** Removes entries from a container's allow-list, including every dated form of a volume file, since each allows it. */
export function denyEntries(
  rules: RulesByContainer,
  containerName: string,
  { paths = [], patterns = [], hostFiles = false }: RuleEntries,
): ChangedRules {
  const known = rules.get(containerName) ?? rules.get(OTHER_CONTAINERS);
  if (known === undefined) return { ok: false, refusal: rules.size === 0 ? 'noRules' : 'unknownContainer' };
  const unwanted = new Set(Array.from(paths, (path) => lookedUpInVolume(path).path));
  const isUnwanted = (path: ExecutablePath): boolean => unwanted.has(lookedUpInVolume(path).path);
  const { allowedPatterns = [], foreignRoot, ...others } = known.executables;
  const changed = [
    ...others.allowed.filter((path) => isUnwanted(path)),
    ...allowedPatterns.filter((pattern) => patterns.includes(pattern)),
    ...(hostFiles && foreignRoot === 'Allow' ? [HOST_FILES] : []),
  ];
  const keptPatterns = allowedPatterns.filter((pattern) => !patterns.includes(pattern));
  // Unused fields are removed, because earlier agents reject them.
  const executables = {
    ...others,
    allowed: others.allowed.filter((path) => !isUnwanted(path)),
    ...(keptPatterns.length > 0 && { allowedPatterns: keptPatterns }),
    ...(foreignRoot !== undefined && !hostFiles && { foreignRoot }),
  };
  return { ok: true, rules: new Map(rules).set(containerName, { ...known, executables }), changed };
}
