import type { WorkloadPolicy } from '../resources/workload-policy.ts';
import { earlier, later } from '../schema/timestamp.ts';
import { resolveRules, type RuleSubject } from './effective-rules.ts';
import { isOpening } from './exception-edits.ts';

/**
 * When the first of the opened containers is denied again (RFC 3339). Undefined if none is opened: an opening of one
 * policy does not count while another one denies.
 *
 * @param policies those that apply to the containers
 */
export function findOpeningEnd(
  policies: readonly WorkloadPolicy[],
  containers: readonly RuleSubject[],
  nowMs: number,
): string | undefined {
  if (!policies.some(({ spec }) => spec.exceptions?.some(isOpening))) return undefined;
  const ends: string[] = [];
  for (const container of containers) {
    const all = policies
      .map(({ spec }) => resolveRules(spec, container, nowMs))
      .filter((each) => each.isRestricted);
    if (all.some(({ mode }) => mode === 'protect')) continue;
    for (const { exceptions } of all) {
      const own = exceptions.filter(isOpening).flatMap(({ until }) => until ?? []);
      if (own.length > 0) ends.push(own.reduce(later));
    }
  }
  return ends.length === 0 ? undefined : ends.reduce(earlier);
}
