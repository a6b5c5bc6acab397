// Describes the kinds of objects that own pods, and how to check for each kind that a pod really belongs to its owner.

import { type Controller, readController } from '@runtime-enforcer/api/resources/pod-workload';
import {
  builtInType,
  findWorkloadType,
  type WorkloadType,
} from '@runtime-enforcer/api/resources/workload-type';
import { fieldAt } from '@runtime-enforcer/api/schema/validators';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { toLabelSelector, LabelSelectorError, matchesLabels } from '@runtime-enforcer/kube/label-selector';

/** A workload that was verified to own a pod. It has the fields that an owner reference needs. */
export interface OwnedWorkload extends Controller {
  readonly namespace: string;
  readonly resource: WorkloadType;
  /** The name of the workload's proposal, such as `deploy-web`. It may be too long to be a valid object name. */
  readonly proposalName: string;
}

/** The fields that the agent needs from an object that owns pods. Tenants can set all of them except `uid`. */
export interface Owner {
  readonly uid: string | undefined;
  readonly controller: Controller | undefined;
  /** The object's `spec.selector`, not yet validated. */
  readonly selector: unknown;
  /** The labels in the pod template of a CronJob. */
  readonly jobLabels: unknown;
}

/** How to read and verify an owner of one kind. */
export interface OwnerKind {
  readonly kind: string;
  readonly apiVersion: string;
  readonly resource: WorkloadType;
  /**
   * The kind of object that can own this kind in turn, and is then the workload. For a ReplicaSet, that is a
   * Deployment.
   */
  readonly owner?: OwnerKind;
  readonly selects: (owner: Owner, podLabels: ReadonlyMap<string, string>) => boolean;
}

function createOwnerKind(resource: WorkloadType, selects = isSelected): OwnerKind {
  return { kind: resource.kind, apiVersion: `${resource.group}/${resource.version}`, resource, selects };
}

/**
 * The built-in kinds that the agent accepts as direct owners of pods. A Deployment or a CronJob owns pods only through
 * a ReplicaSet or a Job.
 */
const POD_OWNERS: readonly OwnerKind[] = [
  { ...createOwnerKind(builtInType('ReplicaSet')), owner: createOwnerKind(builtInType('Deployment')) },
  createOwnerKind(builtInType('StatefulSet')),
  createOwnerKind(builtInType('DaemonSet')),
  {
    ...createOwnerKind(builtInType('Job')),
    owner: createOwnerKind(builtInType('CronJob'), hasTemplateLabels),
  },
];

/** Returns the built-in kind of a pod's owner reference, or undefined if that kind is not in `POD_OWNERS`. */
export function podOwnerKind(claim: Controller): OwnerKind | undefined {
  return POD_OWNERS.find((known) => isOfKind(claim, known));
}

/**
 * Returns how to read and verify an owner that is a custom resource. Returns undefined if the owner's kind is not in
 * `listed`, the custom kinds that the user has declared to be workloads.
 */
export function customOwnerKind(claim: Controller, listed: readonly WorkloadType[]): OwnerKind | undefined {
  const type = findWorkloadType(listed, claim);
  return (
    type && createOwnerKind(type, (owner, labels) => !hasLabelSelector(owner) || isSelected(owner, labels))
  );
}

export function isOfKind(claim: Controller, kind: OwnerKind): boolean {
  return claim.kind === kind.kind && claim.apiVersion === kind.apiVersion;
}

export function labelsOf(object: KubeObject): Readonly<Record<string, string>> {
  const { labels } = object.metadata;
  return isJsonObject(labels) ? labels : {};
}

export function toOwner({ metadata, spec }: KubeObject): Owner {
  return {
    uid: metadata.uid,
    controller: readController(metadata),
    selector: fieldAt(spec, ['selector']),
    jobLabels: fieldAt(spec, ['jobTemplate', 'spec', 'template', 'metadata', 'labels']),
  };
}

/** Whether the owner has a label selector. The custom resources of many operators have none. */
function hasLabelSelector({ selector }: Owner): boolean {
  return isJsonObject(selector) && ('matchLabels' in selector || 'matchExpressions' in selector);
}

function isSelected(owner: Owner, podLabels: ReadonlyMap<string, string>): boolean {
  try {
    const selector = toLabelSelector(owner.selector);
    return selector.length > 0 && matchesLabels(selector, Object.fromEntries(podLabels));
  } catch (error) {
    if (error instanceof LabelSelectorError) return false;
    throw error;
  }
}

/**
 * Whether a pod has all labels of a CronJob's pod template. A CronJob has no label selector, so this is how the agent
 * checks that a pod belongs to it.
 */
function hasTemplateLabels({ jobLabels }: Owner, podLabels: ReadonlyMap<string, string>): boolean {
  if (!isJsonObject(jobLabels)) return true;
  return Object.entries(jobLabels).every(([key, value]) => podLabels.get(key) === value);
}
