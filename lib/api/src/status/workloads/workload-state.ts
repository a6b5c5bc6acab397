// Decides how well a pod is protected. The commands `workloads` and `status`, the browser page, the metrics and the
// Reports all show this state.
import { type AppliedPolicy, type NamespacePolicies, selectPolicies } from '../../policy/applied-policies.ts';
import type { GateRefusal } from '../../resources/container-event.ts';
import { hasOnlyFallback } from '../../policy/container-coverage.ts';
import type { PolicyMode } from '../../resources/container-rules.ts';
import { comparesWithImage, hasConditions, isEnabled, SWITCH_NAMES } from '../../resources/rule-settings.ts';
import type { WorkloadPolicy } from '../../resources/workload-policy.ts';
import {
  type EnforcementProblem,
  type EnforcementFacts,
  findEnforcementProblem,
  findExclusionProblem,
  findFormerProblem,
} from '../nodes/confirmation.ts';
import { SHELL_ACCESS, shellAccessOf } from '../../policy/shell-access.ts';
import type { PodWorkload } from '../../resources/workload.ts';
import { earlier } from '../../schema/timestamp.ts';
import type { EffectiveRules, RuleSubject } from '../../policy/effective-rules.ts';
import { findReturnOfDenials } from '../../policy/exceptions/temporary-monitor.ts';

/**
 * The states of a pod, from the least protected to the most. `unknown` is shown as "not confirmed", and means that the
 * node enforces whatever rules it last loaded. `exempt` is for the pods of Runtime Enforcer itself.
 */
export const POD_STATES = [
  'notEnforceable',
  'unknown',
  'withoutPolicy',
  'monitored',
  'protected',
  'exempt',
] as const;

export type PodState = (typeof POD_STATES)[number];

/** The answers to whether a pod's application can start a shell, from the least protected to the most. */
export const POD_SHELLS = ['unknown', ...SHELL_ACCESS] as const;
export type PodShell = (typeof POD_SHELLS)[number];

export interface PodFacts extends EnforcementFacts {
  readonly labels: ReadonlyMap<string, string>;
  /** The names of the containers that are running or can still start. */
  readonly containers: readonly string[];
  readonly workload?: PodWorkload | undefined;
  /** The image of each container. */
  readonly images?: readonly (readonly [container: string, image: string])[];
  readonly isProductPod: boolean;
  /** Why the agent refused a container, or cannot check it. */
  readonly problem: string | undefined;
  /** Set if one of the containers has not run since the gate refused it. */
  readonly gateRefusal?: GateRefusal | undefined;
  /** Set if the agent's Events cannot be read, so that `problem` may be missing. */
  readonly areEventsHidden?: boolean;
  readonly nowMs: number;
}

export interface PodPolicy extends Pick<AppliedPolicy, 'role' | 'policy'> {
  /** The current mode of the containers that the policy checks, or `mixed` if their modes differ. */
  readonly mode: PolicyMode | 'mixed';
}

export interface ExplainedState<State = PodState> {
  readonly state: State;
  /** An explanation of the state for the user, or an empty string. */
  readonly note: string;
  /**
   * Set if `note` only says when a temporary monitor mode ends, that a pod waits for its node's agent, that only
   * Events could confirm its protection, or that a container seems to be renamed.
   */
  readonly noteKind?: 'monitorEnd' | 'waitsForAgent' | 'hiddenEvents' | 'renamed';
}

export interface StateOfPod extends ExplainedState {
  /** The policies that apply to at least one of the pod's containers. */
  readonly policies: readonly PodPolicy[];
  /**
   * The mode of the pod's containers, or `mixed` if their modes differ. A container with several policies counts as
   * `protect` if at least one policy is in protect mode. Trials, and containers that no other policy checks, are
   * ignored. The field is undefined if no container is left.
   */
  readonly mode: PodPolicy['mode'] | undefined;
  /**
   * Whether the application can start a shell, in the pod's least restricted container. It is `unknown` if the pod is
   * not enforceable, or if its node has not confirmed the policies.
   */
  readonly shell: PodShell;
  /** The kind of problem, if the state is caused by the node or the controller rather than by the pod. */
  readonly enforcementProblem?: EnforcementProblem['kind'];
  /** Set if the pod waits for its node's agent. */
  readonly gateRefusal?: GateRefusal;
}

/**
 * Returns the state of a pod, which is the state of its least protected container. A pod is `protected` only if its
 * node has confirmed every policy that applies to the pod, apart from a trial.
 * @param named the policy that the pod's label names, if that policy exists
 */
