import type {
  CoreV1Event,
  V1Container,
  V1CronJob,
  V1DaemonSet,
  V1Deployment,
  V1Job,
  V1Node,
  V1ObjectMeta,
  V1OwnerReference,
  V1Pod,
  V1PodSpec,
  V1PodTemplateSpec,
  V1ReplicaSet,
  V1StatefulSet,
} from '@kubernetes/client-node';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';

/**
 * Converts a type of the Kubernetes client library to the JSON that the API server returns, where times are strings.
 */
export type Model<T> = T extends Date
  ? string
  : T extends readonly (infer Item)[]
    ? readonly Model<Item>[]
    : T extends object
      ? { readonly [Field in keyof T]: Model<T[Field]> }
      : T;

/** A Kubernetes object as the API server returned it. */
export type Stored<T = unknown> = KubeObject & { readonly metadata: Model<V1ObjectMeta> } & Model<T>;

/**
 * The type of data that should have the shape `T`, but that nothing has validated, such as a manifest from a file. The
 * compiler knows the field names, but requires `?.` at each step and a function such as {@link textOf} or
 * {@link listOf} to read a value. That guards the reading code against missing fields and values of the wrong type.
 * Every {@link Model} can be used as this type too.
 */
export type Unchecked<T> = T extends Date | string | number | boolean
  ? unknown
  : T extends readonly (infer Item)[]
    ? readonly Unchecked<Item>[] | NotAList
    : T extends ReadonlyMap<string, infer Value>
      ? Readonly<Record<string, Unchecked<Value> | null | undefined>>
      : { readonly [Field in keyof T]?: Unchecked<NonNullable<T[Field]>> | null | undefined };

interface NotAList {
  readonly isList: false;
}

export type Pod = Stored<V1Pod>;
export type Node = Stored<V1Node>;
export type Event = Stored<CoreV1Event>;
export type PodTemplate = Unchecked<V1PodTemplateSpec>;
export type PodSpec = Unchecked<V1PodSpec>;
export type Container = Unchecked<V1Container>;
/**
 * A workload of any kind, with the fields of all built-in kinds. A workload can also be a custom resource with any
 * content, so the fields are typed as unvalidated.
 */
export type Workload = Stored &
  Unchecked<{
    spec: Fields<'spec'>;
    status: Fields<'status'>;
  }>;

type Fields<Part extends 'spec' | 'status'> = NonNullable<V1Deployment[Part]> &
  NonNullable<V1StatefulSet[Part]> &
  NonNullable<V1DaemonSet[Part]> &
  NonNullable<V1ReplicaSet[Part]> &
  NonNullable<V1Job[Part]> &
  NonNullable<V1CronJob[Part]>;

/** Casts parsed JSON to `Unchecked<T>`, so that its fields can be read safely by name. It validates nothing. */
export function unchecked<T extends object>(json: unknown): Unchecked<T> {
  return recordOf(json) as Unchecked<T>;
}

/**
 * Gives access to the fields of a policy or proposal without parsing it. Use it where an object that this release
 * cannot parse must not cause an error.
 */
export function uncheckedPolicy(json: unknown): Unchecked<WorkloadPolicy> {
  return unchecked<WorkloadPolicy>(json);
}

/** Returns a string or a number as a string, and an empty string for any other value. */
export function textOf(value: unknown): string {
  return typeof value === 'string' || typeof value === 'number' ? String(value) : '';
}

export function numberOf(value: unknown): number | undefined {
  return typeof value === 'number' ? value : undefined;
}

/** Returns the items of a list without the null items, or an empty list if the value is not a list. */
export function listOf<Item>(value: readonly Item[] | NotAList | null | undefined): readonly Item[] {
  return Array.isArray(value) ? (value as readonly Item[]).filter((item) => item !== null) : [];
}

/** Returns the value if it is a JSON object, and an empty object otherwise. */
export function recordOf(value: unknown): Readonly<Record<string, unknown>> {
  return isJsonObject(value) ? value : {};
}

/** Returns the string-valued entries of an object, such as labels or annotations, as a map. */
export function textsOf(value: unknown): ReadonlyMap<string, string> {
  const entries = Object.entries(recordOf(value));
  return new Map(entries.filter((entry): entry is [string, string] => typeof entry[1] === 'string'));
}

export function labelsOf(object: PodTemplate | KubeObject): ReadonlyMap<string, string> {
  return textsOf(object.metadata?.labels);
}

/** Returns the first owner of an object as `Kind/name`, or an empty string if it has no owner. */
export function ownerOf({ metadata }: KubeObject): string {
  const [owner] = listOf(unchecked<V1ObjectMeta>(metadata).ownerReferences);
  return owner === undefined ? '' : `${textOf(owner.kind)}/${textOf(owner.name)}`;
}

/** Returns the owner reference that has `controller: true`. */
export function controllerOf({ metadata }: Stored): Model<V1OwnerReference> | undefined {
  return metadata.ownerReferences?.find(({ controller }) => controller === true);
}

export type Condition = Readonly<Record<'status' | 'reason' | 'message', string>>;

export function findCondition(object: KubeObject, type: string): Condition | undefined {
  const { conditions } = unchecked<NonNullable<V1Pod['status']>>(object['status']);
  const found = listOf(conditions).find((each) => each.type === type);
  return (
    found && { status: textOf(found.status), reason: textOf(found.reason), message: textOf(found.message) }
  );
}

/** Returns the object's status condition of this type, but only if its status is True. */
export function activeCondition(object: KubeObject, type: string): Condition | undefined {
  const condition = findCondition(object, type);
  return condition?.status === 'True' ? condition : undefined;
}

export function isFinished({ status }: Pod): boolean {
  return status?.phase === 'Succeeded' || status?.phase === 'Failed';
}

/** Converts a timestamp to milliseconds since the epoch. A missing or invalid timestamp gives 0. */
export function toMs(timestamp: string | undefined): number {
  return Date.parse(timestamp ?? '') || 0;
}

/** Returns when an object was created, in milliseconds since the epoch, or 0 if the object does not say. */
export function createdMsOf({ metadata }: Pod | KubeObject | WorkloadPolicy): number {
  return toMs(String(metadata.creationTimestamp));
}
