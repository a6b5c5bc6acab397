// The one verdict on whether protect mode can begin for a workload: it is ready, it needs a change, or it cannot be judged.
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

/** Why a workload is not ready, in the order of precedence. */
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

/** A change of one namespace's policy to protect mode. */
export interface ProtectionChange extends RuleChange {
  readonly leastObservedMs: number;
}

export interface ObservedWorkload<Other extends KnownExec> extends WorkloadFamily, KnownExecs<Other> {
  /** Set if the status may be older than its rules. Such a status lacks the narrowing of the last edit. */
  readonly statusProblem: EnforcementProblem | undefined;
}

interface Obstacle {
  readonly cause: ReadinessCause;
  /** A clause. It can quote a tenant's paths. */
  readonly reason: string;
}

export interface Readiness<Other extends KnownExec = KnownExec> extends Denials<Other> {
  readonly verdict: 'ready' | (typeof READINESS_CAUSES)[ReadinessCause];
  /** Undefined if it is ready. */
  readonly obstacle: Obstacle | undefined;
  /** Why violations may be missing from the status now. */
  readonly problem: PodProblem | undefined;
  readonly observation: Observation;
  readonly observedMs: number;
}

/**
 * A workload is ready if protect mode would deny none of its known execs, the status is current, and the workload has
 * started on its clock and was observed for `leastObservedMs`. Protect mode then allows what it runs at each start, and
 * what it ran in that time.
 *
 * The verdict promises nothing for a rarer task, a new value or a new image, or for what no agent saw.
 */
export function judgeReadiness<Other extends KnownExec>(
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

/** With a gap, the workload may need more than the reason names. */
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
  // A node that does not answer can hold violations that no other replica has.
  return pods.find((pod) => isRunning(pod) && pod.problem?.kind === 'notConfirmed')?.problem ?? statusProblem;
}

function describeMissingStart(
  { rulesSinceMs }: ProtectionChange,
  { workload }: WorkloadFamily,
  { gap, pods, newPods }: Observation,
): Obstacle {
  // The rules that `protect` adds also leave a gap for the namespace, which explains nothing more.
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
