/** Decides whether users are warned that an exception is about to end. The alert and `doctor` both use this file. */
import type { ClusterWorkloadPolicy } from '../../resources/cluster-workload-policy.ts';
import type { PolicyMode } from '../../resources/container-rules.ts';
import type { PolicyException } from '../../resources/policy-exception.ts';
import { type Settings, findMissing, hasNoSettings } from '../../resources/rule-settings.ts';
import type { WorkloadPolicySpec } from '../../resources/workload-policy.ts';
import { isRestricted, rulesOf } from '../binding.ts';
import { containsScope, isTemporaryMonitor, settingsIn } from './exception-edits.ts';

/** How long before an exception's end users are warned. The alert rule in the Helm chart has the same value. */
export const END_NOTICE_MS = 24 * 3_600_000;

export type ExceptedPolicySpec = WorkloadPolicySpec | ClusterWorkloadPolicy['spec'];

/**
 * Whether users should be warned before an exception ends. There is no warning if {@link changesRulesAtEnd} finds no
 * change. There is also none for temporary monitor mode or for an exception that lasts a day or less, because users
 * expect those to end.
 * @param since when the exception was created. Pass it for an exception in the spec, which does not record that time.
 */
export function isEndAnnounced(
  exception: PolicyException,
  spec: ExceptedPolicySpec,
  since = exception.since,
): boolean {
  const { until } = exception;
  if (until === undefined || isTemporaryMonitor(exception)) return false;
  if (since !== undefined && Date.parse(until) - Date.parse(since) <= END_NOTICE_MS) return false;
  return changesRulesAtEnd(exception, spec);
}

/**
 * Estimates whether any container's rules or mode change when the exception ends. Nothing is assumed to change if the
 * policy's own rules, or exceptions that last longer, already contain the same rules and mode for every container that
 * this exception covers.
 */
export function changesRulesAtEnd(exception: PolicyException, spec: ExceptedPolicySpec): boolean {
  const outlasting = (spec.exceptions ?? []).filter(
    (other) => endMsOf(other) > endMsOf(exception) && containsScope(other, exception),
  );
  for (const written of writtenRulesFor(exception, spec)) {
    let { mode } = written;
    let missing = findMissing(written.executables, settingsIn(exception));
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

/** A container name that stands for every container which the policy does not name. */
const OTHER_CONTAINER = '';

/** Returns the rules, before any exceptions are applied, of each container to which the exception can apply. */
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
