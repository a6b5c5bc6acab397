// The one finding about the workloads that `protect --ready-after` has left in monitor mode.
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { pluginPrefix } from '../base/programs.ts';
import { counted, shortList } from '../output/named.ts';
import { CAUSE_NAMES } from '../output/readiness.ts';
import {
  fetchClusterPolicies,
  hasWaiting,
  listReadiness,
  type NamedReadiness,
} from '../views/listed-readiness.ts';
import { fetchWorkloadFacts } from '../views/protection-facts.ts';
import type { ClusterFacts, Finding } from './facts.ts';

const LISTING = 'workloads -A -o wide';

/** Reads nothing unless one of the policies lets a workload wait. */
export async function fetchWaiting(
  client: ApiClient,
  policies: readonly WorkloadPolicy[],
): Promise<NamedReadiness[]> {
  if (!policies.some(hasWaiting)) return [];
  const [{ namespaces, forbidden }, clusterPolicies] = await Promise.all([
    // Other checks report what cannot be parsed.
    fetchWorkloadFacts(client, undefined, () => undefined),
    fetchClusterPolicies(client),
  ]);
  return namespaces
    .flatMap((facts) => listReadiness(facts, { clusterPolicies, forbidden }))
    .filter(({ readiness }) => readiness.isWaiting);
}

export function checkWaiting({ waiting }: ClusterFacts): readonly Finding[] {
  const finding = { check: 'waiting', severity: 'note', repair: `${pluginPrefix()} ${LISTING}` } as const;
  if (waiting?.ok === false)
    return [{ ...finding, subject: 'waiting workloads', message: `cannot be checked: ${waiting.why}` }];
  if (waiting === undefined || waiting.value.length === 0) return [];
  const counts: string[] = [];
  const titles: string[] = [];
  for (const [cause, name] of [...Object.entries(CAUSE_NAMES), [undefined, 'ready']]) {
    const own = waiting.value.filter(({ readiness }) => readiness.cause === cause);
    if (own.length > 0) counts.push(`${name}: ${own.length}`);
    titles.push(...own.map(({ title }) => title));
  }
  const message = `waiting in monitor mode, which neither denies nor pages (${counts.join(', ')}): ${shortList(titles, LISTING)}`;
  return [{ ...finding, subject: counted(titles.length, 'workload'), message }];
}
