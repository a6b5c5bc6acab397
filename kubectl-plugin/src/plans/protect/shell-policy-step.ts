// Decides what `protect WORKLOAD --deny-shells` does with a workload.
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { isEnabled } from '@runtime-enforcer/api/resources/rule-settings';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { formatFieldError } from '@runtime-enforcer/api/schema/field-error';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { Namespace } from '../../model/namespace.ts';
import { listWiderRules } from '../../model/wider-policies.ts';
import type { WorkloadDetails } from '../../model/workload-rows.ts';
import { isShellPolicy } from '../../rules/shell-policy.ts';
import { createShellPolicy } from './shell-policy-draft.ts';
import { findBindObstacle, findStep, manual, type WorkloadStep } from '../steps/workload-steps.ts';

export interface ShellRequest {
  readonly mode: PolicyMode;
  /** Set by `--record`: the new policy records the arguments of violations. */
  readonly records: boolean;
}

/** Returns the step that creates a policy which denies shells, and binds the workload to it in monitor mode. */
export function findShellStep(
  workload: WorkloadDetails & { readonly namespace: Namespace },
  request: ShellRequest,
): WorkloadStep {
  const { ref, row, object, namespace } = workload;
  if (row.state === 'exempt') return undefined;
  const existing = workload.own ?? workload.intended;
  if (existing !== undefined) return continueWith(existing, workload, request);
  const label = object?.template.metadata.labels?.[POLICY_LABEL];
  if (label) return manual(`the pod template already names the policy ${label}`);
  const { records } = request;
  if (request.mode === 'protect')
    return manual('the workload must first run in monitor mode', {
      kind: 'protect',
      deniesShells: true,
      records,
    });

  const widerRules = listWiderRules(workload).flatMap(({ rules }) => rules.executables ?? []);
  const created = createShellPolicy({
    workload: ref,
    namespace: row.namespace,
    mode: 'monitor',
    records,
    widerRules,
  });
  const { name } = created.metadata;
  const parsed = parseWorkloadPolicy(created);
  if (!parsed.ok)
    return manual(`the policy would be invalid: ${parsed.errors.map(formatFieldError).join('; ')}`);
  const obstacle = findBindObstacle(workload, parsed.value);
  if (obstacle !== undefined) return manual(obstacle);
  if (namespace.policies.some(({ metadata }) => metadata.name === name))
    return manual(`the name ${name} is taken by a policy for other pods`, {
      kind: 'showPolicy',
      policy: name,
    });
  return { kind: 'automatic', actions: ['create', 'bind'], policy: name, created, remarks: [], warnings: [] };
}

/**
 * Leaves out a workload that has a policy. But if that policy is what the request would have created, an interrupted
 * command continues with the binding or the rollout, and `--mode protect` switches the policy.
 */
function continueWith(
  policy: WorkloadPolicy,
  workload: WorkloadDetails & { readonly namespace: Namespace },
  request: ShellRequest,
): WorkloadStep {
  const { name } = policy.metadata;
  const show = { kind: 'showPolicy', policy: name } as const;
  if (!isShellPolicy(policy)) return manual(`the workload already has the policy ${name}`, show);
  if (request.records && !isEnabled(policy.spec.defaultRules?.executables, 'violationArguments'))
    return manual(`the workload already has the policy ${name}, which does not record arguments`, {
      kind: 'record',
      policy: name,
    });
  const step = findStep(workload, request.mode, { namespace: workload.namespace });
  if (step !== undefined || request.mode === 'protect') return step;
  return manual(`the workload already has the policy ${name}, which denies shells`, show);
}
