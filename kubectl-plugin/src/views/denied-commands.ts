// Builds the warning that lists the recorded shell commands which a change will begin to deny. All commands that start
// denying print this warning.
import { findNewlyDeniedCommands } from '@runtime-enforcer/api/advice/denied-commands';
import { textOf } from '@runtime-enforcer/api/advice/suspicion';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import type { WorkloadPolicy, WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { clusterNowMs } from '../base/cluster-clock.ts';
import { indentLine, type Line } from '../base/line.ts';
import type { Warning } from '../base/terminal.ts';
import { toShellCommandLine } from './shell-offer.ts';
import { workloadOfViolation } from './workload-rows.ts';

/** A stored policy with its violations, paired with the spec that it will have after a change. */
export type PolicyChange = readonly [policy: WorkloadPolicy, next: WorkloadPolicySpec];

/** Returns a warning that lists the recorded shell commands that the changes will deny, if any. It is not escaped. */
export function warnOfDeniedCommands(changes: readonly PolicyChange[]): Warning[] {
  const placesByCommand = new Map<string, Set<string>>();
  for (const [policy, next] of changes.filter(([each]) => isReadable(each))) {
    for (const record of findNewlyDeniedCommands(policy, next, clusterNowMs())) {
      const command = (textOf(record) ?? '') + (record.argumentsTruncated === true ? '…' : '');
      const workload = workloadOfViolation(record).replace('/', ` ${policy.metadata.namespace}/`);
      const places = placesByCommand.get(command) ?? new Set();
      placesByCommand.set(command, places.add(`${workload} (container ${record.containerName})`));
    }
  }
  if (placesByCommand.size === 0) return [];

  // Print the shell commands that ran in the same containers under one heading.
  const details: Line[] = [];
  const byPlaces = Map.groupBy(placesByCommand, ([, places]) => [...places].sort().join(', '));
  for (const [places, commands] of byPlaces)
    details.push(`In ${places}:`, ...commands.map(([command]) => indentLine(toShellCommandLine(command))));
  const warning =
    'protect mode will deny the following recorded shell commands. If an application needs one of them, "violations" shows how to allow it.';
  return [{ warning, details: details.map(indentLine) }];
}
