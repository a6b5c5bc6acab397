// Describes what protection a change removes, for the warnings of the admission webhook and of the plugin. The work is
// bounded, because tenants write the policies.
import { finishSteps, type Steps } from '../../base/steps.ts';
import type { PolicyMode } from '../../resources/container-rules.ts';
import { findPattern } from '../../paths/path-pattern.ts';
import {
  entriesOf,
  isEnabled,
  isPattern,
  SWITCH_NAMES,
  SWITCHES,
  type ListEntry,
  type Settings,
} from '../../resources/rule-settings.ts';
import type { WorkloadPolicy, WorkloadPolicySpec } from '../../resources/workload-policy.ts';
import { selectAmong } from '../applied-policies.ts';
import { OTHER_CONTAINERS } from './rule-changes.ts';
import {
  resolveInSteps,
  type EffectiveRules,
  type RuleSubject,
  type WrittenRules,
} from '../effective-rules.ts';
import {
  describePodScope,
  findChangedExceptions,
  isOverriding,
  listPeriods,
  listScopes,
  type PodScope,
} from './compared-scopes.ts';
import { toPolicyCopy, WITHOUT_EXCEPTIONS } from '../cluster-policy.ts';
import { isRunOfSwitch } from '../exceptions/until-ready.ts';
import { listExceptionKeys } from '../exceptions/exceptions.ts';
import type { ClusterWorkloadPolicy } from '../../resources/cluster-workload-policy.ts';
import type { PolicyException } from '../../resources/policy-exception.ts';

/** The labels of a pod, and the policies of its namespace. */
export interface PodSituation {
  readonly labels: ReadonlyMap<string, string>;
  readonly policies: readonly WorkloadPolicy[];
}

/** A container of a pod, with the workload and the image that exceptions can name. */
export type PodContainer = Omit<RuleSubject, 'labels'>;

/** The rules of one policy for one container. */
interface Guard {
  readonly settings: Settings | undefined;
  readonly mode: PolicyMode;
}

const SHOWN_ENTRIES = 3;
/**
 * The most paths that one function from {@link createRestrictionTest} checks against patterns, so that a large policy
 * cannot keep the admission webhook busy. For any further path, it is assumed that the application may start it.
 */
const MAX_PATTERN_SEARCHES = 16;
/**
 * The most comparisons between the old and the new version of a policy. One is needed for each container, each workload
 * or image with an exception, and each period between end times. It bounds the admission webhook's work.
 */
const MAX_COMPARISONS = 256;
/**
 * Comparing a container's rules takes longer if many exceptions apply to it. So for every 50 exceptions, one extra
 * comparison is counted towards {@link MAX_COMPARISONS}.
 */
const EXCEPTIONS_PER_COMPARISON = 50;
const MAX_NAMESPACES = 8;
const NOT_COMPARED =
  'so many exceptions change that not all of them were compared, so further protection may be lost';

/**
 * Describes the protection that a pod loses when its labels or its namespace's policies change. Returns one line for
 * each group of containers with the same losses. Neither a path that is added to an allow-list, nor anything that
 * another policy still forbids, counts as a loss.
 */
export function describePodLosses(
  before: PodSituation,
  after: PodSituation,
  containers: readonly PodContainer[],
  nowMs: number,
): string[] {
  return finishSteps(findPodLosses(before, after, containers, nowMs));
}

/**
 * Returns the same as {@link describePodLosses}. The generator yields regularly, so that the webhook can answer other
 * requests in between.
 */
export function* findPodLosses(
  before: PodSituation,
  after: PodSituation,
  containers: readonly PodContainer[],
  nowMs: number,
): Steps<string[]> {
  const finder = new LossFinder(nowMs);
  const losses = new Map<string, readonly string[]>();
  for (const subject of containers) {
    const specsOf = ({ labels, policies }: PodSituation) =>
      selectAmong({ ...subject, labels }, policies).applied.map(({ policy }) => policy.spec);
    losses.set(subject.container, yield* finder.find(specsOf(before), specsOf(after), subject));
  }
  return describe(losses, {});
}

/** Describes the protection that a change of one policy removes from its pods, now or when an exception ends. */
export function describePolicyLosses(
  before: WorkloadPolicySpec,
  after: WorkloadPolicySpec,
  nowMs: number,
): string[] {
  return finishSteps(findPolicyLosses(before, after, nowMs));
}

/**
 * Returns the same as {@link describePolicyLosses}. The generator yields regularly, so that the webhook can answer
 * other requests in between.
 */
