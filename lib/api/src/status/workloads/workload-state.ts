// How well a pod is protected. `workloads`, `status`, the browser page, the metrics and the reports all show this state.
import { type AppliedPolicy, type NamespacePolicies, selectPolicies } from '../../policy/applied-policies.ts';
import type { PolicyMode } from '../../resources/container-rules.ts';
import { hasConditions, isEnabled } from '../../resources/rule-settings.ts';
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
import type { EffectiveRules } from '../../policy/effective-rules.ts';

/**
 * From the least protected to the most. `unknown` is shown as "not confirmed": the node's kernel enforces what it
 * last loaded. `exempt`: a pod of the product itself.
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

/** From the least protected to the most. */
export const POD_SHELLS = ['unknown', ...SHELL_ACCESS] as const;
export type PodShell = (typeof POD_SHELLS)[number];

export interface PodFacts extends EnforcementFacts {
  readonly labels: ReadonlyMap<string, string>;
  /** The containers that run or can still start. */
  readonly containers: readonly string[];
  readonly workload?: PodWorkload | undefined;
  /** The image of each container. */
  readonly images?: readonly (readonly [container: string, image: string])[];
  readonly isProductPod: boolean;
  /** Why the agent refused a container, or cannot check it. */
  readonly problem: string | undefined;
  readonly nowMs: number;
}

export interface PodPolicy extends Pick<AppliedPolicy, 'role' | 'policy'> {
  /** The current mode of the containers that it checks; `mixed` if they differ. */
  readonly mode: PolicyMode | 'mixed';
}

export interface Verdict<State = PodState> {
  readonly state: State;
  /** What the state alone does not show; may be empty. */
  readonly note: string;
}

export interface PodVerdict extends Verdict {
  /** Each policy that applies to one of its containers. */
  readonly policies: readonly PodPolicy[];
  /** `protect` for a container under at least one policy in that mode. Undefined if none is checked. */
  readonly mode: PodPolicy['mode'] | undefined;
  /** Of its most open container; `unknown` if its node has not confirmed the policies. */
  readonly shell: PodShell;
  /** Set if the cause of the state is in the node or the controller, and not in the pod. */
  readonly enforcementProblem?: EnforcementProblem['kind'];
}

/**
 * A pod has the state of its least protected container. It is `protected` only if its node has confirmed every policy.
 *
 * @param named the policy that its label names, if that exists
 */
export function judgePod(
  pod: PodFacts,
  named: WorkloadPolicy | undefined,
  others: NamespacePolicies,
): PodVerdict {
  const subjectOf = (container: string) => {
    const image = pod.images?.find(([name]) => name === container)?.[1];
    return { ...pod, container, image };
  };
  const subjects = pod.containers.map(subjectOf);
  const containers = subjects.map((subject): JudgedContainer => {
    const { applied } = selectPolicies(subject, named, others);
    return { name: subject.container, applied, enforced: applied.filter(({ role }) => role !== 'trial') };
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

  function toVerdict(state: PodState, note = ''): PodVerdict {
    const shell = state === 'unknown' || state === 'notEnforceable' ? 'unknown' : access;
    return { state, note, policies, mode, shell };
  }
  function toProblemVerdict({ kind, note }: EnforcementProblem): PodVerdict {
    return {
      ...toVerdict(kind === 'notConfirmed' ? 'unknown' : 'notEnforceable', note),
      enforcementProblem: kind,
    };
  }
  /** The node may still have a former policy. That policy can only deny more, so it matters only here. */
  function toUnprotectedVerdict(state: PodState, note = ''): PodVerdict {
    const former = findFormerProblem(enforcement);
    return former === undefined ? toVerdict(state, note) : toProblemVerdict(former);
  }

  // These two depend on the pod alone, so any container name will do.
  const { isExempt, unresolved } = selectPolicies(subjectOf(''), named, others);
  if (isExempt && policies.length === 0) return toVerdict('exempt');
  if (unresolved?.kind === 'invalid') return toVerdict('notEnforceable', unresolved.message);
  if (named === undefined && unresolved === undefined && policies.length === 0)
    return toUnprotectedVerdict('withoutPolicy');
  if (pod.problem !== undefined) return toVerdict('notEnforceable', pod.problem);
  if (unresolved !== undefined) return toVerdict('notEnforceable', 'the policy does not exist');

  const enforcementProblem =
    findExclusionProblem(enforcement, [...byPolicy.keys()]) ??
    findEnforcementProblem(enforcement, listPoliciesToConfirm(named, containers));
  if (enforcementProblem !== undefined) return toProblemVerdict(enforcementProblem);
  const { state, note } = judgeRules(containers);
  return state === 'protected' ? toVerdict(state) : toUnprotectedVerdict(state, note);
}

interface JudgedContainer {
  readonly name: string;
  readonly applied: readonly AppliedPolicy[];
  /** Without a trial, which decides nothing. */
  readonly enforced: readonly AppliedPolicy[];
}

function podModeOf(containers: readonly JudgedContainer[]): PodVerdict['mode'] {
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

/** The state of a pod whose node has confirmed its policies. */
function judgeRules(containers: readonly JudgedContainer[]): Verdict {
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
  if (denying.length === 0) return { state: 'monitored', note: describeOpening(containers) };
  if (denying.length < containers.length)
    return { state: 'monitored', note: 'some containers are protected' };
  return { state: 'protected', note: '' };
}

/** The earliest end of an exception that sets monitor mode. Empty without one. */
function describeOpening(containers: readonly JudgedContainer[]): string {
  const ends = containers
    .flatMap(({ enforced }) => enforced)
    .flatMap(({ rules }) => rules.exceptions)
    .filter(({ mode }) => mode === 'monitor')
    .flatMap(({ until }) => until ?? []);
  return ends.length > 0 ? `opened until ${ends.reduce(earlier)}` : '';
}

/** Whether a new file may run, whatever its name and its directory are. */
function allowsEverything({ executables }: EffectiveRules): boolean {
  if (isEnabled(executables, 'denied') || hasConditions(executables)) return false;
  if (isEnabled(executables, 'drift') && !coversEveryDirectory(executables?.allowedDrift)) return false;
  return coversEveryDirectory(executables?.allowedPatterns);
}

/** A pattern has at most two wildcards, so no other pattern is free of a fixed name and of a fixed depth. */
function coversEveryDirectory(entries: readonly string[] = []): boolean {
  return entries.includes('/**') || entries.includes('/*/**');
}

/** A workload has the state of its least protected pod. Of equal states, the one with the longest note counts. */
export function leastProtected(verdicts: readonly Verdict[]): Verdict | undefined {
  const rank = ({ state }: Verdict) => POD_STATES.indexOf(state);
  return verdicts.toSorted((one, other) => rank(one) - rank(other) || other.note.length - one.note.length)[0];
}

/** A workload has the access of its most open container. */
export function leastClosed(shells: readonly PodShell[]): PodShell {
  return POD_SHELLS.find((each) => shells.includes(each)) ?? 'allowed';
}

function mergeModes({ role, policy, mode }: PodPolicy, other: PodPolicy): PodPolicy {
  return { role, policy, mode: mode === other.mode ? mode : 'mixed' };
}
