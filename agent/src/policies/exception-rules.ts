// The rule of a container to which exceptions apply. It follows the exceptions in place, so their start and their end
// need one write of a policy word, and no new binding. The end of monitor mode needs not even that: the word holds
// protect mode, and the kernel monitors until the end of the opening.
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
import type { KernelSettings } from './policy-words.ts';

/** The rule of a container as it is now, with a reference to its allow-list. Undefined if the policy leaves it free. */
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
  const openUntilMs = findOpeningEnd(rules, yield* resolveInSteps(spec, subject, AFTER_ALL_ENDS));
  if (openUntilMs !== undefined) settings = { ...settings, ownMode: 'protect', openUntilMs };
  return {
    list: yield* lists.takeInSteps(rule),
    mode: spec.mode,
    settings,
    resolution: { spec, fromMs: nowMs, untilMs: nextEnd(rules.exceptions, nowMs) },
  };
}

/**
 * The first time at which rules that monitor will protect, if there is one. The last exception with a mode sets the
 * mode, so this takes one pass from the end. Resolving the rules at each of 1,000 ends would block the event loop.
 * @param lasting the same rules after all ends
 */
export function findOpeningEnd(rules: EffectiveRules, lasting: EffectiveRules): number | undefined {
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

/** Whether an exception of the version has ended, or the clock was set back. */
export function isOutdated(version: RuleVersion | undefined, nowMs: number): boolean {
  const resolution = version?.resolution;
  return resolution !== undefined && (nowMs < resolution.fromMs || nowMs >= resolution.untilMs);
}
