// Finds where an edit makes the rules stricter. Monitor mode has reported nothing of what the earlier rules allowed, so
// the time before such an edit shows nothing about the later rules. Modes and the recording of arguments do not count.
import { isDeepStrictEqual } from 'node:util';
import type { Steps } from '../../base/steps.ts';
import type { PolicyException } from '../../resources/policy-exception.ts';
import {
  ALL_LIST_NAMES,
  findMissing,
  hasConditions,
  isEnabled,
  SETTINGS,
  type Settings,
  SWITCH_NAMES,
  withoutServerDefault,
} from '../../resources/rule-settings.ts';
import { fromExceptedWorkload, toExceptedWorkload } from '../../resources/workload.ts';
import { AFTER_ALL_ENDS, resolveInSteps, withSettings, type WrittenRules } from '../effective-rules.ts';
import type { ExceptionScope } from '../exceptions/exceptions.ts';
import { findChangedExceptions, listScopes } from './compared-scopes.ts';
import { createRestrictionTest } from './losses.ts';
import { OTHER_CONTAINERS } from './rule-changes.ts';

/** Tenants write policies, so the work is bounded. One edit of each of 1,000 exceptions stays below this limit. */
const MAX_COMPARISONS = 4_000;
const DECIDING_SWITCHES = SWITCH_NAMES.filter((name) => SETTINGS[name].effect !== 'reports');
/** These lists only exempt from a condition on the caller. */
const EXEMPTING_LISTS: ReadonlySet<string> = new Set([
  'allowedCommands',
  'allowedShellCommands',
  'shellCallers',
]);

/** Without any field, it covers every container. */
export type NarrowedScope = Omit<ExceptionScope, 'namespace'>;

/**
 * The scopes in which the lasting rules of `after` may forbid an exec that those of `before` allowed. It can name too
 * much: a removed entry counts even if a pattern or a placeholder covers it, and an edit that is too large to compare
 * covers every container.
 */
export function* findNarrowedScopes(before: WrittenRules, after: WrittenRules): Steps<NarrowedScope[]> {
  const narrowed: NarrowedScope[] = [];
  let comparisons = 0;
  const containers = listContainers(before, after);
  for (const scope of listEditedScopes(before, after)) {
    for (const container of scope.container === undefined ? containers : [scope.container]) {
      if (++comparisons > MAX_COMPARISONS) return [{}];
      const earlier = yield* resolveIn(before, scope, container);
      const later = yield* resolveIn(after, scope, container);
      if (!later.isRestricted) continue;
      if (earlier.isRestricted && !isStricter(earlier.executables, later.executables)) continue;
      if (container === OTHER_CONTAINERS) {
        narrowed.push(scope);
        break;
      }
      narrowed.push({ ...scope, container });
    }
  }
  return narrowed;
}

/** The exceptions with an end that allow more than the lasting rules of `spec`, and so hide violations until they end. */
export function* findHidingGrants(
  exceptions: readonly PolicyException[],
  spec: WrittenRules,
): Steps<(NarrowedScope & { readonly until: string })[]> {
  const hiding = [];
  let comparisons = 0;
  for (const exception of exceptions) {
    const { until, container, executables } = exception;
    if (until === undefined || executables === undefined) continue;
    for (const name of container === undefined ? listContainers(spec) : [container]) {
      const lasting = yield* resolveIn(spec, exception, name);
      const granted = withSettings(lasting, withoutServerDefault(executables));
      if (++comparisons > MAX_COMPARISONS || isStricter(granted.executables, lasting.executables)) {
        hiding.push({ ...scopeOf(exception), until });
        break;
      }
    }
  }
  return hiding;
}

function* listEditedScopes(before: WrittenRules, after: WrittenRules): Generator<NarrowedScope> {
  const [earlier, later] = [listLastingRules(before), listLastingRules(after)];
  const [earlierOrdered, laterOrdered] = [earlier.filter(canRestrict), later.filter(canRestrict)];
  const ordered = [...earlierOrdered, ...laterOrdered];
  const hasSameBase = isDeepStrictEqual(baseOf(before), baseOf(after));
  const changed = hasSameBase ? findChangedExceptions(earlierOrdered, laterOrdered) : ordered;
  if (!hasSameBase || changed.length > 0) yield {};
  for (const { workload, image } of listScopes(changed, ordered))
    yield scopeOf({ workload: workload && toExceptedWorkload(workload), image });

  // Every other exception only adds entries, so only its removal or its change can narrow.
  const kept = new Set(later.map((each) => JSON.stringify(each)));
  for (const each of earlier) if (!canRestrict(each) && !kept.has(JSON.stringify(each))) yield scopeOf(each);
}

function baseOf({ defaultRules, rulesByContainer, unlistedContainers }: WrittenRules): unknown {
  return [defaultRules, rulesByContainer, unlistedContainers];
}

/** The exceptions without an end, each without its mode and its reason. */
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

/** {@link OTHER_CONTAINERS} comes first. A container that only has further entries needs no comparison of its own. */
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
  readonly [Field in keyof NarrowedScope]: NarrowedScope[Field] | undefined;
}): NarrowedScope {
  const { workload, image, container } = source;
  return Object.fromEntries(
    Object.entries({ workload, image, container }).filter(([, value]) => value !== undefined),
  );
}

function* resolveIn(spec: WrittenRules, { workload, image }: NarrowedScope, container: string) {
  yield;
  const subject = { container, image, workload: workload && fromExceptedWorkload(workload) };
  return yield* resolveInSteps(spec, subject, AFTER_ALL_ENDS);
}

function isStricter(before: Settings = {}, after: Settings = {}): boolean {
  for (const name of DECIDING_SWITCHES) {
    const strictState = SETTINGS[name].effect === 'restricts';
    if (isEnabled(before, name) !== strictState && isEnabled(after, name) === strictState) return true;
  }
  const [added, removed] = [findMissing(before, after), findMissing(after, before)];
  // Only a written `memoryFiles: Deny` also denies shared mappings.
  if (added.memoryFiles === 'Deny' || added.denied !== undefined) return true;
  // `allowedInScripts` restricts a file that is allowed otherwise, and permits any other.
  if (added.allowedInScripts?.every(createRestrictionTest(before)) === false) return true;
  const allowed = new Set<string>(after.allowed);
  if (removed.allowedInScripts?.some((entry) => !allowed.has(entry))) return true;
  return ALL_LIST_NAMES.some((name) => {
    if (removed[name] === undefined || SETTINGS[name].effect !== 'permits') return false;
    return hasConditions(after) || !EXEMPTING_LISTS.has(name);
  });
}
