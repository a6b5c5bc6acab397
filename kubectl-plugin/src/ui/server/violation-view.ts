import { compareText } from '@runtime-enforcer/api/base/text-order';
import { ACTION_NAMES, REASON_NAMES } from '../../views/words.ts';
import type { NamespaceModel } from './namespace-model.ts';
import { matching, type Paged, toPaged } from './paging.ts';
import { compareGroups, type ViolationGroup } from './violation-groups.ts';
import type { Route } from './route.ts';

/**
 * The reason why a list of violations can be empty: there are none (`complete`), no policy applies that could
 * report any (`noPolicy`), or some objects could not be parsed (`unreadable`).
 */
export type Reporting = 'complete' | 'noPolicy' | 'unreadable';

type Order = (one: ViolationGroup, other: ViolationGroup) => number;

const ORDERS: Readonly<Record<Route['sort'], Order>> = {
  '': compareGroups,
  count: (one, other) => other.record.occurrences - one.record.occurrences,
  lastSeen: (one, other) =>
    Date.parse(other.record.lastObservedTimestamp) - Date.parse(one.record.lastObservedTimestamp),
  executable: byText(({ executable }) => executable),
  workload: byText(({ namespace, workload }) => `${namespace} ${workload.slice(workload.indexOf('/'))}`),
  origin: byText(({ record }) => record.origin),
  caller: byText(({ record }) => record.caller),
  user: byText(({ users }) => users[0]),
};

/**
 * Returns the data for the list of violations. If the page's URL has a `name`, only the violations of that policy are
 * listed.
 */
export function toViolationsView(models: readonly NamespaceModel[], route: Route) {
  const { name, search, only } = route;
  const all = models
    .flatMap(({ violations }) => violations)
    .filter(
      ({ policies }) =>
        name === '' || policies.some((policy) => [policy.name, policy.managedBy].includes(name)),
    );
  const found = matching(all, search, textsOf);
  const { denied = [], reported = [] } = Object.groupBy(found, ({ record }) => ACTION_NAMES[record.action]);
  let shown = found;
  if (only === 'denied') shown = denied;
  if (only === 'reported') shown = reported;
  return {
    kind: 'violations' as const,
    groups: toViolationPage(shown, route),
    /** The number of denied violations that match the search. `reported` counts those that were only reported. */
    denied: countViolations(denied),
    reported: countViolations(reported),
    reporting: reportingOf(models),
  };
}

/**
 * Sorts violations by the column in the page's URL, and returns the requested page of the table. In a tie, the more
 * serious violation comes first.
 */
export function toViolationPage(
  groups: readonly ViolationGroup[],
  { sort, direction, page }: Route,
): Paged<ViolationGroup> {
  const sign = direction === 'reverse' ? -1 : 1;
  return toPaged(
    groups.toSorted((one, other) => sign * ORDERS[sort](one, other) || compareGroups(one, other)),
    page,
  );
}

/** Counts the violations in the groups as the commands do, where the same violation in two pods counts twice. */
export function countViolations(groups: readonly ViolationGroup[]): number {
  return groups.reduce((sum, { size }) => sum + size, 0);
}

export function reportingOf(models: readonly NamespaceModel[]): Reporting {
  if (models.some(({ unreadable }) => unreadable.length > 0)) return 'unreadable';
  return models.some(({ policies }) => policies.length > 0) ? 'complete' : 'noPolicy';
}

/** Returns the texts in which the search looks for a violation, taken from its table row and from its details. */
function textsOf(group: ViolationGroup): readonly string[] {
  const { namespace, workload, record } = group;
  const { containerName, origin, caller, reason, fileState, loadedAs, occurrences } = record;
  return [
    [
      ACTION_NAMES[record.action],
      reason && REASON_NAMES[reason],
      group.executable,
      group.command,
      ...group.signs,
    ],
    [workload, `${namespace}${workload.slice(workload.indexOf('/'))}`, containerName],
    [origin, caller, reason, fileState, loadedAs, String(occurrences), occurrences.toLocaleString('en')],
    [...group.users, ...group.nodes, ...group.pods, ...group.images, ...group.parents],
    group.policies.flatMap(({ name, managedBy }) => [name, managedBy]),
  ].flatMap((texts) => texts.filter((text) => text !== undefined));
}

/** Returns a comparator that sorts violations by a text column. Violations without a value in that column come last. */
function byText(textOf: (group: ViolationGroup) => string | undefined): Order {
  return (one, other) => {
    const [first, second] = [textOf(one), textOf(other)];
    return (
      Number(first === undefined) - Number(second === undefined) || compareText(first ?? '', second ?? '')
    );
  };
}
