// Describes the next step for each workload that stays in monitor mode until it is ready. `chooseStep` in lib/api
// decides the step. The preview of `protect --ready-after`, `workloads` and the browser page all show this advice.
import { scopeKey } from '@runtime-enforcer/api/policy/exceptions/until-ready';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { type Command, kubectl, plugin } from '../../base/command.ts';
import { joinProse, type Prose, prose } from '../../base/prose.ts';
import type { Message } from '../../base/line.ts';
import { chooseStep, type ProtectCause, type WaitingFacts } from '../../forecast/readiness-step.ts';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { isFinished } from '../../base/kube-types.ts';
import { shortList } from '../../output/named.ts';
import { type Paragraph, toPrintedMessage } from '../../output/paragraphs.ts';
import type { ListedStep } from '../../forecast/readiness-report.ts';
import { formatArguments, shellWord } from '../../output/shell-word.ts';
import { workloadOperand } from '../../rules/policy-exceptions.ts';
import { findReplacement, type Replacement } from '../../views/workloads/binding-step.ts';
import type { NamedReadiness } from '../../forecast/listed-readiness.ts';
import { policyOperand } from '../../views/advice/violation-remedies.ts';
import type { WorkloadCheck } from '../../forecast/workload-readiness.ts';
import { toReadyAfterWords, USUAL_READY_AFTER } from '../steps/step.ts';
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

export interface WaitingStep {
  readonly kind: ListedStep['kind'];
  readonly advice: readonly Message[];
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
): WaitingStep {
  const { policy, grants, readyAfter } = context;
  let granting: Paragraph[] = [];
  const step = chooseStep(judged, {
    ...toWaitingFacts(judged, readyAfter),
    isAcknowledged: isAcknowledged(judged, policy),
    hasGrant() {
      granting = grants.of(judged);
      return granting.length > 0;
    },
  });
  const saying = (text: Prose, commands: Command[] = []): WaitingStep => ({
    kind: step.kind,
    advice: [{ text, commands }],
  });
  switch (step.kind) {
    case 'grant':
      return { kind: step.kind, advice: granting };
    case 'round':
      return saying('The workload is ready. To switch all ready workloads to protect mode:', [
        toCommand(toReadyAfterWords(policy, readyAfter)),
      ]);
    case 'restart': {
      const restart = findRestart(judged);
      if (restart === undefined)
        return saying(
          'The policy has not yet seen what the current version of the workload runs at startup. The workload can become ready for protect mode only after a new pod has started, so wait for its next pod.',
        );
      const action =
        restart.outage === undefined
          ? 'Wait for its next rollout, or restart it:'
          : `If you restart the workload, ${restart.outage}. Wait for its next rollout, or restart it when you can accept that outage:`;
      return saying(`The policy has not yet seen what the workload runs at startup. ${action}`, [
        kubectl`${restart.command.slice(1)}`,
      ]);
    }
    case 'start':
      return saying(
        `The readiness of the workload can be checked once a new pod has ${judged.workload.kind === 'CronJob' ? 'succeeded' : 'started'}.`,
      );
    case 'check':
      if (step.cause === 'unreachableNode')
        return saying(
          'A node is unreachable, and may hold violations of this workload that were never reported. The workload cannot become ready until you start that node again or delete it. To see which node it is:',
          [toCommand(['doctor'])],
        );
      return saying(
        'The nodes have not yet confirmed the current rules for this workload. After a change of the policy, that takes a few seconds. If it takes longer, check the nodes and the controller:',
        [toCommand(['doctor'])],
      );
    case 'date': {
      const date = `${new Date(Math.ceil(step.atMs / MINUTE_MS) * MINUTE_MS).toISOString().slice(0, 19)}Z`;
      if (step.awaits === 'endOfGrant')
        return saying(
          `While a temporary exception allows a program, that program is not reported. The workload has such an exception, so its time in monitor mode counts only from ${date}.`,
        );
      if (step.awaits === 'command') {
        // These commands stand inside the text, because the first command of the advice becomes the NEXT STEP.
        const switches = imagesFirst(exceptions).map(
          (each) => `"${toProtectWords(policy, each).map(shellWord).join(' ')}"`,
        );
        return saying(
          `The workload started a shell before the policy began to record arguments. Its shell command can be allowed once the workload has run that shell command again. Wait for that until ${date}. If the workload will not run it again, or if you have allowed it already, you can switch the workload to protect mode yourself with ${switches.join(' and ')}.`,
        );
      }
      return saying(`With --ready-after ${readyAfter.text}, the workload can be protected from ${date}.`);
    }
    case 'protect': {
      const review =
        step.cause === 'intruder' || step.cause === 'noGrant' ? grants.adviseOnReview(judged) : [];
      // The sentence for the cause `noGrant` says that no narrow rule can allow what the workload runs. If `review`
      // tells the user how to get such a rule, that sentence would contradict it, so leave the sentence out.
      const cause = step.cause === 'noGrant' && review.length > 0 ? [] : [PROTECT_CAUSES[step.cause]];
      const cost = describeCost(listDenied(judged, exceptions, context.waiting));
      const sentences = [
        ...cause,
        ...review.map(({ text }) => text),
        prose`To switch the workload to protect mode anyway, which ${cost}:`,
      ];
      return saying(
        joinProse(sentences, ' '),
        imagesFirst(exceptions).map((each) => toCommand(toProtectWords(policy, each))),
      );
    }
  }
}

