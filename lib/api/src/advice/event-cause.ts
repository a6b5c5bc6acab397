import { type EffectiveRules, toProtectingRules } from '../policy/effective-rules.ts';
import { asViolation, listablePath, mayBeDropped, type RecordedExec } from '../policy/recorded-exec.ts';
import type { Writable } from '../base/writable.ts';
import { withExecutables } from '../resources/container-rules.ts';
import { isChanged } from '../resources/file-state.ts';
import type { Settings } from '../resources/rule-settings.ts';
import { isConditionReason } from '../resources/violation.ts';
import { describeCondition } from './condition-remedy.ts';
import {
  describeCause,
  describeRemedy,
  describeWritable,
  findHint,
  findRemedy,
  LEFT_BY_INIT,
} from './remedy.ts';

/**
 * The cause of a violation for an Event, as a clause. It assumes the rules that the violation implies, quotes no
 * arguments, and names no change for a file that the container may have written.
 */
export function describeEventCause(exec: RecordedExec): string | undefined {
  if (isConditionReason(exec.reason)) return describeCondition(exec, exec.reason);
  if (exec.initFile === 'Left') return LEFT_BY_INIT;
  const rules = impliedRules(exec);
  const remedy = findRemedy(rules, exec, []);
  const full = describeRemedy(exec, rules, []);
  if (remedy.kind !== 'change' || !mayBeDropped(exec) || full === undefined || full === findHint(exec))
    return full;
  const { settings } = remedy;
  return [describeCause(rules, exec, settings), describeWritable(exec, settings), findHint(exec)]
    .filter(Boolean)
    .join('; ');
}

function impliedRules(exec: RecordedExec): EffectiveRules {
  const path = listablePath(exec);
  const settings: Writable<Settings> = {};
  if (exec.loadedAs !== undefined || isChanged(asViolation(exec).fileState)) settings.drift = 'Deny';
  if (exec.reason === 'Denied' && path !== undefined) settings.denied = [path];
  const { executables } = withExecutables(undefined, settings);
  return toProtectingRules(executables);
}
