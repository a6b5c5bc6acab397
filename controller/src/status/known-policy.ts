import {
  acknowledgementRequests,
  type AcknowledgementRequest,
} from '@runtime-enforcer/api/status/acknowledgement';
import { formatFieldError, type Parsed } from '@runtime-enforcer/api/schema/field-error';
import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';
import { policyDigest } from '@runtime-enforcer/api/policy/policy-digest';
import { NO_STATUS, type SpecReading } from '@runtime-enforcer/api/status/merge-status';
import { parseWith } from '@runtime-enforcer/api/schema/validators';
import { statusMessage } from '@runtime-enforcer/api/status/status-message';
import { CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import {
  workloadPolicyStatus,
  type WorkloadPolicyStatus,
} from '@runtime-enforcer/api/resources/workload-policy-status';
import { type KubeObject, withoutManagedFields, isJsonObject } from '@runtime-enforcer/kube/kube-object';

/** A policy in the cache. */
export interface KnownPolicy {
  /** Without managed fields. */
  readonly object: KubeObject;
  readonly generation: number | undefined;
  readonly reading: SpecReading;
  /** Set if it is valid and can apply without being named. */
  readonly implicit: WorkloadPolicy | undefined;
  /** Digest of the spec; empty if the spec is invalid. */
  readonly digest: string;
  readonly requests: readonly AcknowledgementRequest[];
  /** Milliseconds since 1970. */
  readonly createdAt: number;
}

export function toKnownPolicy(object: KubeObject): KnownPolicy {
  const { metadata } = object;
  const { generation, creationTimestamp } = metadata;
  const parsed = parsePolicy(object);
  return {
    object: withoutManagedFields(object),
    generation: typeof generation === 'number' ? generation : undefined,
    reading: parsed.ok
      ? { ok: true, spec: parsed.value.spec }
      : { ok: false, problem: statusMessage(parsed.errors.map(formatFieldError).join('; ')) },
    implicit: parsed.ok && isImplicit(parsed.value) ? parsed.value : undefined,
    digest: parsed.ok ? policyDigest(parsed.value.spec) : '',
    requests: acknowledgementRequests(metadata.annotations),
    createdAt: Date.parse(String(creationTimestamp)) || 0,
  };
}

/** The status of a policy; an invalid one counts as empty. */
export function statusOf({ status }: KubeObject): WorkloadPolicyStatus {
  const parsed = parseWith(workloadPolicyStatus, status ?? {});
  return parsed.ok ? parsed.value : NO_STATUS;
}

/** Undefined if the spec is invalid. */
export function toPolicy(object: KubeObject): WorkloadPolicy | undefined {
  const parsed = parsePolicy(object);
  return parsed.ok ? parsed.value : undefined;
}

/** Parses the spec, and the metadata that the selection of policies reads. */
function parsePolicy({ apiVersion, kind, metadata, spec }: KubeObject): Parsed<WorkloadPolicy> {
  const { name, namespace, creationTimestamp } = metadata;
  const labels = { [CLUSTER_POLICY_LABEL]: metadata.labels?.[CLUSTER_POLICY_LABEL] };
  return parseWorkloadPolicy({
    apiVersion,
    kind,
    metadata: {
      name,
      namespace,
      creationTimestamp,
      ...(labels[CLUSTER_POLICY_LABEL] !== undefined && { labels }),
    },
    spec,
  });
}

/**
 * Whether a policy has `namespaceDefault` or `allPods`. Also true if the spec is invalid, because agents then keep its
 * previous version.
 */
export function asksToBeImplicit({ spec }: KubeObject): boolean {
  const binding = isJsonObject(spec) ? spec['binding'] : undefined;
  return isJsonObject(binding) && (binding['namespaceDefault'] === true || binding['allPods'] === true);
}
