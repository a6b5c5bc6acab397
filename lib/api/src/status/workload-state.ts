import { type AppliedPolicy, type NamespacePolicies, selectPolicies } from '../policy/applied-policies.ts';
import { issueOnNode, omitsNodes } from '../policy/explain.ts';
import type { PolicyMode } from '../resources/container-rules.ts';
import type { WorkloadPolicy } from '../resources/workload-policy.ts';
import type { NodeVerdict } from './node-status.ts';

/**
 * From the least protected to the most. `unknown`: the node has not confirmed the policies, and its kernel enforces what
 * it last loaded. `exempt`: a pod of the product itself.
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

export interface PodFacts {
  readonly labels: ReadonlyMap<string, string>;
  /** The containers that run or can still start. */
  readonly containers: readonly string[];
  readonly isProductPod: boolean;
  /** Undefined for a pod template, or a pod that is not scheduled. */
  readonly node: PodNode | undefined;
  /** Why the agent refused a container, or cannot check it. */
  readonly problem: string | undefined;
  readonly nowMs: number;
}

interface PodNode {
  readonly name: string;
  readonly hasReadyAgent: boolean | undefined;
  /** For a caller that reads the agents. Without it, the status of each policy counts. */
  readonly verdictOf?: (policy: WorkloadPolicy) => NodeVerdict;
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
  const select = (container: string) => selectPolicies({ ...pod, container }, named, others);
  const applied = pod.containers.map((container) => select(container).applied);
  const uses = Map.groupBy<WorkloadPolicy, PodPolicy>(applied.flat(), ({ policy }) => policy);
  const policies = Array.from(uses.values(), (each) => each.reduce(mergeUses));
  const modes = applied
    .filter((each) => each.length > 0)
    .map((each) => (each.some(({ mode }) => mode === 'protect') ? 'protect' : 'monitor'));
  const mode = new Set(modes).size > 1 ? 'mixed' : modes[0];
  const verdict = (state: PodState, note = ''): PodVerdict => ({ state, note, policies, mode });

  const { isExempt, unresolved } = select('');
  if (isExempt && policies.length === 0) return verdict('exempt');
  if (unresolved?.kind === 'invalid') return verdict('notEnforceable', unresolved.message);
  if (named === undefined && unresolved === undefined && policies.length === 0)
    return verdict('withoutPolicy');
  if (pod.problem !== undefined) return verdict('notEnforceable', pod.problem);
  if (unresolved !== undefined) return verdict('notEnforceable', 'the policy does not exist');
  const used = new Set([...(named ? [named] : []), ...policies.map(({ policy }) => policy)]);
  const doubt = pod.node && findDoubt(pod.node, [...used]);
  if (doubt !== undefined) return verdict(doubt.state, doubt.note);
  const free = pod.containers.filter((_, index) => applied[index]?.length === 0);
  if (free.length > 0) return verdict('withoutPolicy', `unrestricted containers: ${free.join(', ')}`);
  const notes = [
    ...(mode === 'mixed' ? ['some containers are protected'] : []),
    ...([...used].every(isReported) ? [] : ['nodes have not reported the latest change']),
  ];
  return verdict(mode === 'protect' ? 'protected' : 'monitored', notes.join('; '));
}

/** A workload has the state of its least protected pod. Of equal states, the one with the longest note counts. */
export function leastProtected(verdicts: readonly Verdict[]): Verdict | undefined {
  const rank = ({ state }: Verdict) => POD_STATES.indexOf(state);
  return verdicts.toSorted((one, other) => rank(one) - rank(other) || other.note.length - one.note.length)[0];
}

/** Whether the status of a policy describes its current spec. */
export function isReported({ metadata, status }: WorkloadPolicy): boolean {
  return status?.phase !== undefined && status.observedGeneration === metadata.generation;
}

function mergeUses({ role, policy, mode }: PodPolicy, other: PodPolicy): PodPolicy {
  return { role, policy, mode: mode === other.mode ? mode : 'mixed' };
}

function findDoubt(node: PodNode, policies: readonly WorkloadPolicy[]): Verdict | undefined {
  if (node.hasReadyAgent === false) return { state: 'unknown', note: 'no agent is ready on the node' };
  const doubts = policies.flatMap((policy): Verdict[] => {
    const issue = node.verdictOf?.(policy) ?? issueOnNode(policy, node.name);
    if (issue?.code === 'Ready') return [];
    const which = policies.length > 1 ? `policy ${policy.metadata.name}: ` : '';
    if (issue !== undefined) {
      const note = `${which}the node reports ${issue.code}${issue.message === undefined ? '' : `: ${issue.message}`}`;
      return [{ state: issue.code === 'Failed' ? 'notEnforceable' : 'unknown', note }];
    }
    if (omitsNodes(policy))
      return [{ state: 'unknown', note: `${which}more nodes have an issue than its status can name` }];
    if (policy.status?.phase !== undefined) return [];
    return [{ state: 'unknown', note: `${which}no node has reported the policy yet` }];
  });
  return leastProtected(doubts);
}
