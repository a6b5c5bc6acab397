// Chooses the next step for a workload that stays in monitor mode until it is ready for protect mode. The preview of
// `protect`, the command `workloads` and the browser page all show this one answer.
import { isRunning } from '../evidence/observation.ts';
import type { Readiness } from './readiness.ts';
import type { Naming } from '@runtime-enforcer/api/policy/exceptions/until-ready';

/**
 * How long to wait for a workload's pod to start, before the user is asked whether to protect the workload anyway. It
 * equals the default progress deadline of a Deployment. If the required monitoring time is longer, that time is used.
 */
const LEAST_START_MS = 600_000;

/**
 * The reasons why a workload may not become ready by itself, so that the user must decide whether to protect it.
 * - `acknowledged`: all violations that would be denied were acknowledged instead of allowed.
 * - `intruder`: a violation looks like an attack.
 * - `noGrant`: the plugin cannot suggest an exception that allows just what the workload runs.
 * - `notRepeated`: a shell ran while commands were not recorded, and has not run again since.
 * - `unrecordable`: a part of a shell command is redacted, so it is unknown whether the command is allowed.
 * - `noStart`: a new pod must start while it is monitored, and the plugin has no command that would start one.
 * - `youngRun`: each one-off pod may end before it has been monitored for long enough.
 * - `runUnderWay`: a CronJob has a running Job, so its status does not show when its last successful Job began.
 * - `notEnforced`: the workload's node does not check its execs.
 * - `unreachableNode`: the workload has or had a pod on a node that Kubernetes cannot reach, and the required
 *   monitoring time has passed.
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

/**
 * The next step that brings a workload closer to protect mode.
 * - `round`: run `protect --ready-after` again, because the workload is ready.
 * - `grant`: allow what the workload runs, or begin to record its shell commands.
 * - `restart`: restart the workload, so that its startup is monitored.
 * - `start`: wait for a pod that is starting or scheduled.
 * - `check`: check the node or the controller, which has not confirmed the rules.
 * - `date`: wait until `atMs`.
 * - `protect`: decide whether to protect the workload although it is not ready.
 */
export type ReadinessStep =
  | { readonly kind: 'round' | 'grant' | 'restart' | 'start' }
  | { readonly kind: 'check'; readonly cause?: 'unreachableNode' }
  | {
      readonly kind: 'date';
      readonly atMs: number;
      readonly awaits: 'observation' | 'command' | 'endOfGrant';
    }
  | { readonly kind: 'protect'; readonly cause: ProtectCause };

/** The facts that decide the step of a workload for which nothing has to be allowed. */
export interface WaitingFacts {
  readonly kind: string;
  readonly naming: Naming;
  readonly leastObservedMs: number;
  readonly nowMs: number;
}

export interface StepFacts extends WaitingFacts {
  /**
   * Whether the workload has acknowledged violations, and protect mode would deny none of its active violations.
   * Protect mode may still deny an exec that is known only from the pod's spec, from learning or from another policy.
   */
  readonly isAcknowledged: boolean;
  /**
   * Returns whether the plugin can suggest a command that allows the execs that would be denied, or that starts
   * recording their arguments. This is a function because the answer is slow to compute, and is not always needed.
   */
  readonly hasGrant: () => boolean;
}

/**
 * Returns what the user should do next to bring a workload into protect mode, such as restarting it or waiting. The
 * user may have to do several such things in turn. Provided that the nodes answer and no more violations are lost, the
 * sequence normally ends with one of two results:
 * - `round`: run `protect --ready-after` again.
 * - `protect`: decide whether to protect the workload although it is not ready.
 */
export function chooseStep(readiness: Readiness, facts: StepFacts): ReadinessStep {
  if (readiness.denied.length > 0) return chooseForDenials(readiness, facts);
  if (hasUnknownShellCommand(readiness) && facts.hasGrant()) return { kind: 'grant' };
  return chooseWithoutDenials(readiness, facts);
}

/** Returns whether a workload needs only a new pod next. It does not if an exec must be allowed or recorded first. */
export function needsRestart(readiness: Readiness, facts: WaitingFacts): boolean {
  if (readiness.denied.length > 0 || hasUnknownShellCommand(readiness)) return false;
  return chooseWithoutDenials(readiness, facts).kind === 'restart';
}

/** Whether the nodes are in order, but a shell ran an unknown command, and no pod has started since. */
function hasUnknownShellCommand(readiness: Readiness): boolean {
  const { problem, observation } = readiness;
  if (problem !== undefined || dependsOnUnreachableNode(readiness)) return false;
  return observation.gap?.cause === 'shellCommand' && observation.lastStartMs === undefined;
}

