import { type AppliedPolicy, type NamespacePolicies, selectPolicies } from '../policy/applied-policies.ts';
import { decideRecorded } from '../policy/recorded-exec.ts';
import type { PolicyMode } from '../resources/container-rules.ts';
import { hasConditions, isEnabled } from '../resources/rule-settings.ts';
import type { WorkloadPolicy } from '../resources/workload-policy.ts';
import {
  type Doubt,
  type EnforcementFacts,
  findDoubt,
  findExclusionDoubt,
  findFormerDoubt,
} from './confirmation.ts';
import { SHELL_ACCESS, shellAccessOf } from '../policy/shell-access.ts';
import type { PodWorkload } from '../resources/workload.ts';
import { earlier } from '../schema/timestamp.ts';
import type { EffectiveRules } from '../policy/effective-rules.ts';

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
  readonly doubt?: Doubt['kind'];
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
  const select = (container: string) => selectPolicies(subjectOf(container), named, others);
  const enforcement = { ...pod, subjects: pod.containers.map(subjectOf) };
  const all = pod.containers.map((container) => select(container).applied);
  // A trial decides nothing, so the state does not depend on it.
  const applied = all.map((each) => each.filter(({ role }) => role !== 'trial'));
  const uses = Map.groupBy<WorkloadPolicy, PodPolicy>(all.flat(), ({ policy }) => policy);
  const policies = Array.from(uses.values(), (each) => each.reduce(mergeUses));
  const modes = applied
    .filter((each) => each.length > 0)
    .map((each) => (each.some(({ mode }) => mode === 'protect') ? 'protect' : 'monitor'));
  const mode = new Set(modes).size > 1 ? 'mixed' : modes[0];
  const access = leastClosed(all.map((each) => shellAccessOf(each.map(({ rules }) => rules))));
  const verdict = (state: PodState, note = ''): PodVerdict => {
    const shell = state === 'unknown' || state === 'notEnforceable' ? 'unknown' : access;
    return { state, note, policies, mode, shell };
  };

  const { isExempt, unresolved } = select('');
  if (isExempt && policies.length === 0) return verdict('exempt');
  if (unresolved?.kind === 'invalid') return verdict('notEnforceable', unresolved.message);
  const doubted = ({ kind, note }: Doubt): PodVerdict => ({
    ...verdict(kind === 'notConfirmed' ? 'unknown' : 'notEnforceable', note),
    doubt: kind,
  });
  // A former policy can only deny more.
  const unprotected = (state: PodState, note = ''): PodVerdict => {
    const former = findFormerDoubt(enforcement);
    return former === undefined ? verdict(state, note) : doubted(former);
  };
  if (named === undefined && unresolved === undefined && policies.length === 0)
    return unprotected('withoutPolicy');
  if (pod.problem !== undefined) return verdict('notEnforceable', pod.problem);
  if (unresolved !== undefined) return verdict('notEnforceable', 'the policy does not exist');
  const used = new Set([...(named ? [named] : []), ...applied.flat().map(({ policy }) => policy)]);
  const doubt = findExclusionDoubt(enforcement, [...uses.keys()]) ?? findDoubt(enforcement, [...used]);
  if (doubt !== undefined) return doubted(doubt);
  const free = pod.containers.filter((_, index) => applied[index]?.length === 0);
  if (free.length > 0) return unprotected('withoutPolicy', `unrestricted containers: ${free.join(', ')}`);
  const limits = applied.map((each) => each.filter(({ rules }) => !allowsEverything(rules)));
  const open = pod.containers.filter((_, index) => limits[index]?.length === 0);
  if (open.length > 0)
    return unprotected('withoutPolicy', `its policy allows every program in container ${open.join(', ')}`);
  const denying = limits.filter((each) => each.some((one) => one.mode === 'protect'));
  if (denying.length === limits.length && mode === 'protect') return verdict('protected');
  const exceptions = applied.flat().flatMap(({ rules }) => rules.exceptions);
  const ends = exceptions.flatMap((each) => (each.mode === 'monitor' ? (each.until ?? []) : []));
  const opened = ends.length > 0 ? `opened until ${ends.reduce(earlier)}` : '';
  return unprotected('monitored', denying.length > 0 ? 'some containers are protected' : opened);
}

/** Whether a program may run that was dropped at a path which no rule can have foreseen. */
function allowsEverything(resolved: EffectiveRules): boolean {
  const { container: containerName, executables: rules } = resolved;
  if (!rules?.allowedPatterns?.length || isEnabled(rules, 'denied') || hasConditions(rules)) return false;
  const dropped = { containerName, executablePath: '/q7/x/z/j/w/k/v/y/0', fileState: 'Created' } as const;
  return decideRecorded(resolved, dropped).outcome === 'allowed';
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

function mergeUses({ role, policy, mode }: PodPolicy, other: PodPolicy): PodPolicy {
  return { role, policy, mode: mode === other.mode ? mode : 'mixed' };
}
