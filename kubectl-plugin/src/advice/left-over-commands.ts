// An injection is recognized by the shell command that it extends. A later release can remove that command from the
// workload's policy, while the violation of the injection stays. This file finds such a violation without that command.
import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';
import { AFTER_ALL_ENDS, rulesForRecord } from '@runtime-enforcer/api/policy/effective-rules';
import type { ShellStart } from '../evidence/shell-starts.ts';
import type { Case } from './case.ts';
import { hasOption, hasUnfamiliarOperator } from './possible-injections.ts';

type Place = Pick<Case, 'policy' | 'exec'>;

/**
 * Whether a shell command may be an injection into a command that the policy no longer lists. Only a workload's own
 * policy is checked, because its list changes with each release.
 *
 * A release that removes a shell command leaves two signs: the policy has become stricter, and the image has changed. With
 * both signs, every command that has not run since then counts. With one sign, such a command counts if it has an operator
 * such as `;` or has only ever been denied. After a stricter edit it also counts if it has an option, because an injection
 * can add as little as `-T /run/secrets/token` to `curl URL`.
 */
export function mayBeOldInjection(all: readonly ShellStart[], place: Place): boolean {
  const { policy, exec } = place;
  // An exec that the user only asks about, as with `explain`, has no time.
  const starts = all.filter(({ lastSeen, arguments: words }) => lastSeen !== '' && words !== undefined);
  if (isImplicit(policy) || starts.length === 0) return false;
  const lastMs = Math.max(...starts.map(({ lastSeen }) => Date.parse(lastSeen)));
  // The times of violations are cut to whole seconds, so a command in the second of the edit may have preceded the edit.
  const rulesSince = policy.status?.rulesSince;
  const isBeforeEdit = rulesSince !== undefined && lastMs <= Date.parse(rulesSince);
  const isOfEarlierImage = lastMs < findImageSinceMs(place);
  if (!isBeforeEdit && !isOfEarlierImage) return false;
  if (isBeforeEdit && (isOfEarlierImage || starts.some(hasOption))) return true;
  if (starts.every(({ action }) => action === 'protect')) return true;
  const { executables } = rulesForRecord(policy.spec, exec, AFTER_ALL_ENDS);
  return starts.some((start) => hasUnfamiliarOperator(start, executables));
}

/** Returns the time of the first violation of the container's latest image, or 0 if no violation has an earlier image. */
function findImageSinceMs({ policy, exec }: Place): number {
  const records = (policy.status?.violations ?? [])
    .filter((each) => each.containerName === exec.containerName && each.workloadName === exec.workloadName)
    .toSorted(
      (one, other) => Date.parse(one.firstObservedTimestamp) - Date.parse(other.firstObservedTimestamp),
    );
  const image = records.at(-1)?.image;
  const first = records.find((each) => each.image === image);
  return first === undefined || first === records[0] ? 0 : Date.parse(first.firstObservedTimestamp);
}
