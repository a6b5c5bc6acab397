// Edits the list of a policy's exceptions. Each function returns a new list. Exceptions that have ended are kept unless
// the list is full, because the controller removes them and records that in Events.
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
import { endUntilReady } from './until-ready.ts';

type Exceptions = readonly PolicyException[];

/** Whether an exception with the scope `outer` applies to every container to which one with `inner` applies. */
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

/** Returns the settings of an exception, without empty lists and without the default that the API server fills in. */
export function settingsIn({ executables }: Pick<PolicyException, 'executables'>): Settings {
  return splitSettings(withoutServerDefault(executables)).rest;
}

/** Removes settings from the selected exceptions. An exception that is left with no settings and no mode is dropped. */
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
 * Adds an exception to the list. If the list has one with the same scope and end time (and the same mode and reason,
 * where given), the new settings are merged into it.
 *
 * If the same settings are in an exception with the same scope but another end time, they are removed from there, so
 * that the new end time applies. The new exception inherits that exception's reason unless it has its own.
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
    (each) => isReplaced(each) && !hasNoSettings(splitSettings(settingsIn(each), settings).common),
  );
  const added = renewed?.reason === undefined ? given : { reason: renewed.reason, ...given };
  let others = withdrawSettings(exceptions, settings, isReplaced);
  // Temporary exceptions are applied last, so their on/off settings would override the permanent ones that are being
  // added. Remove those settings from the temporary exceptions.
  for (const each of isTemporary(given) ? [] : others.filter(isTemporary).filter(isReplaced))
    others = withdrawSettings(others, switchesAmong(each.executables, settings), (one) => one === each);

  const isJoinable = (each: PolicyException) =>
    isSameScope(each, added) &&
    hasSameEnd(each) &&
    (!added.reason || each.reason === added.reason) &&
    (added.mode === undefined || each.mode === added.mode);
  const joinable = others.filter(isJoinable);
  if (joinable.some((each) => hasSettings(each.executables, settingsIn(given)))) return others;
  const previous = joinable.at(-1);
  if (previous === undefined) return append(others, added, nowMs);
  const executables = joinSettings(previous.executables ?? {}, settings);
  return others.with(others.indexOf(previous), { ...previous, executables });
}

/** Returns those on/off settings of `settings` that `others` also sets, to whatever value. */
function switchesAmong(settings: Settings = {}, others: Settings): Settings {
  const entries = Object.entries(settings);
  return Object.fromEntries(entries.filter(([name, value]) => typeof value === 'string' && name in others));
}

/** What can be switched to monitor mode for a limited time: a namespace, or one of its workloads. */
export type MonitorScope = Pick<PolicyException, 'namespace' | 'workload'>;

/** Whether an exception puts its containers into monitor mode for a time, and does nothing else. */
export function isTemporaryMonitor(exception: PolicyException): boolean {
  return (
    exception.mode === 'monitor' && exception.until !== undefined && hasNoSettings(settingsIn(exception))
  );
}

/**
 * Switches a scope to monitor mode until `opening.until`, replacing any earlier such exception for the same scope.
 * Without `until`, it ends the scope's temporary monitor mode.
 */
export function setTemporaryMonitor(
  exceptions: Exceptions,
  opening: MonitorScope & Pick<PolicyException, 'since' | 'until' | 'reason'>,
  nowMs: number,
): PolicyException[] {
  const isCurrent = (each: PolicyException) =>
    isTemporaryMonitor(each) && isSameScope(each, opening) && !hasEnded(each, nowMs);
  const others = exceptions.filter((each) => !isCurrent(each));
  if (opening.until === undefined) return others;
  const wanted: PolicyException = { ...opening, mode: 'monitor', temporary: true };
  // If the same exception is already there, keep its position, so that repeating a command changes nothing.
  if (isDeepStrictEqual(exceptions.filter(isCurrent), [wanted])) return [...exceptions];
  return append(others, wanted, nowMs);
}

/**
 * With the mode `monitor`, adds an exception that keeps a scope in monitor mode permanently. With `protect`, removes
 * the mode from such exceptions, and keeps their other settings.
 */
export function setScopeMode(given: Exceptions, scope: ExceptionScope, mode: PolicyMode): PolicyException[] {
  // First remove the exception with which `protect --ready-after` keeps this scope in monitor mode, if there is one. A
  // later run of that command would remove it, so it must not be mistaken for a permanent exception below.
  const exceptions = endUntilReady(given, (each) => isSameScope(each, scope));
  const isExemption = (each: PolicyException) =>
    each.mode === 'monitor' && each.until === undefined && isSameScope(each, scope);
  if (mode === 'monitor')
    return exceptions.some(isExemption) ? [...exceptions] : append(exceptions, { ...scope, mode }, -Infinity);
  return exceptions.flatMap((each) => {
    if (!isExemption(each)) return [each];
    const { mode: _monitor, ...others } = each;
    return hasNoSettings(settingsIn(each)) ? [] : [others];
  });
}

/**
 * Appends an exception, and keeps temporary exceptions after permanent ones. Exceptions that have ended are dropped
 * only if the list would otherwise exceed its limits.
 */
function append(exceptions: Exceptions, added: PolicyException, nowMs: number): PolicyException[] {
  const isAlike = (each: PolicyException) => isTemporary(each) === isTemporary(added);
  let alike = [...exceptions.filter(isAlike), added];
  const bytes = Buffer.byteLength(toStoredExceptions(alike)?.text ?? '');
  if (alike.length > MAX_EXCEPTIONS || bytes > MAX_TEMPORARY_BYTES)
    alike = alike.filter((each) => each === added || !hasEnded(each, nowMs));
  const others = exceptions.filter((each) => !isAlike(each));
  return isTemporary(added) ? [...others, ...alike] : [...alike, ...others];
}
