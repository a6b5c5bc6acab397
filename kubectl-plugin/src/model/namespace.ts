// The model of a namespace that the commands and the browser page use. It decides to which workload a pod, a violation
// or a proposal belongs. It sends no request; namespace-reader.ts fetches the objects.
//
// A violation names a workload itself, but that can be an agent's guess, which only the violation's pod can correct. So
// code that has the model must ask `workloadOfRecord`. The name in the violation is still used in these places:
// - The rows of `violations`, and the selection of violations in `policy allow`. They need only the policies, and a list
//   of all pods can take seconds.
// - The filter `--workload`, if it would have to list all pods of a namespace (see violation-filter.ts).
// - The advice on a stored violation, which is computed from the policies.
import { readController, repositoryOfRecord } from '@runtime-enforcer/api/resources/pod-workload';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import {
  isCustomKind,
  isSameWorkload,
  type PodWorkload,
  workloadOfProposal,
  type WorkloadReference,
} from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { type ContainerEvent, imagesOf } from '@runtime-enforcer/api/status/workloads/pod-containers';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { isFinished, type Pod } from '../base/kube-types.ts';
import type { AgentFacts } from '../cluster/agent-standings.ts';
import { errorsOf, isParsed, PROPOSALS } from '../cluster/objects.ts';
import { findWorkloadOf, type PodOwners, toOwnerKey } from '../cluster/pod-owners.ts';
import { containerNames, WORKLOADS } from '../cluster/workloads.ts';
import { findImageReason, type WorkloadContainer, type WorkloadOrigin } from '../evidence/narrow-scope.ts';
import { assessPods, policyNamesOf, type PodAndState } from './pod-protection.ts';
import { isPartOfOwner, toWorkloadKey, Workload, type WorkloadParts } from './workload.ts';
import type { WorkloadObject } from './workload-object.ts';

/** The objects of one namespace. A list that is left out was not read. */
export interface NamespaceContents {
  readonly name: string;
  /** The Deployments, Jobs and other built-in workloads. */
  readonly objects?: readonly WorkloadObject[] | undefined;
  readonly pods?: readonly Pod[] | undefined;
  /** The owners of pods that are not in `objects`, such as the ReplicaSets of Deployments. */
  readonly owners?: PodOwners | undefined;
  /** An Error stands for a policy or a proposal that cannot be parsed. */
  readonly policies?: readonly (WorkloadPolicy | Error)[] | undefined;
  readonly storedPolicies?: readonly KubeObject[] | undefined;
  readonly proposals?: readonly (WorkloadPolicyProposal | Error)[] | undefined;
  readonly containerEvents?: readonly ContainerEvent[] | undefined;
  readonly agents?: AgentFacts | undefined;
  readonly forbidden?: readonly string[] | undefined;
}

type RecordedContainer = Pick<ViolationRecord, 'containerName' | 'image'>;
type RecordedWorkload = Pick<ViolationRecord, 'workloadKind' | 'workloadName' | 'podName'>;
export type PlacedContainer = RecordedContainer & Pick<ViolationRecord, 'workloadKind' | 'workloadName'>;

export class Namespace {
  readonly name: string;
  /** The Deployments, Jobs and other built-in workloads as they were listed. Most callers need {@link workloads}. */
  readonly objects: readonly WorkloadObject[];
  /** All pods, including those that have finished. It is undefined if they were not read or may not be listed. */
  readonly pods: readonly Pod[] | undefined;
  /** A policy whose spec cannot be parsed is included, and is marked as `unreadable`. */
  readonly policies: readonly WorkloadPolicy[];
  /** The policies as the API server has them, for a command that will write one. */
  readonly storedPolicies: readonly KubeObject[];
  readonly proposals: readonly WorkloadPolicyProposal[];
  /** The agents' Events about containers. It is undefined if they were not read or may not be listed. */
  readonly containerEvents: readonly ContainerEvent[] | undefined;
  readonly agents: AgentFacts;
  /** The resources that the user may not list, such as `pods`. Events are left out; see {@link containerEvents}. */
  readonly forbidden: readonly string[];
  /** One error for each policy, proposal or status that cannot be parsed. */
  readonly unreadable: readonly Error[];
  readonly unreadableProposals: readonly Error[];
  readonly #contents: NamespaceContents;
  readonly #objectsByKey: ReadonlyMap<string, WorkloadObject>;
  readonly #owners: PodOwners;
  #index: { byKey: ReadonlyMap<string, Workload>; keyOf: (record: RecordedWorkload) => string } | undefined;
  #runsOnce: ReadonlyMap<string, boolean> | undefined;

