// Decides whether a workload is ready for protect mode. The answer is that it is ready, that the policy or the workload
// must change first, or that too little is known.
import type { EnforcementProblem } from '@runtime-enforcer/api/status/nodes/confirmation';
import { describeGap } from '../evidence/evidence-gaps.ts';
import { type DenialContext, describeObstacles, selectObstacles } from './denial-causes.ts';
import type { Denial } from './forecast.ts';
import {
  hasStarted,
  isRunning,
  type Monitoring,
  type Observation,
  observeWorkload,
  type PodProblem,
  type WorkloadFamily,
} from '../evidence/observation.ts';

/**
 * The causes that keep a workload from being ready for protect mode. `needsChange` means that the policy or the
 * workload must change first, and `cannotBeJudged` means that too little is known. If several causes apply, the first
 * one is reported.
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
 * A planned switch of one namespace's policy to protect mode. A workload must have been monitored for `leastObservedMs`
 * before it is ready for that switch.
 */
export interface ProtectionChange extends Monitoring, DenialContext {
  readonly leastObservedMs: number;
}

export interface ObservedWorkload extends WorkloadFamily {
  /** The forecast for the workload. */
  readonly denials: readonly Denial[];
  /**
   * Set if the policy's status may be out of date, for example after an edit or while the controller is down. The
   * workload then cannot be called ready for protect mode, because the status may not show yet that the rules have
   * become stricter.
   */
  readonly statusProblem: EnforcementProblem | undefined;
}

interface Obstacle {
  readonly cause: ReadinessCause;
  /**
   * The part of a sentence that tells the user why the workload is not ready. It can contain paths that a tenant chose.
   */
  readonly reason: string;
}

export interface Readiness {
  /** The denials that keep the workload from being ready, the most serious first. */
  readonly denied: readonly Denial[];
  /** The denials of execs from `kubectl exec`. They do not keep the workload from being ready. */
  readonly sessions: readonly Denial[];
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
 * - Protect mode would deny none of its known execs, apart from those that come from `kubectl exec` or that are already
 *   denied.
 * - The policy's status is up to date, and none of the workload's running pods is in the state "not confirmed".
 * - One of its pods started while the policy was monitoring it, and no violations can have been lost since then.
 * - It has been monitored for `leastObservedMs`.
 * With those exceptions, protect mode then allows what the workload runs at startup, and what it ran while it was
 * monitored. Protect mode may still deny a rarer task, a new argument, a program of a new image, or an exec that no
 * agent saw.
 */
export function checkReadiness(change: ProtectionChange, workload: ObservedWorkload): Readiness {
  const denied = selectObstacles(change, workload.denials);
  const sessions = workload.denials.filter(({ role }) => role === 'session');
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
 * Describes the execs that protect mode would deny, or returns undefined if there are none. The description also says
 * if violations may have been lost and no pod has started since then. In that case, allowing the described execs may
 * not be enough.
 */
function findNeed(
  change: ProtectionChange,
  denied: readonly Denial[],
  { gap, lastStartMs }: Observation,
): Obstacle | undefined {
  const need = describeObstacles(change, denied);
  if (need === undefined || gap === undefined || lastStartMs !== undefined) return need;
  return { ...need, reason: `${need.reason}; ${describeGap(gap)}` };
}

function findProblem(
  { statusProblem }: ObservedWorkload,
  { pods, newPods, lastStartMs }: Observation,
): PodProblem | undefined {
  if (lastStartMs === undefined) return newPods.find(({ problem }) => problem !== undefined)?.problem;
  // One pod has started while it was monitored. The workload is still not ready if the node of another pod does not
  // answer, because that node may hold violations that it has not reported yet.
  return pods.find((pod) => isRunning(pod) && pod.problem?.kind === 'notConfirmed')?.problem ?? statusProblem;
}

function describeMissingStart(
  { rulesSinceMs }: ProtectionChange,
  { workload }: WorkloadFamily,
  { gap, pods, newPods }: Observation,
): Obstacle {
  // When `protect` adds rules, `status.lostEvidence` records that earlier violations in the namespace are unknown. If
  // all pods are older than the rules, do not tell the user that violations were lost. Give the simpler explanation
  // instead, which is that the pods started before the rules applied.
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
