// Describes the next step for each workload that stays in monitor mode until it is ready. The preview of
// `protect --ready-after`, `workloads` and the browser page all show this advice.
import { scopeKey } from '@runtime-enforcer/api/policy/exceptions/until-ready';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { plugin } from '../../base/command.ts';
import { joinProse, type Prose, prose } from '../../base/prose.ts';
import type { Message } from '../../base/line.ts';
import { chooseStep, toWaitingFacts, type WaitingStep } from './waiting-choice.ts';
import { shortList } from '../../output/named.ts';
import { formatArguments } from '../../base/shell-word.ts';
import type { NamedReadiness } from '../../forecast/listed-readiness.ts';
import type { WorkloadCheck } from '../../forecast/workload-readiness.ts';
import { listCommands, listProtectCommands, type ProtectCause, USUAL_READY_AFTER } from './step.ts';
import { planGradualRun, type ReadyAfter, type StillMonitored } from './gradual-protection.ts';
import { ReadinessAdvice } from './readiness-advice.ts';
import type { Namespace } from '../../model/namespace.ts';

const MINUTE_MS = 60_000;
const PROTECT_CAUSES: Readonly<Record<ProtectCause, string>> = {
  acknowledged:
    'The violations of the workload are acknowledged, but not allowed, so it does not become ready by itself. Allow the programs that the workload needs, or switch it to protect mode yourself.',
  intruder: 'The workload may have been attacked, so --ready-after leaves it in monitor mode.',
  noGrant:
    'No narrow rule allows what the workload runs. The command "violations" shows wider rules that would allow it, and what else those rules allow.',
  notRepeated:
    'The workload started a shell before the policy began to record arguments, so the shell command is unknown. You can allow that shell command only after the workload has run it again. If the workload will not run it again, or if you have allowed it already, then waiting longer does not help, and you must switch the workload to protect mode yourself.',
  unrecordable:
    'A credential in a shell command of the workload was redacted, so it is not known whether the policy allows that shell command.',
  noStart:
    'No pod of the workload was seen to start under the current rules, so its readiness cannot be checked. The workload can become ready only after it has started a new pod.',
  youngRun:
    'The pods of the workload are younger than the time of --ready-after, so its readiness can be checked only after a pod has succeeded or has run that long.',
  runUnderWay:
    'The finished Jobs of this CronJob are deleted, so its readiness can be checked only while none of its Jobs is running.',
  notEnforced:
    'The node of the workload does not enforce the policy, so its readiness cannot be checked. To find out why, run "doctor".',
  unreachableNode:
    'A node is unreachable, and may hold violations of this workload that were never reported. The workload cannot become ready until you start that node again or delete it; "doctor" names the node.',
};

/** A step, and the sentences that explain it, each with its commands. */
export interface AdvisedStep {
  readonly step: WaitingStep;
  readonly advice: readonly Message[];
  /** The workload that the step is for. */
  readonly judged: WorkloadCheck;
}

export interface StepContext {
  readonly policy: WorkloadPolicy;
  readonly grants: ReadinessAdvice;
  readonly readyAfter: ReadyAfter;
  readonly waiting: StillMonitored;
}

/**
 * Returns what the user should do next for a workload that stays in monitor mode until it is ready, including the
 * commands to run.
 * @param exceptions the exceptions that keep the workload in monitor mode
 */
export function describeStep(
  judged: WorkloadCheck,
  exceptions: readonly PolicyException[],
  context: StepContext,
): AdvisedStep {
  const { policy, grants, readyAfter } = context;
  const step = chooseStep(judged, {
    ...toWaitingFacts(judged, policy, readyAfter),
    exceptions,
    isAcknowledged: isAcknowledged(judged, policy),
    adviseOnAllowing: () => grants.of(judged),
  });
  if (step.kind === 'allow') return { step, judged, advice: step.advice };
  const commands = listCommands(step, { ...judged.workload, namespace: judged.namespace });
  return { step, judged, advice: [{ text: explainStep(step, judged, exceptions, context), commands }] };
}