export function* findPolicyLosses(
  before: WorkloadPolicySpec,
  after: WorkloadPolicySpec,
  nowMs: number,
): Steps<string[]> {
  if (yield* isRunOfSwitch(before, after)) return [];
  const lines = yield* describeRuleLosses(before, after, new LossFinder(nowMs));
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

export interface ClusterLoss {
  /** The namespace that loses the protection, or undefined if the loss is not specific to one namespace. */
  readonly namespace: string | undefined;
  readonly loss: string;
}

/** Describes the protection that a change of a cluster policy removes, by comparing its copies in the namespaces. */
export function* findClusterLosses(
  before: ClusterWorkloadPolicy,
  after: ClusterWorkloadPolicy,
  nowMs: number,
): Steps<ClusterLoss[]> {
  if (yield* isRunOfSwitch(before.spec, after.spec)) return [];
  const finder = new LossFinder(nowMs);
  const lossesIn = (namespace: string) =>
    describeRuleLosses(toPolicyCopy(before, namespace).spec, toPolicyCopy(after, namespace).spec, finder);
  const general = yield* lossesIn(WITHOUT_EXCEPTIONS);
  const losses: ClusterLoss[] = general.map((loss) => ({ namespace: undefined, loss }));
  yield* listExceptionKeys([...before.spec.exceptions, ...after.spec.exceptions].filter(canChangeProtection));
  const changed = findChangedExceptions(
    before.spec.exceptions.filter(canChangeProtection),
    after.spec.exceptions.filter(canChangeProtection),
  );
  const namespaces = [...new Set(changed.flatMap(({ namespace }) => namespace ?? []))];
  for (const namespace of namespaces.slice(0, MAX_NAMESPACES)) {
    for (const loss of yield* lossesIn(namespace))
      if (!general.includes(loss)) losses.push({ namespace, loss });
  }
  if (namespaces.length > MAX_NAMESPACES) losses.push({ namespace: undefined, loss: NOT_COMPARED });
  return losses;
}

function* describeRuleLosses(before: WrittenRules, after: WrittenRules, finder: LossFinder): Steps<string[]> {
  const earlier = (before.exceptions ?? []).filter(canChangeProtection);
  const later = (after.exceptions ?? []).filter(canChangeProtection);
  yield* listExceptionKeys([...earlier, ...later]);
  const changed = findChangedExceptions(earlier, later);
  const containers = new Set([
    ...before.rulesByContainer.keys(),
    ...after.rulesByContainer.keys(),
    ...changed.flatMap(({ container }) => container ?? []),
    OTHER_CONTAINERS,
  ]);
  const general = new Map<string, readonly string[]>();
  for (const container of containers)
    general.set(container, yield* finder.find([before], [after], { container }));
  const lines = describe(general, {});
  for (const scope of listScopes(changed, [...earlier, ...later])) {
    const own = new Map<string, readonly string[]>();
    for (const [container, known] of general) {
      const losses = yield* finder.find([before], [after], { ...scope, container });
      own.set(
        container,
        losses.filter((loss) => !known.includes(loss)),
      );
    }
    lines.push(...describe(own, scope));
    if (finder.isExhausted) break;
  }
  if (finder.isExhausted) lines.push(NOT_COMPARED);
  return lines;
}

/**
 * Whether an exception can cause a loss of protection that is worth a warning. Allowing more paths or commands cannot.
 */
function canChangeProtection(exception: PolicyException): boolean {
  const { executables } = exception;
  return (
    isOverriding(exception) || isEnabled(executables, 'denied') || isEnabled(executables, 'allowedInScripts')
  );
}

/** Compares the rules of containers over time, up to {@link MAX_COMPARISONS} times. */
class LossFinder {
  private comparisons = 0;
  private readonly nowMs: number;

  constructor(nowMs: number) {
    this.nowMs = nowMs;
  }

  /** Whether the limit of comparisons was exceeded, so that some losses may not have been found. */
  get isExhausted(): boolean {
    return this.comparisons > MAX_COMPARISONS;
  }

  /**
   * Describes the protection that one container loses when its policies change from `before` to `after`. If a loss is
   * temporary, its description includes the end time.
   */
  *find(
    before: readonly WrittenRules[],
    after: readonly WrittenRules[],
    subject: PodContainer,
  ): Steps<string[]> {
    if (this.comparisons > MAX_COMPARISONS) return [];
    const present = yield* resolveEach([...before, ...after], subject, this.nowMs);
    const exceptions = present.flatMap((rules) => rules.exceptions);
    const ends = new Map<string, string | undefined>();
    for (const { atMs, until } of listPeriods(exceptions.filter(canChangeProtection), this.nowMs)) {
      this.comparisons += 1 + exceptions.length / EXCEPTIONS_PER_COMPARISON;
      if (this.isExhausted) break;
      const earlier = toGuards(yield* resolveEach(before, subject, atMs));
      const later = toGuards(yield* resolveEach(after, subject, atMs));
      for (const loss of findLosses(earlier, later)) ends.set(loss, until);
    }
    return Array.from(ends, ([loss, until]) => (until === undefined ? loss : `${loss}, until ${until}`));
  }
}

function* resolveEach(
  specs: readonly WrittenRules[],
  subject: PodContainer,
  atMs: number,
): Steps<EffectiveRules[]> {
  const resolved: EffectiveRules[] = [];
  for (const spec of specs) {
    yield;
    resolved.push(yield* resolveInSteps(spec, subject, atMs));
  }
  return resolved;
}

function toGuards(policies: readonly EffectiveRules[]): Guard[] {
  return policies
    .filter(({ isRestricted }) => isRestricted)
    .map(({ executables, mode }) => ({ settings: executables, mode }));
}

function findLosses(before: readonly Guard[], after: readonly Guard[]): string[] {
  if (before.length === 0) return [];
  if (after.length === 0) return ['no program is checked any more'];
  const isLost = (forbids: (settings: Settings | undefined) => boolean): boolean =>
    strength(after, forbids) < strength(before, forbids);
  const stopsDenying = isLost(() => true);
  // `stopsDenying` means that the container moves to monitor mode. A separate warning then says that nothing is denied
  // any more. To avoid repeating that for each rule, warn about a rule only if its violations are no longer even
  // reported.
  const isOpened = (forbids: (settings: Settings | undefined) => boolean): boolean =>
    isLost(forbids) && (!stopsDenying || strength(after, forbids) === 0);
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

  const losses: string[] = [];
  if (stopsDenying) losses.push('violations are only reported, and no longer denied');
  for (const name of switches) losses.push(`${SWITCHES[name].opens} (${name})`);
  if (!switches.includes('memoryFiles') && isOpened((settings) => settings?.memoryFiles === 'Deny'))
    losses.push('code may be loaded from a memory file that is mapped as shared (memoryFiles)');
  if (denied.length > 0) losses.push(`the denied list no longer contains ${listSome(denied)}`);
  if (freed.length > 0) losses.push(`the application may start ${listSome(freed)} (allowedInScripts)`);
  return losses;
}

/**
 * Returns a function that says whether a container's rules forbid the application to start a path or pattern. That is
 * the case if the path is in `allowedInScripts` or `denied`, or if no rule allows it.
 */
export function createRestrictionTest(settings: Settings | undefined): (entry: ListEntry) => boolean {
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
  const more =
    entries.length > SHOWN_ENTRIES
      ? ` and ${entries.length - SHOWN_ENTRIES} more (see the previous rules)`
      : '';
  return `${entries.slice(0, SHOWN_ENTRIES).join(', ')}${more}`;
}

/** Rates how strongly the policies forbid something: 2 if one denies it, 1 if one only reports it, and otherwise 0. */
function strength(guards: readonly Guard[], forbids: (settings: Settings | undefined) => boolean): number {
  const modes = guards.filter(({ settings }) => forbids(settings)).map(({ mode }) => mode);
  return modes.includes('protect') ? 2 : Math.min(modes.length, 1);
}

/** Formats the losses as one line for each group of containers that have the same losses. */
function describe(lossesByContainer: ReadonlyMap<string, readonly string[]>, scope: PodScope): string[] {
  const groups = Map.groupBy(lossesByContainer.keys(), (name) => lossesByContainer.get(name)?.join('; '));
  groups.delete('');
  return Array.from(groups, ([losses, group]) => {
    const isAll = group.includes(OTHER_CONTAINERS) && group.length === lossesByContainer.size;
    return `in ${isAll ? 'all containers' : describeContainers(group)}${describePodScope(scope)}, ${losses}`;
  });
}

function describeContainers(group: readonly string[]): string {
  const names = group.filter((name) => name !== OTHER_CONTAINERS);
  const subjects = names.length === 0 ? [] : [`container${names.length > 1 ? 's' : ''} ${names.join(', ')}`];
  if (names.length < group.length) subjects.push('containers without their own rules');
  return subjects.join(' and ');
}