export function stateOfPod(
  pod: PodFacts,
  named: WorkloadPolicy | undefined,
  others: NamespacePolicies,
): StateOfPod {
  const subjectOf = (container: string) => {
    const image = pod.images?.find(([name]) => name === container)?.[1];
    return { ...pod, container, image };
  };
  const subjects = pod.containers.map(subjectOf);
  const containers = subjects.map((subject): JudgedContainer => {
    const { applied } = selectPolicies(subject, named, others);
    const enforced = applied.filter(({ role }) => role !== 'trial');
    return { name: subject.container, subject, applied, enforced };
  });
  const byPolicy = Map.groupBy<WorkloadPolicy, PodPolicy>(
    containers.flatMap(({ applied }) => applied),
    ({ policy }) => policy,
  );
  const policies = Array.from(byPolicy.values(), (each) => each.reduce(mergeModes));
  const mode = podModeOf(containers);
  const access = leastClosed(
    containers.map(({ applied }) => shellAccessOf(applied.map(({ rules }) => rules))),
  );
  const enforcement = { ...pod, subjects };

  function toVerdict(state: PodState, note = ''): StateOfPod {
    const shell = state === 'unknown' || state === 'notEnforceable' ? 'unknown' : access;
    return { state, note, policies, mode, shell };
  }
  function toProblemVerdict({ kind, note, isUnreachable }: EnforcementProblem): StateOfPod {
    const state = kind === 'notConfirmed' ? 'unknown' : 'notEnforceable';
    const verdict = { ...toVerdict(state, note), enforcementProblem: kind };
    // A refusal stays in the pod's status until the kubelet tries again, also after the agent is back.
    const { node, gateRefusal } = pod;
    if (state !== 'unknown' || isUnreachable || !gateRefusal || !node || node.hasReadyAgent) return verdict;
    const waiting = `the pod waits for the agent on node ${node.name}`;
    return { ...verdict, note: waiting, noteKind: 'waitsForAgent', gateRefusal };
  }
  /**
   * Returns `state` as the result for a pod that is not fully protected. But the pod's node may still enforce a policy
   * that no longer applies to the pod, and the result then reports that problem instead. A protected pod needs no such
   * check, because a leftover policy cannot make it less protected.
   */
  function toUnprotectedVerdict(explained: ExplainedState): StateOfPod {
    const former = findFormerProblem(enforcement);
    return former === undefined ? { ...toVerdict(explained.state), ...explained } : toProblemVerdict(former);
  }

  // `selectPolicies` takes a container, but `isExempt` and `unresolved` are the same for all containers of the pod. Any
  // container name will do, so pass an empty one.
  const { isExempt, unresolved } = selectPolicies(subjectOf(''), named, others);
  if (isExempt && policies.length === 0) return toVerdict('exempt');
  if (unresolved?.kind === 'invalid') return toVerdict('notEnforceable', unresolved.message);
  if (named === undefined && unresolved === undefined && policies.length === 0)
    return toUnprotectedVerdict({ state: 'withoutPolicy', note: '' });
  if (pod.problem !== undefined) return toVerdict('notEnforceable', pod.problem);
  if (unresolved !== undefined) return toVerdict('notEnforceable', 'the policy does not exist');

  const enforcementProblem =
    findExclusionProblem(enforcement, [...byPolicy.keys()]) ??
    findEnforcementProblem(enforcement, listPoliciesToConfirm(named, containers));
  if (enforcementProblem !== undefined) return toProblemVerdict(enforcementProblem);
  const byRules = judgeRules(containers);
  const renamed = named && byRules.note === '' ? noteRenamed(named, pod) : undefined;
  if (byRules.state !== 'protected') return toUnprotectedVerdict({ ...byRules, ...renamed });
  const doubt = findOverlayDoubt(
    pod,
    containers.flatMap(({ enforced }) => enforced),
  );
  return doubt === undefined
    ? { ...toVerdict('protected'), ...renamed }
    : { ...toProblemVerdict(doubt), noteKind: 'hiddenEvents' };
}

/** Returns a note if a learned policy names a container that the pod lacks, and has only default rules for another. */
function noteRenamed(
  policy: WorkloadPolicy,
  { containers, images = [] }: PodFacts,
): Omit<ExplainedState, 'state'> | undefined {
  const unnamed = containers.filter((name) => hasOnlyFallback(policy, name));
  if (unnamed.length === 0) return undefined;
  // `containers` lacks the init containers that have finished, but `images` has them.
  const present = new Set([...containers, ...images.map(([name]) => name)]);
  const missing = [...policy.spec.rulesByContainer.keys()].filter(
    (name) => !present.has(name) && !hasOnlyFallback(policy, name),
  );
  if (missing.length === 0) return undefined;
  const note = `the pod has no container ${missing.join(', ')}, and only the default rules apply to ${unnamed.join(', ')}`;
  return { note, noteKind: 'renamed' };
}

/**
 * Returns a problem if a policy compares files with the image, and Events cannot be read. Such a rule needs the
 * container's root to be an overlay file system, and only an Event shows that the root of a running container is not.
 */
export function findOverlayDoubt(
  { node, areEventsHidden }: Pick<PodFacts, 'node' | 'areEventsHidden'>,
  applied: readonly AppliedPolicy[],
): EnforcementProblem | undefined {
  if (areEventsHidden !== true || node === undefined) return undefined;
  const needsOverlay = ({ role, rules }: AppliedPolicy): boolean =>
    role !== 'trial' &&
    SWITCH_NAMES.some((name) => comparesWithImage(name) && isEnabled(rules.executables, name));
  if (!applied.some(needsOverlay)) return undefined;
  const note =
    'the rules work only on overlayfs, and you may not list Events, which would show whether the node uses it';
  return { kind: 'notConfirmed', note };
}

