import type { PolicyMode } from '../resources/container-rules.ts';
import { findPattern } from '../paths/path-pattern.ts';
import {
  entriesOf,
  isEnabled,
  isPattern,
  SWITCH_NAMES,
  SWITCHES,
  type ListEntry,
  type Settings,
} from '../resources/rule-settings.ts';
import type { WorkloadPolicy, WorkloadPolicySpec } from '../resources/workload-policy.ts';
import { selectAmong } from './applied-policies.ts';
import { OTHER_CONTAINERS } from './rule-changes.ts';
import { AFTER_ALL_ENDS, resolveRules } from './effective-rules.ts';

/** A pod, and the policies of its namespace. */
export interface PodSituation {
  readonly labels: ReadonlyMap<string, string>;
  readonly policies: readonly WorkloadPolicy[];
}

/** The rules of one policy for one container. */
interface Guard {
  readonly settings: Settings | undefined;
  readonly mode: PolicyMode;
}

const SHOWN_ENTRIES = 3;
/** Further paths count as matched, so that a large policy cannot keep admission busy. */
const MAX_PATTERN_SEARCHES = 16;

/**
 * What a change of a pod's labels, or of its namespace's policies, takes away: one line for each group of containers
 * that loses the same. What another policy still forbids is no loss, and neither is a path that is allowed by name.
 */
export function describePodLosses(
  before: PodSituation,
  after: PodSituation,
  containers: readonly string[],
): string[] {
  const guards = ({ labels, policies }: PodSituation, container: string): Guard[] =>
    selectAmong({ container, labels }, policies).applied.flatMap(({ policy }) =>
      guardsOf(policy.spec, container),
    );
  return describe(containers, (container) => findLosses(guards(before, container), guards(after, container)));
}

/** What a change of one policy takes away from the pods that it applies to. */
export function describePolicyLosses(before: WorkloadPolicySpec, after: WorkloadPolicySpec): string[] {
  const named = new Set([...before.rulesByContainer.keys(), ...after.rulesByContainer.keys()]);
  const lines = describe([...named, OTHER_CONTAINERS], (container) =>
    findLosses(guardsOf(before, container), guardsOf(after, container)),
  );
  if (before.binding.allPods === true && after.binding.allPods !== true)
    lines.unshift('the policy no longer applies to all pods of the namespace');
  if (
    before.binding.namespaceDefault === true &&
    after.binding.namespaceDefault !== true &&
    after.binding.allPods !== true
  )
    lines.unshift('the policy no longer applies to pods that name no policy');
  return lines;
}

function guardsOf(spec: WorkloadPolicySpec, container: string): Guard[] {
  const { isRestricted, executables, mode } = resolveRules(spec, { container }, AFTER_ALL_ENDS);
  return isRestricted ? [{ settings: executables, mode }] : [];
}

function findLosses(before: readonly Guard[], after: readonly Guard[]): string[] {
  if (before.length === 0) return [];
  if (after.length === 0) return ['nothing is checked any more'];
  const isLost = (forbids: (settings: Settings | undefined) => boolean): boolean =>
    strength(after, forbids) < strength(before, forbids);
  const losses = isLost(() => true) ? ['violations are only reported, and no longer denied'] : [];
  // Where nothing is denied any more, only what is not even reported is a further loss.
  const isOpened = (forbids: (settings: Settings | undefined) => boolean): boolean =>
    isLost(forbids) && (losses.length === 0 || strength(after, forbids) === 0);
  const switches = SWITCH_NAMES.filter(
    (name) =>
      SWITCHES[name].effect !== 'reports' &&
      isOpened((settings) => isEnabled(settings, name) === (SWITCHES[name].effect === 'restricts')),
  );
  const deniedSets = new Map(
    [...before, ...after].map(({ settings }) => [settings, new Set(entriesOf(settings, 'denied'))]),
  );
  const denied = [...new Set(before.flatMap(({ settings }) => entriesOf(settings, 'denied')))].filter(
    (entry) => isOpened((settings) => deniedSets.get(settings)?.has(entry) === true),
  );
  const restricts = new Map(
    [...before, ...after].map(({ settings }) => [settings, createRestrictionTest(settings)]),
  );
  const freed = [
    ...new Set(before.flatMap(({ settings }) => entriesOf(settings, 'allowedInScripts'))),
  ].filter((entry) => isOpened((settings) => restricts.get(settings)?.(entry) === true));
  return [
    ...losses,
    ...switches.map((name) => `${SWITCHES[name].opens} (${name})`),
    ...(denied.length > 0 ? [`denied no longer has ${listSome(denied)}`] : []),
    ...(freed.length > 0 ? [`the application may start ${listSome(freed)} (allowedInScripts)`] : []),
  ];
}

/** Whether rules keep the files of an entry from the application: they restrict them, or do not allow them at all. */
function createRestrictionTest(settings: Settings | undefined): (entry: ListEntry) => boolean {
  const closed = new Set([...entriesOf(settings, 'allowedInScripts'), ...entriesOf(settings, 'denied')]);
  const { allowed = [], allowedPatterns = [] } = settings ?? {};
  const listed = new Set<ListEntry>(allowed);
  let searches = 0;
  return (entry) => {
    if (closed.has(entry)) return true;
    if (isEnabled(settings, 'imageFiles') || listed.has(entry)) return false;
    if (allowedPatterns.length === 0 && !isPattern(entry)) return true;
    if (++searches > MAX_PATTERN_SEARCHES) return false;
    if (!isPattern(entry)) return findPattern(allowedPatterns, entry) === undefined;
    return allowedPatterns.length === 0 && allowed.every((path) => findPattern([entry], path) === undefined);
  };
}

function listSome(entries: readonly string[]): string {
  const more = entries.length > SHOWN_ENTRIES ? ` and ${entries.length - SHOWN_ENTRIES} more` : '';
  return `${entries.slice(0, SHOWN_ENTRIES).join(', ')}${more}`;
}

/** 2 if a policy denies it, 1 if one reports it. */
function strength(guards: readonly Guard[], forbids: (settings: Settings | undefined) => boolean): number {
  const modes = guards.filter(({ settings }) => forbids(settings)).map(({ mode }) => mode);
  return modes.includes('protect') ? 2 : Math.min(modes.length, 1);
}

function describe(
  containers: readonly string[],
  lossesOf: (container: string) => readonly string[],
): string[] {
  const groups = Map.groupBy(containers, (container) => lossesOf(container).join('; '));
  groups.delete('');
  return Array.from(groups, ([losses, group]) => {
    const names = group.filter((name) => name !== OTHER_CONTAINERS);
    const subjects =
      names.length === 0 ? [] : [`container${names.length > 1 ? 's' : ''} ${names.join(', ')}`];
    if (names.length < group.length) subjects.push('containers without an entry');
    return `${subjects.join(' and ')}: ${losses}`;
  });
}
