import type { WorkloadPolicy } from '../../resources/workload-policy.ts';
import { earlier, later } from '../../schema/timestamp.ts';
import { resolveRules, type RuleSubject } from '../effective-rules.ts';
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
