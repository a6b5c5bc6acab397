// Handles the exceptions with which `protect --ready-after` keeps a workload in monitor mode until it is ready. They
// are ordinary exceptions, so agents need no special code to enforce them. Only their `reason` shows that a later run
// of that command may remove them.
import { isDeepStrictEqual } from 'node:util';
import type { Steps } from '../../base/steps.ts';
import { clusterException, type PolicyException } from '../../resources/policy-exception.ts';
import { hasNoSettings, splitSettings, withoutServerDefault } from '../../resources/rule-settings.ts';
import type { WorkloadReference } from '../../resources/workload.ts';
import { parseWith } from '../../schema/validators.ts';
import type { WrittenRules } from '../effective-rules.ts';
import { exceptionKey, type ExceptionScope, listExceptionKeys } from './exceptions.ts';

/** The `reason` that identifies these exceptions. Stored policies contain this text, so it must never change. */
export const UNTIL_READY_REASON = 'waits until it is ready for protect mode';

export function isUntilReady({ mode, until, reason, workload, image }: PolicyException): boolean {
  const isNarrow = workload !== undefined || image !== undefined;
  return isNarrow && mode === 'monitor' && until === undefined && reason === UNTIL_READY_REASON;
}

/**
 * Whether a workload keeps its name (`lasting`), or its successor gets a new name and has only the same image. A `run`
 * is a Job or another one-off workload. A `revision` is a Deployment that an operator generates for each version.
 */
export type Naming = 'lasting' | 'run' | 'revision';

interface WaitingWorkload {
  readonly namespace: string;
  readonly workload: WorkloadReference;
  readonly naming: Naming;
  /**
   * The workload's containers that would switch to protect mode if no exception kept them in monitor mode. Each is a
   * pair of the container's name and its image, without tag or digest.
   */
  readonly containers: readonly (readonly [container: string, image: string])[];
  /**
   * Whether one exception may put all of the workload's containers into monitor mode. It is false if one of the
   * containers is already in protect mode, because that container would lose its protection. If the switch to protect
   * mode also changes the rules, the field is true even then.
   */
  readonly isWhole: boolean;
}

/**
 * Returns what the exceptions must select (namespace, workload, image, container) to keep a workload in monitor mode
 * until it is ready. A workload whose name changes, such as a Job, is selected by image and container. Any other
 * workload is selected by name. That also holds for its injected sidecars, because other workloads run the same sidecar
 * image.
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
  const byName = { namespace, workload: { kind: workload.kind, name: workload.name } };
  return isWhole ? [byName] : containers.map(([container]) => ({ ...byName, container }));
}

/**
 * Adds exceptions that keep workloads in monitor mode until they are ready for protect mode. Each item of `scopes`
 * selects the containers of one new exception, and is skipped if that exception already exists. The new exceptions go
 * first, because later exceptions win, and an existing one with `mode: protect` must keep its effect.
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
 * Removes the exceptions that keep a workload in monitor mode until it is ready, if `isSelected` accepts them. An
 * exception that also has rules under `executables` stays in the list, and loses only its `mode` and `reason`.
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

/**
 * The fields of a policy's or cluster policy's spec that {@link isRunOfSwitch} reads by name. It returns false if any
 * further field differs between the old and the new spec.
 */
type SwitchedSpec = Pick<WrittenRules, 'mode'> &
  Partial<Pick<WrittenRules, 'exceptions' | 'defaultRules' | 'rulesByContainer'>>;

/**
 * Whether an edit of a policy's spec does only what `protect --ready-after` does. That command either removes the
 * monitor-mode exceptions of ready workloads, or switches a policy that denied nothing to protect mode and adds such
 * exceptions for the other workloads. Neither edit lowers any protection, however many exceptions it touches.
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
  // The code below needs the `exceptionKey` of every exception, and computing them all at once would block the event
  // loop. This call fills the cache of those keys, and pauses regularly while it does so.
  yield* listExceptionKeys(earlier);
  const expected = endUntilReady(earlier, (each) => !kept.has(exceptionKey(each)));
  return isDeepStrictEqual(yield* listExceptionKeys(expected), laterKeys);
}

/**
 * Returns a map key that is equal for exceptions whose `namespace`, `workload`, `image` and `container` are spelled the
 * same.
 */
export function scopeKey({ namespace, workload, image, container }: ExceptionScope): string {
  return JSON.stringify([namespace, workload?.kind, workload?.name, image, container]);
}
