// Builds the rows that `workloads` and the browser page show: each workload with its state, policies and proposal.
import { compareText } from '@runtime-enforcer/api/base/text-order';
import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { workloadOrPodOf } from '@runtime-enforcer/api/resources/pod-workload';
import {
  isSameWorkload,
  workloadOfProposal,
  type WorkloadReference,
} from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { mergeAcrossPolicies } from '@runtime-enforcer/api/status/violations/violation-rows';
import { leastClosed, leastProtected } from '@runtime-enforcer/api/status/workloads/workload-state';
import type { Pod } from '../base/kube-types.ts';
import { formatNotes, type WorkloadNote } from './workload-notes.ts';
import type { WorkloadPolicyUse, WorkloadRow } from './workload-row.ts';
import {
  describeUncheckedStarts,
  type PodAndState,
  assessPods,
  type ProtectionFacts,
} from './pod-protection.ts';
import {
  groupByWorkload,
  type NamespaceWorkloads,
  ownersIn,
  toWorkloadKey,
  type WorkloadKey,
  type WorkloadPods,
} from './workload-pods.ts';
import { mayBindAnyPod } from '@runtime-enforcer/api/resources/policy-outline';
import { refOfProposal, refOfRecord } from './namespace.ts';

/** Everything that was read about one namespace: its workloads, pods, policies, proposals and agents. */
export interface WorkloadFacts extends NamespaceWorkloads, Omit<ProtectionFacts, 'pods' | 'policies'> {
  readonly name: string;
  readonly policies: readonly WorkloadPolicy[];
  readonly proposals: readonly WorkloadPolicyProposal[];
  /** Set if the user may not list proposals, in which case `proposals` is empty. */
  readonly areProposalsHidden?: boolean;
}

export function workloadKeyOf(proposal: WorkloadPolicyProposal): WorkloadKey {
  const { kind, name } = refOfProposal(proposal);
  return `${kind}/${name}`;
}

/** Lists the unacknowledged violations of a namespace. An exec that violates several policies is listed once. */
export function distinctViolations(policies: readonly WorkloadPolicy[]) {
  return mergeAcrossPolicies(
    policies.flatMap((source) => {
      const { namespace, name: policy } = source.metadata;
      return (source.status?.violations ?? []).map((record) => ({ namespace, policy, record, source }));
    }),
  );
}

export function workloadOfViolation(
  record: Pick<ViolationRecord, 'workloadKind' | 'workloadName' | 'podName'>,
): WorkloadKey {
  const { kind, name } = refOfRecord(record);
  return `${kind}/${name}`;
}

/** Returns the state of each of the given pods under the policies of their namespace. */
export function podStatesIn(facts: WorkloadFacts, pods: readonly Pod[]): readonly PodAndState[] {
  const policies = new Map(facts.policies.map((each) => [toPolicyKey(each.metadata), each]));
  return assessPods({ ...facts, pods, policies, owners: ownersIn(facts) });
}

/** A workload's row in the table, together with the objects that are needed to decide its next step. */
export interface WorkloadDetails extends Pick<WorkloadPods, 'pods' | 'object'> {
  readonly row: WorkloadRow;
  /** The parts of `row.note`. */
  readonly notes: readonly WorkloadNote[];
  readonly proposal: WorkloadPolicyProposal | undefined;
  /** The policies that apply to the workload, and the unreadable policies that might apply to it. */
  readonly policies: readonly WorkloadPolicy[];
  /**
   * The policy that the workload names in the policy label of its pod template, or else of its pods. A policy with
   * `namespaceDefault` or `allPods` does not count, because it applies without a label.
   */
  readonly own: WorkloadPolicy | undefined;
  /** The policy that was made for this workload, whether or not the workload is bound to it. */
  readonly intended: WorkloadPolicy | undefined;
  /** The workloads whose templates or pods name `own`, including this one. */
  readonly ownUsers: readonly WorkloadKey[];
  /** The name of a policy that the workload's template or one of its pods names, but that does not exist. */
  readonly missingPolicy: string | undefined;
  /** The policies with `binding.namespaceDefault` or `binding.allPods`. They apply without a policy label. */
  readonly implicit: readonly WorkloadPolicy[];
}

