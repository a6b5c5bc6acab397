// The alert on lost protection fires whenever the controller counts a lost workload for five minutes. This check reads
// that count, and compares it with what the maps have decided in each container during the sequence.

import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { EXECS } from '../applications.ts';
import { listRunningPods, type RunningPod } from '../running-pods.ts';
import type { World } from '../world.ts';

const HOUR_MS = 3_600_000;
/** The controller compares a run of a CronJob with the runs of the last 70 minutes. */
const CRON_JOB_LOOKBACK_MS = 4_200_000;

/** For each container name of a workload, the policies that deny the miner there in every pod. */
type Denials = ReadonlyMap<string, ReadonlySet<string>>;

/** A workload as it was when it last had running pods. */
interface SeenWorkload {
  readonly namespace: string;
  readonly kind: RunningPod['kind'];
  /** The image of the first container. */
  readonly image: string | undefined;
  readonly denials: Denials;
  /** Whether the miner was ever denied in one of its containers. */
  readonly wasProtected: boolean;
  readonly isRunning: boolean;
}

function createMemory() {
  return {
    /** By `namespace/workload`. */
    workloads: new Map<string, SeenWorkload>(),
    /** For each namespace, until when the causes so far justify the alert. */
    justifiedUntilMs: new Map<string, number>(),
    /** The workloads that have given a cause which a disturbed controller may not have learned yet. */
    unsettled: new Set<SeenWorkload>(),
  };
}

/** The alert is silent in a namespace in which nothing has given cause for it within the last hour. */
export async function checkLostProtection(world: World): Promise<void> {
  const { workloads, justifiedUntilMs, unsettled } = world.state(createMemory);
  const counts = await world.cluster.controller.series('runtime_enforcer_workloads_lost_protection');
  const previous = new Map(workloads);
  updateWorkloads(workloads, listRunningPods(world));
  for (const [key, workload] of workloads) {
    const before = previous.get(key);
    if (before !== undefined && givesCause(before.denials, workload.denials)) unsettled.add(workload);
    const hasAppearedOrEnded = workload.isRunning !== before?.isRunning;
    const isInReplacement = workloads
      .values()
      .some((other) => replaces(workload, other) || replaces(other, workload));
    if (hasAppearedOrEnded && isInReplacement) unsettled.add(workload);
  }
  if (world.isDisturbed) return;
  for (const { namespace, kind } of unsettled) {
    const untilMs = Date.now() + (kind === 'CronJob' ? CRON_JOB_LOOKBACK_MS : HOUR_MS);
    justifiedUntilMs.set(namespace, Math.max(untilMs, justifiedUntilMs.get(namespace) ?? 0));
  }
  unsettled.clear();
  for (const { labels, value } of counts) {
    const namespace = labels['k8s_namespace_name'] ?? '';
    if (value > 0 && Date.now() > (justifiedUntilMs.get(namespace) ?? 0))
      world.report('the alert on lost protection has no cause', `${value} workloads in ${namespace}`);
  }
}

function updateWorkloads(workloads: Map<string, SeenWorkload>, running: readonly RunningPod[]): void {
  for (const [key, workload] of workloads) workloads.set(key, { ...workload, isRunning: false });
  for (const [key, pods] of Map.groupBy(running, (each) => `${each.namespace}/${each.workload}`)) {
    const [first] = pods;
    if (first === undefined) continue;
    const { namespace, kind, pod } = first;
    const image = pod.object.spec.containers[0]?.image;
    const denials = readDenials(pods);
    const wasProtected =
      workloads.get(key)?.wasProtected === true || denials.values().some(({ size }) => size > 0);
    workloads.set(key, { namespace, kind, image, denials, wasProtected, isRunning: true });
  }
}

/** Only a Deployment can replace a Deployment, and only a Job can replace a Job. */
function replaces(successor: SeenWorkload, ended: SeenWorkload): boolean {
  if (successor === ended || ended.isRunning || !ended.wasProtected) return false;
  if (successor.kind !== ended.kind || ended.kind === 'CronJob') return false;
  if (successor.namespace !== ended.namespace || successor.image !== ended.image) return false;
  return successor.denials.values().some(({ size }) => size === 0);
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
