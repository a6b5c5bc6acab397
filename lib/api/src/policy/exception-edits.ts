import { MAX_EXCEPTIONS, type PolicyException } from '../resources/policy-exception.ts';
import { joinSettings } from '../resources/rule-settings.ts';
import { fingerprint, hasEnded } from './exceptions.ts';

/**
 * Adds the settings of an exception to the one with the same scope and end, and the same reason if it gives one.
 * Otherwise appends it. Ended exceptions make room only in a full list.
 */
export function addException(
  exceptions: readonly PolicyException[],
  added: PolicyException,
  nowMs: number,
): PolicyException[] {
  const keyOf = ({ executables: _settings, reason, mode, ...others }: PolicyException) =>
    fingerprint({ ...others, reason: added.reason && reason, mode: added.mode && mode });
  const key = keyOf(added);
  const index = exceptions.findIndex((each) => keyOf(each) === key);
  const previous = exceptions[index];
  if (previous === undefined)
    return [
      ...exceptions.filter((each) => exceptions.length < MAX_EXCEPTIONS || !hasEnded(each, nowMs)),
      added,
    ];
  const executables = added.executables && {
    executables: joinSettings(previous.executables ?? {}, added.executables),
  };
  return exceptions.with(index, { ...previous, ...executables });
}
