import {
  builtInType,
  findWorkloadType,
  type WorkloadType,
} from '@runtime-enforcer/api/resources/workload-type';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { toLabelSelector, LabelSelectorError, matchesLabels } from '@runtime-enforcer/kube/label-selector';

/** A verified workload, with the fields of an owner reference. */
export interface OwnedWorkload extends OwnerClaim {
  readonly namespace: string;
  /** May be too long for an object name. */
  readonly proposalName: string;
}

/** A controller reference that is not verified yet. */
export interface OwnerClaim {
  readonly apiVersion: string;
  readonly kind: string;
  readonly name: string;
  readonly uid: string;
}

/** How to read and verify an owner of one kind. */
export interface OwnerKind {
  readonly kind: string;
  readonly apiVersion: string;
  readonly resource: WorkloadType;
  /** The kind that can control this owner, and is then the pod's workload. */
  readonly owner?: OwnerKind;
  readonly selects: (owner: KubeObject, podLabels: Readonly<Record<string, string>>) => boolean;
}

function createOwnerKind(resource: WorkloadType, selects = isSelected): OwnerKind {
  return { kind: resource.kind, apiVersion: `${resource.group}/${resource.version}`, resource, selects };
}

/** Kubernetes' own controllers of pods. A pod never belongs to a Deployment or CronJob directly. */
const POD_OWNERS: readonly OwnerKind[] = [
  { ...createOwnerKind(builtInType('ReplicaSet')), owner: createOwnerKind(builtInType('Deployment')) },
  createOwnerKind(builtInType('StatefulSet')),
  createOwnerKind(builtInType('DaemonSet')),
  {
    ...createOwnerKind(builtInType('Job')),
    owner: createOwnerKind(builtInType('CronJob'), hasTemplateLabels),
  },
];

/** Returns the first complete controller reference of an object. */
export function controllerOf(object: KubeObject): OwnerClaim | undefined {
  const references: unknown = object.metadata['ownerReferences'];
  if (!Array.isArray(references)) return undefined;
  for (const reference of references as unknown[]) {
    if (!isJsonObject(reference) || reference['controller'] !== true) continue;
    const { apiVersion, kind, name, uid } = reference;
    if (typeof apiVersion !== 'string' || typeof kind !== 'string') continue;
    if (typeof name !== 'string' || typeof uid !== 'string' || name === '' || uid === '') continue;
    return { apiVersion, kind, name, uid };
  }
  return undefined;
}

/** Returns undefined for an unsupported kind of controller. */
export function podOwnerKind(claim: OwnerClaim): OwnerKind | undefined {
  return POD_OWNERS.find((known) => isOfKind(claim, known));
}

/** Returns undefined unless the user has listed the controller's kind. */
export function customOwnerKind(claim: OwnerClaim, listed: readonly WorkloadType[]): OwnerKind | undefined {
  const type = findWorkloadType(listed, claim);
  return (
    type && createOwnerKind(type, (owner, labels) => !hasLabelSelector(owner) || isSelected(owner, labels))
  );
}

/** The resources of many operators have none. */
function hasLabelSelector({ spec }: KubeObject): boolean {
  const selector = isJsonObject(spec) ? spec['selector'] : undefined;
  return isJsonObject(selector) && ('matchLabels' in selector || 'matchExpressions' in selector);
}

export function isOfKind(claim: OwnerClaim, kind: OwnerKind): boolean {
  return claim.kind === kind.kind && claim.apiVersion === kind.apiVersion;
}

export function labelsOf(object: KubeObject): Readonly<Record<string, string>> {
  const { labels } = object.metadata;
  return isJsonObject(labels) ? labels : {};
}

function isSelected(owner: KubeObject, podLabels: Readonly<Record<string, string>>): boolean {
  const spec = owner['spec'];
  if (!isJsonObject(spec)) return false;
  try {
    const selector = toLabelSelector(spec['selector']);
    return selector.length > 0 && matchesLabels(selector, podLabels);
  } catch (error) {
    if (error instanceof LabelSelectorError) return false;
    throw error;
  }
}

/** A CronJob has no selector; its Jobs' pods carry the labels of its template. */
function hasTemplateLabels(owner: KubeObject, podLabels: Readonly<Record<string, string>>): boolean {
  let node: unknown = owner['spec'];
  for (const field of ['jobTemplate', 'spec', 'template', 'metadata', 'labels']) {
    if (!isJsonObject(node)) return true;
    node = node[field];
  }
  if (!isJsonObject(node)) return true;
  return Object.entries(node).every(
    ([key, value]) => Object.hasOwn(podLabels, key) && podLabels[key] === value,
  );
}
