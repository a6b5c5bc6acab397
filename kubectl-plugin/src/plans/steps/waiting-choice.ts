// Chooses the next step for a workload that stays in monitor mode until it is ready for protect mode. The preview of
// `protect`, the command `workloads` and the browser page all show this one answer.
import type { Message } from '../../base/line.ts';
import { isRunning } from '../../evidence/observation.ts';
import type { Readiness } from '../../forecast/readiness.ts';
import type { Naming } from '@runtime-enforcer/api/policy/exceptions/until-ready';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { isFinished } from '../../base/kube-types.ts';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import type { WorkloadCheck } from '../../forecast/workload-readiness.ts';
import { type Restart, restartOf } from '../../model/restart.ts';
import type { ReadyAfter } from './gradual-protection.ts';
import type { ProtectCause, Step } from './step.ts';

/**
 * How long to wait for a workload's pod to start, before the user is asked whether to protect the workload anyway. It
 * equals the default progress deadline of a Deployment. If the required monitoring time is longer, that time is used.
 */
const LEAST_START_MS = 600_000;

/** The steps of a workload that stays in monitor mode until it is ready. */
export type WaitingStep = Step & {
  readonly kind:
    | 'readyAfter'
    | 'allow'
    | 'restart'
    | 'awaitStart'
    | 'awaitRollout'
    | 'doctor'
    | 'waitUntil'
    | 'protectAnyway';
};

/** The facts that decide the step of a workload for which nothing has to be allowed. */
interface WaitingFacts {
  readonly kind: string;
  readonly naming: Naming;
  readonly restart: Restart | undefined;
  readonly policy: WorkloadPolicy;
  /** The exceptions of `policy` that keep the workload in monitor mode. */
  readonly exceptions: readonly PolicyException[];
  readonly readyAfter: ReadyAfter;
  readonly nowMs: number;
}

interface StepFacts extends WaitingFacts {
  /**
   * Whether the workload has acknowledged violations, and protect mode would deny none of its active violations.
   * Protect mode may still deny an exec that is known only from the pod's spec, from learning or from another policy.
   */
  readonly isAcknowledged: boolean;
  /**
   * Returns the commands that allow the execs that would be denied, or that start recording their arguments. This is a
   * function because the answer is slow to compute, and is not always needed.
   */
  readonly adviseOnAllowing: () => readonly Message[];
}

export function toWaitingFacts(
  { workload, namespace, object, allPods, naming, waiting }: WorkloadCheck,
  policy: WorkloadPolicy,
  readyAfter: ReadyAfter,
): WaitingFacts {
  const restart = restartOf({
    ref: workload,
    namespace,
    object,
    pods: allPods.filter((pod) => !isFinished(pod)),
  });
  return {
    kind: workload.kind,
    naming,
    restart,
    policy,
    exceptions: waiting,
    readyAfter,
    nowMs: clusterNowMs(),
  };
}

/**
 * Returns what the user should do next to bring a workload into protect mode, such as restarting it or waiting. The
 * user may have to do several such things in turn. Provided that the nodes answer and no more violations are lost, the
 * sequence normally ends with one of two results:
 * - `readyAfter`: run `protect --ready-after` again.
 * - `protectAnyway`: decide whether to protect the workload although it is not ready.
 */
export function chooseStep(readiness: Readiness, facts: StepFacts): WaitingStep {
  if (readiness.denied.length > 0) return chooseForDenials(readiness, facts);
  const advice = hasUnknownShellCommand(readiness) ? facts.adviseOnAllowing() : [];
  return advice.length > 0 ? { kind: 'allow', advice } : chooseWithoutDenials(readiness, facts);
}

/** Returns the restart if a workload needs only a new pod next. It does not if an exec must be allowed or recorded first. */
export function findNeededRestart(readiness: Readiness, facts: WaitingFacts): Step | undefined {
  if (readiness.denied.length > 0 || hasUnknownShellCommand(readiness)) return undefined;
  const step = chooseWithoutDenials(readiness, facts);
  return step.kind === 'restart' ? step : undefined;
}

/** Whether the nodes are in order, but a shell ran an unknown command, and no pod has started since. */
function hasUnknownShellCommand(readiness: Readiness): boolean {
  const { problem, observation } = readiness;
  if (problem !== undefined || dependsOnUnreachableNode(readiness)) return false;
  return observation.gap?.cause === 'shellCommand' && observation.lastStartMs === undefined;
}

