import { isDeepStrictEqual } from 'node:util';
import {
  acknowledgementRequests,
  type AcknowledgementRequest,
} from '@runtime-enforcer/api/status/violations/acknowledgement';
import { finishSteps, type Steps } from '@runtime-enforcer/api/base/steps';
import { formatFieldError } from '@runtime-enforcer/api/schema/field-error';
import { pickGrantAnnotations } from '@runtime-enforcer/api/policy/exceptions/grants';
import { digestInSteps } from '@runtime-enforcer/api/policy/policy-digest';
import type { SpecReading } from '@runtime-enforcer/api/status/merge-status';
import { differsOnlyInExceptions } from '@runtime-enforcer/api/status/nodes/observed-rules';
import { addLosses } from '@runtime-enforcer/api/status/violations/lost-evidence';
import { findLossesOfEdit, hasUnseenEdit } from '@runtime-enforcer/api/status/violations/narrowed-rules';
import { readStoredStatus } from '@runtime-enforcer/api/status/stored-status';
import { statusMessage } from '@runtime-enforcer/api/status/status-message';
import { CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import {
  parsePolicyInSteps,
  parseWorkloadPolicy,
  type WorkloadPolicy,
  type WorkloadPolicySpec,
} from '@runtime-enforcer/api/resources/workload-policy';
import type {
  LostEvidence,
  WorkloadPolicyStatus,
} from '@runtime-enforcer/api/resources/workload-policy-status';
import {
  storedExceptionsOf,
  withStoredExceptions,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import { type KubeObject, withoutManagedFields, isJsonObject } from '@runtime-enforcer/kube/kube-object';
import { runInSlices } from '@runtime-enforcer/kube/slices';

/** A policy in the cache. */
export interface KnownPolicy {
  /** Without managed fields. */
  readonly object: KubeObject;
  readonly generation: number | undefined;
  readonly reading: SpecReading;
  /** Without its status. Undefined if the spec is invalid. */
  readonly policy: WorkloadPolicy | undefined;
  /** Digest of the spec; empty if the spec is invalid. */
  readonly digest: string;
  /** The version before the last edit, if that changed only exceptions. */
  readonly previous: { readonly spec: WorkloadPolicySpec; readonly digest: string } | undefined;
  /** Where and when its edits have narrowed the rules. Each write of the status includes them, so a failed one loses none. */
  readonly narrowings: readonly LostEvidence[];
  readonly requests: readonly AcknowledgementRequest[];
  /** Milliseconds since 1970. */
  readonly createdAt: number;
}

type ReadSpec = Pick<KnownPolicy, 'reading' | 'policy' | 'digest' | 'narrowings'>;

/** By the object of a watch event, which its store transforms next. */
const readSpecs = new WeakMap<KubeObject, ReadSpec>();

/** Does the work of {@link toKnownPolicy} and {@link toPolicy} in slices, so that a large policy holds up no review. */
export async function readAhead(object: KubeObject, previous?: KnownPolicy): Promise<void> {
  if (previous !== undefined && hasSameSpec(previous, object)) return;
  // The transform meets the same error, and its store reports it.
  const read = await runInSlices(readSpec(object, previous)).catch(() => undefined);
  if (read !== undefined) readSpecs.set(object, read);
}

function hasSameSpec(known: KnownPolicy, object: KubeObject): boolean {
  return isDeepStrictEqual(specOf(known.object), specOf(object));
}

/** Keeps the parsed spec of `previous` if it is unchanged. Most updates of a policy are those of its status. */
export function toKnownPolicy(object: KubeObject, previous?: KnownPolicy): KnownPolicy {
  const { generation, creationTimestamp, annotations } = object.metadata;
  const isSame = previous !== undefined && hasSameSpec(previous, object);
  const { reading, policy, digest, narrowings } = isSame
    ? previous
    : (readSpecs.get(object) ?? finishSteps(readSpec(object, previous)));
  return {
    object: withoutManagedFields(object),
    generation: typeof generation === 'number' ? generation : undefined,
    reading,
    policy,
    digest,
    narrowings,
    previous: isSame ? previous.previous : toPreviousVersion(previous, policy),
    requests: acknowledgementRequests(annotations),
    createdAt: Date.parse(String(creationTimestamp)) || 0,
  };
}

function toPreviousVersion(
  known: KnownPolicy | undefined,
  next: WorkloadPolicy | undefined,
): KnownPolicy['previous'] {
  if (known?.policy === undefined || next === undefined) return undefined;
  const { spec } = known.policy;
  return differsOnlyInExceptions(spec, next.spec) ? { spec, digest: known.digest } : undefined;
}

function* readSpec(object: KubeObject, previous: KnownPolicy | undefined): Steps<ReadSpec> {
  const parsed = yield* parsePolicyInSteps(specOf(object));
  if (parsed.ok) {
    const { spec } = parsed.value;
    const digest = yield* digestInSteps(spec);
    const narrowings = yield* findNarrowings(object, parsed.value, previous);
    return { reading: { ok: true, spec }, policy: parsed.value, digest, narrowings };
  }
  const problem = statusMessage(parsed.errors.map(formatFieldError).join('; '));
  return { reading: { ok: false, problem }, policy: undefined, digest: '', narrowings: [] };
}

/** Only a policy for all pods has verdicts that depend on them. */
function* findNarrowings(
  object: KubeObject,
  policy: WorkloadPolicy,
  previous: KnownPolicy | undefined,
): Steps<LostEvidence[]> {
  if (policy.spec.binding.allPods !== true) return [];
  const now = new Date().toISOString();
  if (previous !== undefined && previous.object.metadata.uid === object.metadata.uid)
    return addLosses(previous.narrowings, yield* findLossesOfEdit(previous.policy?.spec, policy.spec, now));
  // Admission comes here for each write of a status, so the records are not parsed.
  const { observedGeneration, observedTemporaryExceptions } = isJsonObject(object['status'])
    ? object['status']
    : {};
  const status = statusOf({ ...object, status: { observedGeneration, observedTemporaryExceptions } });
  return hasUnseenEdit(policy, status) ? [{ lostAt: now }] : [];
}

/** What can be read of the status of a policy. A writer needs {@link readStoredStatus}. */
export function statusOf({ status }: KubeObject): WorkloadPolicyStatus {
  return readStoredStatus(status).status;
}

/** `status.pods`, without the cost of parsing the status. */
export function storedPods({ status }: KubeObject): unknown {
  return isJsonObject(status) ? status['pods'] : undefined;
}

/** Undefined if the spec is invalid. */
export function toPolicy(object: KubeObject): WorkloadPolicy | undefined {
  const read = readSpecs.get(object);
  if (read !== undefined) return read.policy;
  const parsed = parseWorkloadPolicy(specOf(object));
  return parsed.ok ? parsed.value : undefined;
}

/** {@link toPolicy} for a review. */
export async function readPolicy(object: KubeObject): Promise<WorkloadPolicy | undefined> {
  const parsed = await runInSlices(parsePolicyInSteps(specOf(object)));
  return parsed.ok ? parsed.value : undefined;
}

/** The spec, the temporary exceptions, their grants, and the metadata that the selection of policies and the verdict on a pod read. */
function specOf({ apiVersion, kind, metadata, spec }: KubeObject): object {
  const { name, namespace, creationTimestamp, generation } = metadata;
  const manager = metadata.labels?.[CLUSTER_POLICY_LABEL];
  const read = {
    name,
    namespace,
    creationTimestamp,
    generation,
    labels: manager === undefined ? {} : { [CLUSTER_POLICY_LABEL]: manager },
    annotations: pickGrantAnnotations(metadata.annotations),
  };
  return { apiVersion, kind, metadata: withStoredExceptions(read, storedExceptionsOf(metadata)), spec };
}

/**
 * Whether a policy has `namespaceDefault` or `allPods`. Also true if the spec is invalid, because agents then keep its
 * previous version.
 */
export function asksToBeImplicit({ spec }: KubeObject): boolean {
  const binding = isJsonObject(spec) ? spec['binding'] : undefined;
  return isJsonObject(binding) && (binding['namespaceDefault'] === true || binding['allPods'] === true);
}
