// Two questions of the verdict: since when was a workload observed, and has it started since then?
// All times are milliseconds since 1970.
import type { Naming } from '../../policy/exceptions/narrow-scope.ts';
import type { PodWorkload } from '../../resources/workload.ts';
import type { EnforcementProblem } from '../nodes/confirmation.ts';
import type { EvidenceGap, EvidenceGaps, EvidenceSubject } from '../violations/evidence-gaps.ts';

/** A new violation normally reaches the status within 3 seconds, and the times of a pod have whole seconds. */
const REPORT_DELAY_MS = 5_000;

export interface Monitoring {
  /** Since when a policy reports under the rules. Infinity if none does. */
  readonly rulesSinceMs: number;
  /** Of that policy. */
  readonly gaps: EvidenceGaps;
  readonly nowMs: number;
}

/** Why a node may not have reported. `startedUnchecked`: the pod began before the agent. */
export type PodProblem = EnforcementProblem | { readonly kind: 'startedUnchecked'; readonly note: string };

export interface ObservedPod {
  readonly createdMs: number;
  /** When it became ready or succeeded. Undefined if it is neither. */
  readonly startedMs: number | undefined;
  readonly phase: string | undefined;
  readonly problem: PodProblem | undefined;
}

/** As the status of a Job or a CronJob shows it, also when its pods were deleted. */
export interface SucceededRun {
  /** At the earliest. */
  readonly beganMs: number;
  readonly endedMs: number;
  readonly problem?: PodProblem | undefined;
}

/** What the cluster still shows of one name. */
export interface WorkloadHistory {
  readonly workload: PodWorkload;
  /** The creation of its object. Without an object, the times of all that it has left. */
  readonly knownAtMs: readonly number[];
  readonly pods: readonly ObservedPod[];
  readonly runs: readonly SucceededRun[];
}

export interface WorkloadFamily extends WorkloadHistory, Pick<EvidenceSubject, 'images'> {
  readonly naming: Naming;
  /** The other runs or revisions with its images. */
  readonly relatives: readonly WorkloadHistory[];
}

export interface Observation {
  /** The latest of its creation, the beginning of the rules and its last gap. It can lie in the future. */
  readonly sinceMs: number;
  /** Its last loss of evidence, or the last narrowing of its rules. */
  readonly gap: EvidenceGap | undefined;
  /** The pods and runs that stand for it. */
  readonly pods: readonly ObservedPod[];
  /** Those of them that were created after the rules and the gap. */
  readonly newPods: readonly ObservedPod[];
  /** The creation of the newest of these whose start was seen. */
  readonly lastStartMs: number | undefined;
}

/**
 * The one clock of a workload. From `sinceMs` on, the status shows each violation of the present rules that an agent has
 * delivered. The clock does not stop while the workload has no pod, and neither a rollout nor an unchecked start resets it.
 */
export function observeWorkload(
  { rulesSinceMs, gaps, nowMs }: Monitoring,
  family: WorkloadFamily,
): Observation {
  const { workload, images, relatives } = family;
  const [gap] = gaps.of({ workload, images, relatives: relatives.map((each) => each.workload) });
  const completeSinceMs = Math.max(rulesSinceMs, gap?.lostMs ?? 0);

  // A run or a revision that has ended never starts again, so its relatives stand for it.
  const members = family.pods.some(isRunning) ? [family] : [family, ...relatives];
  const pods = members.flatMap(listPodsAndRuns);
  // The time of a pod has whole seconds, so a pod of the same second can be older.
  const newPods = pods.filter(({ createdMs }) => createdMs > completeSinceMs);
  const starts = newPods.filter((pod) => isSeenStart(pod, workload, nowMs)).map(({ createdMs }) => createdMs);
  const lastStartMs = starts.length === 0 ? undefined : Math.max(...starts);

  const sinceMs = Math.max(completeSinceMs, findCreation(family, members, pods));
  return { sinceMs, gap, pods, newPods, lastStartMs };
}

export function isRunning({ phase }: ObservedPod): boolean {
  return phase === 'Running';
}

/** A CronJob is old during its first run, so only the end of a run shows that its tasks were seen. */
export function hasStarted({ startedMs, phase }: ObservedPod, { kind }: PodWorkload): boolean {
  return kind === 'CronJob' ? phase === 'Succeeded' : startedMs !== undefined;
}

function isSeenStart(pod: ObservedPod, workload: PodWorkload, nowMs: number): boolean {
  const { problem, startedMs = Infinity } = pod;
  return hasStarted(pod, workload) && problem === undefined && startedMs + REPORT_DELAY_MS <= nowMs;
}

/** A run counts only without its pod, which also shows whether a node has checked it. */
function listPodsAndRuns({ pods, runs }: WorkloadHistory): ObservedPod[] {
  const all = [...pods];
  for (const { beganMs, endedMs, problem } of runs) {
    const hasPod = pods.some(({ createdMs, phase }) => phase === 'Succeeded' && createdMs >= beganMs);
    if (!hasPod) all.push({ createdMs: beganMs, startedMs: endedMs, phase: 'Succeeded', problem });
  }
  return all;
}

/** 0 if it does not limit the observation. */
function findCreation(
  family: WorkloadFamily,
  members: readonly WorkloadHistory[],
  pods: readonly ObservedPod[],
): number {
  // Each run is new, and one that has succeeded has done all of its tasks.
  if (family.naming === 'run' && pods.some(({ phase }) => phase === 'Succeeded')) return 0;
  const counted = family.naming === 'revision' ? [family, ...family.relatives] : members;
  const times = counted.flatMap(({ knownAtMs }) => knownAtMs);
  return times.length === 0 ? 0 : Math.min(...times);
}
