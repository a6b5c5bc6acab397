// Stopping the denials while no controller runs. The nodes load a changed policy without the controller, but only the
// controller reports that, and copies the mode of a cluster policy into the namespaces.
import { CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { PluginError } from '../../base/plugin-error.ts';
import { findComponents, GUARD_BINDINGS, PRODUCT_SELECTOR } from '../../cluster/components.ts';
import { ignoreForbidden, listObjects } from '../../cluster/objects.ts';
import { shellWord } from '../../output/shell-word.ts';
import type { Plan, PlanStep } from '../plan.ts';
import { kubectlPrefix } from '../../base/programs.ts';

const GUARD_SUFFIX = '-managed-policy';

/** False if that is not known: the user may not see its pods, or it runs outside the cluster. */
export async function isControllerDown(client: ApiClient): Promise<boolean> {
  const components = await findComponents(client).catch(ignoreForbidden);
  return components?.outage !== undefined && components.agent.length + components.controller.length > 0;
}

/** For a plan that stops denials: without a controller, no confirmation can come, so it only writes. */
export async function withoutFutileWaits(client: ApiClient, plan: Plan): Promise<Plan> {
  if (plan.steps === undefined || !(await isControllerDown(client))) return plan;
  const warning =
    'no controller is ready. The nodes load this change without the controller, but the plugin cannot confirm that they have done so';
  return { ...plan, notes: [...(plan.notes ?? []), { warning }], steps: withoutWaits(plan.steps) };
}

function withoutWaits(steps: readonly PlanStep[]): readonly PlanStep[] {
  const kept: PlanStep[] = [];
  for (const step of steps) {
    if ('check' in step) continue;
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

/** A step that fails with the commands that switch the managed policies of a cluster policy to monitor mode. */
export function failWithManualSwitch(client: ApiClient, name: string): PlanStep {
  async function fail(): Promise<never> {
    const bindings = await listObjects(client, GUARD_BINDINGS, undefined, PRODUCT_SELECTOR).catch(
      ignoreForbidden,
    );
    const guards = bindings?.map(({ metadata }) => metadata.name) ?? [`runtime-enforcer${GUARD_SUFFIX}`];
    const commands = [
      ...guards
        .filter((each) => each.endsWith(GUARD_SUFFIX))
        .map((each) => `${kubectlPrefix()} delete validatingadmissionpolicybinding ${each}`),
      `${kubectlPrefix()} get workloadpolicies -A -l ${CLUSTER_POLICY_LABEL}=${name} -o yaml | ${kubectlPrefix()} patch -f - --type merge -p ${shellWord('{"spec":{"mode":"monitor"}}')}`,
    ];
    throw new PluginError(
      `ClusterWorkloadPolicy ${quote(name)} still denies programs, because no controller is ready to update its copies in the namespaces`,
      'to stop the denials now, switch the copies to monitor mode yourself. They keep their violations:',
      { commands },
    );
  }
  return { write: fail, isDependent: true };
}
