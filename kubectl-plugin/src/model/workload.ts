import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { isProductPod } from '@runtime-enforcer/api/policy/applied-policies';
import type { Naming } from '@runtime-enforcer/api/policy/exceptions/until-ready';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { PodWorkload, WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { isFinished, labelsOf, type Pod } from '../base/kube-types.ts';
import { namingOf, type WorkloadOrigin } from '../evidence/narrow-scope.ts';
import type { WorkloadObject } from './workload-object.ts';

/** A violation in the status of a policy. An exec that violates several policies has one in each. */
export interface WorkloadViolation {
  readonly policy: WorkloadPolicy;
  readonly record: ViolationRecord;
  readonly isAcknowledged: boolean;
}

/** The objects of a namespace that belong to one workload, which the `Namespace` collects. */
export interface WorkloadParts {
  ref: PodWorkload;
  readonly object: WorkloadObject | undefined;
  readonly owned: readonly WorkloadObject[];
  readonly allPods: Pod[];
  readonly violations: WorkloadViolation[];
  proposal?: WorkloadPolicyProposal;
}

/** What a workload needs to know about the rest of its namespace. */
interface Surroundings {
  readonly name: string;
  readonly agents: { readonly productNamespaces?: ReadonlySet<string> | undefined };
  originOf(ref: WorkloadReference, recorded: readonly ViolationRecord[]): WorkloadOrigin;
  workloadOfRecord(record: ViolationRecord): Pick<Workload, 'key'>;
}

/**
 * A workload, such as a Deployment, a Job, a custom resource or a bare pod, with everything that was read about it. It
 * need not exist any more: a violation, a proposal or an exception can name a deleted workload. Get one from a
 * `Namespace`.
 */
export class Workload {
  /** The kind and the name. If the workload has a pod, this includes the name that an agent may guess from that pod. */
  readonly ref: PodWorkload;
  readonly namespace: string;
  /** Undefined if the object was not listed, as for a bare pod, a custom resource or a deleted workload. */
  readonly object: WorkloadObject | undefined;
  /** The listed objects that the workload controls, such as the Jobs of a CronJob. */
  readonly owned: readonly WorkloadObject[];
  /** The pods that have not finished. */
  readonly pods: readonly Pod[];
  /** The pods, including those that have finished. */
  readonly allPods: readonly Pod[];
  /** The workload's violations of all policies, including the acknowledged ones. */
  readonly violations: readonly WorkloadViolation[];
  readonly proposal: WorkloadPolicyProposal | undefined;
  readonly #surroundings: Surroundings;
  #naming: Naming | undefined;

  constructor(surroundings: Surroundings, parts: WorkloadParts) {
    this.ref = parts.ref;
    this.namespace = surroundings.name;
    this.object = parts.object;
    this.owned = parts.owned;
    this.pods = parts.allPods.filter((pod) => !isFinished(pod));
    this.allPods = parts.allPods;
    this.violations = parts.violations;
    this.proposal = parts.proposal;
    this.#surroundings = surroundings;
  }

  /** The kind and the name as kubectl accepts them, such as `Deployment/web`. It is unique within the namespace. */
  get key(): string {
    return toWorkloadKey(this.ref);
  }

  /** The workload as messages name it, such as `Deployment shop/web`. */
  get title(): string {
    return `${this.ref.kind} ${this.namespace}/${this.ref.name}`;
  }

  /** The pod template in the form of a pod, if the workload's object was listed. */
  get template(): Pod | undefined {
    return this.object?.template;
  }

  /** The policy that the label of the pod template names. */
  get policyName(): string | undefined {
    return labelsOf(this.template ?? {}).get(POLICY_LABEL);
  }

  /** The pod template, if there is one, followed by the pods that have not finished. */
  get specs(): readonly Pod[] {
    return this.template === undefined ? this.pods : [this.template, ...this.pods];
  }

  /** Like {@link specs}, but with the finished pods. The templates of its Jobs stand in for an object that is missing. */
  get allSpecs(): readonly Pod[] {
    const objects = this.object ? [this.object] : this.owned.filter(({ kind }) => kind === 'Job');
    return [...objects.map(({ template }) => template), ...this.allPods];
  }

  /** The pods that have not finished. For a workload without such pods, its pod template stands in. */
  get podsOrTemplate(): readonly Pod[] {
    return this.pods.length > 0 ? this.pods : this.specs;
  }

  /**
   * Whether the workload has unfinished pods, or may get pods later, as an idle CronJob does. A Job without such pods
   * has usually finished, and a ReplicaSet with an owner is only one version of that owner.
   */
  get isActive(): boolean {
    if (this.pods.length > 0) return true;
    return this.object !== undefined && this.object.kind !== 'Job' && !isPartOfOwner(this.object);
  }

  /** Whether an object, a Job or a pod of the workload was listed. Otherwise it is known only by its name. */
  get exists(): boolean {
    if (this.object !== undefined && !isPartOfOwner(this.object)) return true;
    return this.allPods.length > 0 || this.owned.some(isPartOfOwner);
  }

  /** Whether this is one of Runtime Enforcer's own workloads, to which no policy applies. */
  get isExempt(): boolean {
    const labels = labelsOf(this.allSpecs[0] ?? {});
    return isProductPod({ namespace: this.namespace, labels }, this.#surroundings.agents.productNamespaces);
  }

  /** Whether nodes may depend on the workload, as they do on a network or storage plugin. */
  get isPrivilegedDaemonSet(): boolean {
    if (this.ref.kind !== 'DaemonSet') return false;
    const spec = this.specs[0]?.spec;
    const containers = [...(spec?.initContainers ?? []), ...(spec?.containers ?? [])];
    return containers.some(({ securityContext }) => securityContext?.privileged === true);
  }

  /** Whether the workload keeps its name, or its next run or version gets another. */
  get naming(): Naming {
    this.#naming ??= namingOf(
      this.#surroundings.originOf(
        this.ref,
        this.violations.map(({ record }) => record),
      ),
    );
    return this.#naming;
  }

  /** Whether a violation occurred in this workload. The violation's policy need not have been read with the namespace. */
  hasViolation(record: ViolationRecord): boolean {
    return this.#surroundings.workloadOfRecord(record).key === this.key;
  }

  /** Returns the workload's violations of the policy with this name, followed by the acknowledged ones. */
  recordsOf({ metadata }: WorkloadPolicy): ViolationRecord[] {
    return this.violations
      .filter(({ policy }) => policy.metadata.name === metadata.name)
      .map(({ record }) => record);
  }
}

/** Formats a workload as `Kind/name`, such as `Deployment/web`. */
export function toWorkloadKey({ kind, name }: WorkloadReference): string {
  return `${kind}/${name}`;
}

/** Whether the pods of this Job or ReplicaSet count as those of its owner, such as a CronJob. */
export function isPartOfOwner({ kind, owner }: WorkloadObject): boolean {
  return owner !== undefined && (kind === 'Job' || kind === 'ReplicaSet');
}