function explainStep(
  step: Exclude<WaitingStep, { kind: 'allow' }>,
  judged: WorkloadCheck,
  exceptions: readonly PolicyException[],
  { policy, grants, readyAfter, waiting }: StepContext,
): Prose {
  switch (step.kind) {
    case 'readyAfter':
      return 'The workload is ready. To switch all ready workloads to protect mode:';
    case 'awaitRollout':
      return 'The policy has not yet seen what the current version of the workload runs at startup. The workload can become ready for protect mode only after a new pod has started, so wait for its next pod.';
    case 'restart': {
      const action =
        step.outage === undefined
          ? 'Wait for its next rollout, or restart it:'
          : `If you restart the workload, ${step.outage}. Wait for its next rollout, or restart it when you can accept that outage:`;
      return `The policy has not yet seen what the workload runs at startup. ${action}`;
    }
    case 'awaitStart':
      return `The readiness of the workload can be checked once a new pod has ${judged.workload.kind === 'CronJob' ? 'succeeded' : 'started'}.`;
    case 'doctor':
      if (step.cause === 'unreachableNode')
        return 'A node is unreachable, and may hold violations of this workload that were never reported. The workload cannot become ready until you start that node again or delete it. To see which node it is:';
      return 'The nodes have not yet confirmed the current rules for this workload. After a change of the policy, that takes a few seconds. If it takes longer, check the nodes and the controller:';
    case 'waitUntil': {
      const date = `${new Date(Math.ceil(step.atMs / MINUTE_MS) * MINUTE_MS).toISOString().slice(0, 19)}Z`;
      if (step.awaits === 'endOfGrant')
        return `While a temporary exception allows a program, that program is not reported. The workload has such an exception, so its time in monitor mode counts only from ${date}.`;
      if (step.awaits === 'command') {
        const switches = listProtectCommands(policy, exceptions).map((each) => prose`"${each.short()}"`);
        return prose`The workload started a shell before the policy began to record arguments. Its shell command can be allowed once the workload has run that shell command again. Wait for that until ${date}. If the workload will not run it again, or if you have allowed it already, you can switch the workload to protect mode yourself with ${joinProse(switches, ' and ')}.`;
      }
      return `With --ready-after ${readyAfter.text}, the workload can be protected from ${date}.`;
    }
    case 'protectAnyway': {
      const review =
        step.cause === 'intruder' || step.cause === 'noGrant' ? grants.adviseOnReview(judged) : [];
      // The sentence for the cause `noGrant` says that no narrow rule can allow what the workload runs. If `review`
      // tells the user how to get such a rule, that sentence would contradict it, so leave the sentence out.
      const cause = step.cause === 'noGrant' && review.length > 0 ? [] : [PROTECT_CAUSES[step.cause]];
      const cost = describeCost(listDenied(judged, exceptions, waiting));
      const sentences = [
        ...cause,
        ...review.map(({ text }) => text),
        prose`To switch the workload to protect mode anyway, which ${cost}:`,
      ];
      return joinProse(sentences, ' ');
    }
  }
}

/**
 * Returns the next step of each workload that `--ready-after` has left in monitor mode. A ready workload can be held in
 * monitor mode by an exception for an image that another workload also uses. It then gets the step of that workload.
 */
export function findWaitingSteps(
  facts: Namespace,
  verdicts: readonly NamedReadiness[],
): ReadonlyMap<NamedReadiness, AdvisedStep> {
  const steps = new Map<NamedReadiness, AdvisedStep>();
  const waiting = verdicts.filter(({ readiness }) => readiness.isWaiting && readiness.cause !== 'unreadable');
  for (const [policy, own] of Map.groupBy(waiting, (each) => each.policy)) {
    const context = {
      policy,
      grants: new ReadinessAdvice(facts, policy),
      readyAfter: USUAL_READY_AFTER,
      waiting: new Map(own.map(({ judged }) => [judged, judged.waiting])),
    };
    for (const each of own) steps.set(each, describeStep(each.judged, each.judged.waiting, context));
  }
  const holders = [...steps.values()].filter(
    ({ step, judged }) =>
      step.kind !== 'readyAfter' && judged.waiting.every(({ image }) => image !== undefined),
  );
  const advanced = findAdvanced(steps);
  for (const [each, own] of steps) {
    if (own.judged.verdict !== 'ready' || advanced.has(each)) continue;
    // This workload is ready, but an exception for its image may keep it in monitor mode for the sake of another
    // workload (`held`). In that case, show what to do for the other workload. Do so even if this workload would only
    // have to wait until some date, because it cannot be protected on that date unless the other workload is ready.
    const isDue = own.step.kind === 'readyAfter';
    const held = holders.find(
      ({ judged }) =>
        (isDue || judged.verdict !== 'ready') &&
        judged.waiting.some((one) => own.judged.waiting.includes(one)),
    );
    if (held === undefined) continue;
    const text = `The workload stays in monitor mode because it shares an image with ${held.judged.title}, and one exception keeps all pods with that image in monitor mode. The following advice is for that other workload.`;
    steps.set(each, { ...held, advice: [{ text }, ...held.advice] });
  }
  return steps;
}

