// An edit that narrows the rules is a loss of evidence: what the earlier rules allowed has left no record.
import type { Steps } from '../../base/steps.ts';
import { findHidingGrants, findNarrowedScopes, type NarrowedScope } from '../../policy/changes/narrowing.ts';
import { exceptionKey, listExceptionKeys } from '../../policy/exceptions/exceptions.ts';
import { temporaryDigestOf } from '../../resources/temporary-exceptions.ts';
import type { WorkloadPolicy, WorkloadPolicySpec } from '../../resources/workload-policy.ts';
import type { LostEvidence, WorkloadPolicyStatus } from '../../resources/workload-policy-status.ts';
import { repositoryOf } from '../../schema/image-reference.ts';
import { earlier } from '../../schema/timestamp.ts';
import { asLossOfShellCommands, isOfNamespace, mayHideShellCommands, toScopeKey } from './lost-evidence.ts';

/**
 * The entries of `lostEvidence` for an edit of a policy for all pods. A grant with an end counts once it is removed:
 * until then, the spec shows it.
 * @param before undefined if it is not known, or invalid
 * @param now RFC 3339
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
  for (const grant of yield* findHidingGrants(removed, after))
    losses.push(...toLosses(grant, earlier(grant.until, now)));
  return yield* withEndedGrants(losses, after, now);
}

/**
 * Takes `shellsUnaffected` from the entries whose scope also has an exception that has ended and has hidden shell commands.
 * Controllers up to 0.8.0 keep only the latest entry of a scope. When that exception is removed after a rollback, they
 * would drop its older entry in favour of one that says that no shell command was lost.
 */
function* withEndedGrants(
  losses: readonly LostEvidence[],
  spec: WorkloadPolicySpec,
  now: string,
): Steps<LostEvidence[]> {
  if (losses.every(mayHideShellCommands)) return [...losses];
  const ended = (spec.exceptions ?? []).filter(
    ({ until }) => until !== undefined && Date.parse(until) <= Date.parse(now),
  );
  const hidden = (yield* findHidingGrants(ended, spec)).flatMap((grant) => toLosses(grant, now));
  const scopes = new Set(
    hidden.filter((loss) => mayHideShellCommands(loss) && !isOfNamespace(loss)).map(toScopeKey),
  );
  return losses.map((loss) => (scopes.has(toScopeKey(loss)) ? asLossOfShellCommands(loss) : loss));
}

/** Whether the policy has had a version that neither its spec nor its status shows. */
export function hasUnseenEdit({ metadata, spec }: WorkloadPolicy, status: WorkloadPolicyStatus): boolean {
  const { observedGeneration = 1, observedTemporaryExceptions: observed } = status;
  if (observedGeneration !== (metadata.generation ?? 1)) return true;
  return observed !== undefined && observed !== temporaryDigestOf(spec);
}

/** An entry with an image and a container concerns only runs, so the other workloads get one with the image alone. */
export function toLosses(scope: NarrowedScope, lostAt: string): LostEvidence[] {
  const { workload, image, container, shellsUnaffected } = scope;
  const loss = shellsUnaffected ? { lostAt, shellsUnaffected } : { lostAt };
  if (workload !== undefined) return [{ workload, ...loss }];
  if (image === undefined) return [container === undefined ? loss : { container, ...loss }];
  const ofImage = { image: repositoryOf(image), ...loss };
  return container === undefined ? [ofImage] : [ofImage, { ...ofImage, container }];
}
