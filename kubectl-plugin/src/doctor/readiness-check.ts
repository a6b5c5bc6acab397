// This file has the checks of `doctor` for workloads that `protect --ready-after` has left in monitor mode.
import { isUntilReady } from '@runtime-enforcer/api/policy/exceptions/until-ready';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { NAMESPACES } from '@runtime-enforcer/kube/resource-path';
import { prose } from '../base/prose.ts';
import { plugin } from '../base/command.ts';
import { clusterPolicyOf, isParsed, listObjects, orError } from '../cluster/objects.ts';
import { counted, shortList } from '../output/named.ts';
import { CAUSE_NAMES } from '../forecast/readiness-report.ts';
import { findLeftoverExceptions, type LeftoverExceptions } from '../model/deleted-namespaces.ts';
import {
  fetchClusterPolicies,
  hasUntilReady,
  listReadiness,
  type NamedReadiness,
} from '../forecast/listed-readiness.ts';
import { type ClusterFacts, describeUnreadable, type Finding, itemsOf } from './facts.ts';
import { EVERYTHING, readNamespaces } from '../model/namespace-reader.ts';

const LISTING = plugin`workloads -A -o wide`;

/**
 * Fetches the readiness of the workloads that `protect --ready-after` has left in monitor mode. It sends no request if
 * no policy has such a workload.
 */
export async function fetchStillMonitored(
  client: ApiClient,
  policies: readonly WorkloadPolicy[],
): Promise<NamedReadiness[]> {
  if (!policies.some(hasUntilReady)) return [];
  const [{ all: namespaces }, clusterPolicies] = await Promise.all([
    readNamespaces(client, undefined, EVERYTHING),
    fetchClusterPolicies(client),
  ]);
  return namespaces
    .flatMap((facts) => listReadiness(facts, clusterPolicies))
    .filter(({ readiness }) => readiness.isWaiting);
}

export async function fetchLeftoverExceptions(
  client: ApiClient,
  clusterPolicies: readonly KubeObject[],
): Promise<LeftoverExceptions[]> {
  const policies = clusterPolicies
    .map(orError(clusterPolicyOf))
    .filter(isParsed)
    .filter(({ spec }) => spec.exceptions.some(isUntilReady));
  if (policies.length === 0) return [];
  const namespaces = await listObjects(client, NAMESPACES, undefined);
  const names = new Set(namespaces.map(({ metadata }) => metadata.name));
  return policies.flatMap((policy) => findLeftoverExceptions(policy, names));
}

export function checkStillMonitored(facts: ClusterFacts): readonly Finding[] {
  const leftovers = facts.leftoverWaiting === undefined ? [] : itemsOf(facts.leftoverWaiting);
  return [
    ...checkWorkloads(facts),
    ...leftovers.map(({ policy, message, command }): Finding => ({
      check: 'waiting',
      severity: 'note',
      subject: `ClusterWorkloadPolicy ${policy}`,
      message,
      repair: command,
    })),
  ];
}

function checkWorkloads({ waiting }: ClusterFacts): readonly Finding[] {
  const finding = { check: 'waiting', severity: 'note', repair: LISTING } as const;
  if (waiting?.ok === false)
    return [
      {
        ...finding,
        subject: 'waiting workloads',
        message: describeUnreadable('the workloads that stay in monitor mode', waiting.why),
      },
    ];
  if (waiting === undefined || waiting.value.length === 0) return [];
  const counts: string[] = [];
  const titles: string[] = [];
  for (const [cause, name] of [...Object.entries(CAUSE_NAMES), [undefined, 'ready']]) {
    const own = waiting.value.filter(({ readiness }) => readiness.cause === cause);
    if (own.length > 0) counts.push(`${name}: ${own.length}`);
    titles.push(...own.map(({ title }) => title));
  }
  const message = prose`These workloads stay in monitor mode until they are ready for protect mode: ${shortList(titles, LISTING)}. Their violations are not denied, and are not sent to the pager. Workloads by reason: ${counts.join(', ')}. To see the next step for each workload:`;
  return [{ ...finding, subject: counted(titles.length, 'workload'), message }];
}
