import { VERDICTS } from '../../output/readiness.ts';
import { ALLOW_LIST_STAGES } from '../../output/words.ts';
import { STATES, type WorkloadState } from '../../output/workload-row.ts';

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
const PARTS = ['denied', 'reported', 'review', ...ALLOW_LIST_STAGES, ...VERDICTS] as const;
const ORDERS = ['count', 'executable', 'workload', 'origin', 'caller', 'user', 'lastSeen'] as const;

/** A view and its filters. Empty text means no filter. */
export interface Route {
  readonly view: (typeof VIEWS)[number];
  readonly namespace: string;
  /** Of a policy, a cluster policy or a proposal; `Kind/name` of a workload. */
  readonly name: string;
  readonly search: string;
  readonly state: WorkloadState | '';
  /** A part of the violations or of the proposals, or the workloads with a verdict or a stage of their allow-lists. */
  readonly only: (typeof PARTS)[number] | '';
  /** The order of violations; by default their rank. */
  readonly sort: (typeof ORDERS)[number] | '';
  readonly direction: 'reverse' | '';
  /** Counted from 0. */
  readonly page: number;
}

/** Reads a route from a query string. Invalid values get their defaults. */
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
