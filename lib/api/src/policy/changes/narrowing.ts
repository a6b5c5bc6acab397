// Finds the containers for which an edit makes a policy's rules stricter. This matters for deciding whether a workload
// is ready for protect mode. Before the edit, monitor mode did not report the execs that are now forbidden, so that
// time of monitoring does not count. A change of the mode, or of whether arguments are recorded, is not "stricter"
// here.
import { isDeepStrictEqual } from 'node:util';
import type { Steps } from '../../base/steps.ts';
import type { PolicyException } from '../../resources/policy-exception.ts';
import {
  ALL_LIST_NAMES,
  findMissing,
  hasConditions,
  isEnabled,
  type SettingName,
  SETTINGS,
  type Settings,
  SWITCH_NAMES,
  withoutServerDefault,
} from '../../resources/rule-settings.ts';
import { hasShellName } from '../../shell/known-programs.ts';
import {
  AFTER_ALL_ENDS,
  type EffectiveRules,
  resolveInSteps,
  withSettings,
  type WrittenRules,
} from '../effective-rules.ts';
import type { ExceptionScope } from '../exceptions/exceptions.ts';
import { findChangedExceptions, listScopes } from './compared-scopes.ts';
import { createRestrictionTest } from './losses.ts';
import { OTHER_CONTAINERS } from './rule-changes.ts';

/**
 * The most times that a container's old and new rules are compared for one edit of a policy. The limit bounds the work
 * that a tenant can cause. A changed exception can need one comparison for each container that the policy names.
 */
const MAX_COMPARISONS = 4_000;
const DECIDING_SWITCHES = SWITCH_NAMES.filter((name) => SETTINGS[name].effect !== 'reports');
/**
 * The lists that allow an exec in spite of a rule on callers or arguments, such as `shells: Deny`. If the container has
 * no such rule, these lists have no effect.
 */
const EXEMPTING_LISTS: ReadonlySet<string> = new Set([
  'allowedCommands',
  'allowedShellCommands',
  'shellCallers',
]);

/** The settings that decide which libraries a process may load, as opposed to which programs it may start. */
const LOAD_SETTINGS: ReadonlySet<SettingName> = new Set(['libraries', 'memoryFiles', 'allowedLibraries']);
/**
 * The fields of the rules that decide which files may run. If a container has `shells: Deny`, changing these fields is
 * assumed not to affect shell commands. That rule reports the application's unlisted shell commands even if the shell's
 * file is allowed.
 */
const FILE_SETTINGS: ReadonlySet<SettingName> = new Set([
  'allowed',
  'allowedPatterns',
  'allowedDrift',
  'imageFiles',
  'readOnlyVolumes',
  'initFiles',
]);

/** Selects containers by their workload, image and name. If none of the three is set, it selects every container. */
type Scope = Omit<ExceptionScope, 'namespace'>;

export interface NarrowedScope extends Scope {
  /**
   * Set if the stricter rules are assumed to report no further shell commands (see {@link compareSettings}).
   */
  readonly shellsUnaffected?: true;
}

/** Whether a container's rules became stricter (`nothing` if not), and whether that can affect shell commands. */
type Narrowing = 'nothing' | 'notShells' | 'shells';

/**
 * Returns the containers, selected by workload, image and name, in which `after` may forbid an exec that `before`
 * allowed. Exceptions with an end time are ignored.
 *
 * The result can include too much. A removed path or command counts as stricter even if a pattern or a placeholder
 * still allows it. If the edit is too large to compare, every container is returned.
 */
