// Finds out since when a workload has been monitored, and whether one of its pods has started since then. Both are
// needed to decide whether the workload is ready for protect mode. All times are milliseconds since 1970.
import type { Naming } from '../../policy/exceptions/narrow-scope.ts';
import type { PodWorkload } from '../../resources/workload.ts';
import type { EnforcementProblem } from '../nodes/confirmation.ts';
import type { EvidenceGap, EvidenceGaps, EvidenceSubject } from '../violations/evidence-gaps.ts';

/**
 * How long to wait after a pod has started before its violations are assumed to be in the status. A violation normally
 * arrives within 3 seconds, and the times of a pod are rounded to whole seconds.
 */
const REPORT_DELAY_MS = 5_000;

export interface Monitoring {
  /** The time since which a policy has been reporting violations of the new rules, or Infinity if no policy does. */
  readonly rulesSinceMs: number;
  /** The reasons why the status of the reporting policy may be missing violations. */
  readonly gaps: EvidenceGaps;
  readonly nowMs: number;
}

/**
 * A reason why a pod's violations may not have been reported. `startedUnchecked` means that the pod started before the
 * agent could check it.
 */
export type PodProblem = EnforcementProblem | { readonly kind: 'startedUnchecked'; readonly note: string };

export interface ObservedPod {
  readonly createdMs: number;
  /** The time at which the pod became ready or succeeded. It is undefined if the pod has done neither. */
  readonly startedMs: number | undefined;
  readonly phase: string | undefined;
  readonly problem: PodProblem | undefined;
}

/** A successful run of a Job or a CronJob. It is read from that object's status, so it is known without its pods. */
export interface SucceededRun {
  /** The earliest time at which the run can have begun. */
  readonly beganMs: number;
  readonly endedMs: number;
  readonly problem?: PodProblem | undefined;
}

/** The pods, successful runs and creation times that the cluster still shows for one workload. */
export interface WorkloadHistory {
  readonly workload: PodWorkload;
  /**
   * The creation time of the workload's object. If that object is missing, these are the creation times of what remains
   * of the workload: its pods, owned objects, violations and proposal.
   */
  readonly knownAtMs: readonly number[];
  readonly pods: readonly ObservedPod[];
  readonly runs: readonly SucceededRun[];
}

export interface WorkloadFamily extends WorkloadHistory, Pick<EvidenceSubject, 'images'> {
  readonly naming: Naming;
  /** The other Jobs, or other Deployments generated for each version (as by Knative), that use the same images. */
  readonly relatives: readonly WorkloadHistory[];
}

export interface Observation {
  /**
   * The time since which the workload has been monitored. It is the latest of three times: the workload's creation, the
   * start of the current rules, and the last time that violations may have been missed (`gap`). It is in the future
   * while a temporary exception hides violations.
   */
  readonly sinceMs: number;
  /** The latest reason why violations of the workload may be missing, such as a full status or stricter rules. */
  readonly gap: EvidenceGap | undefined;
  /**
   * The workload's pods and successful runs. If none of its pods is running, this includes those of other Jobs or
   * generated Deployments with the same images.
   */
  readonly pods: readonly ObservedPod[];
  /**
   * The entries of `pods` that were created after the current rules began to apply, and after the last time that
   * violations may have been missed (`gap`).
   */
  readonly newPods: readonly ObservedPod[];
  /** The creation time of the newest of `newPods` that has finished starting on a node which checked it. */
  readonly lastStartMs: number | undefined;
}

/**
 * Returns since when a workload has been monitored, and which of its pods have started since then. From `sinceMs` on,
 * the status shows every violation of the current rules that an agent has delivered. Time without any pod counts too,
 * and neither a rollout nor a pod that started unchecked resets it.
 */
export function observeWorkload(
  { rulesSinceMs, gaps, nowMs }: Monitoring,
  family: WorkloadFamily,
): Observation {
  const { workload, images, relatives } = family;
  const [gap] = gaps.of({ workload, images, relatives: relatives.map((each) => each.workload) });
  const completeSinceMs = Math.max(rulesSinceMs, gap?.lostMs ?? 0);

  // A finished Job or a replaced version of a workload never starts again. So if the workload has no running pod, the
  // pods of the related workloads with the same images count for it.
  const members = family.pods.some(isRunning) ? [family] : [family, ...relatives];
  const pods = members.flatMap(listPodsAndRuns);
  // A pod's creation time is rounded down to whole seconds. A pod from the same second as `completeSinceMs` may have
  // been created before that time, so it does not count as new.
  const newPods = pods.filter(({ createdMs }) => createdMs > completeSinceMs);
  const starts = newPods.filter((pod) => isSeenStart(pod, workload, nowMs)).map(({ createdMs }) => createdMs);
  const lastStartMs = starts.length === 0 ? undefined : Math.max(...starts);

  const sinceMs = Math.max(completeSinceMs, findCreation(family, members, pods));
  return { sinceMs, gap, pods, newPods, lastStartMs };
}

export function isRunning({ phase }: ObservedPod): boolean {
  return phase === 'Running';
}

/**
 * Whether a pod has finished starting. A pod of a CronJob counts only once it has succeeded. A CronJob can have been
 * monitored for long enough before its first run even begins, so only the end of a run shows that all its execs were
 * seen.
 */
export function hasStarted({ startedMs, phase }: ObservedPod, { kind }: PodWorkload): boolean {
  return kind === 'CronJob' ? phase === 'Succeeded' : startedMs !== undefined;
}

function isSeenStart(pod: ObservedPod, workload: PodWorkload, nowMs: number): boolean {
  const { problem, startedMs = Infinity } = pod;
  return hasStarted(pod, workload) && problem === undefined && startedMs + REPORT_DELAY_MS <= nowMs;
}

/**
 * Returns the pods of a workload, plus an entry for each successful run whose pod was deleted. An existing pod is
 * preferred to its run, because the pod also shows whether its node checked it.
 */
function listPodsAndRuns({ pods, runs }: WorkloadHistory): ObservedPod[] {
  const all = [...pods];
  for (const { beganMs, endedMs, problem } of runs) {
    const hasPod = pods.some(({ createdMs, phase }) => phase === 'Succeeded' && createdMs >= beganMs);
    if (!hasPod) all.push({ createdMs: beganMs, startedMs: endedMs, phase: 'Succeeded', problem });
  }
  return all;
}

/** Returns the time at which a workload was first seen, or 0 if its age should not limit the monitored time. */
function findCreation(
  family: WorkloadFamily,
  members: readonly WorkloadHistory[],
  pods: readonly ObservedPod[],
): number {
  // Each Job is a new object, so it might never be old enough to count as monitored for long enough. Ignore its age
  // once a pod has succeeded, because all of its execs were seen by then.
  if (family.naming === 'run' && pods.some(({ phase }) => phase === 'Succeeded')) return 0;
  const counted = family.naming === 'revision' ? [family, ...family.relatives] : members;
  const times = counted.flatMap(({ knownAtMs }) => knownAtMs);
  return times.length === 0 ? 0 : Math.min(...times);
}
