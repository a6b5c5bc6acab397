// Parses cluster policies and their copies in namespaces for the controller's caches, and checks whether a copy is up
// to date.

import { finishSteps, type Steps } from '@runtime-enforcer/api/base/steps';
import { exceptionKey, fingerprint } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import {
  readClusterInSteps,
  distinctNamespaces,
  toPolicyCopy,
  toTrialPolicy,
  WITHOUT_EXCEPTIONS,
} from '@runtime-enforcer/api/policy/cluster-policy';
import { pickAuthorAnnotations } from '@runtime-enforcer/api/policy/exceptions/authorship';
import { CLUSTER_POLICY_LABEL, TEMPORARY_EXCEPTIONS_KEY } from '@runtime-enforcer/api/resources/api-names';
import { CLUSTER_WORKLOAD_POLICIES, WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { PolicyPhase } from '@runtime-enforcer/api/resources/workload-policy-status';
import { formatFieldError } from '@runtime-enforcer/api/schema/field-error';
import {
  lastingExceptions,
  type StoredExceptions,
  storedExceptionsOf,
  temporaryDigestOf,
  toStoredExceptions,
  withStoredExceptions,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import { requestedPausesOf } from '@runtime-enforcer/api/policy/exceptions/requested-pauses';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { isJsonObject, type KubeObject, withoutManagedFields } from '@runtime-enforcer/kube/kube-object';
import { runInSlices } from '@runtime-enforcer/kube/slices';
import { parseAhead, statusOf, toPolicy } from '../status/known-policy.ts';
import type { View, Watches } from '../watches.ts';

export const NO_BACKUP_LABEL = 'velero.io/exclude-from-backup';

/** A cached cluster policy, with either its parsed form or the reason why it is invalid. */
export type KnownClusterPolicy = { readonly object: KubeObject } & Reading;

type Reading =
  | { readonly policy: ClusterWorkloadPolicy; readonly problem?: undefined }
  | { readonly policy?: undefined; readonly problem: string };

export function viewClusterPolicies(watches: Watches): View<KnownClusterPolicy> {
  return watches.view({
    resource: CLUSTER_WORKLOAD_POLICIES,
    transform: toKnownClusterPolicy,
    beforeStore: readClusterAhead,
  });
}

/**
 * The cluster policies that {@link readClusterAhead} has already parsed, by the object of the watch event.
 * {@link toKnownClusterPolicy} looks here first, so that it need not parse the object again.
 */
const readings = new WeakMap<KubeObject, Reading>();

/**
 * Parses a cluster policy in short steps, so that a large policy does not delay the answers to webhooks. A later call
 * of {@link toKnownClusterPolicy} with the same object uses the result.
 */
async function readClusterAhead(object: KubeObject, previous?: KnownClusterPolicy): Promise<void> {
  if (previous !== undefined && versionOf(previous.object) === versionOf(object)) return;
  // An error can be ignored here. `toKnownClusterPolicy` then parses again and throws the same error, and the cache
  // skips this version of the object.
  const reading = await runInSlices(read(object)).catch(() => undefined);
  if (reading !== undefined) readings.set(object, reading);
}

/**
 * Converts a cluster policy to its cached form. The parsed policy of `previous` is reused unless the spec or the
 * temporary exceptions have changed.
 */
export function toKnownClusterPolicy(given: KubeObject, previous?: KnownClusterPolicy): KnownClusterPolicy {
  const object = withoutManagedFields(given);
  if (previous !== undefined && versionOf(previous.object) === versionOf(object))
    return { ...previous, object };
  return { object, ...(readings.get(given) ?? finishSteps(read(object))) };
}

function* read({ apiVersion, kind, metadata, spec }: KubeObject): Steps<Reading> {
  const annotations = pickAuthorAnnotations(metadata.annotations);
  const kept = withStoredExceptions({ annotations }, storedExceptionsOf(metadata));
  const parsed = yield* readClusterInSteps({
    apiVersion,
    kind,
    metadata: { name: metadata.name, ...kept },
    spec,
  });
  return parsed.ok ? { policy: parsed.value } : { problem: parsed.errors.map(formatFieldError).join('; ') };
}

export function validPolicies(known: Iterable<KnownClusterPolicy>): ClusterWorkloadPolicy[] {
  return Array.from(known).flatMap(({ policy }) => policy ?? []);
}

/** The cached fields of a WorkloadPolicy that the controller has created as a cluster policy's copy in a namespace. */
export interface CachedCopy {
  readonly namespace: string;
  readonly name: string;
  readonly uid: string | undefined;
  readonly createdAt: number;
  /** A string that changes whenever the copy's spec or its temporary exceptions change. */
  readonly version: string;
  readonly clusterPolicy: string;
  /** Whether this copy holds the rules of the cluster policy's trial, instead of the enforced rules. */
  readonly isTrial: boolean;
  /** A hash of the copy's spec and temporary exceptions, without `pauses`. It is empty if the spec is invalid. */
  readonly specHash: string;
  /** The pauses that users have requested in this copy. An update from the cluster policy keeps them. */
  readonly pauses: readonly PolicyException[];
  readonly labels: Readonly<Record<string, string>> | undefined;
  /**
   * A hash of the temporary exceptions that are in effect in this copy of a cluster policy. If it differs from
   * `status.observedTemporaryExceptions`, the copy's status is out of date.
   */
  readonly temporaryDigest: string | undefined;
  readonly annotationKeys: readonly string[];
  /** Whether the copy has so many other annotations that the annotation with the temporary exceptions may not fit. */
  readonly isCrowded: boolean;
  /** Whether the copy has finalizers or owner references, through which others could delay or cause its deletion. */
  readonly hasDependencies: boolean;
  readonly isExcludedFromBackups: boolean;
  /** The phase from the copy's status. It is `Transitioning` while the status still describes an earlier spec. */
  readonly phase: PolicyPhase;
  readonly message: string;
  readonly pods: number;
  readonly violationCount: number;
  readonly activeViolationCount: number;
}

export function viewCopies(watches: Watches): View<CachedCopy, 'namespace'> {
  const isCopy = ({ metadata }: KubeObject): boolean => metadata.labels?.[CLUSTER_POLICY_LABEL] !== undefined;
  return watches.view<CachedCopy, 'namespace'>({
    resource: WORKLOAD_POLICIES,
    transform: (object, previous) => (isCopy(object) ? toCachedCopy(object, previous) : undefined),
    indexes: { namespace: ({ namespace }) => [namespace] },
    async beforeStore(object, previous) {
      if (isCopy(object) && previous?.version !== versionOf(object)) await parseAhead(object);
    },
  });
}

export function toCachedCopy(object: KubeObject, previous?: CachedCopy): CachedCopy {
  const { namespace = '', name, uid, labels, generation, finalizers, ownerReferences } = object.metadata;
  const {
    observedGeneration,
    observedTemporaryExceptions,
    phase,
    conditions,
    pods = 0,
    violationCount,
    activeViolationCount,
  } = statusOf(object);
  const version = versionOf(object);
  const { specHash, pauses, temporaryDigest } = previous?.version === version ? previous : hashStored(object);
  const isObserved = observedGeneration === generation && observedTemporaryExceptions === temporaryDigest;
  const binding = isJsonObject(object['spec']) ? object['spec']['binding'] : undefined;
  return {
    namespace,
    name,
    uid,
    createdAt: Date.parse(String(object.metadata['creationTimestamp'])) || 0,
    version,
    clusterPolicy: labels?.[CLUSTER_POLICY_LABEL] ?? '',
    isTrial: isJsonObject(binding) && binding['trial'] === true,
    specHash,
    pauses,
    labels,
    temporaryDigest,
    annotationKeys: Object.keys(object.metadata.annotations ?? {}),
    isCrowded: isCrowded(object.metadata.annotations),
    hasDependencies: finalizers !== undefined || ownerReferences !== undefined,
    isExcludedFromBackups: labels?.[NO_BACKUP_LABEL] === 'true',
    phase: (isObserved ? phase : undefined) ?? 'Transitioning',
    message: conditions.find(({ type }) => type === 'Ready')?.message ?? '',
    pods,
    violationCount,
    activeViolationCount,
  };
}

type WantedHashes = Readonly<Record<'enforced' | 'trial', string | undefined>>;

/**
 * For each cluster policy, the hash of the rules that its copy should have, by namespace. A hash is computed when it is
 * first needed. Only a namespace that an exception names has rules of its own, so all other namespaces share one hash.
 */
const wantedHashes = new WeakMap<ClusterWorkloadPolicy, Map<string, WantedHashes | undefined>>();

/**
 * Returns whether a copy is up to date: it belongs to this cluster policy, and has its current rules for the namespace.
 */
export function isCopyOf(copy: CachedCopy, policy: ClusterWorkloadPolicy): boolean {
  const byNamespace = wantedHashes.getOrInsertComputed(
    policy,
    () => new Map(Array.from(distinctNamespaces(policy), (each) => [each, undefined])),
  );
  const namespace = byNamespace.has(copy.namespace) ? copy.namespace : WITHOUT_EXCEPTIONS;
  let hashes = byNamespace.get(namespace);
  if (hashes === undefined) {
    const trial = toTrialPolicy(policy, namespace);
    hashes = { enforced: hashWanted(toPolicyCopy(policy, namespace)), trial: trial && hashWanted(trial) };
    byNamespace.set(namespace, hashes);
  }
  const wanted = hashes[copy.isTrial ? 'trial' : 'enforced'];
  return copy.clusterPolicy === policy.metadata.name && copy.specHash === wanted;
}

function versionOf({ metadata }: KubeObject): string {
  const temporary = storedExceptionsOf(metadata);
  return `${metadata.uid}/${String(metadata['generation'])}/${temporary ? fingerprint(temporary) : ''}`;
}

function hashStored(object: KubeObject): Pick<CachedCopy, 'specHash' | 'pauses' | 'temporaryDigest'> {
  const policy = toPolicy(object);
  if (policy === undefined) return { specHash: '', pauses: [], temporaryDigest: undefined };
  const pauses = requestedPausesOf(policy);
  const copied = policy.spec.exceptions?.filter((each) => !pauses.includes(each));
  const temporary = pauses.length === 0 ? storedExceptionsOf(object.metadata) : toStoredExceptions(copied);
  return {
    specHash: hashPolicy(policy, temporary),
    pauses,
    temporaryDigest: temporaryDigestOf(policy.spec),
  };
}

function hashWanted(policy: WorkloadPolicy): string {
  return hashPolicy(policy, toStoredExceptions(policy.spec.exceptions));
}

function hashPolicy({ metadata, spec }: WorkloadPolicy, temporary: StoredExceptions | undefined): string {
  const { exceptions, ...rules } = spec;
  const lasting = lastingExceptions(exceptions).map(exceptionKey);
  return fingerprint([workloadPolicyObject({ metadata, spec: rules })['spec'], lasting, temporary]);
}

/**
 * The most annotations, and bytes of annotations, that the chart's admission policy allows on a cluster policy's copy
 * in a namespace. The annotation with the temporary exceptions does not count towards the bytes. A copy that was
 * created under an earlier release can have more.
 */
const MAX_ANNOTATIONS = 400;
const MAX_OTHER_ANNOTATION_BYTES = 120_000;

function isCrowded(annotations: Readonly<Record<string, string>> = {}): boolean {
  const entries = Object.entries(annotations);
  let bytes = 0;
  for (const [key, value] of entries)
    if (key !== TEMPORARY_EXCEPTIONS_KEY) bytes += key.length + Buffer.byteLength(value);
  return entries.length > MAX_ANNOTATIONS + 1 || bytes > MAX_OTHER_ANNOTATION_BYTES;
}
