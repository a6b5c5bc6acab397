import type { PolicyException } from '../../resources/policy-exception.ts';
import type { ViolationRecord } from '../../resources/violation.ts';
import type { WorkloadPolicy, WorkloadPolicySpec } from '../../resources/workload-policy.ts';
import { earlier, later } from '../../schema/timestamp.ts';
import { resolveRules, rulesForRecord, type RuleSubject } from '../effective-rules.ts';
import { isTemporaryMonitor } from './exception-edits.ts';

/**
 * Returns the earliest time at which temporary monitor mode ends for one of the containers, in RFC 3339 format. Returns
 * undefined if none of them is in temporary monitor mode. A container does not count while any of its policies is in
 * protect mode.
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
      .map(({ spec }) => resolveRules(spec, container, nowMs))
      .filter((each) => each.isRestricted);
    if (all.some(({ mode }) => mode === 'protect')) continue;
    for (const { exceptions } of all) {
      const own = exceptions.filter(isTemporaryMonitor).flatMap(({ until }) => until ?? []);
      if (own.length > 0) ends.push(own.reduce(later));
    }
  }
  return ends.length === 0 ? undefined : ends.reduce(earlier);
}

/**
 * Returns the exception for temporary monitor mode that was in force when a violation was reported and not denied. If
 * there were several, it returns the one that ends last.
 * @param execMs the time of the exec, in milliseconds since 1970
 */
export function findTemporaryMonitor(
  spec: WorkloadPolicySpec,
  record: ViolationRecord,
  execMs: number,
): PolicyException | undefined {
  if (record.action !== 'monitor' || !spec.exceptions?.some(isTemporaryMonitor)) return undefined;
  return rulesForRecord(spec, record, execMs)
    .exceptions.filter(isTemporaryMonitor)
    .toSorted(({ until: one = '' }, { until: other = '' }) => Date.parse(one) - Date.parse(other))
    .at(-1);
}
