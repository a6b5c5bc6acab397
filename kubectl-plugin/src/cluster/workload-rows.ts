import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { workloadOfProposal } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { mergeAcrossPolicies } from '@runtime-enforcer/api/status/violation-rows';
import { leastProtected } from '@runtime-enforcer/api/status/workload-state';
import type { Pod } from '../base/kube-types.ts';
import { compareText } from '../output/named.ts';
import type { WorkloadPolicyUse, WorkloadRow } from '../output/workload-row.ts';
import { type JudgedPod, judgePods, type ProtectionFacts } from './pod-protection.ts';
import {
  groupByWorkload,
  type NamespaceWorkloads,
  toWorkloadKey,
  type WorkloadKey,
} from './workload-pods.ts';

/** The objects of one namespace. */
export interface WorkloadFacts
  extends NamespaceWorkloads, Pick<ProtectionFacts, 'agentNodes' | 'productNamespaces' | 'containerEvents'> {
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
  return judgePods({ ...facts, pods, policies });
}

/** One row per workload, sorted by name. It has the state of its least protected pod, or else of its pod template. */
export function toWorkloadRows(facts: WorkloadFacts): readonly WorkloadRow[] {
  const proposals = new Map(facts.proposals.map((each) => [workloadKeyOf(each), each.metadata.name]));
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

  function toRow(key: WorkloadKey): WorkloadRow {
    const [kind = '', ...name] = key.split('/');
    const { pods = [], template } = groups.get(key) ?? {};
    const judged = podsOf(key).flatMap(({ metadata }) => judgedByName.get(metadata.name) ?? []);
    const policies = policiesOf(judged);
    const isBindable = template !== undefined && !template.metadata.labels?.[POLICY_LABEL];
    const candidate = madeFor.get(key);
    const unboundPolicy =
      isBindable && !policies.some((each) => each.name === candidate) ? candidate : undefined;
    const { state, note } = leastProtected(judged) ?? { state: 'withoutPolicy', note: '' };
    const isUnbound = state === 'withoutPolicy' && note === '';
    const gap =
      unboundPolicy === undefined
        ? policies.length > 0
          ? 'some pods have no policy'
          : ''
        : 'not bound to its policy';
    return {
      namespace: facts.name,
      kind,
      name: name.join('/'),
      state: isUnbound && proposals.has(key) ? 'learning' : state,
      note: facts.pods === undefined ? 'not verified: you may not see its pods' : isUnbound ? gap : note,
      pods: pods.length,
      policies,
      proposal: proposals.get(key),
      unboundPolicy,
    };
  }

  const keys = new Set([...groups.keys(), ...proposals.keys()]);
  return Array.from(keys, toRow).sort((one, other) => compareText(one.name, other.name));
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
