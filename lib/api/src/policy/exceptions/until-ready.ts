// Handles the exceptions with which `protect --ready-after` keeps a workload in monitor mode until it is ready. They
// are ordinary exceptions, so every release enforces them in the same way. Only their `reason` shows that a later run
// of that command may remove them.
import { isDeepStrictEqual } from 'node:util';
import type { Steps } from '../../base/steps.ts';
import { clusterException, type PolicyException } from '../../resources/policy-exception.ts';
import { hasNoSettings, splitSettings, withoutServerDefault } from '../../resources/rule-settings.ts';
import { toExceptedWorkload, type WorkloadReference } from '../../resources/workload.ts';
import { parseWith } from '../../schema/validators.ts';
import type { WrittenRules } from '../effective-rules.ts';
import { exceptionKey, type ExceptionScope, listExceptionKeys } from './exceptions.ts';
import type { Naming } from './narrow-scope.ts';

/** The `reason` that identifies these exceptions. Stored policies contain this text, so it must never change. */
export const UNTIL_READY_REASON = 'waits until it is ready for protect mode';

export function isUntilReady({ mode, until, reason, workload, image }: PolicyException): boolean {
  const isNarrow = workload !== undefined || image !== undefined;
  return isNarrow && mode === 'monitor' && until === undefined && reason === UNTIL_READY_REASON;
}

interface WaitingWorkload {
  readonly namespace: string;
  readonly workload: WorkloadReference;
  readonly naming: Naming;
  /** The containers that would switch to protect mode, each with the repository of its image. */
  readonly containers: readonly (readonly [container: string, image: string])[];
  /**
   * Whether the exception may cover the whole workload. False if another container is in protect mode and must stay so.
   */
  readonly isWhole: boolean;
}

/**
 * Returns the scopes of the exceptions that keep a workload in monitor mode until it is ready. A workload whose name
 * changes, such as a Job, is selected by image and container. Any other workload is selected by name, including its
 * injected sidecars, because a sidecar's image would also select the sidecars of other workloads.
 */
export function toUntilReadyScopes({
  namespace,
  workload,
  naming,
  containers,
  isWhole,
}: WaitingWorkload): ExceptionScope[] {
  const byImage = containers.map(([container, image]) => ({ namespace, image, container }));
  // Fall back to the workload's name if an image is not valid in an exception. A tenant can write any text as an image,
  // and one invalid exception would keep the whole cluster from switching to protect mode.
  if (naming !== 'lasting' && byImage.every((scope) => parseWith(clusterException, scope).ok)) return byImage;
  const byName = { namespace, workload: toExceptedWorkload(workload) };
  return isWhole ? [byName] : containers.map(([container]) => ({ ...byName, container }));
}

/**
 * Adds an exception that keeps each scope in monitor mode until it is ready, unless there is one already. The new
 * exceptions go first in the list, so that an exception with `mode: protect` still overrides them.
 */
export function addUntilReady(
  exceptions: readonly PolicyException[],
  scopes: readonly ExceptionScope[],
): PolicyException[] {
  const known = new Set(exceptions.filter(isUntilReady).map(scopeKey));
  const added: PolicyException[] = [];
  for (const scope of scopes) {
    if (!known.has(scopeKey(scope))) added.push({ ...scope, mode: 'monitor', reason: UNTIL_READY_REASON });
    known.add(scopeKey(scope));
  }
  return [...added, ...exceptions];
}

/**
 * Removes the selected exceptions that keep a workload in monitor mode until it is ready. If such an exception also has
 * settings, it loses only its mode and reason.
 */
export function endUntilReady(
  exceptions: readonly PolicyException[],
  isSelected: (exception: PolicyException) => boolean = () => true,
): PolicyException[] {
  return exceptions.flatMap((each) => {
    if (!isUntilReady(each) || !isSelected(each)) return [each];
    const { mode: _monitor, reason: _waiting, ...others } = each;
    return hasNoSettings(splitSettings(withoutServerDefault(each.executables)).rest) ? [] : [others];
  });
}

/** The fields of a policy or a cluster policy that {@link isRunOfSwitch} reads. Any other field must be unchanged. */
type SwitchedSpec = Pick<WrittenRules, 'mode'> &
  Partial<Pick<WrittenRules, 'exceptions' | 'defaultRules' | 'rulesByContainer'>>;

/**
 * Whether a change is only a step of gradual protection: it moves ready workloads to protect mode, or it switches a
 * policy that denied nothing to protect mode, with exceptions for the workloads that are not ready. Such a change
 * lowers no protection, however many exceptions it touches.
 */
export function* isRunOfSwitch(before: SwitchedSpec, after: SwitchedSpec): Steps<boolean> {
  const { mode: _before, exceptions: earlier = [], ...earlierRules } = before;
  const { mode, exceptions: later = [], ...laterRules } = after;
  if (mode !== 'protect' || ![...earlier, ...later].some(isUntilReady)) return false;
  if (!isDeepStrictEqual(earlierRules, laterRules)) return false;
  const parts = [before, before.defaultRules, ...(before.rulesByContainer?.values() ?? []), ...earlier];
  const hasDenied = parts.some((each) => each?.mode === 'protect');
  const laterKeys = yield* listExceptionKeys(hasDenied ? later : endUntilReady(later));
  const kept = new Set(laterKeys);
  // Computing `exceptionKey` for many exceptions at once would block the event loop. So fill its cache here, in steps.
  yield* listExceptionKeys(earlier);
  const expected = endUntilReady(earlier, (each) => !kept.has(exceptionKey(each)));
  return isDeepStrictEqual(yield* listExceptionKeys(expected), laterKeys);
}

/** Returns a map key for the scope of an exception. Two scopes get the same key if their fields are identical. */
export function scopeKey({ namespace, workload, image, container }: ExceptionScope): string {
  return JSON.stringify([namespace, workload?.kind, workload?.name, image, container]);
}
