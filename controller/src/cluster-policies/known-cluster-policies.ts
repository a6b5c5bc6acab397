import { finishSteps, type Steps } from '@runtime-enforcer/api/base/steps';
import { exceptionKey, fingerprint } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import {
  readClusterInSteps,
  distinctNamespaces,
  toManagedPolicy,
  toTrialPolicy,
  WITHOUT_EXCEPTIONS,
} from '@runtime-enforcer/api/policy/cluster-policy';
import { pickGrantAnnotations } from '@runtime-enforcer/api/policy/exceptions/grants';
import { CLUSTER_POLICY_LABEL, TEMPORARY_EXCEPTIONS_KEY } from '@runtime-enforcer/api/resources/api-names';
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
import { isJsonObject, type KubeObject, withoutManagedFields } from '@runtime-enforcer/kube/kube-object';
import { runInSlices } from '@runtime-enforcer/kube/slices';
import { readAhead, statusOf, toPolicy } from '../status/known-policy.ts';

export const NO_BACKUP_LABEL = 'velero.io/exclude-from-backup';

/** A cluster policy in a cache, or why it is invalid. */
export type KnownClusterPolicy = { readonly object: KubeObject } & Reading;

type Reading =
  | { readonly policy: ClusterWorkloadPolicy; readonly problem?: undefined }
  | { readonly policy?: undefined; readonly problem: string };

/** By the object of a watch event, which its store transforms next. */
const readings = new WeakMap<KubeObject, Reading>();

/** Does the work of {@link toKnownClusterPolicy} in slices, so that a large policy holds up no review. */
export async function readClusterAhead(object: KubeObject, previous?: KnownClusterPolicy): Promise<void> {
  if (previous !== undefined && versionOf(previous.object) === versionOf(object)) return;
  // The transform meets the same error, and its store reports it.
  const reading = await runInSlices(read(object)).catch(() => undefined);
  if (reading !== undefined) readings.set(object, reading);
}

/** Keeps the parsed spec of `previous` if only the status or other metadata has changed. */
export function toKnownClusterPolicy(given: KubeObject, previous?: KnownClusterPolicy): KnownClusterPolicy {
  const object = withoutManagedFields(given);
  if (previous !== undefined && versionOf(previous.object) === versionOf(object))
    return { ...previous, object };
  return { object, ...(readings.get(given) ?? finishSteps(read(object))) };
}

function* read({ apiVersion, kind, metadata, spec }: KubeObject): Steps<Reading> {
  const annotations = pickGrantAnnotations(metadata.annotations);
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

/** What a cache keeps of a managed policy. */
export interface ManagedCopy {
  readonly namespace: string;
  readonly name: string;
  readonly uid: string | undefined;
  readonly createdAt: number;
  /** Changes with the spec and the temporary exceptions. */
  readonly version: string;
  readonly clusterPolicy: string;
  /** It holds the rules on trial. */
  readonly isTrial: boolean;
  /** Of the spec and the temporary exceptions. Empty if the spec is invalid. */
  readonly specHash: string;
  /** The digest of the temporary exceptions that have an effect. */
  readonly temporaryDigest: string | undefined;
  readonly annotationKeys: readonly string[];
  /** Its other annotations leave no room for the temporary exceptions. */
  readonly isCrowded: boolean;
  /** Whether it has finalizers or owners, which would let others delay or cause its deletion. */
  readonly hasDependencies: boolean;
  readonly isExcludedFromBackups: boolean;
  /** `Transitioning` until the status describes the current spec. */
  readonly phase: PolicyPhase;
  readonly message: string;
  readonly pods: number;
  readonly violationCount: number;
  readonly activeViolationCount: number;
}

/** Does the work of {@link toManagedCopy} in slices. */
export async function readCopyAhead(object: KubeObject, previous?: ManagedCopy): Promise<void> {
  if (previous?.version !== versionOf(object)) await readAhead(object);
}

export function toManagedCopy(object: KubeObject, previous?: ManagedCopy): ManagedCopy {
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
  const { specHash, temporaryDigest } = previous?.version === version ? previous : hashStored(object);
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

/** By namespace, each computed at its first use. Namespaces without exceptions share one entry. */
const wantedHashes = new WeakMap<ClusterWorkloadPolicy, Map<string, WantedHashes | undefined>>();

/** Whether a managed policy has the rules and the label that a cluster policy gives to its namespace. */
export function isCopyOf(copy: ManagedCopy, policy: ClusterWorkloadPolicy): boolean {
  const byNamespace =
    wantedHashes.get(policy) ?? new Map(Array.from(distinctNamespaces(policy), (each) => [each, undefined]));
  wantedHashes.set(policy, byNamespace);
  const namespace = byNamespace.has(copy.namespace) ? copy.namespace : WITHOUT_EXCEPTIONS;
  let hashes = byNamespace.get(namespace);
  if (hashes === undefined) {
    const trial = toTrialPolicy(policy, namespace);
    hashes = { enforced: hashWanted(toManagedPolicy(policy, namespace)), trial: trial && hashWanted(trial) };
    byNamespace.set(namespace, hashes);
  }
  const wanted = hashes[copy.isTrial ? 'trial' : 'enforced'];
  return copy.clusterPolicy === policy.metadata.name && copy.specHash === wanted;
}

function versionOf({ metadata }: KubeObject): string {
  const temporary = storedExceptionsOf(metadata);
  return `${metadata.uid}/${String(metadata['generation'])}/${temporary ? fingerprint(temporary) : ''}`;
}

function hashStored(object: KubeObject): Pick<ManagedCopy, 'specHash' | 'temporaryDigest'> {
  const policy = toPolicy(object);
  if (policy === undefined) return { specHash: '', temporaryDigest: undefined };
  return {
    specHash: hashPolicy(policy, storedExceptionsOf(object.metadata)),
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

/** The limits of the chart's admission policy for managed policies, which a copy from an earlier release can exceed. */
const MAX_ANNOTATIONS = 400;
const MAX_OTHER_ANNOTATION_BYTES = 120_000;

function isCrowded(annotations: Readonly<Record<string, string>> = {}): boolean {
  const entries = Object.entries(annotations);
  let bytes = 0;
  for (const [key, value] of entries)
    if (key !== TEMPORARY_EXCEPTIONS_KEY) bytes += key.length + Buffer.byteLength(value);
  return entries.length > MAX_ANNOTATIONS + 1 || bytes > MAX_OTHER_ANNOTATION_BYTES;
}
