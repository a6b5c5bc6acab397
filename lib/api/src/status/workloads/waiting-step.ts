// What brings a waiting workload closer to protect mode. The preview, `workloads` and the page only word this answer.
import { isRunning } from './observation.ts';
import type { Readiness } from './readiness.ts';
import type { Naming } from '../../policy/exceptions/narrow-scope.ts';

/** A start is overdue after the time of observation, but not before the default deadline of a Deployment's rollout. */
const LEAST_START_MS = 600_000;

/**
 * Why only the user can end the waiting.
 * - `acknowledged`: every violation is. `noGrant`: no narrow rule allows what it runs.
 * - `notRepeated`: a shell whose command is unknown has not run again. `unrecordable`: a redaction hides whether it is allowed.
 * - `noStart`: nothing shows a start, and no command causes one. `youngRun`: each run may end before its time has passed.
 * - `runUnderWay`: a CronJob's active run hides when its last successful one began.
 * - `notEnforced`: its node does not check it.
 * - `unreachableNode`: the workload has or had a pod on a node that Kubernetes cannot reach.
 */
export type ProtectCause =
  | 'acknowledged'
  | 'intruder'
  | 'noGrant'
  | 'notRepeated'
  | 'unrecordable'
  | 'noStart'
  | 'youngRun'
  | 'runUnderWay'
  | 'notEnforced'
  | 'unreachableNode';

/** `start`: one is under way, or scheduled. `check`: a node or the controller has yet to confirm the rules. */
export type WaitingStep =
  | { readonly kind: 'round' | 'grant' | 'restart' | 'start' | 'check' }
  | {
      readonly kind: 'date';
      readonly atMs: number;
      readonly awaits: 'observation' | 'command' | 'endOfGrant';
    }
  | { readonly kind: 'protect'; readonly cause: ProtectCause };

export interface StepFacts {
  readonly kind: string;
  readonly naming: Naming;
  /** It has acknowledged violations, and protect mode would deny none of its active ones. */
  readonly isAcknowledged: boolean;
  /** Whether a command allows what would be denied, or begins to record it. Asked only if needed, because that is slow. */
  readonly hasGrant: () => boolean;
  readonly leastObservedMs: number;
  readonly nowMs: number;
}

/**
 * The one next step. Further steps can follow it, such as a date after a restart, but each chain ends in `round` or
 * `protect` once the nodes answer and nothing new is lost. `protect` promises nothing about the tasks of the workload.
 */
export function chooseStep(readiness: Readiness, facts: StepFacts): WaitingStep {
  const { denied, problem, observation } = readiness;
  const { gap, sinceMs, lastStartMs } = observation;
  if (denied.length > 0) return chooseForDenials(readiness, facts);
  if (dependsOnUnreachableNode(readiness)) return { kind: 'protect', cause: 'unreachableNode' };
  if (problem?.kind === 'startedUnchecked') return chooseStart(readiness, facts);
  if (problem?.kind === 'unsupported' || problem?.kind === 'deselected')
    return { kind: 'protect', cause: 'notEnforced' };
  if (problem !== undefined) return { kind: 'check' };
  if (gap !== undefined && lastStartMs === undefined) {
    if (gap.cause === 'grant' && gap.lostMs > facts.nowMs)
      return { kind: 'date', atMs: gap.lostMs, awaits: 'endOfGrant' };
    if (gap.cause === 'shellCommand' && facts.hasGrant()) return { kind: 'grant' };
    // A new start would have the same credential redacted.
    if (gap.record?.arguments !== undefined) return { kind: 'protect', cause: 'unrecordable' };
  }
  if (lastStartMs === undefined) return chooseStart(readiness, facts);

  const atMs = sinceMs + facts.leastObservedMs;
  if (atMs <= facts.nowMs) return { kind: 'round' };
  const hasSucceeded = observation.pods.some(({ phase }) => phase === 'Succeeded');
  if (facts.naming === 'run' && !hasSucceeded) return { kind: 'protect', cause: 'youngRun' };
  return { kind: 'date', atMs, awaits: 'observation' };
}

function chooseForDenials(readiness: Readiness, facts: StepFacts): WaitingStep {
  const { obstacle, denied, observation } = readiness;
  if (facts.isAcknowledged) return { kind: 'protect', cause: 'acknowledged' };
  if (obstacle?.cause === 'intrusion') return { kind: 'protect', cause: 'intruder' };
  if (facts.hasGrant()) return { kind: 'grant' };
  const isUnrecorded = denied.every(
    ({ exec }) => exec.arguments === undefined && exec.argumentsTruncated !== true,
  );
  if (obstacle?.cause !== 'shell' || !isUnrecorded) return { kind: 'protect', cause: 'noGrant' };

  // These shells ran before the recording began. A start or a schedule repeats them, and then shows their commands.
  const seenMs = Math.max(...denied.map(({ exec }) => Date.parse(exec.lastObservedTimestamp ?? '') || 0));
  if ((observation.lastStartMs ?? 0) <= seenMs) return chooseStart(readiness, facts);
  const atMs = Math.max(seenMs, observation.sinceMs) + facts.leastObservedMs;
  return atMs > facts.nowMs
    ? { kind: 'date', atMs, awaits: 'command' }
    : { kind: 'protect', cause: 'notRepeated' };
}

/** A pod on an unreachable node keeps the phase `Running` until the node returns or is deleted, so a restart does not help. */
function dependsOnUnreachableNode({ problem, observation }: Readiness): boolean {
  const problems = [problem, ...observation.pods.filter(isRunning).map((pod) => pod.problem)];
  return problems.some((each) => each?.kind === 'notConfirmed' && each.isUnreachable === true);
}

function chooseStart(readiness: Readiness, facts: StepFacts): WaitingStep {
  if (dependsOnUnreachableNode(readiness)) return { kind: 'protect', cause: 'unreachableNode' };
  const { observation } = readiness;
  const { pods, newPods, sinceMs, lastStartMs } = observation;
  const { kind, naming, leastObservedMs, nowMs } = facts;
  const awaitFrom = (fromMs: number, cause: ProtectCause = 'noStart'): WaitingStep =>
    nowMs < fromMs + Math.max(leastObservedMs, LEAST_START_MS)
      ? { kind: 'start' }
      : { kind: 'protect', cause };
  // With runs that overlap and are deleted, one is always under way, and none shows when it began.
  const hasSucceeded = pods.some(
    ({ phase, startedMs = 0, createdMs }) =>
      phase === 'Succeeded' && createdMs <= sinceMs && startedMs > sinceMs,
  );
  if (kind === 'CronJob' && hasSucceeded)
    return awaitFrom(sinceMs, pods.some(isRunning) ? 'runUnderWay' : 'noStart');
  const starting = newPods.find(({ phase, problem }) => phase !== 'Failed' && problem === undefined);
  if (starting !== undefined && lastStartMs === undefined) return awaitFrom(starting.createdMs);
  if (kind === 'CronJob') return awaitFrom(sinceMs);
  // Its finished pods stay, so the next run will show a start.
  const keepsRuns = naming === 'run' && pods.some(({ phase }) => phase === 'Succeeded');
  if (keepsRuns && observation.gap !== undefined) return awaitFrom(sinceMs);
  // Nothing replaces the pod of a run.
  return naming !== 'run' && pods.some(isRunning)
    ? { kind: 'restart' }
    : { kind: 'protect', cause: 'noStart' };
}