  constructor(contents: NamespaceContents) {
    const { name, objects = [], owners, policies = [], proposals = [] } = contents;
    this.#contents = contents;
    this.name = name;
    this.objects = objects;
    this.pods = contents.pods;
    this.policies = policies.filter(isParsed);
    this.storedPolicies = contents.storedPolicies ?? [];
    this.proposals = proposals.filter(isParsed);
    this.containerEvents = contents.containerEvents;
    this.agents = contents.agents ?? { agentNodes: undefined };
    this.forbidden = contents.forbidden ?? [];
    this.unreadableProposals = errorsOf(proposals);
    this.unreadable = [...errorsOf(policies), ...this.unreadableProposals];
    this.#objectsByKey = new Map(objects.map((each) => [toWorkloadKey(each), each]));
    const listed = new Map(
      objects.map((each) => [toOwnerKey(name, each.kind, each.name), { controller: each.owner }]),
    );
    this.#owners = { get: (key) => listed.get(key) ?? owners?.get(key) };
  }

  /** Returns the namespace with these policies in place of those that were listed. */
  withPolicies(policies: readonly WorkloadPolicy[]): Namespace {
    return new Namespace({ ...this.#contents, policies });
  }

  /** Whether a workload may exist although none of its pods or objects is known. */
  get areWorkloadsHidden(): boolean {
    return this.pods === undefined || WORKLOADS.some(({ plural }) => this.forbidden.includes(plural));
  }

  get areProposalsHidden(): boolean {
    return this.forbidden.includes(PROPOSALS.plural);
  }

  /**
   * Every workload that has an object, a pod, a violation or a proposal. This includes finished Jobs and deleted
   * workloads, which {@link activeWorkloads} leaves out.
   */
  get workloads(): readonly Workload[] {
    return [...this.#indexed().byKey.values()];
  }

  /** The workloads that have unfinished pods, followed by those that may get pods later. */
  get activeWorkloads(): readonly Workload[] {
    return this.workloads.filter(({ isActive }) => isActive);
  }

  /** All pods, followed by the pod templates of all {@link objects}. */
  get specs(): readonly Pod[] {
    return [...(this.pods ?? []), ...this.objects.map(({ template }) => template)];
  }

  /** The names of the policies that the next pod of a CronJob will use. Such a policy has no pod between two runs. */
  get scheduledPolicies(): ReadonlySet<string> {
    const cronJobs = this.objects.filter(({ kind }) => kind === 'CronJob');
    const applied = this.statesOf(cronJobs.map(({ template }) => template)).flatMap(policyNamesOf);
    const bindsCronJob = ({ spec: { binding } }: WorkloadPolicy): boolean =>
      binding.autoBind && cronJobs.some((each) => binding.workload && isSameWorkload(binding.workload, each));
    return new Set([...applied, ...this.policies.filter(bindsCronJob).map(({ metadata }) => metadata.name)]);
  }

  /** Returns the workload with this kind and name. If nothing is known about it, the result has no object or pods. */
  workload(ref: WorkloadReference): Workload {
    return this.#indexed().byKey.get(toWorkloadKey(ref)) ?? new Workload(this, this.#partsOf(ref));
  }

  /** Returns the workload to which a pod or a pod template belongs. */
  workloadOfPod(pod: Pod): Workload {
    return this.workload(this.refOfPod(pod));
  }

  /** Returns the workload in which a violation occurred. */
  workloadOfRecord(record: RecordedWorkload): Workload {
    const { byKey, keyOf } = this.#indexed();
    return byKey.get(keyOf(record)) ?? this.workload(refOfRecord(record));
  }

  /** Returns the kind and name of a pod's workload, with the name that an agent may guess from this very pod. */
  refOfPod(pod: Pod): PodWorkload {
    return findWorkloadOf(pod, this.#owners);
  }

  /**
   * Returns the state of each of these pods or pod templates under the policies of the namespace, in the same order.
   * @param policies other versions of those policies, such as the versions that a command will write
   */
  statesOf(pods: readonly Pod[], policies = this.policies): readonly PodAndState[] {
    const { containerEvents } = this;
    return assessPods(pods, { ...this.agents, containerEvents, policies, owners: this.#owners });
  }

  /**
   * Returns what is known about how a workload is created, such as whether another object owns it.
   * @param recorded the workload's violations. They are used if its Deployment no longer exists: a similar Deployment
   *   with the same image then shows that an operator generates a new Deployment for each version.
   */
  originOf(ref: WorkloadReference, recorded: readonly RecordedContainer[] = []): WorkloadOrigin {
    const { kind } = ref;
    const object = this.#objectsByKey.get(toWorkloadKey(ref));
    if (object !== undefined)
      return { kind, isControlled: object.owner !== undefined, containers: containerNames(object.template) };
    if (kind === 'Deployment')
      return { kind, isControlled: recorded.some((each) => this.#hasRevisionWith(each)) };
    if (!isCustomKind(kind)) return { kind };
    this.#runsOnce ??= this.#findRunsOnce();
    return { kind, runsOnce: this.#runsOnce.get(toWorkloadKey(ref)) ?? this.#runsOnce.get(kind) };
  }

  /** Adds `imageReason` to an exec, which says why an exception for it should name the image and not the workload. */
  place<Exec extends PlacedContainer>(exec: Exec): Exec & Pick<WorkloadContainer, 'imageReason'> {
    const origin = this.originOf({ kind: exec.workloadKind ?? '', name: exec.workloadName ?? '' }, [exec]);
    return { ...exec, imageReason: findImageReason(origin, exec.containerName) };
  }

  /** Groups the objects by workload at first use, because many commands need only the policies or the pods. */
  #indexed() {
    if (this.#index !== undefined) return this.#index;
    const groups = new Map<string, WorkloadParts>();
    const owned = Map.groupBy(this.objects, ({ owner }) => owner && toWorkloadKey(owner));
    const groupOf = (ref: WorkloadReference): WorkloadParts =>
      groups.getOrInsertComputed(toWorkloadKey(ref), (key) => this.#partsOf(ref, owned.get(key)));
    const placed = (this.pods ?? []).map((pod) => ({ pod, ref: this.refOfPod(pod) }));
    // The order of the groups is that of `activeWorkloads`, in which previews list the workloads.
    for (const { pod, ref } of placed) if (!isFinished(pod)) groupOf(ref);
    for (const object of this.objects) if (!isPartOfOwner(object)) groupOf(object);
    for (const object of this.objects) if (object.owner && isPartOfOwner(object)) groupOf(object.owner);
    for (const { pod, ref } of placed) {
      const group = groupOf(ref);
      if (group.allPods.length === 0) group.ref = ref;
      group.allPods.push(pod);
    }

    const existing = new Set(groups.keys());
    const refsByPod = new Map(placed.map(({ pod, ref }) => [pod.metadata.name, ref]));
    // An agent that has not yet read a pod's owners guesses the workload from the pod's name. So if a violation names
    // an unknown workload, use the workload to which the pod really belongs.
    const refOf = (record: RecordedWorkload): WorkloadReference => {
      const named = refOfRecord(record);
      return existing.has(toWorkloadKey(named)) ? named : (refsByPod.get(record.podName) ?? named);
    };
    for (const policy of this.policies) {
      for (const record of policy.status?.violations ?? [])
        groupOf(refOf(record)).violations.push({ policy, record, isAcknowledged: false });
      for (const { violation: record } of policy.status?.acknowledgedViolations ?? [])
        groupOf(refOf(record)).violations.push({ policy, record, isAcknowledged: true });
    }
    for (const proposal of this.proposals) groupOf(refOfProposal(proposal)).proposal = proposal;

    const byKey = new Map(Array.from(groups, ([key, parts]) => [key, new Workload(this, parts)]));
    this.#index = { byKey, keyOf: (record) => toWorkloadKey(refOf(record)) };
    return this.#index;
  }

  #partsOf({ kind, name }: WorkloadReference, owned: readonly WorkloadObject[] = []): WorkloadParts {
    const ref = { kind, name };
    return { ref, object: this.#objectsByKey.get(toWorkloadKey(ref)), owned, allPods: [], violations: [] };
  }

  #hasRevisionWith(recorded: RecordedContainer): boolean {
    const isSame = ([name, image]: readonly [string, string]): boolean =>
      name === recorded.containerName && repositoryOfRecord({ image }) === repositoryOfRecord(recorded);
    return this.objects.some(
      ({ kind, owner, template }) =>
        owner !== undefined && kind === 'Deployment' && imagesOf(template).some(isSame),
    );
  }

  /**
   * Returns whether all pods of an owner run only once, as those of a Job do. The keys are `Kind/name` for each owner
   * of pods or Jobs, and `Kind` for all owners of that kind.
   */
  #findRunsOnce(): ReadonlyMap<string, boolean> {
    const runsOnce = new Map<string, boolean>();
    const note = (owner: WorkloadReference, restartPolicy = 'Always'): void => {
      for (const key of [toWorkloadKey(owner), owner.kind])
        runsOnce.set(key, restartPolicy !== 'Always' && runsOnce.get(key) !== false);
    };
    for (const { metadata, spec } of this.pods ?? []) {
      const controller = readController(metadata);
      if (controller !== undefined) note(controller, spec?.restartPolicy);
    }
    for (const { kind, owner } of this.objects)
      if (owner !== undefined && kind === 'Job') note(owner, 'Never');
    return runsOnce;
  }
}

/** Returns the workload that a violation names, or its pod if it names none. */
export function refOfRecord({ workloadKind, workloadName, podName }: RecordedWorkload): WorkloadReference {
  return workloadKind && workloadName
    ? { kind: workloadKind, name: workloadName }
    : { kind: 'Pod', name: podName };
}

/** Returns the workload for which a proposal was learned. If that is unknown, the proposal stands for itself. */
export function refOfProposal({ metadata }: WorkloadPolicyProposal): WorkloadReference {
  const { kind = 'Proposal', name = metadata.name } =
    metadata.ownerReferences[0] ?? workloadOfProposal(metadata.name) ?? {};
  return { kind, name };
}
