// Computes `status.rulesSince` and the entries of `status.lostEvidence` for an edit that makes a policy stricter. Execs
// that the earlier rules allowed were never reported, so the status cannot show whether the new rules would deny them.
import type { Steps } from '../../base/steps.ts';
import { findHidingRules, findNarrowedScopes, type NarrowedScope } from '../../policy/changes/narrowing.ts';
import { exceptionKey, listExceptionKeys } from '../../policy/exceptions/exceptions.ts';
import { temporaryDigestOf } from '../../resources/temporary-exceptions.ts';
import type { WorkloadPolicy, WorkloadPolicySpec } from '../../resources/workload-policy.ts';
import type { LostEvidence, WorkloadPolicyStatus } from '../../resources/workload-policy-status.ts';
import { repositoryOf } from '../../schema/image-reference.ts';
import { earlier } from '../../schema/timestamp.ts';

/**
 * Returns what to add to `status.lostEvidence` after an edit of a policy that applies to all pods. Wherever the edit
 * makes the rules stricter, earlier execs that would now be violations were never reported. The same holds for execs
 * that a temporary exception allowed. These are recorded only when an edit removes the exception, because until then
 * the spec itself shows the exception.
 * @param before the spec before the edit, or undefined if that is unknown or invalid. If it is undefined or did not
 * apply to all pods, the result is one item for the whole namespace.
 * @param now the current time, in RFC 3339 format
 */
export function* findLossesOfEdit(
  before: WorkloadPolicySpec | undefined,
  after: WorkloadPolicySpec,
  now: string,
): Steps<LostEvidence[]> {
  if (before?.binding.allPods !== true) return [{ lostAt: now }];
  const losses = (yield* findNarrowedScopes(before, after)).flatMap((scope) => toLosses(scope, now));
  const kept = new Set(yield* listExceptionKeys(after.exceptions ?? []));
  const removed = (before.exceptions ?? []).filter((each) => !kept.has(exceptionKey(each)));
  for (const grant of yield* findHidingRules(removed, after))
    losses.push(...toLosses(grant, earlier(grant.until, now)));
  return losses;
}

/**
 * Returns whether an edit makes a policy stricter, so that the time of monitoring begins again for all its pods. In a
 * policy for all pods, a rule for only some of them does not count, because `status.lostEvidence` names those pods.
 * @param before the spec before the edit, or undefined if that is unknown or invalid
 */
export function* restartsMonitoring(
  before: WorkloadPolicySpec | undefined,
  after: WorkloadPolicySpec,
): Steps<boolean> {
  const isForAll = after.binding.allPods === true;
  // An unknown edit may only have changed the mode or an exception. A policy for all pods records that doubt in
  // `status.lostEvidence`, which delays readiness but, unlike `rulesSince`, makes no command fail.
  if (before === undefined) return !isForAll;
  if (isForAll && before.binding.allPods !== true) return true;
  const scopes = yield* findNarrowedScopes(before, after);
  return scopes.some(
    ({ workload, image, container }) => !isForAll || (workload ?? image ?? container) === undefined,
  );
}

/**
 * Whether the policy was edited after its status was written. The status then does not show which rules have been in
 * force since that time. An edit that only adds temporary exceptions to a policy that had none is not noticed.
 */
export function hasUnseenEdit({ metadata, spec }: WorkloadPolicy, status: WorkloadPolicyStatus): boolean {
  const { observedGeneration = 1, observedTemporaryExceptions: observed } = status;
  if (observedGeneration !== (metadata.generation ?? 1)) return true;
  return observed !== undefined && observed !== temporaryDigestOf(spec);
}

/**
 * Returns the items of `status.lostEvidence` which record that the rules of some containers became stricter. If `scope`
 * names an image and a container but no workload, the result has two items. The item with both names applies only to
 * Jobs and other one-off pods, so a second item with only the image is needed for all other workloads.
 */
export function toLosses(scope: NarrowedScope, lostAt: string): LostEvidence[] {
  const { workload, image, container, shellsUnaffected } = scope;
  const loss = shellsUnaffected ? { lostAt, shellsUnaffected } : { lostAt };
  if (workload !== undefined) return [{ workload, ...loss }];
  if (image === undefined) return [container === undefined ? loss : { container, ...loss }];
  const ofImage = { image: repositoryOf(image), ...loss };
  return container === undefined ? [ofImage] : [ofImage, { ...ofImage, container }];
}