/**
 * Describes the workloads of a namespace, sorted by name and without finished Jobs. A workload has the state of its
 * least protected pod, or that of its pod template if it has no pods.
 */
export function describeWorkloads(facts: WorkloadFacts): readonly WorkloadDetails[] {
  const index = new NamespaceIndex(facts);
  return index
    .listKeys()
    .map((key) => index.describe(key))
    .sort((one, other) => compareText(one.row.name, other.row.name));
}

/** The objects of one namespace, arranged for look-ups by workload and by policy name. */
class NamespaceIndex {
  readonly #facts: WorkloadFacts;
  readonly #groups: ReadonlyMap<WorkloadKey, WorkloadPods>;
  readonly #proposals: ReadonlyMap<WorkloadKey, WorkloadPolicyProposal>;
  readonly #policiesByName: ReadonlyMap<string, WorkloadPolicy>;
  readonly #implicitPolicies: readonly WorkloadPolicy[];
  readonly #unplacedPolicies: readonly WorkloadPolicy[];
  /** The name of the policy that was made for each workload. */
  readonly #intendedNames = new Map<WorkloadKey | undefined, string>();
  /** For each policy name, the workloads whose template or pods name that policy. */
  readonly #users = new Map<string, WorkloadKey[]>();
  readonly #judgedByPodName: ReadonlyMap<string, PodAndState>;

