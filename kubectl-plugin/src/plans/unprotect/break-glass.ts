// Lets `unprotect` stop denials while the controller is down. The nodes load a changed policy without the controller.
// But only the controller reports that they have, and copies the mode of a cluster policy into the namespaces.
import { CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { kubectl, plugin } from '../../base/command.ts';
import { prose } from '../../base/prose.ts';
import { PluginError } from '../../base/plugin-error.ts';
import { GUARD_BINDINGS, isControllerDown, PRODUCT_SELECTOR } from '../../cluster/components.ts';
import { ignoreForbidden, listObjects } from '../../cluster/objects.ts';
import type { Plan, PlanStep } from '../plan.ts';
import { clusterWords } from '../policies/namespace-policy.ts';
import { FOR_AN_HOUR } from './remaining-denials.ts';

const GUARD_SUFFIX = '-managed-policy';

/** Removes the waits from a plan and adds a warning if the controller is down, because no confirmation could arrive. */
export async function withoutFutileWaits(client: ApiClient, plan: Plan): Promise<Plan> {
  if (plan.steps === undefined || !(await isControllerDown(client))) return plan;
  const warning =
    'no controller is ready. The nodes load this change without the controller, but the plugin cannot confirm that they have done so';
  return { ...plan, notes: [...(plan.notes ?? []), { warning }], steps: withoutWaits(plan.steps) };
}

function withoutWaits(steps: readonly PlanStep[]): readonly PlanStep[] {
  const kept: PlanStep[] = [];
  for (const step of steps) {
    // A request for a pause has no effect until the controller answers, so that wait must stay and fail.
    if ('check' in step && step.isRequired !== true) continue;
    if (!('tasks' in step)) {
      kept.push(step);
      continue;
    }
    const tasks = step.tasks.map((task) => ({
      ...task,
      steps: async () => withoutWaits(await task.steps()),
    }));
    kept.push({ ...step, tasks });
  }
  return kept;
}

/**
 * Returns a step that always fails, with the kubectl commands that switch the namespace copies of a cluster policy to
 * monitor mode by hand. It is used while no controller is ready to update those copies.
 * @param canPause whether the cluster policy still exists, so that `unprotect cluster --for` can stop the denials
 */
export function failWithManualSwitch(client: ApiClient, name: string, canPause: boolean): PlanStep {
  async function fail(): Promise<never> {
    const bindings = await listObjects(client, GUARD_BINDINGS, undefined, PRODUCT_SELECTOR).catch(
      ignoreForbidden,
    );
    const guards = bindings?.map(({ metadata }) => metadata.name) ?? [`runtime-enforcer${GUARD_SUFFIX}`];
    const patch = kubectl`patch -f - --type merge -p ${'{"spec":{"mode":"monitor"}}'}`;
    const commands = [
      ...guards
        .filter((each) => each.endsWith(GUARD_SUFFIX))
        .map((each) => kubectl`delete validatingadmissionpolicybinding ${each}`),
      kubectl`get workloadpolicies -A -l ${CLUSTER_POLICY_LABEL}=${name} -o yaml | ${patch}`,
    ];
    const pause = prose`to stop the denials for an hour: ${plugin`unprotect ${clusterWords(name)} ${FOR_AN_HOUR}`}\n`;
    throw new PluginError(
      `ClusterWorkloadPolicy ${quote(name)} still denies programs, because no controller is ready to update its copies in the namespaces`,
      {
        text: prose`${canPause ? pause : ''}to stop the denials without a time limit, switch the copy of the cluster policy in each namespace to monitor mode yourself, with the following commands. The recorded violations are kept:`,
        commands,
      },
    );
  }
  return { write: fail, isDependent: true };
}
