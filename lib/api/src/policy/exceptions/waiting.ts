// A workload that is not ready for protect mode waits in monitor mode. Its exception is an ordinary one, which every
// release enforces alike. Only its reason shows that a later round of `protect --ready-after` may withdraw it.
import { isDeepStrictEqual } from 'node:util';
import type { Steps } from '../../base/steps.ts';
import { clusterException, type PolicyException } from '../../resources/policy-exception.ts';
import { hasNoSettings, splitSettings, withoutServerDefault } from '../../resources/rule-settings.ts';
import { toExceptedWorkload, type WorkloadReference } from '../../resources/workload.ts';
import { parseWith } from '../../schema/validators.ts';
import type { WrittenRules } from '../effective-rules.ts';
import { exceptionKey, type ExceptionScope, listExceptionKeys } from './exceptions.ts';
import type { Naming } from './narrow-scope.ts';

/** Stored policies have this text, so it never changes. */
export const WAITING_REASON = 'waits until it is ready for protect mode';

export function isWaiting({ mode, until, reason, workload, image }: PolicyException): boolean {
  const isNarrow = workload !== undefined || image !== undefined;
  return isNarrow && mode === 'monitor' && until === undefined && reason === WAITING_REASON;
}

interface WaitingWorkload {
  readonly namespace: string;
  readonly workload: WorkloadReference;
  readonly naming: Naming;
  /** Those that would begin to deny, each with its repository. */
  readonly containers: readonly (readonly [container: string, image: string])[];
  /** False if another of its containers denies already, and must continue to. */
  readonly isWhole: boolean;
}

/**
 * A run or a revision waits by image and container, as its grants do. A workload whose name lasts waits by that name, also
 * with its injected sidecars: their image would keep the sidecars of all neighbours in monitor mode.
 */
export function toWaitingScopes({
  namespace,
  workload,
  naming,
  containers,
  isWhole,
}: WaitingWorkload): ExceptionScope[] {
  const byImage = containers.map(([container, image]) => ({ namespace, image, container }));
  // A tenant can write any text as an image, and one invalid exception would stop the switch of the whole cluster.
  if (naming !== 'lasting' && byImage.every((scope) => parseWith(clusterException, scope).ok)) return byImage;
  const byName = { namespace, workload: toExceptedWorkload(workload) };
  return isWhole ? [byName] : containers.map(([container]) => ({ ...byName, container }));
}

/** The new exceptions come first, so that one with `mode: protect` still overrides them. */
export function addWaiting(
  exceptions: readonly PolicyException[],
  scopes: readonly ExceptionScope[],
): PolicyException[] {
  const known = new Set(exceptions.filter(isWaiting).map(scopeKey));
  const added: PolicyException[] = [];
  for (const scope of scopes) {
    if (!known.has(scopeKey(scope))) added.push({ ...scope, mode: 'monitor', reason: WAITING_REASON });
    known.add(scopeKey(scope));
  }
  return [...added, ...exceptions];
}

/** Withdraws the mode of the selected waiting exceptions. Settings that were merged into one of them stay. */
export function endWaiting(
  exceptions: readonly PolicyException[],
  isSelected: (exception: PolicyException) => boolean = () => true,
): PolicyException[] {
  return exceptions.flatMap((each) => {
    if (!isWaiting(each) || !isSelected(each)) return [each];
    const { mode: _monitor, reason: _waiting, ...others } = each;
    return hasNoSettings(splitSettings(withoutServerDefault(each.executables)).rest) ? [] : [others];
  });
}

/** Of a policy or a cluster policy. */
type SwitchedSpec = Pick<WrittenRules, 'mode'> &
  Partial<Pick<WrittenRules, 'exceptions' | 'defaultRules' | 'rulesByContainer'>>;

/**
 * Whether a change only begins to deny: it ends some waiting, or it switches a policy that has denied nowhere. Such a change
 * lowers no protection, however many exceptions it touches.
 */
export function* isRoundOfSwitch(before: SwitchedSpec, after: SwitchedSpec): Steps<boolean> {
  const { mode: _before, exceptions: earlier = [], ...earlierRules } = before;
  const { mode, exceptions: later = [], ...laterRules } = after;
  if (mode !== 'protect' || ![...earlier, ...later].some(isWaiting)) return false;
  if (!isDeepStrictEqual(earlierRules, laterRules)) return false;
  const parts = [before, before.defaultRules, ...(before.rulesByContainer?.values() ?? []), ...earlier];
  const hasDenied = parts.some((each) => each?.mode === 'protect');
  const laterKeys = yield* listExceptionKeys(hasDenied ? later : endWaiting(later));
  const kept = new Set(laterKeys);
  // This caches the keys in steps, so that `exceptionKey` below does not block the event loop.
  yield* listExceptionKeys(earlier);
  const expected = endWaiting(earlier, (each) => !kept.has(exceptionKey(each)));
  return isDeepStrictEqual(yield* listExceptionKeys(expected), laterKeys);
}

/** Equal for scopes that are written alike. */
export function scopeKey({ namespace, workload, image, container }: ExceptionScope): string {
  return JSON.stringify([namespace, workload?.kind, workload?.name, image, container]);
}
