// Tells the owner of a policy that denies shells if the policy of the namespace or of the cluster denies them too. A shell
// command then runs only if both policies list it, so the owner cannot release a new command alone.
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import { toProtectingRules } from '@runtime-enforcer/api/policy/effective-rules';
import { allowsUsualShell } from '@runtime-enforcer/api/policy/shell-access';
import { indentLine } from '../../base/line.ts';
import type { Warning } from '../../base/terminal.ts';
import { listShellDenying, listWiderRules } from '../../model/wider-policies.ts';
import type { WorkloadDetails } from '../../model/workload-rows.ts';
import { isShellPolicy } from '../../rules/shell-policy.ts';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { namePolicy } from './next-steps.ts';
import { settingsCommand } from './violation-remedies.ts';

/**
 * Returns a warning if a wider policy denies the shells of the workload. The warning has the command that lifts the wider
 * rule only in protect mode, because until then that rule is what stops an injection.
 * @param ownMode the mode that the workload's own policy has after the present command
 */
export function warnOfWiderShellRule(workload: WorkloadDetails, ownMode: PolicyMode): Warning[] {
  const wider = listShellDenying(listWiderRules(workload));
  if (wider.length === 0) return [];
  const { kind, namespace, name } = workload.row;
  const problem = `the shells of ${kind} ${namespace}/${name} are also forbidden by ${wider.map(namePolicy).join(' and ')}, so a shell command is allowed only if it is listed there too`;
  // The own policy has one set of rules, so a sidecar's `shellCallers` from the wider policy applies to the application too.
  const ownRules = workload.own?.spec.defaultRules?.executables;
  if (ownRules !== undefined && allowsUsualShell(toProtectingRules(ownRules)))
    return [
      {
        warning: `${problem}. Keep that rule, because the workload's own policy may let the application run any shell command, through shellCallers or a listed command`,
      },
    ];
  if (ownMode === 'monitor')
    return [
      {
        warning: `${problem}. Once the workload's own policy is in protect mode, the command "workloads" shows how to lift that rule for this workload`,
      },
    ];
  const scope = { workload: { kind, name } };
  const commands = wider.map((policy) =>
    settingsCommand(policy, OTHER_CONTAINERS, { shells: 'Allow' }, scope, 'its own policy denies shells'),
  );
  const text = "To leave the shells to the workload's own policy, ask the owner of that rule to run:";
  return [{ warning: `${problem}.`, details: [indentLine({ text, commands })] }];
}

/** Returns that warning, with its command, for each workload whose own policy already denies shells in protect mode. */
export function warnOfDoubleShellRules(workloads: readonly WorkloadDetails[]): Warning[] {
  return workloads
    .filter(({ own }) => own?.spec.mode === 'protect' && isShellPolicy(own))
    .flatMap((workload) => warnOfWiderShellRule(workload, 'protect'));
}
