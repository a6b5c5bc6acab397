// Prints the answer of `explain`, with the evidence and the advice that follow it.
import { containersOf } from '@runtime-enforcer/api/learning/hook-command';
import { toCallFacts, type RecordedExec } from '@runtime-enforcer/api/policy/recorded-exec';
import { RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import { handlerCommandsOf } from '@runtime-enforcer/api/resources/handler-commands';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { mayStandFor } from '@runtime-enforcer/api/shell/redaction-mark';
import type { ImageHistory } from '../../model/release-history.ts';
import type { Workload } from '../../model/workload.ts';
import { workloadOperand } from '../../rules/policy-exceptions.ts';
import { type Advice, isInjection, isSuspected } from '../../advice/adviser.ts';
import { type Command, plugin } from '../../base/command.ts';
import type { Pod } from '../../base/kube-types.ts';
import { escapeLine, type Line, type Message } from '../../base/line.ts';
import { prose, type Prose } from '../../base/prose.ts';
import { printLine, type Terminal } from '../../base/terminal.ts';
import { nodeOf } from '../../cluster/components.ts';
import { describeLink } from '../../evidence/links.ts';
import type { ViolationEvidence } from '../../evidence/violation-evidence.ts';
import { findDebugAccess } from '../../explain/debug-container.ts';
import { describeAnswer, type ExecDecision } from '../../explain/exec-decision.ts';
import type { ExecQuery } from '../../explain/known-file.ts';
import { formatBranches } from '../../output/paragraphs.ts';
import type { NamespacePods } from './attack-response.ts';
import { adviseOnDeniedCommand, adviseOnEachCommand } from './denied-command.ts';
import { adviseOnNeed, type StoredAdvice, toBranches } from './next-steps.ts';
import { withoutRecording } from './release-steps.ts';
import { describeDebugAccess } from './violation-remedies.ts';
import { formatEvidence } from '../violations/violation-evidence.ts';

export interface Explanation {
  readonly namespace: string;
  readonly pod: Pod;
  readonly exec: ExecQuery;
  readonly verdict: ExecDecision;
  /**
   * Warnings that the program may have run whatever the policy says. Either an agent found the program already running
   * in the container, or the container's execs were not checked for a time.
   */
  readonly undenied: readonly string[];
  /**
   * What the violations in the policies' statuses show about the exec that the user asked about. It is undefined if the
   * exec is allowed, or if no such violation was recorded.
   */
  readonly evidence: ViolationEvidence | undefined;
  /** The pods of the namespace. They are fetched only if `evidence` is set. */
  readonly pods: NamespacePods;
  /** The workload of the exec. It is undefined if the exec is allowed. */
  readonly workload: Workload | undefined;
  readonly imageHistory: ImageHistory | undefined;
  /** For each policy that does not allow the exec, the changes to that policy that would allow the exec. */
  readonly nextSteps: readonly Advice[];
  readonly allowCommands: readonly Command[];
  /**
   * The policy changes that would allow the recorded violations in `evidence`. They can differ from `nextSteps`, which
   * concerns only the one exec that the user asked about.
   */
  readonly storedSteps: readonly StoredAdvice[];
  readonly releaseSteps: readonly Message[];
  /** Advice on the exceptions that would allow the exec if they did not name a container that no longer exists. */
  readonly renameSteps: readonly Message[];
}

export function printExplanation(
  terminal: Terminal,
  explanation: Explanation,
  { isWide }: { readonly isWide: boolean },
): void {
  const { pod, verdict, undenied, evidence, storedSteps, imageHistory } = explanation;
  const note = (line: Line) => terminal.note(escapeLine(line));
  printLine(terminal, paintVerdict(verdict, terminal.colors));
  const injections = storedSteps.filter(isInjection).map(({ exec }) => exec);
  const circumstances = { injections, imageHistory, pause: describePause(explanation) };
  const facts = evidence === undefined ? [] : ['', ...formatEvidence(evidence, circumstances)];
  const steps = isWide ? ['', ...verdict.steps.map(({ question, answer }) => `${question} ${answer}`)] : [];
  for (const line of [...undenied, ...facts, ...steps]) printLine(terminal, escapeLine(line));
  if (!isWide) note('To see each step of the decision, add -o wide.');
  for (const line of adviceOn(explanation)) note(line);
  for (const line of adviceOnProblem(verdict, nodeOf(pod))) note(line);
}

/** Says how to pause the denials of the workload, which is all that the role for people on call permits. */
function describePause({ namespace, pod, verdict, workload, storedSteps }: Explanation): Prose[] {
  if (workload === undefined || verdict.outcome !== 'denied' || mayBeKubectlExec(verdict.basis.file, pod))
    return [];
  const isDeleted = workload.object === undefined && pod.metadata.uid === undefined;
  if (isDeleted) return [];
  const command = plugin`unprotect ${workloadOperand(workload.ref)} -n ${namespace} --for 1h --reason incident`;
  // The command is only quoted, so that nobody pastes it along with the steps against the attack.
  if (storedSteps.some(isSuspected))
    return [
      prose`A pause would also let the suspected exec run. If an outage is the greater harm, pause all denials of the workload with "${command.short()}".`,
    ];
  return [
    prose`If the denials cause an outage, pause them. Every program can then run in the workload: ${command}`,
  ];
}

export function toData({ exec, verdict, undenied, allowCommands }: Explanation): Record<string, unknown> {
  const { basis, ...fields } = verdict;
  return {
    pod: exec.podName,
    container: exec.container,
    path: exec.path,
    ...fields,
    violates: basis.objecting.map(({ metadata }) => metadata.name),
    remedies: allowCommands,
    warnings: undenied.length > 0 ? undenied : undefined,
  };
}

function paintVerdict(verdict: ExecDecision, { green, red, yellow }: Terminal['colors']): string {
  const text = escapeUnprintable(describeAnswer(verdict));
  if (verdict.answer === 'denied') return red(text);
  const needsAttention =
    verdict.answer === 'notConfirmed' ||
    verdict.basis.objecting.length > 0 ||
    verdict.outcome === 'unbound' ||
    isNodeExcluded(verdict);
  return needsAttention ? yellow(text) : green(text);
}

function isNodeExcluded({ basis: { enforcementProblem } }: ExecDecision): boolean {
  return enforcementProblem?.kind === 'unsupported' || enforcementProblem?.kind === 'deselected';
}

function* adviceOn(explanation: Explanation): Generator<Line> {
  const { namespace, pod, exec, verdict, evidence, nextSteps, allowCommands, releaseSteps, renameSteps } =
    explanation;
  const { podName, container, path, policies } = exec;
  yield* remarksOn(verdict, path);
  if (exec.volume?.initMedium === 'memory' && verdict.basis.objecting.length > 0)
    yield 'note: init containers fill this volume, but initFiles covers only an emptyDir on disk. Remove "medium" from the volume';
  // Explain how to debug the container only if the pod really exists. `pod` can also be made up from a pod template, or
  // from the violations of a deleted pod. It then has no UID.
  const podExists = pod.metadata.uid !== undefined;
  if (verdict.outcome === 'denied' && podExists && mayBeKubectlExec(verdict.basis.file, pod)) {
    const subject = { labels: exec.labels, isProductPod: exec.isProductPod === true, nowMs: exec.nowMs };
    yield* describeDebugAccess(findDebugAccess(subject, policies), { namespace, podName, container });
  }
  const advised = releaseSteps.length > 0 ? nextSteps.map(withoutRecording) : nextSteps;
  const need = [...adviseOnNeed(advised, 'explain', allowCommands), ...releaseSteps];
  if (evidence !== undefined) {
    const { storedSteps, pods } = explanation;
    const ofOne = verdict.outcome === 'denied' ? adviseOnDeniedCommand(nextSteps) : undefined;
    const ofCommand = (exec.command === undefined ? adviseOnEachCommand(storedSteps) : undefined) ?? ofOne;
    yield* formatBranches(toBranches(evidence, storedSteps, [...renameSteps, ...(ofCommand ?? need)], pods));
    return;
  }
  const suspicion = nextSteps.find((step) => step.suspicion !== undefined)?.suspicion;
  const caution = `No violation is stored for this exec. If one occurs, it may be an attack, because ${suspicion?.why ?? ''}.`;
  if (suspicion !== undefined) yield { text: caution };
  yield* [...renameSteps, ...need];
}

function* adviceOnProblem(verdict: ExecDecision, nodeName: string): Generator<Prose> {
  if (verdict.basis.enforcementProblem?.kind.startsWith('override') === true)
    yield `An override on the node has replaced the mode of the policy. To end the override, run "agent override --mode clear" in the agent's pod on node ${nodeName}.`;
  if (verdict.answer === 'notConfirmed' && !isNodeExcluded(verdict))
    yield prose`To see why the node has not confirmed the rules: ${plugin`doctor`}`;
}

function* remarksOn({ basis, sameName, resolvedPath }: ExecDecision, path: string): Generator<string> {
  const { link, objecting, libraryRecord } = basis;
  const ofLink = describeLink(path, link);
  if (ofLink !== undefined && (objecting.length > 0 || resolvedPath !== path)) yield `note: ${ofLink}`;
  else if (sameName.length > 0)
    yield `note: the allow-list has ${sameName.join(', ')}; if ${path} is a symbolic link to such a path, run explain with that path`;
  if (libraryRecord !== undefined)
    yield `note: violation ${libraryRecord.id} is about loading this file as a library; add --library to explain that`;
}

/**
 * Returns whether the exec may have come from `kubectl exec`. The container runtime is also the caller of probes and
 * lifecycle hooks, so an exec whose command matches one of those does not count.
 */
function mayBeKubectlExec(exec: RecordedExec, pod: Pod): boolean {
  const { caller, command } = toCallFacts(exec);
  const handlers = handlerCommandsOf(containersOf(pod.spec).get(exec.containerName));
  return (
    caller === RUNTIME &&
    !handlers.values().some((each) => command !== undefined && mayStandFor(command, each))
  );
}
