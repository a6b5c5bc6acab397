import type { PolicyException } from '../../resources/policy-exception.ts';
import type { ViolationRecord } from '../../resources/violation.ts';
import type { WorkloadPolicy, WorkloadPolicySpec } from '../../resources/workload-policy.ts';
import { earlier, later } from '../../schema/timestamp.ts';
import { resolveRules, rulesForRecord, type RuleSubject } from '../effective-rules.ts';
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

/**
 * The opening under which a violation was only reported. Of several, the one that lasts longest.
 * @param execMs the time of the exec
 */
export function findOpeningOf(
  spec: WorkloadPolicySpec,
  record: ViolationRecord,
  execMs: number,
): PolicyException | undefined {
  if (record.action !== 'monitor' || !spec.exceptions?.some(isOpening)) return undefined;
  return rulesForRecord(spec, record, execMs)
    .exceptions.filter(isOpening)
    .toSorted(({ until: one = '' }, { until: other = '' }) => Date.parse(one) - Date.parse(other))
    .at(-1);
}
