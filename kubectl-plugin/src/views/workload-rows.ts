import { compareText } from '@runtime-enforcer/api/base/text-order';
import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { workloadOfProposal } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { mergeAcrossPolicies } from '@runtime-enforcer/api/status/violation-rows';
import { leastClosed, leastProtected } from '@runtime-enforcer/api/status/workload-state';
import type { Pod } from '../base/kube-types.ts';
import type { WorkloadPolicyUse, WorkloadRow } from '../output/workload-row.ts';
import { type JudgedPod, judgePods, type ProtectionFacts } from './pod-protection.ts';
import {
  groupByWorkload,
  type NamespaceWorkloads,
  ownersIn,
  toWorkloadKey,
  type WorkloadKey,
  type WorkloadPods,
} from './workload-pods.ts';

/** The objects of one namespace. */
export interface WorkloadFacts extends NamespaceWorkloads, Omit<ProtectionFacts, 'pods' | 'policies'> {
  readonly name: string;
  readonly policies: readonly WorkloadPolicy[];
  readonly proposals: readonly WorkloadPolicyProposal[];
}

export function workloadKeyOf({ metadata }: WorkloadPolicyProposal): WorkloadKey {
  return (
    toWorkloadKey(metadata.ownerReferences[0] ?? workloadOfProposal(metadata.name)) ??
    `Proposal/${metadata.name}`
  );
}

/** The active violations of a namespace. An exec that violates several policies is listed once. */
export function distinctViolations(policies: readonly WorkloadPolicy[]) {
  return mergeAcrossPolicies(
    policies.flatMap((source) => {
      const { namespace, name: policy } = source.metadata;
      return (source.status?.violations ?? []).map((record) => ({ namespace, policy, record, source }));
    }),
  );
}

export function workloadOfViolation({ workloadKind, workloadName, podName }: ViolationRecord): WorkloadKey {
  return workloadKind && workloadName ? `${workloadKind}/${workloadName}` : `Pod/${podName}`;
}

/** Evaluates pods of the namespace. */
export function judgeInNamespace(facts: WorkloadFacts, pods: readonly Pod[]): readonly JudgedPod[] {
  const policies = new Map(facts.policies.map((each) => [toPolicyKey(each.metadata), each]));
  return judgePods({ ...facts, pods, policies, owners: ownersIn(facts) });
}

/** A workload with the objects from which its next step follows. */
export interface WorkloadDetails extends Pick<WorkloadPods, 'pods' | 'object'> {
  readonly row: WorkloadRow;
  readonly proposal: WorkloadPolicyProposal | undefined;
  /** Those of the row. */
  readonly policies: readonly WorkloadPolicy[];
  /** The policy that its pod template names, or else its pods; unless that applies without being named. */
  readonly own: WorkloadPolicy | undefined;
  /** The policy that was made for it, whether it is bound or not. */
  readonly intended: WorkloadPolicy | undefined;
  /** The workloads whose templates or pods name `own`, including this one. */
  readonly ownUsers: readonly WorkloadKey[];
  readonly namesMissingPolicy: boolean;
  /** The policies of its namespace that apply without being named. */
  readonly implicit: readonly WorkloadPolicy[];
}

