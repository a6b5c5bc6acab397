// Finds out since when a workload has been monitored, and whether one of its pods has started since then. Both are
// needed to decide whether the workload is ready for protect mode. All times are milliseconds since 1970.
import type { Naming } from '@runtime-enforcer/api/policy/exceptions/until-ready';
import type { PodWorkload } from '@runtime-enforcer/api/resources/workload';
import type { EnforcementProblem } from '@runtime-enforcer/api/status/nodes/confirmation';
import type { EvidenceGap, EvidenceGaps, EvidenceSubject } from './evidence-gaps.ts';
import { EVIDENCE_ANNOTATION } from '@runtime-enforcer/api/resources/api-names';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { toMs } from '../base/kube-types.ts';

/** The annotation in which plugins up to 0.10.0 stored when they last added rules to a policy. */
const RULES_SINCE_ANNOTATION = `${EVIDENCE_ANNOTATION}-since`;

/**
 * How long to wait after a pod has started before its violations are assumed to be in the status. A violation normally
 * arrives within 3 seconds, and the times of a pod are rounded to whole seconds.
 */
export const REPORT_DELAY_MS = 5_000;

export interface Monitoring {
  /**
   * The time since which a policy has been reporting violations of the rules that protect mode would enforce. It is
   * Infinity if no policy reports them.
   */
  readonly rulesSinceMs: number;
  /** The reasons why violations may be missing from the status of the policy that monitors the workload. */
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
  /**
   * The time at which the pod last became ready, or succeeded. It is undefined if the pod is not ready now and has not
   * succeeded.
   */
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

/** What the cluster still shows of one workload's past: its pods, its successful Jobs, and when it was created. */
export interface WorkloadHistory {
  readonly workload: PodWorkload;
  /**
   * Times at which the workload is known to have existed. This is normally just the creation time of its object, such
   * as the Deployment. If that object is missing, the times come from the workload's pods, owned objects, violations
   * and proposal.
   */
  readonly knownAtMs: readonly number[];
  readonly pods: readonly ObservedPod[];
  readonly runs: readonly SucceededRun[];
}

export interface WorkloadFamily extends WorkloadHistory, Pick<EvidenceSubject, 'images'> {
  readonly naming: Naming;
  /**
   * The related workloads that use the same images. For a Job, these are other Jobs. For a Deployment that an operator
   * such as Knative generates for each version, these are the other generated Deployments, including deleted ones whose
   * violations were lost and whose images are unknown.
   */
  readonly relatives: readonly WorkloadHistory[];
}

export interface Observation {
  /**
   * The time since which the workload has been monitored. It is the latest of three times: the workload's creation, the
   * start of the current rules, and the last time that violations may have been missed (`gap`). It can be in the
   * future, because execs that a temporary exception allows are missed until that exception ends.
   */
  readonly sinceMs: number;
  /** The latest reason why violations of the workload may be missing, such as a full status or stricter rules. */
  readonly gap: EvidenceGap | undefined;
  /**
   * The workload's pods, including stand-ins for the deleted pods of successful Jobs. If no pod of the workload is
   * running, the list also has the pods of its `relatives`, such as other Jobs with the same images.
   */
  readonly pods: readonly ObservedPod[];
  /**
   * The pods in `pods` that were created after the current rules began to apply, and after the last time that
   * violations may have been missed (`gap`). Such a pod can still have a `problem`, for example because it started
   * unchecked.
   */
  readonly newPods: readonly ObservedPod[];
  /**
   * The creation time of the latest pod whose whole startup was monitored, or undefined if there is no such pod. The
   * pod must be in `newPods`, must have finished starting, and must have been checked by its node.
   */
  readonly lastStartMs: number | undefined;
}

/**
 * Returns since when a workload has been monitored (`sinceMs`), and which of its pods have started since then. No loss
 * of the workload's violations is known after that time. Periods in which the workload had no pod count as monitored.
 * Neither a rollout nor a pod that started unchecked changes `sinceMs`.
 */
export function observeWorkload(
  { rulesSinceMs, gaps, nowMs }: Monitoring,
  family: WorkloadFamily,
): Observation {
  const { workload, images, relatives } = family;
  const [gap] = gaps.of({ workload, images, relatives: relatives.map((each) => each.workload) });
  const completeSinceMs = Math.max(rulesSinceMs, gap?.lostMs ?? 0);

  // A finished Job or a replaced version of a workload normally starts no further pod, so it would not become ready by
  // itself. If the workload has no running pod, therefore also use the pods of related workloads with the same images.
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
 * Whether a pod has finished starting. A CronJob's pod must also have succeeded. A CronJob's required monitoring time
 * can pass before its first Job even begins, so the CronJob would otherwise be ready for protect mode before that Job
 * has made all its execs.
 */
export function hasStarted({ startedMs, phase }: ObservedPod, { kind }: PodWorkload): boolean {
  return kind === 'CronJob' ? phase === 'Succeeded' : startedMs !== undefined;
}

function isSeenStart(pod: ObservedPod, workload: PodWorkload, nowMs: number): boolean {
  const { problem, startedMs = Infinity } = pod;
  return hasStarted(pod, workload) && problem === undefined && startedMs + REPORT_DELAY_MS <= nowMs;
}

/**
 * Returns the pods of a workload. For a successful Job whose pod has been deleted, the result includes a stand-in pod
 * that is built from the Job's times. No stand-in is added if a successful pod of that Job or a later one exists,
 * because only a real pod shows whether its node checked its execs.
 */
function listPodsAndRuns({ pods, runs }: WorkloadHistory): ObservedPod[] {
  const all = [...pods];
  for (const { beganMs, endedMs, problem } of runs) {
    const hasPod = pods.some(({ createdMs, phase }) => phase === 'Succeeded' && createdMs >= beganMs);
    if (!hasPod) all.push({ createdMs: beganMs, startedMs: endedMs, phase: 'Succeeded', problem });
  }
  return all;
}

/**
 * Returns the time at which a workload was created, because it cannot have been monitored before then. For a Deployment
 * that an operator generates for each version, and for a one-off workload without a running pod, the result is the
 * earliest such time among the workload and its `relatives`. Returns 0 if the time is unknown or should be ignored.
 */
function findCreation(
  family: WorkloadFamily,
  members: readonly WorkloadHistory[],
  pods: readonly ObservedPod[],
): number {
  // Each Job is a new object, so a Job might never be old enough to be ready for protect mode. Once one of `pods`,
  // which can belong to a related Job, has succeeded, that pod has made all its execs, so ignore the Job's age.
  if (family.naming === 'run' && pods.some(({ phase }) => phase === 'Succeeded')) return 0;
  const counted = family.naming === 'revision' ? [family, ...family.relatives] : members;
  const times = counted.flatMap(({ knownAtMs }) => knownAtMs);
  return times.length === 0 ? 0 : Math.min(...times);
}

/** Returns when a policy was created or last became stricter, whichever is later, in milliseconds since 1970. */
export function rulesSinceOf({
  metadata,
  status,
}: Pick<WorkloadPolicy, 'status'> & Pick<ClusterWorkloadPolicy, 'metadata'>): number {
  const times = [
    metadata.creationTimestamp,
    metadata.annotations.get(RULES_SINCE_ANNOTATION),
    status?.rulesSince,
  ];
  // Cut off the milliseconds, because this time is compared with the timestamps of pods, which have whole seconds.
  return Math.floor(Math.max(...times.map(toMs)) / 1_000) * 1_000;
}
