// Parses the WorkloadPolicies that the controller caches. Parsing a large policy is slow, so this file can reuse the
// result for an unchanged spec, and can parse in short steps between which the event loop answers webhooks.

import { isDeepStrictEqual } from 'node:util';
import { acknowledgementRequests, type AcknowledgementRequest } from './merging/acknowledgement.ts';
import { finishSteps, type Steps } from '@runtime-enforcer/api/base/steps';
import { formatFieldError, type Parsed } from '@runtime-enforcer/api/schema/field-error';
import { pickAuthorAnnotations } from '@runtime-enforcer/api/policy/exceptions/authorship';
import { digestInSteps } from '@runtime-enforcer/api/policy/policy-digest';
import type { SpecReading } from './merging/merge-status.ts';
import { differsOnlyInExceptions, hasObservedRules } from '@runtime-enforcer/api/status/nodes/observed-rules';
import { addLosses } from '@runtime-enforcer/api/status/violations/lost-evidence';
import {
  findLossesOfEdit,
  hasUnseenEdit,
  restartsMonitoring,
} from '@runtime-enforcer/api/status/violations/narrowed-rules';
import { readStoredStatus } from '@runtime-enforcer/api/status/stored-status';
import { statusMessage } from '@runtime-enforcer/api/status/status-message';
import { CLUSTER_POLICY_LABEL, PROMOTED_FROM_LABEL } from '@runtime-enforcer/api/resources/api-names';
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

/** A WorkloadPolicy in the controller's cache, together with what has been parsed and computed from it. */
export interface KnownPolicy {
  /** The object as the API server sent it, without `metadata.managedFields`. */
  readonly object: KubeObject;
  readonly generation: number | undefined;
  readonly reading: SpecReading;
  /** The parsed policy without its status, or undefined if the spec is invalid. */
  readonly policy: WorkloadPolicy | undefined;
  /** A hash of the spec, which is compared with the hash that each agent reports. It is empty for an invalid spec. */
  readonly digest: string;
  /**
   * The spec before the last edit. It is set only if that edit changed nothing but exceptions. A node that has not
   * loaded the edit yet is then still up to date for all workloads to which the changed exceptions do not apply.
   */
  readonly previous: { readonly spec: WorkloadPolicySpec; readonly digest: string } | undefined;
  /**
   * The edits that made the policy stricter, as items for `status.lostEvidence`. Before such an edit, execs that only
   * the stricter rules deny were not reported, so that time does not show that a workload is ready for protect mode.
   * Every write of the status includes the whole list, so a failed write loses nothing.
   */
  readonly narrowings: readonly LostEvidence[];
  /** When this leader last saw an edit that made the rules stricter, for `status.rulesSince`. */
  readonly rulesSince: string | undefined;
  readonly requests: readonly AcknowledgementRequest[];
  /** The policy's creation time, in milliseconds since 1970. */
  readonly createdAt: number;
}

type StricterEdits = Pick<KnownPolicy, 'narrowings' | 'rulesSince'>;
type ReadSpec = Pick<KnownPolicy, 'reading' | 'policy' | 'digest'> & StricterEdits;

const NO_EDITS: StricterEdits = { narrowings: [], rulesSince: undefined };

/**
 * The results of {@link parseAhead} and {@link readAhead}, by the object of the watch event. Every view of the watch
 * receives the same object, so its spec is parsed only once.
 */
const parsedSpecs = new WeakMap<KubeObject, Parsed<WorkloadPolicy>>();
const readSpecs = new WeakMap<KubeObject, ReadSpec>();

/**
 * Parses the spec of a policy in short steps, so that a large policy does not delay the answers to webhooks. A later
 * call of {@link toPolicy} with the same object uses the result.
 */
export async function parseAhead(object: KubeObject): Promise<void> {
  // An error can be ignored here. `toPolicy` then parses the spec again and throws the same error, and the cache skips
  // this version of the object.
  await runInSlices(parseSpec(object)).catch(() => undefined);
}

/** Like {@link parseAhead}, but also prepares what {@link toKnownPolicy} computes from the spec. */
export async function readAhead(object: KubeObject, previous?: KnownPolicy): Promise<void> {
  if (previous !== undefined && hasSameSpec(previous, object)) return;
  const read = await runInSlices(readSpec(object, previous)).catch(() => undefined);
  if (read !== undefined) readSpecs.set(object, read);
}

function hasSameSpec(known: KnownPolicy, object: KubeObject): boolean {
  return isDeepStrictEqual(specOf(known.object), specOf(object));
}

/**
 * Converts a policy from the API server to its cached form. Most updates change only the status, so the parsed spec of
 * `previous` is reused if the spec is unchanged.
 */
