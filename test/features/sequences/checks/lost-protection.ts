// The alert on lost protection fires whenever the controller counts a lost workload for five minutes. This check reads
// that count, and compares it with what the maps have decided in each container during the sequence.

import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { EXECS } from '../applications.ts';
import { listRunningPods, type RunningPod } from '../running-pods.ts';
import type { World } from '../world.ts';

const HOUR_MS = 3_600_000;

/** For each container name of a workload, the policies that deny the miner there in every pod. */
type Denials = ReadonlyMap<string, ReadonlySet<string>>;

function createMemory() {
  return {
    /** By `namespace/workload`. */
    denials: new Map<string, Denials>(),
    /** For each namespace, when a container last lost a policy or its protect mode, or appeared unprotected. */
    causeAtMs: new Map<string, number>(),
    /** The namespaces with a cause that a disturbed controller may not have learned yet. */
    unsettled: new Set<string>(),
  };
}

/** The alert is silent in a namespace in which nothing has given cause for it within the last hour. */
export async function checkLostProtection(world: World): Promise<void> {
  const { denials, causeAtMs, unsettled } = world.state(createMemory);
  const counts = await world.cluster.controller.series('runtime_enforcer_workloads_lost_protection');
  for (const [key, pods] of Map.groupBy(
    listRunningPods(world),
    (each) => `${each.namespace}/${each.workload}`,
  )) {
    const now = readDenials(pods);
    if (givesCause(denials.get(key) ?? new Map(), now)) unsettled.add(key.replace(/\/.*/, ''));
    denials.set(key, now);
  }
  if (world.isDisturbed) return;
  for (const namespace of unsettled) causeAtMs.set(namespace, Date.now());
  unsettled.clear();
  for (const { labels, value } of counts) {
    const namespace = labels['k8s_namespace_name'] ?? '';
    if (value > 0 && Date.now() - (causeAtMs.get(namespace) ?? -Infinity) > HOUR_MS)
      world.report('the alert on lost protection has no cause', `${value} workloads in ${namespace}`);
  }
}

function readDenials(pods: readonly RunningPod[]): Denials {
  const denials = new Map<string, ReadonlySet<string>>();
  for (const { pod, containers } of pods) {
    for (const container of containers) {
      const policies = new Set<string>();
      for (const [role, verdict] of pod.decide(EXECS.miner.path, { ...EXECS.miner.facts, container })
        .byRole) {
        if (verdict !== 'denied') continue;
        policies.add(role === 'named' ? (pod.object.metadata.labels?.[POLICY_LABEL] ?? '') : role);
      }
      denials.set(container, policies.intersection(denials.get(container) ?? policies));
    }
  }
  return denials;
}

/** A container with a new name may be the application under another name, so it is compared with the first container. */
function givesCause(before: Denials, now: Denials): boolean {
  return [...now].some(([container, policies]) => {
    const earlier = before.get(container);
    if (earlier !== undefined) return !policies.isSupersetOf(earlier);
    return policies.size === 0 || !policies.isSupersetOf(before.values().next().value ?? policies);
  });
}
