import { PluginError } from '../base/plugin-error.ts';
import type { RunCommand } from '../cluster/command-context.ts';
import { findCustomWorkload } from '../cluster/custom-workloads.ts';
import { policyName } from '../cluster/resource-names.ts';
import { findBuiltInWorkload, parseWorkload, splitWorkload } from '../cluster/workloads.ts';
import { createWriteCommand, ROLLING } from '../plans/apply-plan.ts';
import { planBinding } from '../plans/protect/binding.ts';

/**
 * Implements `bind WORKLOAD POLICY`, which sets the policy label in the workload's pod template, and `unbind WORKLOAD`,
 * which removes that label.
 */
export const bind: RunCommand = createWriteCommand(
  { ...ROLLING, waits: false },
  async ({ connect }, [operand = '', given], options) => {
    const policy = given === undefined ? undefined : policyName(given);
    const { type, name } = splitWorkload(operand);
    const connection = await connect();
    const custom = findBuiltInWorkload(type) ? undefined : await findCustomWorkload(connection.reader, type);
    if (custom && options.flag('wait'))
      throw new PluginError(`--wait does not support ${custom.kind}`, 'run the command without --wait');
    return await planBinding(
      connection,
      custom ? { resource: custom, name } : parseWorkload(operand),
      policy,
    );
  },
);
