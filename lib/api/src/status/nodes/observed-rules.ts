/**
 * Writes and reads `status.observedRules`, which holds digests of a policy's rules and of each of its exceptions. Many
 * workloads share one policy, and most edits only change an exception for one of them. The digests show that the other
 * workloads are not affected, so they do not become "not confirmed" while the edit reaches the nodes. They also show
 * a new leader whether an edit that no controller has seen changed the rules.
 */
import { isDeepStrictEqual } from 'node:util';
import {
  exceptionKey,
  exceptionsFor,
  type ExceptionSubject,
  fingerprint,
} from '../../policy/exceptions/exceptions.ts';
import { policyDigest } from '../../policy/policy-digest.ts';
import { POLICY_MODES } from '../../resources/container-rules.ts';
import type { PolicyException } from '../../resources/policy-exception.ts';
import type { WorkloadPolicy, WorkloadPolicySpec } from '../../resources/workload-policy.ts';
import {
  MAX_OBSERVED_EXCEPTIONS,
  type ObservedRules,
  type WorkloadPolicyStatus,
} from '../../resources/workload-policy-status.ts';
import type { Writable } from '../../base/writable.ts';

type Summary = Pick<ObservedRules, 'digest' | 'exceptions'>;
type ObservedException = Summary['exceptions'][number];

const summaries = new WeakMap<WorkloadPolicySpec, Summary>();

/**
 * Returns `status.observedRules`, which holds digests of a policy's rules and of each of its exceptions. Returns
 * undefined if `spec` or `previous` has more than `MAX_OBSERVED_EXCEPTIONS` exceptions.
 * @param previous the earlier spec that some nodes still enforce. Pass it only if it differs from `spec` in nothing but
 * its exceptions.
 */
export function toObservedRules(
  spec: WorkloadPolicySpec,
  generation: number,
  previous: WorkloadPolicySpec | undefined,
): ObservedRules | undefined {
  const most = Math.max(spec.exceptions?.length ?? 0, previous?.exceptions?.length ?? 0);
  if (most > MAX_OBSERVED_EXCEPTIONS) return undefined;
  const observed = { generation, ...summarize(spec) };
  return previous === undefined
    ? observed
    : { ...observed, previousExceptions: summarize(previous).exceptions };
}

/** Whether the status shows that, apart from its mode and its exceptions, the policy had these rules already. */
export function hasObservedRules(spec: WorkloadPolicySpec, { observedRules }: WorkloadPolicyStatus): boolean {
  return POLICY_MODES.some((mode) => summarize({ ...spec, mode }).digest === observedRules?.digest);
}

export function differsOnlyInExceptions(one: WorkloadPolicySpec, other: WorkloadPolicySpec): boolean {
  if (one.exceptions === undefined && other.exceptions === undefined) return false;
  return summarize(one).digest === summarize(other).digest;
}

/**
 * Whether the last edit of a policy left unchanged the exceptions that apply to the containers in `subjects`. It is
 * used for a node that lags behind only in the policy's exceptions (reason `PreviousExceptions`). If the result is
 * true, that node already enforces the current rules for these containers.
 */
export function isUntouchedOnLateNode(
  { spec, status }: WorkloadPolicy,
  subjects: readonly ExceptionSubject[],
): boolean {
  const previous = status?.observedRules?.previousExceptions;
  return previous !== undefined && hasSameExceptions(spec, previous, subjects);
}

/**
 * Whether a policy's status still holds for the containers in `subjects`, although the policy has been edited since the
 * status was written. That is so if there was at most one edit, and it changed only exceptions for other containers.
 * Returns false if the status has no `observedRules`.
 */
export function isUntouchedByEdit(
  { metadata, spec, status }: WorkloadPolicy,
  subjects: readonly ExceptionSubject[],
): boolean {
  const observed = status?.observedRules;
  if (observed === undefined || metadata.generation === undefined) return false;
  // Allow at most one edit since the status was written. After two edits, a node may have the version in between, whose
  // rules are unknown here. A difference of 0 is possible, because a temporary exception does not change the
  // generation.
  const edits = metadata.generation - observed.generation;
  if (edits !== 0 && edits !== 1) return false;
  return summarize(spec).digest === observed.digest && hasSameExceptions(spec, observed.exceptions, subjects);
}

function hasSameExceptions(
  spec: WorkloadPolicySpec,
  others: readonly ObservedException[],
  subjects: readonly ExceptionSubject[],
): boolean {
  const { exceptions } = summarize(spec);
  const isSame = (subject: ExceptionSubject): boolean =>
    isDeepStrictEqual(
      exceptionsFor({ ...spec, exceptions: others }, subject),
      exceptionsFor({ ...spec, exceptions }, subject),
    );
  return subjects.length > 0 && subjects.every(isSame);
}

function summarize(spec: WorkloadPolicySpec): Summary {
  return summaries.getOrInsertComputed(spec, () => {
    const { exceptions = [], ...rules } = spec;
    const digest = fingerprint([rules.mode, rules.binding, policyDigest(rules)]);
    return { digest, exceptions: exceptions.map(toObservedException) };
  });
}

function toObservedException(exception: PolicyException): ObservedException {
  const { workload, image, container } = exception;
  const observed: Writable<ObservedException> = {
    digest: exceptionKey(exception),
  };
  if (workload !== undefined) observed.workload = workload;
  if (image !== undefined) observed.image = image;
  if (container !== undefined) observed.container = container;
  return observed;
}
