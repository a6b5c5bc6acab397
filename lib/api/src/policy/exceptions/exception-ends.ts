/** Which ends of exceptions matter. The alert and `doctor` announce the same ones. */
import type { ClusterWorkloadPolicy } from '../../resources/cluster-workload-policy.ts';
import type { PolicyMode } from '../../resources/container-rules.ts';
import type { PolicyException } from '../../resources/policy-exception.ts';
import { type Settings, findMissing, hasNoSettings } from '../../resources/rule-settings.ts';
import type { WorkloadPolicySpec } from '../../resources/workload-policy.ts';
import { isRestricted, rulesOf } from '../binding.ts';
import { containsScope, isOpening, grantsOf } from './exception-edits.ts';

/** An end is announced this long in advance. The chart's alert states the same time. */
export const END_NOTICE_MS = 24 * 3_600_000;

export type ExceptedPolicySpec = WorkloadPolicySpec | ClusterWorkloadPolicy['spec'];

/**
 * Whether the end is announced. A user who grants a day or less, or an opening, expects the end.
 * @param since when it was granted. An exception in a spec does not state that itself.
 */
export function isEndAnnounced(
  exception: PolicyException,
  spec: ExceptedPolicySpec,
  since = exception.since,
): boolean {
  const { until } = exception;
  if (until === undefined || isOpening(exception)) return false;
  if (since !== undefined && Date.parse(until) - Date.parse(since) <= END_NOTICE_MS) return false;
  return changesRulesAtEnd(exception, spec);
}

/** False if the policy's own rules, or exceptions that last longer, grant the same to all of its containers. */
export function changesRulesAtEnd(exception: PolicyException, spec: ExceptedPolicySpec): boolean {
  const outlasting = (spec.exceptions ?? []).filter(
    (other) => endMsOf(other) > endMsOf(exception) && containsScope(other, exception),
  );
  for (const written of writtenRulesFor(exception, spec)) {
    let { mode } = written;
    let missing = findMissing(written.executables, grantsOf(exception));
    for (const other of outlasting) {
      mode = other.mode ?? mode;
      missing = findMissing(other.executables, missing);
    }
    if (!hasNoSettings(missing) || (exception.mode ?? mode) !== mode) return true;
  }
  return false;
}

function endMsOf({ until }: PolicyException): number {
  return until === undefined ? Infinity : Date.parse(until);
}

/** Stands for every container that the policy does not name. */
const OTHER_CONTAINER = '';

/** The rules without exceptions, for each container that the exception can apply to. */
function writtenRulesFor(
  { container }: PolicyException,
  spec: ExceptedPolicySpec,
): { readonly mode: PolicyMode; readonly executables: Settings | undefined }[] {
  if (!('rulesByContainer' in spec)) return [{ mode: spec.mode, executables: spec.executables }];
  const names = container === undefined ? [...spec.rulesByContainer.keys(), OTHER_CONTAINER] : [container];
  return names
    .filter((name) => isRestricted(spec, name))
    .map((name) => {
      const rules = rulesOf(spec, name);
      return { mode: rules?.mode ?? spec.mode, executables: rules?.executables };
    });
}