export function toKnownPolicy(object: KubeObject, previous?: KnownPolicy): KnownPolicy {
  const { generation, creationTimestamp, annotations } = object.metadata;
  const isSame = previous !== undefined && hasSameSpec(previous, object);
  const { reading, policy, digest, narrowings, rulesSince } = isSame
    ? previous
    : (readSpecs.get(object) ?? finishSteps(readSpec(object, previous)));
  return {
    object: withoutManagedFields(object),
    generation: typeof generation === 'number' ? generation : undefined,
    reading,
    policy,
    digest,
    narrowings,
    rulesSince,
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

function* parseSpec(object: KubeObject): Steps<Parsed<WorkloadPolicy>> {
  const parsed = parsedSpecs.get(object) ?? (yield* parsePolicyInSteps(specOf(object)));
  parsedSpecs.set(object, parsed);
  return parsed;
}

function* readSpec(object: KubeObject, previous: KnownPolicy | undefined): Steps<ReadSpec> {
  const parsed = yield* parseSpec(object);
  if (parsed.ok) {
    const { spec } = parsed.value;
    const digest = yield* digestInSteps(spec);
    const edits = yield* findStricterEdits(object, parsed.value, previous);
    return { reading: { ok: true, spec }, policy: parsed.value, digest, ...edits };
  }
  const problem = statusMessage(parsed.errors.map(formatFieldError).join('; '));
  return { reading: { ok: false, problem }, policy: undefined, digest: '', ...NO_EDITS };
}

/** Adds the latest edit to those that made a policy stricter. Only a policy with `binding.allPods` gets `narrowings`. */
function* findStricterEdits(
  object: KubeObject,
  policy: WorkloadPolicy,
  previous: KnownPolicy | undefined,
): Steps<StricterEdits> {
  const isKnown = previous !== undefined && previous.object.metadata.uid === object.metadata.uid;
  const { spec } = policy;
  // If the cache has no version to compare with and the status describes an older spec, there was an edit that this
  // controller did not see. That edit is assumed to have made the policy stricter, unless it only changed the mode or
  // the exceptions. In a policy for all pods, even the removal of an exception must be recorded as a loss.
  if (!isKnown && !hasUnseenEdit(policy, observedVersionOf(object))) return NO_EDITS;
  if (!isKnown && spec.binding.allPods !== true && hasObservedRules(spec, statusOf(object))) return NO_EDITS;
  const earlier = isKnown ? previous : NO_EDITS;
  const before = isKnown ? previous.policy?.spec : undefined;
  const now = new Date().toISOString();
  const rulesSince = (yield* restartsMonitoring(before, spec)) ? now : earlier.rulesSince;
  if (spec.binding.allPods !== true) return { narrowings: [], rulesSince };
  return {
    narrowings: addLosses(earlier.narrowings, yield* findLossesOfEdit(before, spec, now)),
    rulesSince,
  };
}

/** Parses only the fields of the status that say which version of the policy it describes, which saves time. */
function observedVersionOf(object: KubeObject): WorkloadPolicyStatus {
  const { observedGeneration, observedTemporaryExceptions } = isJsonObject(object['status'])
    ? object['status']
    : {};
  return statusOf({ ...object, status: { observedGeneration, observedTemporaryExceptions } });
}

/**
 * Returns the readable part of a policy's status, and silently leaves out what cannot be parsed. Code that writes the
 * status back must use {@link readStoredStatus} instead, or it would lose what was left out.
 */
export function statusOf({ status }: KubeObject): WorkloadPolicyStatus {
  return readStoredStatus(status).status;
}

/** Returns the unchecked value of `status.pods`, without the cost of parsing the whole status. */
export function storedPods({ status }: KubeObject): unknown {
  return isJsonObject(status) ? status['pods'] : undefined;
}

/** Parses a policy without its status. Returns undefined if the spec is invalid. */
export function toPolicy(object: KubeObject): WorkloadPolicy | undefined {
  const parsed = parsedSpecs.get(object) ?? parseWorkloadPolicy(specOf(object));
  return parsed.ok ? parsed.value : undefined;
}

/** Parses a policy like {@link toPolicy}, but in short steps, so that other webhook requests are answered meanwhile. */
export async function readPolicy(object: KubeObject): Promise<WorkloadPolicy | undefined> {
  const parsed = await runInSlices(parsePolicyInSteps(specOf(object)));
  return parsed.ok ? parsed.value : undefined;
}

/**
 * Returns the parts of a policy that decide where and how it applies: the spec, the temporary exceptions, the
 * annotations on who added each exception, and a few fields of the metadata. If these parts are equal in two versions
 * of a policy, the policy need not be parsed again.
 */
export function specOf({ apiVersion, kind, metadata, spec }: KubeObject): object {
  const { name, namespace, creationTimestamp, generation } = metadata;
  const labels = Object.entries(metadata.labels ?? {}).filter(
    ([key]) => key === CLUSTER_POLICY_LABEL || key === PROMOTED_FROM_LABEL,
  );
  const read = {
    name,
    namespace,
    creationTimestamp,
    generation,
    labels: Object.fromEntries(labels),
    annotations: pickAuthorAnnotations(metadata.annotations),
  };
  return { apiVersion, kind, metadata: withStoredExceptions(read, storedExceptionsOf(metadata)), spec };
}

/**
 * Returns whether a policy asks to apply to pods that do not name it in their label, through `binding.namespaceDefault`
 * or `binding.allPods`. The rest of the spec is not validated, because agents keep enforcing the previous version of a
 * policy that has become invalid.
 */
export function asksToBeImplicit({ spec }: KubeObject): boolean {
  const binding = isJsonObject(spec) ? spec['binding'] : undefined;
  return isJsonObject(binding) && (binding['namespaceDefault'] === true || binding['allPods'] === true);
}
