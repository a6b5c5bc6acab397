import {
  acknowledgementRequests,
  type AcknowledgementRequest,
} from '@runtime-enforcer/api/status/acknowledgement';
import { formatFieldError } from '@runtime-enforcer/api/schema/field-error';
import { policyDigest } from '@runtime-enforcer/api/policy/policy-digest';
import { NO_STATUS, type SpecReading } from '@runtime-enforcer/api/status/merge-status';
import { parseWith } from '@runtime-enforcer/api/schema/validators';
import { statusMessage } from '@runtime-enforcer/api/status/status-message';
import { parseWorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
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
  /** Digest of the spec; empty if the spec is invalid. */
  readonly digest: string;
  readonly requests: readonly AcknowledgementRequest[];
  /** Milliseconds since 1970. */
  readonly createdAt: number;
}

export function toKnownPolicy(object: KubeObject): KnownPolicy {
  const { apiVersion, kind, metadata, spec } = object;
  const { name, namespace, generation, creationTimestamp } = metadata;
  const parsed = parseWorkloadPolicy({ apiVersion, kind, metadata: { name, namespace }, spec });
  return {
    object: withoutManagedFields(object),
    generation: typeof generation === 'number' ? generation : undefined,
    reading: parsed.ok
      ? { ok: true, spec: parsed.value.spec }
      : { ok: false, problem: statusMessage(parsed.errors.map(formatFieldError).join('; ')) },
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

/** Also true if the spec is invalid, because agents then keep its previous version. */
export function asksToBeDefault({ object: { spec } }: KnownPolicy): boolean {
  return isJsonObject(spec) && isJsonObject(spec['binding']) && spec['binding']['namespaceDefault'] === true;
}