function chooseWithoutDenials(readiness: Readiness, facts: WaitingFacts): WaitingStep {
  const { problem, observation } = readiness;
  const { gap, sinceMs, lastStartMs } = observation;
  if (dependsOnUnreachableNode(readiness)) return chooseForUnreachableNode(readiness, facts);
  if (problem?.kind === 'startedUnchecked') return chooseStart(readiness, facts);
  if (problem?.kind === 'unsupported' || problem?.kind === 'deselected')
    return protectAnyway('notEnforced', facts);
  if (problem !== undefined) return { kind: 'doctor' };
  if (gap !== undefined && lastStartMs === undefined) {
    if (gap.cause === 'grant' && gap.lostMs > facts.nowMs)
      return { kind: 'waitUntil', atMs: gap.lostMs, awaits: 'endOfGrant' };
    // The violation has its arguments, but redaction has hidden a part of them. Do not suggest restarting the workload
    // to record them again, because the same part would be hidden again.
    if (gap.record?.arguments !== undefined) return protectAnyway('unrecordable', facts);
  }
  if (lastStartMs === undefined) return chooseStart(readiness, facts);

  const atMs = sinceMs + facts.readyAfter.ms;
  if (atMs <= facts.nowMs) return { kind: 'readyAfter', policy: facts.policy, readyAfter: facts.readyAfter };
  const hasSucceeded = observation.pods.some(({ phase }) => phase === 'Succeeded');
  if (facts.naming === 'run' && !hasSucceeded) return protectAnyway('youngRun', facts);
  return { kind: 'waitUntil', atMs, awaits: 'observation' };
}

function chooseForDenials(readiness: Readiness, facts: StepFacts): WaitingStep {
  const { obstacle, denied, observation } = readiness;
  if (facts.isAcknowledged) return protectAnyway('acknowledged', facts);
  if (obstacle?.cause === 'intrusion') return protectAnyway('intruder', facts);
  const advice = facts.adviseOnAllowing();
  if (advice.length > 0) return { kind: 'allow', advice };
  const isUnrecorded = denied.every(
    ({ exec }) => exec.arguments === undefined && exec.argumentsTruncated !== true,
  );
  if (obstacle?.cause !== 'shell' || !isUnrecorded) return protectAnyway('noGrant', facts);

  // The denied execs are shells that ran before the policy began to record arguments. Wait until they run again, so
  // that their commands are recorded. That may happen at the next start of a pod, or on a schedule.
  const seenMs = Math.max(...denied.map(({ exec }) => Date.parse(exec.lastObservedTimestamp ?? '') || 0));
  if ((observation.lastStartMs ?? 0) <= seenMs) return chooseStart(readiness, facts);
  const atMs = Math.max(seenMs, observation.sinceMs) + facts.readyAfter.ms;
  return atMs > facts.nowMs
    ? { kind: 'waitUntil', atMs, awaits: 'command' }
    : protectAnyway('notRepeated', facts);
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
function chooseForUnreachableNode({ observation }: Readiness, facts: WaitingFacts): WaitingStep {
  const hasWaited = observation.sinceMs + facts.readyAfter.ms <= facts.nowMs;
  return hasWaited ? protectAnyway('unreachableNode', facts) : { kind: 'doctor', cause: 'unreachableNode' };
}

function chooseStart(readiness: Readiness, facts: WaitingFacts): WaitingStep {
  if (dependsOnUnreachableNode(readiness)) return chooseForUnreachableNode(readiness, facts);
  const { observation } = readiness;
  const { pods, newPods, sinceMs, lastStartMs } = observation;
  const { kind, naming, restart, policy, readyAfter, nowMs } = facts;
  const awaitFrom = (fromMs: number, cause: ProtectCause = 'noStart'): WaitingStep =>
    nowMs < fromMs + Math.max(readyAfter.ms, LEAST_START_MS)
      ? { kind: 'awaitStart' }
      : protectAnyway(cause, facts);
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
  if (naming === 'run' || !pods.some(isRunning)) return protectAnyway('noStart', facts);
  return restart === undefined ? { kind: 'awaitRollout' } : { kind: 'restart', ...restart, readyFor: policy };
}

function protectAnyway(cause: ProtectCause, { policy, exceptions }: WaitingFacts): WaitingStep {
  return { kind: 'protectAnyway', cause, policy, exceptions };
}
