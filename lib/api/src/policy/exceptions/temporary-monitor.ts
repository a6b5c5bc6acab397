import type { PolicyException } from '../../resources/policy-exception.ts';
import type { WorkloadPolicy, WorkloadPolicySpec } from '../../resources/workload-policy.ts';
import { earlier } from '../../schema/timestamp.ts';
import { resolveRules, type RuleSubject } from '../effective-rules.ts';
import { isTemporaryMonitor } from './exception-edits.ts';

/**
 * Returns the earliest time at which temporary monitor mode ends for one of the containers, in RFC 3339 format. Returns
 * undefined if none of them is in temporary monitor mode. A container does not count while any of its policies is in
 * protect mode, or if it stays in monitor mode afterwards.
 * @param policies the policies that apply to the containers
 */
export function findMonitorEnd(
  policies: readonly WorkloadPolicy[],
  containers: readonly RuleSubject[],
  nowMs: number,
): string | undefined {
  if (!policies.some(({ spec }) => spec.exceptions?.some(isTemporaryMonitor))) return undefined;
  const ends: string[] = [];
  for (const container of containers) {
    const all = policies
      .map(({ spec }) => ({ spec, rules: resolveRules(spec, container, nowMs) }))
      .filter(({ rules }) => rules.isRestricted);
    if (all.some(({ rules }) => rules.mode === 'protect')) continue;
    for (const { spec, rules } of all) {
      const end = findReturnOfDenials(spec, container, rules.exceptions.filter(isTemporaryMonitor));
      if (end !== undefined) ends.push(end);
    }
  }
  return ends.length === 0 ? undefined : ends.reduce(earlier);
}

/**
 * Returns the first end of one of these exceptions after which the policy is in protect mode for the container. Returns
 * undefined if the container stays in monitor mode, for example because the whole policy is in that mode.
 */
export function findReturnOfDenials(
  spec: WorkloadPolicySpec,
  container: RuleSubject,
  exceptions: readonly PolicyException[],
): string | undefined {
  return exceptions
    .flatMap(({ until }) => until ?? [])
    .sort((one, other) => Date.parse(one) - Date.parse(other))
    .find((until) => resolveRules(spec, container, Date.parse(until)).mode === 'protect');
}
