// This file reads, parses and updates Kubernetes objects for the commands. An update reads the object, changes it and
// writes it back, and starts again after a conflict.
import { toError } from '@runtime-enforcer/api/base/errors';
import { isDeepStrictEqual } from 'node:util';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import {
  CLUSTER_WORKLOAD_POLICIES,
  WORKLOAD_POLICIES,
  WORKLOAD_POLICY_PROPOSALS,
} from '@runtime-enforcer/api/resources/api-paths';
import { clusterPolicyStatus } from '@runtime-enforcer/api/resources/cluster-policy-status';
import {
  type ClusterWorkloadPolicy,
  parseClusterWorkloadPolicy,
} from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import {
  parseWorkloadPolicyProposal,
  proposalStatus,
  type WorkloadPolicyProposal,
} from '@runtime-enforcer/api/resources/workload-policy-proposal';
import {
  type WorkloadPolicyStatus,
  workloadPolicyStatus,
} from '@runtime-enforcer/api/resources/workload-policy-status';
import {
  type FieldError,
  formatFieldError,
  type Parsed,
  quote,
} from '@runtime-enforcer/api/schema/field-error';
import { parseWith, tolerant, type Check } from '@runtime-enforcer/api/schema/validators';
import { PLUGIN_MANAGER, TEMPORARY_EXCEPTIONS_MANAGER } from '@runtime-enforcer/api/resources/api-names';
import {
  readStoredExceptions,
  storedExceptionsOf,
  temporaryDigestOf,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { isKubeObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { ContendedError, updateWithResult } from '@runtime-enforcer/kube/optimistic-update';
import {
  collectionPath,
  objectPath,
  type ObjectReference,
  type Resource,
} from '@runtime-enforcer/kube/resource-path';
import { kubectl } from '../base/command.ts';
import { prose } from '../base/prose.ts';
import { labelsOf, type Node, type Pod, recordOf, type Stored } from '../base/kube-types.ts';
import { oncePerObject } from '../base/memoize.ts';
import { PluginError } from '../base/plugin-error.ts';
import { inNamespace, named } from '../output/named.ts';
import { toHandoverCommand, withFieldsOfApplier } from './applied-fields.ts';
import { toClusterPolicyOutline, toPolicyOutline } from '@runtime-enforcer/api/resources/policy-outline';
import { ClusterReader } from './cluster-reader.ts';

/** An API resource, together with the TypeScript type `T` of its objects. */
export interface TypedResource<T extends KubeObject = Stored> extends Resource {
  /** This field is never set. It exists only so that the compiler can infer `T`. */
  readonly objectType?: T;
}

export interface NamedResource<T extends KubeObject = Stored> extends TypedResource<T> {
  readonly singular: string;
}

export interface KindResource<T extends KubeObject = Stored> extends NamedResource<T> {
  readonly kind: string;
}

export const POLICIES = withKind(WORKLOAD_POLICIES, 'WorkloadPolicy');
export const PROPOSALS = withKind(WORKLOAD_POLICY_PROPOSALS, 'WorkloadPolicyProposal');
export const CLUSTER_POLICIES = withKind(CLUSTER_WORKLOAD_POLICIES, 'ClusterWorkloadPolicy');
export const PODS: NamedResource<Pod> = { group: '', version: 'v1', plural: 'pods', singular: 'pod' };
export const NODES: TypedResource<Node> = { group: '', version: 'v1', plural: 'nodes' };

/**
 * The query that makes the API server reject unknown fields. Without it, the CRD of an earlier release would silently
 * drop fields such as `allPods` and `extendsDefault`.
 */
const STRICT = { fieldValidation: 'Strict' };

export const UNREADABLE_REMEDY =
  'correct the object with kubectl edit, or use the plugin version that matches the cluster';

function withKind(resource: Resource, kind: string): KindResource {
  return { ...resource, kind, singular: kind.toLowerCase() };
}

/** Returns the resource's name as `-o name` prints it, such as `workloadpolicy.runtimeenforcer.kubewarden.io`. */
export function typeName({ singular, group }: NamedResource): string {
  return group === '' ? singular : `${singular}.${group}`;
}

export interface ObjectRef {
  readonly namespace: string;
  readonly name: string;
}

/** A client, and the namespace in which it looks for objects. A `Connection` is one. */
interface Place {
  readonly client: ApiClient;
  readonly namespace: string;
}

/** Identifies an object. The namespace is absent for a cluster-scoped object. */
type ObjectName = Pick<ObjectReference, 'namespace' | 'name'>;

/** Fetches an object, and returns undefined if it does not exist. */
export async function findObject<T extends KubeObject = Stored>(
  client: ApiClient,
  resource: NamedResource<T>,
  { namespace, name }: ObjectName,
): Promise<T | undefined> {
  const path = objectPath({ resource, namespace, name });
  try {
    const json = await client.request({ path });
    if (isKubeObject(json)) return json as T;
  } catch (error) {
    if (isMissingObject(error)) return undefined;
    throw error;
  }
  throw new PluginError(`${path}: the response is not a Kubernetes object; check the server address`);
}

/** Fetches an object, and throws a PluginError if it does not exist. */
export async function getObject<T extends KubeObject = Stored>(
  client: ApiClient,
  resource: NamedResource<T>,
  target: ObjectName,
): Promise<T> {
  const object = await findObject(client, resource, target);
  if (object === undefined) throw notFound(resource, target);
  return object;
}

export function notFound(
  { singular, plural }: NamedResource<KubeObject>,
  { namespace, name }: ObjectName,
): PluginError {
  const remedy = prose`to list the ${plural}: ${kubectl`get ${plural} ${namespace === undefined ? [] : ['-n', namespace]}`}`;
  return new PluginError(`${singular} ${quote(name)} not found${inNamespace(namespace)}`, remedy);
}

/**
 * Lists the objects in a namespace, or in all namespaces if it is undefined, sorted by namespace and name. A
 * ClusterReader may answer from an earlier list, whereas any other client sends a request.
 */
export async function listObjects<T extends KubeObject = Stored>(
  client: ApiClient,
  resource: TypedResource<T>,
  namespace: string | undefined,
  labelSelector?: string,
): Promise<readonly T[]> {
  const reader = client instanceof ClusterReader ? client : new ClusterReader(client);
  return (await reader.list(resource, namespace, labelSelector)) as readonly T[];
}

/**
 * A function that returns the changed object, or undefined if nothing needs to change. It must be idempotent, because
 * it runs again after a conflict.
 */
export type Change = (current: KubeObject) => KubeObject | undefined;

/**
 * A handle to read and write one Kubernetes object, which need not exist. `get` and `update` throw a PluginError if the
 * object does not exist.
 */
export interface ObjectHandle<T extends KubeObject = Stored> extends ObjectRef {
  readonly client: ApiClient;
  /** The object's kind, name and namespace, as they are written in messages. */
  readonly title: string;
  readonly find: () => Promise<T | undefined>;
  readonly get: () => Promise<T>;
  readonly create: (body: KubeObject) => Promise<unknown>;
  /**
   * Reads the object, passes it to `change`, and writes the result. After a write conflict, it starts again, and it
   * throws a PluginError if the conflicts persist.
   * If a tool such as Argo CD applies the policy server-side, a second request makes that tool the owner of the changed
   * fields in `managedFields`. The tool can then still change or remove those fields.
   */
  readonly update: (change: Change) => Promise<KubeObject>;
  readonly remove: () => Promise<unknown>;
}

/** Creates a handle for an object without sending a request. For a cluster policy, the namespace is ignored. */
export function objectAt<T extends KubeObject = Stored>(
  { client, namespace }: Place,
  resource: KindResource<T>,
  name: string,
): ObjectHandle<T> {
  const isClusterWide = resource === CLUSTER_POLICIES;
  const reference = { resource, namespace: isClusterWide ? undefined : namespace, name };
  /**
   * Applies `edit` to the object and saves it. Returns the saved object as `object`. If the spec changed, it also
   * returns the previous object as `result`.
   */
  async function write(edit: Change) {
    let fieldManager = PLUGIN_MANAGER;
    const decide = (current: KubeObject) => {
      const wanted = edit(current);
      if (wanted !== undefined) fieldManager = fieldManagerFor(current, wanted);
      return { wanted, result: wanted === undefined || hasSameSpec(current, wanted) ? undefined : current };
    };
    const request: ApiClient['request'] = async (given) =>
      await client.request(given.method === 'PUT' ? { ...given, query: { ...STRICT, fieldManager } } : given);
    try {
      return await updateWithResult({ client: { ...client, request }, reference }, decide);
    } catch (error) {
      if (isMissingObject(error)) throw notFound(resource, reference);
      if (!(error instanceof ContendedError)) throw error;
      const message = `${resource.singular} ${quote(name)} was modified concurrently`;
      throw new PluginError(message, 'run the command again', { cause: error });
    }
  }
  async function update(edit: Change): Promise<KubeObject> {
    const { object, result: before } = await write(edit);
    const isPolicy = resource === POLICIES || isClusterWide;
    if (!isPolicy || before === undefined || withFieldsOfApplier(object, before) === undefined) return object;
    await write((current) => withFieldsOfApplier(current, before)).catch((cause: unknown) => {
      throw new PluginError(
        `${resource.singular} ${quote(name)} was changed, but the plugin could not pass the changed fields to the field manager of the tool that applies the policy`,
        prose`the next apply of that tool may report a conflict, or keep the change although the file lacks it. To pass the fields to the tool: ${toHandoverCommand(object)}`,
        { cause },
      );
    });
    return object;
  }
  const collection = collectionPath(resource, reference.namespace);
  return {
    client,
    namespace,
    name,
    title: isClusterWide ? `${resource.kind} ${quote(name)}` : named(resource.kind, { namespace, name }),
    find: async () => await findObject(client, resource, reference),
    get: async () => await getObject(client, resource, reference),
    create: async (body) => await client.request({ method: 'POST', path: collection, query: STRICT, body }),
    update,
    remove: async () => await client.request({ method: 'DELETE', path: objectPath(reference) }),
  };
}

function fieldManagerFor(current: KubeObject, wanted: KubeObject): string {
  const text = storedExceptionsOf(wanted.metadata)?.text;
  const writesExceptions = text !== undefined && text !== storedExceptionsOf(current.metadata)?.text;
  return writesExceptions ? TEMPORARY_EXCEPTIONS_MANAGER : PLUGIN_MANAGER;
}

/** Returns whether two objects have equal specs, ignoring undefined fields and the order of fields. */
export function hasSameSpec(one: KubeObject, other: KubeObject): boolean {
  const specOf = (object: KubeObject): unknown => JSON.parse(JSON.stringify(object['spec'] ?? {}));
  return isDeepStrictEqual(specOf(one), specOf(other));
}

/**
 * Returns the object with the given spec fields replaced. All other fields stay, even those unknown to this release.
 */
export function withSpec(object: KubeObject, fields: object): KubeObject {
  return { ...object, spec: { ...recordOf(object['spec']), ...fields } };
}

/**
 * Parses a WorkloadPolicy, and throws a PluginError if its spec cannot be read. The status may come from a newer
 * release. If the status cannot be read, it is left out, and {@link statusErrorOf} returns the reason.
 */
export function policyOf(object: KubeObject): WorkloadPolicy {
  return withCurrentObservation(readable(object, parseWorkloadPolicy, workloadPolicyStatus));
}

/**
 * Parses a WorkloadPolicy, for callers that do not need its allow-lists. Unlike {@link policyOf}, it accepts a spec
 * that cannot be parsed, so that the policy is not overlooked. The result is then an "outline": a policy with empty
 * rules, whose field `unreadable` holds the parse error.
 */
export function policyOrOutlineOf(object: KubeObject): WorkloadPolicy {
  return withCurrentObservation(readable(object, parseWorkloadPolicy, workloadPolicyStatus, toPolicyOutline));
}

/** Like {@link policyOrOutlineOf}, but parses each object only once, because a command can read a list for each workload. */
export const parsePolicy = oncePerObject(policyOrOutlineOf);

export function clusterPolicyOrOutlineOf(object: KubeObject): ClusterWorkloadPolicy {
  return withCurrentObservation(
    readable(object, parseClusterWorkloadPolicy, clusterPolicyStatus, toClusterPolicyOutline),
  );
}

/**
 * Parses a WorkloadPolicy, or a cluster policy if the object has no namespace. If the spec cannot be parsed, the result
 * is a policy with empty rules, whose field `unreadable` holds the parse error.
 */
export function anyPolicyOf(object: KubeObject): WorkloadPolicy | ClusterWorkloadPolicy {
  return object.metadata.namespace === undefined
    ? clusterPolicyOrOutlineOf(object)
    : policyOrOutlineOf(object);
}

export function isNamespaced(policy: WorkloadPolicy | ClusterWorkloadPolicy): policy is WorkloadPolicy {
  return 'namespace' in policy.metadata;
}

/** Returns a change that sets the mode of a policy or a cluster policy. */
export function toMode(mode: PolicyMode): Change {
  return (policy) => (recordOf(policy['spec'])['mode'] === mode ? undefined : withSpec(policy, { mode }));
}

/**
 * Parses only the status of a policy, so that a spec field from a newer release does not make it unreadable. Throws a
 * PluginError if the status cannot be read.
 */
export function policyStatusOf({ metadata, status }: KubeObject): WorkloadPolicyStatus {
  const parsed = parseWith(tolerant(workloadPolicyStatus), status ?? {});
  if (parsed.ok) return parsed.value;
  throw unreadableStatus({ kind: POLICIES.kind, metadata }, parsed.errors);
}

/**
 * Returns the name of the cluster policy of which this WorkloadPolicy is a copy, if it is one. Unlike
 * {@link managerOf}, it works on an object that has not been parsed.
 */
export function storedManagerOf(object: KubeObject): string | undefined {
  return managerOf({ metadata: { labels: labelsOf(object) } });
}

export function clusterPolicyOf(object: KubeObject): ClusterWorkloadPolicy {
  return withCurrentObservation(readable(object, parseClusterWorkloadPolicy, clusterPolicyStatus));
}

/**
 * Marks a policy's status as out of date, by removing `observedGeneration`, if the temporary exceptions have changed
 * since the controller wrote that status. The generation alone would not show this, because temporary exceptions are
 * stored in an annotation, and changing an annotation does not raise the generation.
 */
function withCurrentObservation<T extends WorkloadPolicy | ClusterWorkloadPolicy>(policy: T): T {
  const { spec, status } = policy;
  if (status === undefined || status.observedTemporaryExceptions === temporaryDigestOf(spec)) return policy;
  const { observedGeneration: _outdated, ...others } = status;
  return { ...policy, status: others };
}

export function proposalOf(object: KubeObject): WorkloadPolicyProposal {
  return readable(object, parseWorkloadPolicyProposal, proposalStatus);
}

/**
 * Returns the error that says why the status of a parsed policy or proposal could not be read, if there is one. Callers
 * must not show such an object as if it simply had no status.
 */
export function statusErrorOf(parsed: object): PluginError | undefined {
  return 'statusError' in parsed && parsed.statusError instanceof PluginError
    ? parsed.statusError
    : undefined;
}

/**
 * Returns its argument, or throws a PluginError if the object's status could not be read. Commands whose answer depends
 * on the status call this first.
 */
export function withReadStatus<T extends object>(parsed: T): T {
  const error = statusErrorOf(parsed);
  if (error !== undefined) throw error;
  return parsed;
}

export async function getPolicy({ client, namespace }: Place, name: string): Promise<WorkloadPolicy> {
  return policyOf(await getObject(client, POLICIES, { namespace, name }));
}

export async function getProposal(connection: Place, name: string): Promise<WorkloadPolicyProposal> {
  const { client, namespace } = connection;
  return proposalOf(await getObject(client, PROPOSALS, { namespace, name }));
}

/** Turns 403 Forbidden into undefined, and rethrows every other error. Pass it to a promise's `catch`. */
export function ignoreForbidden(error: unknown): undefined {
  if (!(error instanceof ApiError) || error.code !== 403) throw error;
}

/**
 * Returns whether an error means that the object does not exist. The API server also answers 404 for an unknown
 * resource type, but only the message for a missing object contains a quoted name.
 */
function isMissingObject(error: unknown): boolean {
  return error instanceof ApiError && error.code === 404 && error.serverMessage.includes('"');
}

export function isMissingKind(error: unknown): boolean {
  return error instanceof ApiError && error.code === 404 && !error.serverMessage.includes('"');
}

/** Turns the error for a CRD that is not installed into an empty list, and rethrows every other error. */
export function ignoreMissingKind(error: unknown): readonly Stored[] {
  if (isMissingKind(error)) return [];
  throw error;
}

function readable<T extends { readonly status?: unknown }>(
  object: KubeObject,
  parse: (input: unknown) => Parsed<T>,
  statusCheck: Check<NonNullable<T['status']>>,
  toOutline?: (object: KubeObject, cause: string) => T | undefined,
): T {
  const parsed = parse({ ...object, status: undefined });
  let value = parsed.ok ? parsed.value : undefined;
  const cause = parsed.ok ? findLaterExceptions(object) : describeUnreadable(object, parsed.errors);
  if (cause !== undefined) value = toOutline?.(object, cause);
  if (value === undefined) throw new PluginError(cause ?? '', UNREADABLE_REMEDY);
  const stored = object['status'];
  if (stored === undefined || stored === null) return value;
  const status = parseWith(tolerant(statusCheck), stored);
  if (status.ok) return { ...value, status: status.value };
  return { ...value, statusError: unreadableStatus(object, status.errors) };
}

/**
 * Returns an error message if a policy has a temporary exception that the plugin cannot parse. This is reported only if
 * the policy's status shows that the controller has read temporary exceptions. The exception may then be in force, so
 * ignoring it would give the user a wrong picture of the policy.
 */
function findLaterExceptions({ kind = 'object', metadata, status }: KubeObject): string | undefined {
  if (recordOf(status)['observedTemporaryExceptions'] === undefined) return undefined;
  const { invalidEntry } = readStoredExceptions(metadata);
  return (
    invalidEntry && `${kind} ${quote(metadata.name)} cannot be read: temporary exception ${invalidEntry}`
  );
}

function unreadableStatus(object: KubeObject, errors: readonly FieldError[]): PluginError {
  const message = `the status of ${describeUnreadable(object, errors)}`;
  return new PluginError(message, 'use the plugin version that matches the cluster');
}

function describeUnreadable(
  { kind = 'object', metadata }: KubeObject,
  [first]: readonly FieldError[],
): string {
  return `${kind} ${quote(metadata.name)} cannot be read: ${first === undefined ? '' : formatFieldError(first)}`;
}

/** Wraps a parser so that it returns its error instead of throwing it. */
export function orError<Value>(parse: (object: KubeObject) => Value): (object: KubeObject) => Value | Error {
  return (object) => {
    try {
      return parse(object);
    } catch (error) {
      return toError(error);
    }
  };
}

export function isParsed<Value>(value: Value | Error): value is Value {
  return !(value instanceof Error);
}

/** Returns the error that says why a policy's spec could not be parsed, or undefined if it was parsed. */
function specErrorOf({
  unreadable,
}: {
  readonly unreadable?: { readonly cause: string };
}): PluginError | undefined {
  return unreadable && new PluginError(unreadable.cause, UNREADABLE_REMEDY);
}

/** Collects the errors of those parsed objects whose spec or status could not be read. */
export function errorsOf(results: readonly (object | Error)[]): readonly Error[] {
  return results.flatMap((each) =>
    each instanceof Error ? each : (specErrorOf(each) ?? statusErrorOf(each) ?? []),
  );
}
