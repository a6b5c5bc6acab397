// A "requested pause" is temporary monitor mode that the controller has added to a WorkloadPolicy for a user with the
// verb `pause` (see pause-request.ts). It is an ordinary temporary exception, so that every release obeys and ends it.
// Only the annotation `paused-by` tells it from the others. In the copy of a cluster policy, requested pauses are the only
// exceptions that do not come from the cluster policy.
import { PAUSED_BY_ANNOTATION } from '../../resources/api-names.ts';
import type { ClusterWorkloadPolicy } from '../../resources/cluster-workload-policy.ts';
import { MAX_EXCEPTIONS, type PolicyException } from '../../resources/policy-exception.ts';
import {
  isTemporary,
  MAX_TEMPORARY_BYTES,
  toStoredExceptions,
} from '../../resources/temporary-exceptions.ts';
import type { WorkloadPolicy, WorkloadPolicySpec } from '../../resources/workload-policy.ts';
import { toPolicyCopy } from '../cluster-policy.ts';
import { isTemporaryMonitor } from './exception-edits.ts';
import { readExceptionAuthors } from './exception-list.ts';
import { exceptionKey } from './exceptions.ts';

type Exceptions = readonly PolicyException[];

/**
 * Returns the requested pauses among the exceptions of a WorkloadPolicy.
 * @param pausedBy the value of the policy's annotation `paused-by`
 */
export function pickRequestedPauses(exceptions: Exceptions, pausedBy: string | undefined): PolicyException[] {
  if (pausedBy === undefined) return [];
  const users = readExceptionAuthors(pausedBy);
  return exceptions.filter((each) => isTemporaryMonitor(each) && users.has(exceptionKey(each)));
}

export function requestedPausesOf({ metadata, spec }: WorkloadPolicy): PolicyException[] {
  return pickRequestedPauses(spec.exceptions ?? [], metadata.annotations.get(PAUSED_BY_ANNOTATION));
}

/** Returns the policy with no other exceptions than its requested pauses. */
export function withOnlyRequestedPauses(policy: WorkloadPolicy): WorkloadPolicy {
  return { ...policy, spec: { ...policy.spec, exceptions: requestedPausesOf(policy) } };
}

/** Whether the temporary exceptions of a list fit into their annotation. A list that is too long is ignored as a whole. */
export function fitsIntoAnnotation(exceptions: Exceptions, maxBytes = MAX_TEMPORARY_BYTES): boolean {
  const bytes = Buffer.byteLength(toStoredExceptions(exceptions)?.text ?? '');
  return bytes <= maxBytes && exceptions.filter(isTemporary).length <= MAX_EXCEPTIONS;
}

/**
 * Adds requested pauses to the spec that a cluster policy gives its copy. They are left out if the cluster policy's own
 * temporary exceptions need their room.
 */
export function withRequestedPauses(spec: WorkloadPolicySpec, pauses: Exceptions): WorkloadPolicySpec {
  const exceptions = [...(spec.exceptions ?? []), ...pauses];
  return pauses.length > 0 && fitsIntoAnnotation(exceptions) ? { ...spec, exceptions } : spec;
}

/** Returns the spec that a stored copy will have once the controller has updated it from the cluster policy `source`. */
export function toUpdatedSpec(copy: WorkloadPolicy, source: ClusterWorkloadPolicy): WorkloadPolicySpec {
  return withRequestedPauses(toPolicyCopy(source, copy.metadata.namespace).spec, requestedPausesOf(copy));
}
