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

/** A model of the Kubernetes API as the API server returns it: validated JSON, with times as strings. */
export type Model<T> = T extends Date
  ? string
  : T extends readonly (infer Item)[]
    ? readonly Model<Item>[]
    : T extends object
      ? { readonly [Field in keyof T]: Model<T[Field]> }
      : T;

/** An object that the API server returned. */
export type Stored<T = unknown> = KubeObject & { readonly metadata: Model<V1ObjectMeta> } & Model<T>;

/**
 * A model that nothing has validated, from a file or a custom resource. The compiler knows its field names, and
 * demands `?.` at each step and {@link textOf}, {@link listOf} or the like at the end, so no value makes a reader
 * throw. Every {@link Model} is also one of these.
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
/** The fields of all kinds of workloads. A custom resource can be one, so they are unchecked. */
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

/** Names the fields of parsed JSON. `T` is a Kubernetes model or any other interface. */
export function unchecked<T extends object>(json: unknown): Unchecked<T> {
  return recordOf(json) as Unchecked<T>;
}

/** A policy or proposal as it is stored, for readers that must not fail on one that this version cannot parse. */
export function uncheckedPolicy(json: unknown): Unchecked<WorkloadPolicy> {
  return unchecked<WorkloadPolicy>(json);
}

/** A string or number as a string; empty for any other value. */
export function textOf(value: unknown): string {
  return typeof value === 'string' || typeof value === 'number' ? String(value) : '';
}

export function numberOf(value: unknown): number | undefined {
  return typeof value === 'number' ? value : undefined;
}

/** The items other than null; empty for a value that is not a list. */
export function listOf<Item>(value: readonly Item[] | NotAList | null | undefined): readonly Item[] {
  return Array.isArray(value) ? (value as readonly Item[]).filter((item) => item !== null) : [];
}

/** The fields of an object; none for any other value. */
export function recordOf(value: unknown): Readonly<Record<string, unknown>> {
  return isJsonObject(value) ? value : {};
}

/** The entries of an object that are strings, such as labels. */
export function textsOf(value: unknown): ReadonlyMap<string, string> {
  const entries = Object.entries(recordOf(value));
  return new Map(entries.filter((entry): entry is [string, string] => typeof entry[1] === 'string'));
}

export function labelsOf(object: PodTemplate | KubeObject): ReadonlyMap<string, string> {
  return textsOf(object.metadata?.labels);
}

/** The first owner as `Kind/name`; empty if there is none. */
export function ownerOf({ metadata }: KubeObject): string {
  const [owner] = listOf(unchecked<V1ObjectMeta>(metadata).ownerReferences);
  return owner === undefined ? '' : `${textOf(owner.kind)}/${textOf(owner.name)}`;
}

/** The owner that manages the object. */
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

/** The condition of a type, if its status is True. */
export function activeCondition(object: KubeObject, type: string): Condition | undefined {
  const condition = findCondition(object, type);
  return condition?.status === 'True' ? condition : undefined;
}

export function isFinished({ status }: Pod): boolean {
  return status?.phase === 'Succeeded' || status?.phase === 'Failed';
}
