import { ALERT_WINDOW_MS } from '@runtime-enforcer/api/status/violations/violation-alerts';
import { SERIES_LIMITS } from '../../../controller/src/status/metrics/violation-series.ts';
import type { Application } from './applications.ts';
import type { World } from './world.ts';

/**
 * A workload can begin only so many series in an hour. Returns the severities of RuntimeEnforcerViolationsOmitted in
 * its namespace if its own violations exceed that limit, and else none.
 */
export async function findAlertsBeyondLimit(
  world: World,
  application: Application,
): Promise<readonly string[]> {
  const own = world.violations.filter(
    ({ instance, atMs }) => instance.application === application && Date.now() - atMs < ALERT_WINDOW_MS,
  );
  const kinds = new Set(own.map(({ exec, role, verdict }) => `${exec.path} ${role} ${verdict}`));
  if (kinds.size <= SERIES_LIMITS.workload) return [];
  const omitted = await world.cluster.controller.series('runtime_enforcer_violation_series_omitted');
  return omitted
    .filter(({ labels, value }) => labels['k8s_namespace_name'] === application.namespace && value > 0)
    .map(({ labels }) => labels['severity'] ?? '');
}