/**
 * Adds a suggestion of what to do next (`step`) to each workload that `--ready-after` has left in monitor mode. A ready
 * workload can be held in monitor mode by an exception for an image that another workload also uses. It then gets the
 * suggestion for that other workload.
 */
export function withSteps(facts: Namespace, verdicts: readonly NamedReadiness[]): NamedReadiness[] {
  const steps = new Map<NamedReadiness, ListedStep>();
  const waiting = verdicts.filter(({ readiness }) => readiness.isWaiting && readiness.cause !== 'unreadable');
  for (const [policy, own] of Map.groupBy(waiting, (each) => each.policy)) {
    const grants = new ReadinessAdvice(facts, policy);
    const context = {
      policy,
      grants,
      readyAfter: USUAL_READY_AFTER,
      waiting: new Map(own.map(({ judged }) => [judged, judged.waiting])),
    };
    for (const each of own) {
      const { kind, advice } = describeStep(each.judged, each.judged.waiting, context);
      steps.set(each, { kind, advice: advice.map(toPrintedMessage) });
    }
  }
  const holders = [...steps].filter(
    ([{ judged }, { kind }]) => kind !== 'round' && judged.waiting.every(({ image }) => image !== undefined),
  );
  const advanced = findAdvanced(steps);
  return verdicts.map((each) => {
    const step = steps.get(each);
    if (step === undefined) return each;
    const own = { ...each, readiness: { ...each.readiness, step } };
    if (each.judged.verdict !== 'ready' || advanced.has(each)) return own;
    // This workload is ready, but an exception for its image may keep it in monitor mode for the sake of another
    // workload (`held`). In that case, show what to do for the other workload. Do so even if this workload would only
    // have to wait until some date, because it cannot be protected on that date unless the other workload is ready.
    const isDue = step.kind === 'round';
    const held = holders.find(
      ([{ judged }]) =>
        (isDue || judged.verdict !== 'ready') &&
        judged.waiting.some((one) => each.judged.waiting.includes(one)),
    );
    if (held === undefined) return own;
    const [other, { kind, advice }] = held;
    const text = `The workload stays in monitor mode because it shares an image with ${other.title}, and one exception keeps all pods with that image in monitor mode. The following advice is for that other workload.`;
    const readiness = { ...each.readiness, step: { kind, advice: [{ text }, ...advice] } };
    return { ...each, readiness, stepKey: other.key };
  });
}

/**
 * Returns the ready workloads for which `protect --ready-after` would now remove at least one exception. For example,
 * the command protects the main container of a workload even if its sidecar must stay in monitor mode.
 */
function findAdvanced(steps: ReadonlyMap<NamedReadiness, ListedStep>): ReadonlySet<NamedReadiness> {
  const advanced = new Set<NamedReadiness>();
  for (const own of Map.groupBy(steps, ([{ policy }]) => policy).values()) {
    // `judged.verdict` ignores the time of `--ready-after`. Only the step `round` shows that this time has passed too.
    const checks = own.map(([{ judged }, { kind }]): WorkloadCheck => ({
      ...judged,
      verdict: kind === 'round' ? 'ready' : 'cannotBeJudged',
    }));
    const { ended } = planGradualRun(checks, new Set());
    for (const [each, { kind }] of own) {
      const { namespace, waiting } = each.judged;
      const losesException = waiting.some((exception) => ended.has(scopeKey({ ...exception, namespace })));
      if (kind === 'round' && losesException) advanced.add(each);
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

/**
 * Returns the kubectl command that restarts the workload or deletes one of its pods. The result is undefined if there
 * is no such command, as for a Job or a CronJob.
 */
export function findRestart({ workload, namespace, object, pods }: WorkloadCheck): Replacement | undefined {
  const running = pods.filter((pod) => !isFinished(pod));
  // If another object owns the workload, its controller may undo a `rollout restart`. So suggest deleting a pod
  // instead.
  const restartable = object?.owner === undefined ? object : undefined;
  return findReplacement({ ...workload, namespace }, { object: restartable, pods: running }, running);
}

export function toWaitingFacts({ workload, naming }: WorkloadCheck, readyAfter: ReadyAfter): WaitingFacts {
  return { kind: workload.kind, naming, leastObservedMs: readyAfter.ms, nowMs: clusterNowMs() };
}

/** Returns the arguments of the command `policy protect` for a workload, an image or a container of a policy. */
export function toProtectWords(
  policy: WorkloadPolicy,
  { workload, image, container }: Pick<PolicyException, 'workload' | 'image' | 'container'>,
): string[] {
  const words = ['policy', 'protect', policyOperand(policy)];
  if (workload !== undefined) words.push('--workload', workloadOperand(workload));
  if (image !== undefined) words.push('--image', image);
  if (container !== undefined) words.push('--container', container);
  return [...words, '-n', policy.metadata.namespace];
}

function toCommand(words: readonly string[]): Command {
  return plugin`${words}`;
}

/** `policy protect --workload` fails while an exception for an image still keeps the workload in monitor mode. */
function imagesFirst<Scope extends { readonly workload?: unknown }>(exceptions: readonly Scope[]): Scope[] {
  return exceptions.toSorted(
    (one, other) => Number(one.workload !== undefined) - Number(other.workload !== undefined),
  );
}
