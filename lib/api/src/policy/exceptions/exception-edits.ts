// Edits of a list of exceptions. Each function returns a new list, and leaves ended exceptions alone unless it needs their
// room: the controller removes those, and records them in Events.
import { isDeepStrictEqual } from 'node:util';
import type { PolicyMode } from '../../resources/container-rules.ts';
import { MAX_EXCEPTIONS, type PolicyException } from '../../resources/policy-exception.ts';
import {
  joinSettings,
  type Settings,
  splitSettings,
  hasSettings,
  hasNoSettings,
  withoutServerDefault,
} from '../../resources/rule-settings.ts';
import {
  isTemporary,
  MAX_TEMPORARY_BYTES,
  toStoredExceptions,
} from '../../resources/temporary-exceptions.ts';
import { fromExceptedWorkload, isSameWorkload } from '../../resources/workload.ts';
import { repositoryOf } from '../../schema/image-reference.ts';
import { type ExceptionScope, hasEnded } from './exceptions.ts';
import { endWaiting } from './waiting.ts';

type Exceptions = readonly PolicyException[];

/** Whether `outer` covers every container that `inner` covers. */
export function containsScope(outer: ExceptionScope, inner: ExceptionScope): boolean {
  if (outer.namespace !== undefined && outer.namespace !== inner.namespace) return false;
  if (outer.container !== undefined && outer.container !== inner.container) return false;
  const workload = inner.workload && fromExceptedWorkload(inner.workload);
  if (outer.workload && !(workload && isSameWorkload(outer.workload, workload))) return false;
  if (outer.image === undefined) return true;
  return inner.image !== undefined && repositoryOf(outer.image) === repositoryOf(inner.image);
}

export function isSameScope(one: ExceptionScope, other: ExceptionScope): boolean {
  return containsScope(one, other) && containsScope(other, one);
}

/** What an exception grants: its settings without empty lists and the default of the API server. */
export function grantsOf({ executables }: Pick<PolicyException, 'executables'>): Settings {
  return splitSettings(withoutServerDefault(executables)).rest;
}

/** Takes settings out of the selected exceptions, and removes those that have nothing else. */
export function withdrawSettings(
  exceptions: Exceptions,
  settings: Settings,
  isSelected: (exception: PolicyException) => boolean,
): PolicyException[] {
  const result: PolicyException[] = [];
  for (const exception of exceptions) {
    if (!isSelected(exception)) {
      result.push(exception);
      continue;
    }
    const { executables, ...others } = exception;
    const { common, rest } = splitSettings(withoutServerDefault(executables), settings);
    if (hasNoSettings(common)) result.push(exception);
    else if (!hasNoSettings(rest)) result.push({ ...others, executables: rest });
    else if (others.mode !== undefined) result.push(others);
  }
  return result;
}

/**
 * Grants settings. The last end counts: exceptions with the same scope and another end lose these settings, and pass on
 * their reason. The settings join the exception with the same scope and end, and the same reason if one is given.
 */
export function addException(
  exceptions: Exceptions,
  given: PolicyException,
  nowMs: number,
): PolicyException[] {
  const { executables: settings = {} } = given;
  const hasSameEnd = (each: PolicyException) =>
    each.until === given.until && isTemporary(each) === isTemporary(given);
  const isReplaced = (each: PolicyException) =>
    isSameScope(each, given) && !hasSameEnd(each) && !hasEnded(each, nowMs);
  const renewed = exceptions.findLast(
    (each) => isReplaced(each) && !hasNoSettings(splitSettings(grantsOf(each), settings).common),
  );
  const added = renewed?.reason === undefined ? given : { reason: renewed.reason, ...given };
  let others = withdrawSettings(exceptions, settings, isReplaced);
  // Temporary exceptions come last, so their switches would override those of a later command.
  for (const each of isTemporary(given) ? [] : others.filter(isTemporary).filter(isReplaced))
    others = withdrawSettings(others, switchesAmong(each.executables, settings), (one) => one === each);

  const isJoinable = (each: PolicyException) =>
    isSameScope(each, added) &&
    hasSameEnd(each) &&
    (!added.reason || each.reason === added.reason) &&
    (added.mode === undefined || each.mode === added.mode);
  const joinable = others.filter(isJoinable);
  if (joinable.some((each) => hasSettings(each.executables, grantsOf(given)))) return others;
  const previous = joinable.at(-1);
  if (previous === undefined) return append(others, added, nowMs);
  const executables = joinSettings(previous.executables ?? {}, settings);
  return others.with(others.indexOf(previous), { ...previous, executables });
}

/** The switches of `settings` to which `others` gives any value. */
function switchesAmong(settings: Settings = {}, others: Settings): Settings {
  const entries = Object.entries(settings);
  return Object.fromEntries(entries.filter(([name, value]) => typeof value === 'string' && name in others));
}

/** A namespace, or one of its workloads. */
export type OpenedScope = Pick<PolicyException, 'namespace' | 'workload'>;

/** Whether an exception puts its containers into monitor mode for a time, and does nothing else. */
export function isOpening(exception: PolicyException): boolean {
  return exception.mode === 'monitor' && exception.until !== undefined && hasNoSettings(grantsOf(exception));
}

/** Replaces the opening of a scope. Without an end, closes it. */
export function setOpening(
  exceptions: Exceptions,
  opening: OpenedScope & Pick<PolicyException, 'since' | 'until' | 'reason'>,
  nowMs: number,
): PolicyException[] {
  const isCurrent = (each: PolicyException) =>
    isOpening(each) && isSameScope(each, opening) && !hasEnded(each, nowMs);
  const others = exceptions.filter((each) => !isCurrent(each));
  if (opening.until === undefined) return others;
  const wanted: PolicyException = { ...opening, mode: 'monitor', temporary: true };
  // A repeated edit must not change the order.
  if (isDeepStrictEqual(exceptions.filter(isCurrent), [wanted])) return [...exceptions];
  return append(others, wanted, nowMs);
}

/** Puts a scope into monitor mode without an end, or with `protect` takes that back. Its other settings stay. */
export function setExemption(given: Exceptions, scope: ExceptionScope, mode: PolicyMode): PolicyException[] {
  // An exemption replaces the waiting of its scope, which a later round would end.
  const exceptions = endWaiting(given, (each) => isSameScope(each, scope));
  const isExemption = (each: PolicyException) =>
    each.mode === 'monitor' && each.until === undefined && isSameScope(each, scope);
  if (mode === 'monitor')
    return exceptions.some(isExemption) ? [...exceptions] : append(exceptions, { ...scope, mode }, -Infinity);
  return exceptions.flatMap((each) => {
    if (!isExemption(each)) return [each];
    const { mode: _monitor, ...others } = each;
    return hasNoSettings(grantsOf(each)) ? [] : [others];
  });
}

/** Temporary exceptions stay behind the others. Ended exceptions make room only where there is none. */
function append(exceptions: Exceptions, added: PolicyException, nowMs: number): PolicyException[] {
  const isAlike = (each: PolicyException) => isTemporary(each) === isTemporary(added);
  let alike = [...exceptions.filter(isAlike), added];
  const bytes = Buffer.byteLength(toStoredExceptions(alike)?.text ?? '');
  if (alike.length > MAX_EXCEPTIONS || bytes > MAX_TEMPORARY_BYTES)
    alike = alike.filter((each) => each === added || !hasEnded(each, nowMs));
  const others = exceptions.filter((each) => !isAlike(each));
  return isTemporary(added) ? [...others, ...alike] : [...alike, ...others];
}
