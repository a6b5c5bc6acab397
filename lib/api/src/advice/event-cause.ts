import { type EffectiveRules, toProtectingRules } from '../policy/effective-rules.ts';
import { asViolation, listablePath, mayBeDropped, type RecordedExec } from '../policy/recorded-exec.ts';
import type { Writable } from '../base/writable.ts';
import { withExecutables } from '../resources/container-rules.ts';
import { describeCaller } from '../resources/exec-origin.ts';
import { isChanged } from '../resources/file-state.ts';
import type { Settings } from '../resources/rule-settings.ts';
import { isConditionReason } from '../resources/violation.ts';
import { causeOf } from '../status/violations/violation-alerts.ts';
import { describeCondition } from './condition-remedy.ts';
import {
  describeCause,
  describeRemedy,
  describeWritable,
  findHint,
  findRemedy,
  LEFT_BY_INIT,
} from './remedy.ts';

const DEVELOPER_PAGE = 'docs/guides/for-developers.md';

/**
 * Returns the cause of a violation as a clause for a Kubernetes Event. The policy's rules are inferred from the
 * violation. The clause quotes no arguments. For a file that the container may have written, it leaves out the rule
 * that would allow the file. Returns undefined if the program is only missing from the allow-list.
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

/** Returns the sentences of an Event that name the caller and the cause of a violation, as far as these are known. */
export function describeEventDetails(exec: RecordedExec): string[] {
  const sentences: string[] = [];
  if (exec.caller !== undefined) sentences.push(`The caller was ${describeCaller(exec.caller)}.`);
  const cause = describeEventCause(exec);
  if (cause !== undefined) sentences.push(`Cause: ${cause}.`);
  return sentences;
}

/**
 * Returns the sentences that say what a developer can do about a denial. The steps need neither the plugin nor
 * permission to edit policies, and the sentences quote nothing from the exec.
 */
export function describeDeveloperStep(exec: RecordedExec): string {
  return `If the workload needs the exec that was denied, ${findDeveloperStep(exec)}. If not, report the denial as a possible attack. See ${DEVELOPER_PAGE} in the manual of Runtime Enforcer.`;
}

function findDeveloperStep(exec: RecordedExec): string {
  const asking = "ask the policy's owner to allow";
  if (exec.reason === 'Denied') return 'use another program, because the policy forbids this one';
  if (exec.reason === 'Command') return `${asking} the command`;
  const cause = causeOf(exec);
  if (cause === 'droppedProgram') return 'put the file into the image, and do not change it in the container';
  if (cause === 'applicationShell') return `call the program without a shell, or ${asking} the shell command`;
  return `${asking} the file`;
}

function impliedRules(exec: RecordedExec): EffectiveRules {
  const path = listablePath(exec);
  const settings: Writable<Settings> = {};
  if (exec.loadedAs !== undefined || isChanged(asViolation(exec).fileState)) settings.drift = 'Deny';
  if (exec.reason === 'Denied' && path !== undefined) settings.denied = [path];
  const { executables } = withExecutables(undefined, settings);
  return toProtectingRules(executables);
}
