// Builds the rows that `workloads` and the browser page show: each workload with its state, policies and proposal.
import { compareText } from '@runtime-enforcer/api/base/text-order';
import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';
import { parseAwaitedNode } from '@runtime-enforcer/api/resources/container-event';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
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
import { statusErrorOf } from '../cluster/objects.ts';
import { formatNotes, hasNote, type WorkloadNote } from './workload-notes.ts';
import type { WorkloadPolicyUse, WorkloadRow } from './workload-row.ts';
import { describeUncheckedStarts, type PodAndState } from './pod-protection.ts';
import { mayBindAnyPod } from '@runtime-enforcer/api/resources/policy-outline';
import { type Namespace, refOfProposal, refOfRecord } from './namespace.ts';
import { toWorkloadKey, type Workload } from './workload.ts';

export function workloadKeyOf(proposal: WorkloadPolicyProposal): string {
  return toWorkloadKey(refOfProposal(proposal));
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

/**
 * Counts the active violations of each workload, by its key. These are the violations that `violations --workload` lists.
 * The count is null if the status of one of the workload's policies cannot be read.
 */
export function countViolations(
  workloads: readonly WorkloadDetails[],
  namespace: Namespace,
): ReadonlyMap<string, number | null> {
  const distinct = distinctViolations(namespace.policies);
  const byKey = Map.groupBy(distinct, ({ record }) => namespace.workloadOfRecord(record).key);
  const countOf = (workload: WorkloadDetails): number | null =>
    workload.policies.some((each) => statusErrorOf(each) !== undefined)
      ? null
      : (byKey.get(workload.key)?.length ?? 0);
  return new Map(workloads.map((each) => [each.key, countOf(each)]));
}

/**
 * Returns the workload that a violation names as `Kind/name`, which may be an agent's guess. It is for commands that
 * read no pods. To match a violation with a workload of the model, use `Namespace.workloadOfRecord`.
 */
export function workloadOfViolation(record: Parameters<typeof refOfRecord>[0]): string {
  return toWorkloadKey(refOfRecord(record));
}

/** A workload's row in the table, together with the objects that are needed to decide its next step. */
export interface WorkloadDetails extends Pick<Workload, 'ref' | 'key' | 'pods' | 'object' | 'owned'> {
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
  readonly ownUsers: readonly string[];
  /** The name of a policy that the workload's template or one of its pods names, but that does not exist. */
  readonly missingPolicy: string | undefined;
  /** The policies with `binding.namespaceDefault` or `binding.allPods`. They apply without a policy label. */
  readonly implicit: readonly WorkloadPolicy[];
}

/**
 * Describes the workloads of a namespace, sorted by name and without finished Jobs. A workload has the state of its
 * least protected pod, or that of its pod template if it has no pods.
 */
export function describeWorkloads(namespace: Namespace): readonly WorkloadDetails[] {
  const { policies } = namespace;
  // A deleted workload is shown while it has a proposal. A finished Job is not, because it will not run again.
  const workloads = namespace.workloads.filter(
    ({ isActive, proposal, object }) => isActive || (proposal !== undefined && object === undefined),
  );
  const states = namespace.statesOf(workloads.flatMap(({ podsOrTemplate }) => podsOrTemplate));
  const statesByPod = new Map(states.map((each) => [each.podName, each]));
  const byName = new Map(policies.map((each) => [each.metadata.name, each]));
  const implicit = policies.filter(isImplicit);
  const unplaced = policies.filter(mayBindAnyPod);
  const intendedFor = new Map<string, WorkloadPolicy>();
  for (const policy of policies) {
    const ref = policy.spec.binding.workload ?? workloadOfProposal(policy.metadata.name);
    if (ref !== undefined) intendedFor.set(toWorkloadKey(ref), policy);
  }
  const users = new Map<string, string[]>();
  for (const workload of workloads)
    for (const name of namedPolicies(workload)) users.getOrInsert(name, []).push(workload.key);

  const details = workloads.map((workload): WorkloadDetails => {
    const { ref, key, pods, object, owned, proposal } = workload;
    const judged = workload.podsOrTemplate.flatMap(({ metadata }) => statesByPod.get(metadata.name) ?? []);
    const { row, notes } = toRow(workload, { namespace, judged, byName, intended: intendedFor.get(key) });
    const named = namedPolicies(workload);
    const own = ifExplicit(byName.get(named[0] ?? ''));
    const applied = row.policies.flatMap(({ name }) => byName.get(name) ?? []);
    return {
      ref,
      key,
      row,
      notes,
      pods,
      object,
      owned,
      proposal,
      policies: [...new Set([...applied, ...unplaced])],
      own,
      intended: ifExplicit(intendedFor.get(key)),
      ownUsers: users.get(own?.metadata.name ?? '') ?? [],
      missingPolicy: named.find((name) => !byName.has(name)),
      implicit,
    };
  });
  return details.sort((one, other) => compareText(one.row.name, other.row.name));
}

interface RowFacts {
  readonly namespace: Namespace;
  /** The states of the workload's pods, or of its pod template if it has no pods. */
  readonly judged: readonly PodAndState[];
  readonly byName: ReadonlyMap<string, WorkloadPolicy>;
  /** The policy that was made for the workload. */
  readonly intended: WorkloadPolicy | undefined;
}

function toRow(workload: Workload, facts: RowFacts): Pick<WorkloadDetails, 'row' | 'notes'> {
  const { ref, template, pods, proposal } = workload;
  const { namespace, judged } = facts;
  const policies = policiesOf(judged);
  const intendedName = facts.intended?.metadata.name;
  const isBindable = template !== undefined && !template.metadata.labels?.[POLICY_LABEL];
  const isInUse = policies.some((each) => each.name === intendedName);
  const unboundPolicy = isBindable && !isInUse ? intendedName : undefined;

  // A doubt about a protected pod must not hide a pod that is known to be less protected.
  const known = leastProtected(judged.filter(({ noteKind }) => noteKind !== 'hiddenEvents'));
  const least = known === undefined || known.state === 'protected' ? leastProtected(judged) : known;
  let { state, note }: Pick<WorkloadRow, 'state' | 'note'> = least ?? { state: 'withoutPolicy', note: '' };
  if (state === 'withoutPolicy' && note === '') {
    if (proposal !== undefined) state = 'learning';
    if (unboundPolicy !== undefined) note = 'not bound to its policy';
    else if (policies.length > 0) note = 'some pods have no policy';
  }
  // A workload with a template is rated by the pods that it would start. A bare pod without a node is just not running.
  if (template === undefined && isEnforced(state) && judged.every(({ nodeName }) => nodeName === '')) {
    state = 'unknown';
    note = 'the pod is not scheduled';
  }
  const notes =
    namespace.pods === undefined
      ? [{ text: 'not verified: you may not see its pods' }]
      : [
          { kind: least?.noteKind, text: note },
          ...noteWaitForNewNode(pods),
          ...noteUncheckedStarts(pods, namespace),
        ];
  // Only an Event shows that the agent cannot enforce a running container.
  if (isEnforced(state) && pods.length > 0 && namespace.containerEvents === undefined)
    notes.push({ text: 'not verified: you may not list Events' });

  const row: WorkloadRow = {
    namespace: namespace.name,
    kind: ref.kind,
    name: ref.name,
    state,
    note: formatNotes(notes),
    pods: pods.length,
    policies,
    proposal: proposal?.metadata.name,
    unboundPolicy,
    allowList: allowListOf(workload, policies, facts),
    shell: leastClosed(judged.map(({ shell }) => shell)),
  };
  const [openUntil] = judged.flatMap((pod) => pod.openUntil ?? []).sort(byTime);
  return { row: openUntil === undefined ? row : { ...row, openUntil }, notes };
}

function isEnforced(state: WorkloadRow['state']): boolean {
  return state === 'protected' || state === 'monitored';
}

/** Returns a note if the controller keeps one of these pods off a new node until the agent is ready there. */
function noteWaitForNewNode(pods: readonly Pod[]): WorkloadNote[] {
  const conditions = pods.flatMap(({ status }) => status?.conditions ?? []);
  const [node] = conditions.flatMap(({ type, message = '' }) =>
    type === 'PodScheduled' ? (parseAwaitedNode(message) ?? []) : [],
  );
  if (node === undefined) return [];
  return [{ kind: 'waitsForAgent', text: `the pod waits for the agent on the new node ${node}` }];
}

function allowListOf(
  { proposal }: Workload,
  policies: readonly WorkloadPolicyUse[],
  { byName, intended }: RowFacts,
): WorkloadRow['allowList'] {
  const bound = policies.find(({ role, name }) => role === 'named' && ifExplicit(byName.get(name)));
  if (bound !== undefined) return bound.mode;
  if (ifExplicit(intended) !== undefined) return 'unbound';
  return proposal === undefined ? 'none' : 'learning';
}

/** Returns the policy, unless it has `binding.namespaceDefault` or `binding.allPods`. */
function ifExplicit(policy: WorkloadPolicy | undefined): WorkloadPolicy | undefined {
  return policy && !isImplicit(policy) ? policy : undefined;
}

/**
 * Returns the state by which to choose a workload's next step. A user who may not list Events gets the same steps as
 * any other user, although the state of a protected workload may be shown as not confirmed.
 */
export function assumedStateOf(workload: WorkloadDetails): WorkloadRow['state'] {
  return hasNote(workload, 'hiddenEvents') ? 'protected' : workload.row.state;
}

/** Returns one note for all containers of these pods that ran unchecked at their start, if there are any. */
function noteUncheckedStarts(pods: readonly Pod[], { containerEvents }: Namespace): WorkloadNote[] {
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
function namedPolicies({ specs }: Workload): readonly string[] {
  const labels = specs.map((pod) => pod.metadata.labels?.[POLICY_LABEL] ?? '');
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
