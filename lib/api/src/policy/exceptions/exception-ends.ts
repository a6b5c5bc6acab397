/** Decides whether users are warned that an exception is about to end. The alert and `doctor` both use this file. */
import type { ClusterWorkloadPolicy } from '../../resources/cluster-workload-policy.ts';
import type { PolicyMode } from '../../resources/container-rules.ts';
import type { PolicyException } from '../../resources/policy-exception.ts';
import {
  type Settings,
  findMissing,
  hasNoSettings,
  SWITCH_NAMES,
  type SwitchName,
  withoutServerDefault,
} from '../../resources/rule-settings.ts';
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
 * this exception covers, and if this exception does not override an exception that lasts longer.
 */
export function changesRulesAtEnd(exception: PolicyException, spec: ExceptedPolicySpec): boolean {
  const outlasting = inOrderOfEffect(spec).filter((other) => endMsOf(other) > endMsOf(exception));
  if (overridesAny(exception, outlasting)) return true;
  const covering = outlasting.filter((other) => containsScope(other, exception));
  for (const written of writtenRulesFor(exception, spec)) {
    let { mode } = written;
    let missing = findMissing(written.executables, settingsIn(exception));
    for (const other of covering) {
      mode = other.mode ?? mode;
      missing = findMissing(other.executables, missing);
    }
    if (!hasNoSettings(missing) || (exception.mode ?? mode) !== mode) return true;
  }
  return false;
}

/**
 * Whether one of `others` gives the mode, or a field such as `drift`, another value than `exception` does in a container
 * that both cover. That value does not count if a later one of `others` restores the value of `exception` everywhere.
 */
function overridesAny(exception: PolicyException, others: readonly PolicyException[]): boolean {
  const overlapping = others.filter((other) => containsScope(other, { ...other, ...exception }));
  const valueIn = ({ mode, executables }: PolicyException, name: 'mode' | SwitchName) =>
    name === 'mode' ? mode : withoutServerDefault(executables)[name];
  return (['mode', ...SWITCH_NAMES] as const).some((name) => {
    const own = valueIn(exception, name);
    if (own === undefined) return false;
    const decisive = overlapping.findLast((other) => {
      const value = valueIn(other, name);
      return value === own ? containsScope(other, exception) : value !== undefined;
    });
    return decisive !== undefined && valueIn(decisive, name) !== own;
  });
}

function inOrderOfEffect(spec: ExceptedPolicySpec): readonly PolicyException[] {
  return 'rulesByContainer' in spec ? (spec.exceptions ?? []) : inOrderOfClusterPolicy(spec.exceptions);
}

/**
 * Returns exceptions of a cluster policy in the order in which they apply. A cluster policy merges its lasting exceptions
 * for whole namespaces, and then those for container names, into its copy before the others apply (see `toPolicyCopy`).
 */
export function inOrderOfClusterPolicy(exceptions: readonly PolicyException[]): readonly PolicyException[] {
  const rankOf = ({ workload, image, until, container }: PolicyException): number => {
    if ((workload ?? image ?? until) !== undefined) return 2;
    return container === undefined ? 0 : 1;
  };
  return exceptions.toSorted((one, other) => rankOf(one) - rankOf(other));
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