/** Sorted by name. A workload has the state of its least protected pod, or else of its pod template. */
export function describeWorkloads(facts: WorkloadFacts): readonly WorkloadDetails[] {
  const proposals = new Map(facts.proposals.map((each) => [workloadKeyOf(each), each]));
  const byName = new Map(facts.policies.map((each) => [each.metadata.name, each]));
  const madeFor = new Map(
    facts.policies.map(({ metadata: { name }, spec }) => [
      toWorkloadKey(spec.binding.workload ?? workloadOfProposal(name)),
      name,
    ]),
  );
  const groups = groupByWorkload(facts);
  const podsOf = (key: WorkloadKey): readonly Pod[] => {
    const { pods = [], template } = groups.get(key) ?? {};
    return pods.length > 0 || template === undefined ? pods : [template];
  };
  const judgedByName = new Map(
    judgeInNamespace(facts, [...groups.keys()].flatMap(podsOf)).map((each) => [each.podName, each]),
  );

  const usersOf = new Map<string, WorkloadKey[]>();
  for (const [key, group] of groups) {
    for (const name of namedPolicies(group))
      if (usersOf.get(name)?.push(key) === undefined) usersOf.set(name, [key]);
  }
  const implicit = facts.policies.filter(isImplicit);
  const explicit = (name: string | undefined) => {
    const policy = byName.get(name ?? '');
    return policy && !isImplicit(policy) ? policy : undefined;
  };

  function toDetails(key: WorkloadKey): WorkloadDetails {
    const [kind = '', ...name] = key.split('/');
    const group = groups.get(key);
    const { pods = [], template, object } = group ?? {};
    const judged = podsOf(key).flatMap(({ metadata }) => judgedByName.get(metadata.name) ?? []);
    const policies = policiesOf(judged);
    const proposal = proposals.get(key);
    const isBindable = template !== undefined && !template.metadata.labels?.[POLICY_LABEL];
    const candidate = madeFor.get(key);
    const unboundPolicy =
      isBindable && !policies.some((each) => each.name === candidate) ? candidate : undefined;
    const { state, note } = leastProtected(judged) ?? { state: 'withoutPolicy', note: '' };
    const isUnbound = state === 'withoutPolicy' && note === '';
    const partial = policies.length > 0 ? 'some pods have no policy' : '';
    const gap = unboundPolicy === undefined ? partial : 'not bound to its policy';
    const [openUntil] = judged.flatMap((pod) => pod.openUntil ?? []).sort(byTime);
    const row: WorkloadRow = {
      namespace: facts.name,
      kind,
      name: name.join('/'),
      state: isUnbound && proposal ? 'learning' : state,
      note: facts.pods === undefined ? 'not verified: you may not see its pods' : isUnbound ? gap : note,
      pods: pods.length,
      policies,
      proposal: proposal?.metadata.name,
      unboundPolicy,
      allowList:
        policies.find((use) => use.role === 'named' && explicit(use.name))?.mode ??
        (explicit(candidate) ? 'unbound' : proposal ? 'learning' : 'none'),
      shell: leastClosed(judged.map(({ shell }) => shell)),
      ...(openUntil !== undefined && { openUntil }),
    };
    const named = group ? namedPolicies(group) : [];
    const own = explicit(named[0]);
    return {
      row,
      pods,
      object,
      proposal,
      policies: policies.flatMap((use) => byName.get(use.name) ?? []),
      own,
      intended: explicit(candidate),
      ownUsers: usersOf.get(own?.metadata.name ?? '') ?? [],
      namesMissingPolicy: named.some((each) => !byName.has(each)),
      implicit,
    };
  }

  // A finished Job keeps its proposal, but will not run again.
  const existing = new Set(facts.workloads.map(({ key }) => key));
  const keys = new Set([...groups.keys(), ...proposals.keys().filter((key) => !existing.has(key))]);
  return Array.from(keys, toDetails).sort((one, other) => compareText(one.row.name, other.row.name));
}

function byTime(one: string, other: string): number {
  return Date.parse(one) - Date.parse(other);
}

/** That of the template comes first. */
function namedPolicies({ template, pods }: WorkloadPods): readonly string[] {
  const labels = [template, ...pods].map((pod) => pod?.metadata.labels?.[POLICY_LABEL] ?? '');
  return [...new Set(labels)].filter(Boolean);
}

/** Includes a policy that pods name although it restricts none of their containers. */
function policiesOf(pods: readonly JudgedPod[]): readonly WorkloadPolicyUse[] {
  const uses = new Map<string, WorkloadPolicyUse>();
  for (const { policy: first, policies } of pods) {
    const isIdle = first !== undefined && !policies.some(({ policy }) => policy === first);
    const idle = isIdle ? [{ policy: first, role: 'named', mode: first.spec.mode } as const] : [];
    for (const { policy, role, mode } of [...idle, ...policies]) {
      const { name } = policy.metadata;
      uses.set(name, { name, role, mode: (uses.get(name)?.mode ?? mode) === mode ? mode : 'mixed' });
    }
  }
  return [...uses.values()];
}
