// An injection is recognized by the shell command that it extends. A later release can remove that command from the
// workload's policy, while the violation of the injection stays. This file finds such a violation without that command.
import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';
import type { ShellStart } from '../evidence/shell-starts.ts';
import type { Advice } from './adviser.ts';

/**
 * Whether a shell command last ran before the first violation of its container's latest image. The present release is then
 * not known to need it. Only a workload's own policy is checked, because its list changes with each release.
 */
export function isLeftOver(starts: readonly ShellStart[], { policy, exec }: Advice): boolean {
  if (isImplicit(policy)) return false;
  const records = (policy.status?.violations ?? [])
    .filter((each) => each.containerName === exec.containerName && each.workloadName === exec.workloadName)
    .toSorted(
      (one, other) => Date.parse(one.firstObservedTimestamp) - Date.parse(other.firstObservedTimestamp),
    );
  const image = records.at(-1)?.image;
  const first = records.find((each) => each.image === image);
  if (first === undefined || first === records[0]) return false;
  return starts.every(({ lastSeen }) => Date.parse(lastSeen) < Date.parse(first.firstObservedTimestamp));
}
