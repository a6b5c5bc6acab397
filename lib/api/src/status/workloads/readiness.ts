// Decides whether a workload is ready for protect mode. The answer is that it is ready, that the policy or the workload
// must change first, or that too little is known.
import type { EnforcementProblem } from '../nodes/confirmation.ts';
import { describeGap } from '../violations/evidence-gaps.ts';
import {
  type Denials,
  describeDenials,
  findDenials,
  type KnownExec,
  type KnownExecs,
  type RuleChange,
} from './denials.ts';
import {
  hasStarted,
  isRunning,
  type Observation,
  observeWorkload,
  type PodProblem,
  type WorkloadFamily,
} from './observation.ts';

/**
 * The causes that keep a workload from being ready for protect mode, each with the answer that it leads to. If several
 * apply, the first is reported.
 */
export const READINESS_CAUSES = {
  intrusion: 'needsChange',
  file: 'needsChange',
  shell: 'needsChange',
  unconfirmed: 'cannotBeJudged',
  lostEvidence: 'cannotBeJudged',
  unknownCommand: 'cannotBeJudged',
  notStarted: 'cannotBeJudged',
  tooShort: 'cannotBeJudged',
} as const;

export type ReadinessCause = keyof typeof READINESS_CAUSES;

const UNTRACKED: PodProblem = {
  kind: 'notConfirmed',
  note: 'the status of the policy may have lost violations, and the controller is too old to record which workloads they belonged to',
};

/**
 * A planned switch of one namespace's policy to protect mode, with the time for which workloads must be monitored
 * first.
 */
export interface ProtectionChange extends RuleChange {
  readonly leastObservedMs: number;
}

export interface ObservedWorkload<Other extends KnownExec> extends WorkloadFamily, KnownExecs<Other> {
  /**
   * Set if the policy's status may be older than its rules. Such a status does not show yet whether the last edit made
   * the rules stricter.
   */
  readonly statusProblem: EnforcementProblem | undefined;
}

interface Obstacle {
  readonly cause: ReadinessCause;
  /** A clause that explains the cause to the user. It can contain a tenant's paths. */
  readonly reason: string;
}

export interface Readiness<Other extends KnownExec = KnownExec> extends Denials<Other> {
  readonly verdict: 'ready' | (typeof READINESS_CAUSES)[ReadinessCause];
  /** What keeps the workload from being ready for protect mode. It is undefined if the workload is ready. */
  readonly obstacle: Obstacle | undefined;
  /** The reason why the workload's violations may not be reaching the status, such as a node that does not answer. */
  readonly problem: PodProblem | undefined;
  readonly observation: Observation;
  readonly observedMs: number;
}

/**
 * Checks whether a workload is ready for protect mode. It is ready if all of these hold:
 * - Protect mode would deny none of its known execs.
 * - The policy's status is up to date.
 * - One of its pods started while the policy was monitoring it.
 * - It has been monitored for `leastObservedMs`.
 * Protect mode then allows what the workload runs at startup, and what it ran in that time. The check promises nothing
 * about a rarer task, a new argument, a new image, or an exec that no agent saw.
 */
export function checkReadiness<Other extends KnownExec>(
  change: ProtectionChange,
  workload: ObservedWorkload<Other>,
): Readiness<Other> {
  const { denied, sessions } = findDenials(change, workload);
  const observation = observeWorkload(change, workload);
  const observedMs = Math.max(0, change.nowMs - observation.sinceMs);
  let problem = findProblem(workload, observation);
  if (change.gaps.isUntracked) problem ??= UNTRACKED;

  let obstacle = findNeed(change, denied, observation);
  if (problem !== undefined)
    obstacle ??= { cause: problem === UNTRACKED ? 'lostEvidence' : 'unconfirmed', reason: problem.note };
  if (observation.lastStartMs === undefined) obstacle ??= describeMissingStart(change, workload, observation);
  if (observedMs < change.leastObservedMs)
    obstacle ??= { cause: 'tooShort', reason: 'the workload has not been monitored for long enough' };

  const verdict = obstacle === undefined ? 'ready' : READINESS_CAUSES[obstacle.cause];
  return { verdict, obstacle, denied, sessions, problem, observation, observedMs };
}

/**
 * Describes the execs that would be denied, if there are any. If violations may have been lost and no pod has started
 * since then, the message mentions that too, because the workload may need more than the listed execs.
 */
function findNeed(
  change: ProtectionChange,
  denied: readonly KnownExec[],
  { gap, lastStartMs }: Observation,
): Obstacle | undefined {
  const need = describeDenials(change, denied);
  if (need === undefined || gap === undefined || lastStartMs !== undefined) return need;
  return { ...need, reason: `${need.reason}; ${describeGap(gap)}` };
}

function findProblem(
  { statusProblem }: ObservedWorkload<KnownExec>,
  { pods, newPods, lastStartMs }: Observation,
): PodProblem | undefined {
  if (lastStartMs === undefined) return newPods.find(({ problem }) => problem !== undefined)?.problem;
  // One pod has started under monitoring. That is not enough while the node of another pod does not answer, because
  // that node can hold violations that no other replica has.
  return pods.find((pod) => isRunning(pod) && pod.problem?.kind === 'notConfirmed')?.problem ?? statusProblem;
}

function describeMissingStart(
  { rulesSinceMs }: ProtectionChange,
  { workload }: WorkloadFamily,
  { gap, pods, newPods }: Observation,
): Obstacle {
  // Adding the rules with `protect` also creates an entry of `lostEvidence` for the namespace. If all pods are older
  // than the rules, do not report lost violations. The simpler reason is that the pods started before the rules
  // applied.
  const isGapOfRules = gap?.cause === 'namespace' && pods.every(({ createdMs }) => createdMs <= rulesSinceMs);
  if (gap !== undefined && !isGapOfRules)
    return {
      cause: gap.cause === 'shellCommand' ? 'unknownCommand' : 'lostEvidence',
      reason: describeGap(gap),
    };

  let reason = 'no new pod has become ready or has succeeded';
  if (pods.length === 0) reason = 'the workload has no pod';
  else if (newPods.length === 0) reason = 'its pods started before the current rules applied';
  else if (newPods.some((pod) => hasStarted(pod, workload))) reason = 'its pod started only seconds ago';
  else if (workload.kind === 'CronJob') reason = 'no new pod has succeeded';
  return { cause: 'notStarted', reason };
}
