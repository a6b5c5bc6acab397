import { READINESS_VALUES } from '../../forecast/readiness-report.ts';
import { ALLOW_LIST_STAGES } from '../../views/words.ts';
import { STATES, type WorkloadState } from '../../model/workload-row.ts';

const VIEWS = [
  'overview',
  'violations',
  'workload',
  'proposals',
  'proposal',
  'policies',
  'policy',
  'cluster',
  'namespace',
] as const;
const PARTS = ['denied', 'reported', 'review', ...ALLOW_LIST_STAGES, ...READINESS_VALUES] as const;
const ORDERS = ['count', 'executable', 'workload', 'origin', 'caller', 'user', 'lastSeen'] as const;

/** The view that the page shows, and its filters, as stored in the URL. An empty string means that a filter is off. */
export interface Route {
  readonly view: (typeof VIEWS)[number];
  readonly namespace: string;
  /** The name of the policy, cluster policy or proposal to show. For a workload, it has the form `Kind/name`. */
  readonly name: string;
  readonly search: string;
  readonly state: WorkloadState | '';
  /**
   * The filter button that is pressed. Its meaning depends on the view:
   * - Violations are filtered by `denied` or `reported`.
   * - Proposals are filtered by `review`.
   * - Workloads are filtered by their readiness for protect mode, such as `ready`, or by how far they are from having
   *   their own allow-list, such as `learning`.
   */
  readonly only: (typeof PARTS)[number] | '';
  /** The column by which violations are sorted. If it is empty, the most serious violations come first. */
  readonly sort: (typeof ORDERS)[number] | '';
  readonly direction: 'reverse' | '';
  /** The page of the table, counted from 0. */
  readonly page: number;
}

/**
 * Reads the page's view and filters from a query string, such as `view=policy&name=web`. Invalid values get their
 * defaults.
 */
export function parseRoute(query: string): Route {
  const fields = new URLSearchParams(query);
  const choice = <const Value>(name: keyof Route, values: readonly Value[]) =>
    values.find((each) => each === fields.get(name));
  return {
    view: choice('view', VIEWS) ?? 'overview',
    namespace: fields.get('namespace') ?? '',
    name: fields.get('name') ?? '',
    search: fields.get('search') ?? '',
    state: choice('state', STATES) ?? '',
    only: choice('only', PARTS) ?? '',
    sort: choice('sort', ORDERS) ?? '',
    direction: choice('direction', ['reverse']) ?? '',
    page: Math.max(0, Math.trunc(Number(fields.get('page'))) || 0),
  };
}

export function toQuery(route: Partial<Route>): string {
  const fields = Object.entries(route).filter(([, value]) => value !== '' && value !== 0);
  return new URLSearchParams(
    fields.map(([name, value]): [string, string] => [name, String(value)]),
  ).toString();
}
