import { groupByWorkload } from '../../views/workload-pods.ts';
import { judgeInNamespace } from '../../views/workload-rows.ts';
import { formatCsv } from '../../output/csv.ts';
import { CSV_COLUMNS, STATES } from '../../output/workload-row.ts';
import type { NamespaceModel, ShownWorkload } from './namespace-model.ts';
import { matching, toPaged } from './paging.ts';
import type { Route } from './route.ts';
import { toViolationPage } from './violation-view.ts';

/** The workloads that the filters of a route let through. The least protected come first. */
export function findWorkloads(
  models: readonly NamespaceModel[],
  { search, state, only }: Route,
): readonly ShownWorkload[] {
  const found = matching(
    models.flatMap(({ rows }) => rows),
    search,
    ({ namespace, kind, name, policies, managedBy = '' }) => [
      namespace,
      kind,
      name,
      managedBy,
      ...policies.map((each) => each.name),
    ],
  ).filter((row) => only === '' || (row.state !== 'exempt' && row.allowList === only));
  return (state === '' ? STATES : [state]).flatMap((each) => found.filter((row) => row.state === each));
}

/** The body of `GET /api/workloads`. */
export type WorkloadList = ReturnType<typeof toWorkloadList>;

export function toWorkloadList(models: readonly NamespaceModel[], route: Route) {
  const rows = findWorkloads(models, route);
  return {
    workloads: rows.map(({ namespace, kind, name }) => ({ namespace, kind, name })),
    /** The lines of `workloads -o csv`. */
    csv: formatCsv(rows, CSV_COLUMNS, { headers: true }).split('\n'),
  };
}

/** Undefined if the namespace has no workload with the name of the route. */
export function toWorkloadView(model: NamespaceModel, route: Route) {
  const workload = model.rows.find(({ kind, name }) => `${kind}/${name}` === route.name);
  if (workload === undefined) return undefined;
  const pods = judgeInNamespace(model, groupByWorkload(model).get(route.name)?.pods ?? [])
    .map(({ podName, nodeName, state, note }) => ({ name: podName, node: nodeName, state, note }))
    .sort((one, other) => STATES.indexOf(one.state) - STATES.indexOf(other.state));
  const violations = model.violations.filter((group) => group.workload === route.name);
  return {
    kind: 'workload' as const,
    workload,
    violations: toViolationPage(violations, route),
    pods: toPaged(pods, 0),
  };
}