export function* findNarrowedScopes(before: WrittenRules, after: WrittenRules): Steps<NarrowedScope[]> {
  const narrowed: NarrowedScope[] = [];
  let comparisons = 0;
  const containers = listContainers(before, after);
  for (const scope of listEditedScopes(before, after)) {
    const byContainer = new Map<string, Narrowing>();
    for (const container of scope.container === undefined ? containers : [scope.container]) {
      if (++comparisons > MAX_COMPARISONS) return [{}];
      const earlier = yield* resolveIn(before, scope, container);
      const later = yield* resolveIn(after, scope, container);
      const narrowing = compareRules(earlier, later);
      if (narrowing !== 'nothing') byContainer.set(container, narrowing);
      if (narrowing === 'shells' && byContainer.has(OTHER_CONTAINERS)) break;
    }
    if (byContainer.has(OTHER_CONTAINERS)) {
      narrowed.push(toNarrowedScope(scope, [...byContainer.values()]));
      continue;
    }
    for (const [container, narrowing] of byContainer)
      narrowed.push(toNarrowedScope({ ...scope, container }, [narrowing]));
  }
  return narrowed;
}

/**
 * Finds the exceptions with an end time that allow more than the permanent rules of `spec`. Monitor mode does not
 * report what such an exception allows, so violations stay hidden until it ends. Returns each exception's end time, and
 * the workload, image and container that it names.
 */
export function* findHidingRules(
  exceptions: readonly PolicyException[],
  spec: WrittenRules,
): Steps<(NarrowedScope & { readonly until: string })[]> {
  const hiding = [];
  let comparisons = 0;
  for (const exception of exceptions) {
    const { until, container, executables } = exception;
    if (until === undefined || executables === undefined) continue;
    const narrowings: Narrowing[] = [];
    for (const name of container === undefined ? listContainers(spec) : [container]) {
      const lasting = yield* resolveIn(spec, exception, name);
      const granted = withSettings(lasting, withoutServerDefault(executables));
      const narrowing =
        ++comparisons > MAX_COMPARISONS
          ? 'shells'
          : compareSettings(granted.executables, lasting.executables);
      if (narrowing !== 'nothing') narrowings.push(narrowing);
      if (narrowing === 'shells') break;
    }
    if (narrowings.length > 0) hiding.push({ ...toNarrowedScope(scopeOf(exception), narrowings), until });
  }
  return hiding;
}

function toNarrowedScope(scope: Scope, narrowings: readonly Narrowing[]): NarrowedScope {
  return narrowings.includes('shells') ? scope : { ...scope, shellsUnaffected: true };
}

function* listEditedScopes(before: WrittenRules, after: WrittenRules): Generator<Scope> {
  const [earlier, later] = [listLastingRules(before), listLastingRules(after)];
  const [earlierOrdered, laterOrdered] = [earlier.filter(canRestrict), later.filter(canRestrict)];
  const ordered = [...earlierOrdered, ...laterOrdered];
  const hasSameBase = isDeepStrictEqual(baseOf(before), baseOf(after));
  const changed = hasSameBase ? findChangedExceptions(earlierOrdered, laterOrdered) : ordered;
  if (!hasSameBase || changed.length > 0) yield {};
  for (const { workload, image } of listScopes(changed, ordered)) yield scopeOf({ workload, image });

  // Some exceptions only allow more, for example by adding a path. Adding such an exception cannot make the rules
  // stricter, but removing or changing it can. So yield those of the earlier version that are not in the later one.
  const kept = new Set(later.map((each) => JSON.stringify(each)));
  for (const each of earlier) if (!canRestrict(each) && !kept.has(JSON.stringify(each))) yield scopeOf(each);
}

function baseOf({ defaultRules, rulesByContainer, unlistedContainers }: WrittenRules): unknown {
  return [defaultRules, rulesByContainer, unlistedContainers];
}

/** Returns the exceptions that change rules and have no end time. Their `mode` and `reason` are removed. */
function listLastingRules({ exceptions = [] }: WrittenRules): PolicyException[] {
  return exceptions.flatMap(({ mode: _mode, reason: _reason, ...each }) =>
    each.until === undefined && each.executables !== undefined ? [each] : [],
  );
}

