// Builds the warning that lists the recorded shell commands which a change will begin to deny. Commands such as
// `protect` and `bind` print this warning.
import { findNewlyDeniedCommands } from '../../forecast/denied-commands.ts';
import { shellCommandOf } from '@runtime-enforcer/api/policy/suggestions/command-suggestion';
import { isTrial } from '@runtime-enforcer/api/policy/applied-policies';
import { toPolicyCopy } from '@runtime-enforcer/api/policy/cluster-policy';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy, WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { indentLine, type Line } from '../../base/line.ts';
import type { Warning } from '../../base/terminal.ts';
import { toShellCommandLine } from './shell-suggestions.ts';
import { isOfWorkload, workloadOfViolation } from '../../model/workload-rows.ts';

/** A stored policy with its violations, paired with the spec that it will have after a change. */
export type PolicyChange = readonly [policy: WorkloadPolicy, next: WorkloadPolicySpec];

/**
 * Pairs each copy of a cluster policy with the spec that it will have once the cluster policy is `next`. The copies for
 * a trial are left out, because a trial denies nothing. Copies without a status are left out too.
 */
export function listCopyChanges(
  copies: readonly WorkloadPolicy[],
  next: ClusterWorkloadPolicy,
): PolicyChange[] {
  return copies
    .filter((copy) => !isTrial(copy) && copy.status !== undefined)
    .map((copy) => [copy, toPolicyCopy(next, copy.metadata.namespace).spec]);
}

/**
 * Returns a warning that lists the recorded shell commands that the changes will deny, if any. The caller must escape
 * unprintable characters before printing.
 * @param only the workload to which the changes are limited
 */
export function warnOfDeniedCommands(changes: readonly PolicyChange[], only?: WorkloadReference): Warning[] {
  const placesByCommand = new Map<string, Set<string>>();
  for (const [policy, next] of changes.filter(([each]) => isReadable(each))) {
    for (const record of findNewlyDeniedCommands(policy, next, clusterNowMs())) {
      if (only !== undefined && !isOfWorkload(record, only)) continue;
      const command = (shellCommandOf(record) ?? '') + (record.argumentsTruncated === true ? '…' : '');
      const workload = workloadOfViolation(record).replace('/', ` ${policy.metadata.namespace}/`);
      const places = placesByCommand.get(command) ?? new Set();
      placesByCommand.set(command, places.add(`${workload} (container ${record.containerName})`));
    }
  }
  if (placesByCommand.size === 0) return [];

  // Group the shell commands by the containers in which they ran, and print one heading for each group.
  const details: Line[] = [];
  const byPlaces = Map.groupBy(placesByCommand, ([, places]) => [...places].sort().join(', '));
  for (const [places, commands] of byPlaces)
    details.push(`In ${places}:`, ...commands.map(([command]) => indentLine(toShellCommandLine(command))));
  const warning =
    'protect mode will deny the following recorded shell commands. If an application needs one of them, "violations" shows how to allow it.';
  return [{ warning, details: details.map(indentLine) }];
}