  constructor(facts: WorkloadFacts) {
    this.#facts = facts;
    this.#groups = groupByWorkload(facts);
    this.#proposals = new Map(facts.proposals.map((each) => [workloadKeyOf(each), each]));
    this.#policiesByName = new Map(facts.policies.map((each) => [each.metadata.name, each]));
    this.#implicitPolicies = facts.policies.filter(isImplicit);
    this.#unplacedPolicies = facts.policies.filter(mayBindAnyPod);
    for (const { metadata, spec } of facts.policies) {
      const workload = spec.binding.workload ?? workloadOfProposal(metadata.name);
      this.#intendedNames.set(toWorkloadKey(workload), metadata.name);
    }
    for (const [key, group] of this.#groups) {
      for (const name of namedPolicies(group)) {
        const users = this.#users.get(name) ?? [];
        users.push(key);
        this.#users.set(name, users);
      }
    }
    const judged = podStatesIn(facts, [...this.#groups.values()].flatMap(podsToJudge));
    this.#judgedByPodName = new Map(judged.map((each) => [each.podName, each]));
  }

  /**
   * Lists the workloads to show, including deleted ones that still have a proposal. A finished Job is left out although
   * it has a proposal, because it will not run again.
   */
  listKeys(): WorkloadKey[] {
    const existing = new Set(this.#facts.workloads.map(({ key }) => key));
    const deleted = this.#proposals.keys().filter((key) => !existing.has(key));
    return [...new Set([...this.#groups.keys(), ...deleted])];
  }

  describe(key: WorkloadKey): WorkloadDetails {
    const group = this.#groups.get(key);
    const { row, notes } = this.#toRow(key, group);
    const named = group ? namedPolicies(group) : [];
    const own = this.#findExplicit(named[0]);
    const applied = row.policies.flatMap(({ name }) => this.#policiesByName.get(name) ?? []);
    return {
      row,
      notes,
      pods: group?.pods ?? [],
      object: group?.object,
      proposal: this.#proposals.get(key),
      policies: [...new Set([...applied, ...this.#unplacedPolicies])],
      own,
      intended: this.#findExplicit(this.#intendedNames.get(key)),
      ownUsers: this.#users.get(own?.metadata.name ?? '') ?? [],
      missingPolicy: named.find((name) => !this.#policiesByName.has(name)),
      implicit: this.#implicitPolicies,
    };
  }

  #toRow(key: WorkloadKey, group: WorkloadPods | undefined): Pick<WorkloadDetails, 'row' | 'notes'> {
    const [kind = '', ...name] = key.split('/');
    const pods = group ? podsToJudge(group) : [];
    const judged = pods.flatMap(({ metadata }) => this.#judgedByPodName.get(metadata.name) ?? []);
    const policies = policiesOf(judged);
    const proposal = this.#proposals.get(key);
    const intendedName = this.#intendedNames.get(key);
    const isBindable = group?.template !== undefined && !group.template.metadata.labels?.[POLICY_LABEL];
    const isInUse = policies.some((each) => each.name === intendedName);
    const unboundPolicy = isBindable && !isInUse ? intendedName : undefined;

    const least = leastProtected(judged);
    let { state, note }: Pick<WorkloadRow, 'state' | 'note'> = least ?? { state: 'withoutPolicy', note: '' };
    if (state === 'withoutPolicy' && note === '') {
      if (proposal !== undefined) state = 'learning';
      if (unboundPolicy !== undefined) note = 'not bound to its policy';
      else if (policies.length > 0) note = 'some pods have no policy';
    }
    const notes =
      this.#facts.pods === undefined
        ? [{ text: 'not verified: you may not see its pods' }]
        : [{ kind: least?.noteKind, text: note }, ...noteUncheckedStarts(pods, this.#facts)];
    // Only an Event shows that the agent cannot enforce a running container.
    const isEnforced = state === 'protected' || state === 'monitored';
    if (isEnforced && group?.pods.length && this.#facts.containerEvents === undefined)
      notes.push({ text: 'not verified: you may not list Events' });

    const row: WorkloadRow = {
      namespace: this.#facts.name,
      kind,
      name: name.join('/'),
      state,
      note: formatNotes(notes),
      pods: group?.pods.length ?? 0,
      policies,
      proposal: proposal?.metadata.name,
      unboundPolicy,
      allowList: this.#allowListOf(key, policies),
      shell: leastClosed(judged.map(({ shell }) => shell)),
    };
    const [openUntil] = judged.flatMap((pod) => pod.openUntil ?? []).sort(byTime);
    return { row: openUntil === undefined ? row : { ...row, openUntil }, notes };
  }

  #allowListOf(key: WorkloadKey, policies: readonly WorkloadPolicyUse[]): WorkloadRow['allowList'] {
    const bound = policies.find(({ role, name }) => role === 'named' && this.#findExplicit(name));
    if (bound !== undefined) return bound.mode;
    if (this.#findExplicit(this.#intendedNames.get(key)) !== undefined) return 'unbound';
    return this.#proposals.has(key) ? 'learning' : 'none';
  }

  /** Returns the policy of this name, unless it has `binding.namespaceDefault` or `binding.allPods`. */
  #findExplicit(name: string | undefined): WorkloadPolicy | undefined {
    const policy = this.#policiesByName.get(name ?? '');
    return policy && !isImplicit(policy) ? policy : undefined;
  }
}

/** Returns the pods whose states make up the workload's state. For a workload without pods, that is its template. */
function podsToJudge({ pods, template }: WorkloadPods): readonly Pod[] {
  return pods.length > 0 || template === undefined ? pods : [template];
}

/** Returns one note for all containers of these pods that ran unchecked at their start, if there are any. */
function noteUncheckedStarts(pods: readonly Pod[], { containerEvents }: WorkloadFacts): WorkloadNote[] {
  const [first, ...further] = describeUncheckedStarts(pods, containerEvents);
  if (first === undefined) return [];
  const { kind, text, shortText = text } = first;
  const others =
    further.length > 0 ? `, and so did ${further.length} more (see the Events ContainerBoundLate)` : '';
  return [{ kind, text: text + others, shortText: shortText + others }];
}

function byTime(one: string, other: string): number {
  return Date.parse(one) - Date.parse(other);
}

/** Returns the policy names in the labels of a workload's template and pods, beginning with that of the template. */
function namedPolicies({ template, pods }: WorkloadPods): readonly string[] {
  const labels = [template, ...pods].map((pod) => pod?.metadata.labels?.[POLICY_LABEL] ?? '');
  return [...new Set(labels)].filter(Boolean);
}

/**
 * Returns the policies of these pods, each with its mode, or `mixed` if the mode differs among them. An existing policy
 * that a pod names is included even if it restricts none of the pod's containers.
 */
function policiesOf(pods: readonly PodAndState[]): readonly WorkloadPolicyUse[] {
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

export function isOfWorkload(
  record: Pick<ViolationRecord, 'podName' | 'workloadKind' | 'workloadName'>,
  workload: WorkloadReference,
): boolean {
  return isSameWorkload(workload, workloadOrPodOf(record));
}