function canRestrict({ executables }: PolicyException): boolean {
  const settings = withoutServerDefault(executables);
  if (DECIDING_SWITCHES.some((name) => settings[name] !== undefined)) return true;
  return isEnabled(settings, 'denied') || isEnabled(settings, 'allowedInScripts');
}

/**
 * Returns the container names whose rules must be compared, with {@link OTHER_CONTAINERS} first. A name that appears
 * only in exceptions is included only if one of those exceptions can make the rules stricter.
 */
function listContainers(...specs: readonly WrittenRules[]): ReadonlySet<string> {
  const names = new Set([OTHER_CONTAINERS]);
  for (const { rulesByContainer, exceptions = [] } of specs) {
    for (const name of rulesByContainer.keys()) names.add(name);
    for (const each of exceptions)
      if (each.container !== undefined && canRestrict(each)) names.add(each.container);
  }
  return names;
}

function scopeOf(source: {
  readonly [Field in keyof Scope]: Scope[Field] | undefined;
}): Scope {
  const { workload, image, container } = source;
  return Object.fromEntries(
    Object.entries({ workload, image, container }).filter(([, value]) => value !== undefined),
  );
}

function* resolveIn(spec: WrittenRules, { workload, image }: Scope, container: string) {
  yield;
  const subject = { container, image, workload };
  return yield* resolveInSteps(spec, subject, AFTER_ALL_ENDS);
}

/** Whether the rules that a container has `later` may forbid an exec that its `earlier` rules allow, whatever the modes. */
export function areRulesStricter(earlier: EffectiveRules, later: EffectiveRules): boolean {
  return compareRules(earlier, later) !== 'nothing';
}

function compareRules(earlier: EffectiveRules, later: EffectiveRules): Narrowing {
  if (!later.isRestricted) return 'nothing';
  return earlier.isRestricted ? compareSettings(earlier.executables, later.executables) : 'shells';
}

/**
 * Returns whether the settings became stricter, and whether that can affect shell commands. A setting is assumed to
 * affect them unless it is known not to, so that a newly added setting errs on the safe side.
 */
function compareSettings(before: Settings = {}, after: Settings = {}): Narrowing {
  const stricter = listStricterSettings(before, after);
  if (stricter.length === 0) return 'nothing';
  const affectsShells = (name: SettingName): boolean => {
    if (name === 'denied')
      return (findMissing(before, after).denied ?? []).some((entry) => hasShellName(entry, 'restricted'));
    if (FILE_SETTINGS.has(name)) return !isEnabled(before, 'shells');
    return !LOAD_SETTINGS.has(name);
  };
  return stricter.some(affectsShells) ? 'shells' : 'notShells';
}

function listStricterSettings(before: Settings, after: Settings): SettingName[] {
  const stricter: SettingName[] = DECIDING_SWITCHES.filter((name) => {
    const strictState = SETTINGS[name].effect === 'restricts';
    return isEnabled(before, name) !== strictState && isEnabled(after, name) === strictState;
  });
  const [added, removed] = [findMissing(before, after), findMissing(after, before)];
  // `libraries: Deny` implies that memory files are denied, but still allows executable shared memory. An explicit
  // `memoryFiles: Deny` denies that too, so adding it always makes the rules stricter.
  if (added.memoryFiles === 'Deny') stricter.push('memoryFiles');
  if (added.denied !== undefined) stricter.push('denied');
  // Adding a file to `allowedInScripts` is stricter if the application could start that file before. If the file was
  // not allowed at all, adding it only allows more.
  if (added.allowedInScripts?.every(createRestrictionTest(before)) === false)
    stricter.push('allowedInScripts');
  const allowed = new Set<string>(after.allowed);
  if (removed.allowedInScripts?.some((entry) => !allowed.has(entry))) stricter.push('allowedInScripts');
  for (const name of ALL_LIST_NAMES) {
    if (removed[name] === undefined || SETTINGS[name].effect !== 'permits') continue;
    if (hasConditions(after) || !EXEMPTING_LISTS.has(name)) stricter.push(name);
  }
  return stricter;
}