/**
 * Returns the ready workloads for which `protect --ready-after` would now remove at least one exception. For example,
 * the command protects the main container of a workload even if its sidecar must stay in monitor mode.
 */
function findAdvanced(steps: ReadonlyMap<NamedReadiness, AdvisedStep>): ReadonlySet<NamedReadiness> {
  const advanced = new Set<NamedReadiness>();
  for (const own of Map.groupBy(steps, ([{ policy }]) => policy).values()) {
    // `judged.verdict` ignores the time of `--ready-after`. Only the step `readyAfter` shows that it has passed.
    const checks = own.map(([{ judged }, { step }]): WorkloadCheck => ({
      ...judged,
      verdict: step.kind === 'readyAfter' ? 'ready' : 'cannotBeJudged',
    }));
    const { ended } = planGradualRun(checks, new Set());
    for (const [each, { step }] of own) {
      const { namespace, waiting } = each.judged;
      const losesException = waiting.some((exception) => ended.has(scopeKey({ ...exception, namespace })));
      if (step.kind === 'readyAfter' && losesException) advanced.add(each);
    }
  }
  return advanced;
}

function isAcknowledged({ records, denied, sessions }: WorkloadCheck, { status }: WorkloadPolicy): boolean {
  const active: readonly object[] = status?.violations ?? [];
  const own = records.filter((record) => !sessions.some(({ exec }) => exec === record));
  return own.some((each) => !active.includes(each)) && !denied.some(({ exec }) => active.includes(exec));
}

/**
 * Returns the recorded execs that would be denied if the exceptions in `ended` were removed. An exception for an image
 * can also keep other workloads in monitor mode. The result includes the execs of those workloads, unless they have a
 * further exception that keeps them in monitor mode.
 */
function listDenied(
  judged: WorkloadCheck,
  ended: readonly PolicyException[],
  waiting: StillMonitored,
): WorkloadCheck['denied'] {
  if (ended.every(({ image }) => image === undefined)) return judged.denied;
  const denied = [...judged.denied];
  for (const [other, exceptions] of waiting) {
    if (other === judged || other.namespace !== judged.namespace) continue;
    const kept = exceptions.filter((each) => !ended.includes(each));
    if (kept.length === exceptions.length) continue;
    const keepsWaiting = (name: string): boolean => kept.some(({ container = name }) => container === name);
    denied.push(...other.denied.filter(({ exec }) => !keepsWaiting(exec.containerName)));
  }
  return denied;
}

function describeCost(denied: WorkloadCheck['denied']): Prose {
  if (denied.length === 0) return 'may deny a program that monitor mode has not reported';
  const recorded = new Set(
    denied.flatMap(({ exec }) => (exec.arguments === undefined ? [] : exec.executablePath)),
  );
  const shown = denied.filter(
    ({ exec }) => exec.arguments !== undefined || !recorded.has(exec.executablePath),
  );
  const names = shown.map(({ source, exec }) => {
    if (source === 'host') return 'the files of the host';
    const path = exec.executablePath || 'a file without a path';
    return (exec.arguments?.length ?? 0) > 1 ? `${path} (${formatArguments(exec)})` : path;
  });
  return prose`denies ${shortList([...new Set(names)], plugin`violations`)}`;
}
