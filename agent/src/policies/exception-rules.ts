// Computes what the kernel must enforce on a container to which exceptions apply. When an exception starts or ends, the
// agent loads the new allow-list if that has changed, rewrites the container's entry in the `policies` map, and usually
// does not have to bind the container again.
//
// An exception that sets monitor mode for a limited time needs no write when it ends. The agent stores protect mode
// together with the exception's end time, and the kernel denies nothing until that time.
import type { Steps } from '@runtime-enforcer/api/base/steps';
import { monitorWindowOf } from '@runtime-enforcer/api/policy/binding';
import {
  AFTER_ALL_ENDS,
  resolveInSteps,
  type EffectiveRules,
} from '@runtime-enforcer/api/policy/effective-rules';
import { nextEnd, type ExceptionSubject } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { toNodeRule } from '@runtime-enforcer/api/policy/policy-digest';
import type { WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import type { AllowLists } from './allow-list.ts';
import type { RuleVersion } from './policy-rule.ts';
import type { KernelSettings } from './policy-values.ts';

/**
 * Returns the rules that a policy has for a container now, including exceptions, or undefined if the policy does not
 * restrict the container. The caller must release the allow-list of the result.
 */
export function* takeExceptionRule(
  lists: AllowLists,
  spec: WorkloadPolicySpec,
  subject: ExceptionSubject,
): Steps<RuleVersion | undefined> {
  const nowMs = Date.now();
  const rules = yield* resolveInSteps(spec, subject, nowMs);
  if (!rules.isRestricted) return undefined;
  const rule = yield* toNodeRule(rules, monitorWindowOf(spec));
  let settings: KernelSettings = { ...rule.settings, hasExceptions: true };
  const openUntilMs = findMonitorEnd(rules, yield* resolveInSteps(spec, subject, AFTER_ALL_ENDS));
  if (openUntilMs !== undefined) settings = { ...settings, ownMode: 'protect', openUntilMs };
  return {
    list: yield* lists.takeInSteps(rule),
    mode: spec.mode,
    settings,
    resolution: { spec, fromMs: nowMs, untilMs: nextEnd(rules.exceptions, nowMs) },
  };
}

/**
 * Returns the time at which a container's temporary monitor mode ends. Returns undefined if the container is in protect
 * mode already, or will stay in monitor mode.
 *
 * If several exceptions set a mode, the last one in the list applies until it ends, and then the one before it. So the
 * function goes through the list once, from the end. Computing the container's rules for each end time would block the
 * event loop, because there can be 1,000 exceptions.
 * @param lasting the container's rules after all temporary exceptions have ended
 */
export function findMonitorEnd(rules: EffectiveRules, lasting: EffectiveRules): number | undefined {
  if (rules.mode === 'protect') return undefined;
  let openUntilMs = -Infinity;
  for (const { mode, until } of rules.exceptions.toReversed()) {
    const endMs = until === undefined ? Infinity : Date.parse(until);
    if (mode === undefined || endMs <= openUntilMs) continue;
    if (mode === 'protect') return openUntilMs;
    openUntilMs = endMs;
  }
  return lasting.mode === 'protect' ? openUntilMs : undefined;
}

/** Returns whether rules must be recomputed, because an exception has ended or the wall clock was set back. */
export function isOutdated(version: RuleVersion | undefined, nowMs: number): boolean {
  const resolution = version?.resolution;
  return resolution !== undefined && (nowMs < resolution.fromMs || nowMs >= resolution.untilMs);
}