interface JudgedContainer {
  readonly subject: RuleSubject;
  readonly name: string;
  readonly applied: readonly AppliedPolicy[];
  /** The policies of `applied` without trials, which never deny an exec. */
  readonly enforced: readonly AppliedPolicy[];
}

function podModeOf(containers: readonly JudgedContainer[]): StateOfPod['mode'] {
  const modes = containers
    .filter(({ enforced }) => enforced.length > 0)
    .map(({ enforced }) => (enforced.some(({ mode }) => mode === 'protect') ? 'protect' : 'monitor'));
  return new Set(modes).size > 1 ? 'mixed' : modes[0];
}

function listPoliciesToConfirm(
  named: WorkloadPolicy | undefined,
  containers: readonly JudgedContainer[],
): WorkloadPolicy[] {
  const policies = new Set<WorkloadPolicy>();
  if (named !== undefined) policies.add(named);
  for (const { policy } of containers.flatMap(({ enforced }) => enforced)) policies.add(policy);
  return [...policies];
}

/**
 * Returns the state of a pod, such as `protected` or `monitored`, from its policies alone. It assumes that the pod's
 * node enforces those policies.
 */
function judgeRules(containers: readonly JudgedContainer[]): ExplainedState {
  const namesOf = (some: readonly { readonly name: string }[]) => some.map(({ name }) => name).join(', ');
  const unrestricted = containers.filter(({ enforced }) => enforced.length === 0);
  if (unrestricted.length > 0)
    return { state: 'withoutPolicy', note: `unrestricted containers: ${namesOf(unrestricted)}` };

  const limited = containers.map(({ name, enforced }) => ({
    name,
    limits: enforced.filter(({ rules }) => !allowsEverything(rules)),
  }));
  const open = limited.filter(({ limits }) => limits.length === 0);
  if (open.length > 0)
    return { state: 'withoutPolicy', note: `its policy allows every program in container ${namesOf(open)}` };

  const denying = limited.filter(({ limits }) => limits.some(({ mode }) => mode === 'protect'));
  if (denying.length === 0) return explainMonitorMode(containers);
  if (denying.length < containers.length)
    return { state: 'monitored', note: 'some containers are protected' };
  return { state: 'protected', note: '' };
}

/**
 * Returns the state `monitored`, with a note such as "in monitor mode until TIME" if a temporary exception keeps a
 * container in monitor mode. The note names the time at which the first policy denies again.
 */
function explainMonitorMode(containers: readonly JudgedContainer[]): ExplainedState {
  const ends = containers.flatMap(({ subject, enforced }) =>
    enforced.flatMap(({ policy, rules }) => {
      const monitoring = rules.exceptions.filter(({ mode }) => mode === 'monitor');
      // The labels are left out because they would add `allowPodMonitorUntil`, which is not an exception.
      return findReturnOfDenials(policy.spec, { ...subject, labels: undefined }, monitoring) ?? [];
    }),
  );
  if (ends.length === 0) return { state: 'monitored', note: '' };
  return {
    state: 'monitored',
    note: `in monitor mode until ${ends.reduce(earlier)}`,
    noteKind: 'monitorEnd',
  };
}

/** Whether the rules allow any file that the container creates, whatever its name and its directory are. */
function allowsEverything({ executables }: EffectiveRules): boolean {
  if (isEnabled(executables, 'denied') || hasConditions(executables)) return false;
  if (isEnabled(executables, 'drift') && !coversEveryDirectory(executables?.allowedDrift)) return false;
  return coversEveryDirectory(executables?.allowedPatterns);
}

/**
 * Whether one of the patterns matches every name at every depth. The second pattern below misses the files that are
 * directly in the root directory, but counts too.
 */
function coversEveryDirectory(entries: readonly string[] = []): boolean {
  return entries.includes('/**') || entries.includes('/*/**');
}

/**
 * Returns the least protected of the pods' states. Among equal states, a pod that waits for the agent is chosen, or else
 * the one with the longest note.
 */
export function leastProtected(verdicts: readonly ExplainedState[]): ExplainedState | undefined {
  const rank = ({ state }: ExplainedState) => POD_STATES.indexOf(state);
  const waits = ({ noteKind }: ExplainedState) => Number(noteKind === 'waitsForAgent');
  return verdicts.toSorted(
    (one, other) =>
      rank(one) - rank(other) || waits(other) - waits(one) || other.note.length - one.note.length,
  )[0];
}

/** Returns the least restrictive of several containers' shell restrictions, or `allowed` for an empty list. */
export function leastClosed(shells: readonly PodShell[]): PodShell {
  return POD_SHELLS.find((each) => shells.includes(each)) ?? 'allowed';
}

function mergeModes({ role, policy, mode }: PodPolicy, other: PodPolicy): PodPolicy {
  return { role, policy, mode: mode === other.mode ? mode : 'mixed' };
}