function chooseWithoutDenials(readiness: Readiness, facts: WaitingFacts): ReadinessStep {
  const { problem, observation } = readiness;
  const { gap, sinceMs, lastStartMs } = observation;
  if (dependsOnUnreachableNode(readiness)) return chooseForUnreachableNode(readiness, facts);
  if (problem?.kind === 'startedUnchecked') return chooseStart(readiness, facts);
  if (problem?.kind === 'unsupported' || problem?.kind === 'deselected')
    return { kind: 'protect', cause: 'notEnforced' };
  if (problem !== undefined) return { kind: 'check' };
  if (gap !== undefined && lastStartMs === undefined) {
    if (gap.cause === 'grant' && gap.lostMs > facts.nowMs)
      return { kind: 'date', atMs: gap.lostMs, awaits: 'endOfGrant' };
    // The violation has its arguments, but redaction has hidden a part of them. Do not suggest restarting the workload
    // to record them again, because the same part would be hidden again.
    if (gap.record?.arguments !== undefined) return { kind: 'protect', cause: 'unrecordable' };
  }
  if (lastStartMs === undefined) return chooseStart(readiness, facts);

  const atMs = sinceMs + facts.leastObservedMs;
  if (atMs <= facts.nowMs) return { kind: 'round' };
  const hasSucceeded = observation.pods.some(({ phase }) => phase === 'Succeeded');
  if (facts.naming === 'run' && !hasSucceeded) return { kind: 'protect', cause: 'youngRun' };
  return { kind: 'date', atMs, awaits: 'observation' };
}

function chooseForDenials(readiness: Readiness, facts: StepFacts): ReadinessStep {
  const { obstacle, denied, observation } = readiness;
  if (facts.isAcknowledged) return { kind: 'protect', cause: 'acknowledged' };
  if (obstacle?.cause === 'intrusion') return { kind: 'protect', cause: 'intruder' };
  if (facts.hasGrant()) return { kind: 'grant' };
  const isUnrecorded = denied.every(
    ({ exec }) => exec.arguments === undefined && exec.argumentsTruncated !== true,
  );
  if (obstacle?.cause !== 'shell' || !isUnrecorded) return { kind: 'protect', cause: 'noGrant' };

  // The denied execs are shells that ran before the policy began to record arguments. Wait until they run again, so
  // that their commands are recorded. That may happen at the next start of a pod, or on a schedule.
  const seenMs = Math.max(...denied.map(({ exec }) => Date.parse(exec.lastObservedTimestamp ?? '') || 0));
  if ((observation.lastStartMs ?? 0) <= seenMs) return chooseStart(readiness, facts);
  const atMs = Math.max(seenMs, observation.sinceMs) + facts.leastObservedMs;
  return atMs > facts.nowMs
    ? { kind: 'date', atMs, awaits: 'command' }
    : { kind: 'protect', cause: 'notRepeated' };
}

/**
 * Whether the workload has or had a pod on an unreachable node. Such a pod keeps the phase `Running` until the node
 * returns or is deleted, so restarting the workload does not help.
 */
function dependsOnUnreachableNode({ problem, observation }: Readiness): boolean {
  const problems = [problem, ...observation.pods.filter(isRunning).map((pod) => pod.problem)];
  return problems.some((each) => each?.kind === 'notConfirmed' && each.isUnreachable === true);
}

/**
 * Protecting the workload anyway is suggested only after it has been monitored for the required time. Until then, its
 * pods on the other nodes may still run a task that no violation has shown yet.
 */
function chooseForUnreachableNode({ observation }: Readiness, facts: WaitingFacts): ReadinessStep {
  const hasWaited = observation.sinceMs + facts.leastObservedMs <= facts.nowMs;
  return { kind: hasWaited ? 'protect' : 'check', cause: 'unreachableNode' };
}

function chooseStart(readiness: Readiness, facts: WaitingFacts): ReadinessStep {
  if (dependsOnUnreachableNode(readiness)) return chooseForUnreachableNode(readiness, facts);
  const { observation } = readiness;
  const { pods, newPods, sinceMs, lastStartMs } = observation;
  const { kind, naming, leastObservedMs, nowMs } = facts;
  const awaitFrom = (fromMs: number, cause: ProtectCause = 'noStart'): ReadinessStep =>
    nowMs < fromMs + Math.max(leastObservedMs, LEAST_START_MS)
      ? { kind: 'start' }
      : { kind: 'protect', cause };
  // A Job has succeeded since monitoring began, but it was created earlier, so its startup was not monitored. If a
  // CronJob's Jobs overlap and their pods are deleted, no later Job may prove a monitored startup either. So wait for
  // one only for a limited time, and then let the user decide.
  const hasSucceeded = pods.some(
    ({ phase, startedMs = 0, createdMs }) =>
      phase === 'Succeeded' && createdMs <= sinceMs && startedMs > sinceMs,
  );
  if (kind === 'CronJob' && hasSucceeded)
    return awaitFrom(sinceMs, pods.some(isRunning) ? 'runUnderWay' : 'noStart');
  const starting = newPods.find(({ phase, problem }) => phase !== 'Failed' && problem === undefined);
  if (starting !== undefined && lastStartMs === undefined) return awaitFrom(starting.createdMs);
  if (kind === 'CronJob') return awaitFrom(sinceMs);
  // This Job or other one-off workload keeps its finished pods. Its next pod will therefore still be there to prove
  // that a startup was monitored, so wait for that pod.
  const keepsRuns = naming === 'run' && pods.some(({ phase }) => phase === 'Succeeded');
  if (keepsRuns && observation.gap !== undefined) return awaitFrom(sinceMs);
  // A one-off pod is not replaced when it is deleted, so a restart is suggested only for other workloads.
  return naming !== 'run' && pods.some(isRunning)
    ? { kind: 'restart' }
    : { kind: 'protect', cause: 'noStart' };
}
