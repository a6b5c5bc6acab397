import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { PluginError } from '../base/plugin-error.ts';
import { hasApplyRecord, isAppliedByTerraform } from '../cluster/applied-fields.ts';
import type { Connection } from '../cluster/connection.ts';
import {
  CLUSTER_POLICIES,
  ignoreForbidden,
  objectAt,
  type ObjectHandle,
  POLICIES,
} from '../cluster/objects.ts';
import { isClusterPolicyOperand, policyName } from '../cluster/resource-names.ts';
import { describeOtherAppliers, findHeldFields, withHandedOverFields } from '../cluster/second-owners.ts';
import { createWriteCommand, EDITING } from '../plans/apply-plan.ts';
import { CONTINUE, reporting, saying } from '../plans/plan.ts';

/**
 * Implements `policy handover POLICY`, which passes the spec fields of other field managers to the tool that applies
 * the policy, such as Argo CD. The command itself changes no rule, but the tool's next sync can then remove the rules
 * that its file lacks.
 */
export const handOver = createWriteCommand(EDITING, async ({ connect }, [operand = '']) => {
  policyName(operand);
  const { title, get, update } = await findHandle(await connect(), operand);
  const policy = await get();
  if (!hasApplyRecord(policy))
    throw new PluginError(
      `${title} cannot be handed over, because no tool has applied its rules from a file yet`,
      'commit the policy to git and sync it, and then run this command again',
    );
  const held = findHeldFields(policy);
  if (held === undefined)
    return {
      steps: [
        saying(`${title} needs no handover, because the tool that applies it already owns all its rules.`),
      ],
    };
  const write = async () => await update(withHandedOverFields);
  const steps = [{ write, ...reporting('Handed', 'hand', `${title} over to the tool that applies it`) }];
  if (held.removed.length === 0) return { steps };
  const details = held.removed.map((field) => `  ${escapeUnprintable(field)}`);
  const warning = isAppliedByTerraform(policy)
    ? 'the following fields of the policy are in the cluster but not in the Terraform file, and Terraform will not remove them. Add them to the file, or remove them from the policy yourself:'
    : 'the following fields of the policy are in the cluster but not in the file that your deployment tool, such as Argo CD or Helm, applies. The next sync removes them, unless you commit them first:';
  const ofOtherFiles = describeOtherAppliers(held).map((text) => escapeUnprintable(`${text}.`));
  return { notes: [{ warning, details }, ...ofOtherFiles], question: CONTINUE, steps };
});

/**
 * Returns a handle for reading and writing the policy that the user named. `cwp/NAME` means a cluster policy. A plain
 * name means the WorkloadPolicy in the current namespace. If that does not exist, the cluster policy of the same name
 * is used.
 */
async function findHandle(connection: Connection, operand: string): Promise<ObjectHandle> {
  const ofCluster = objectAt(connection, CLUSTER_POLICIES, policyName(operand));
  if (isClusterPolicyOperand(operand)) return ofCluster;
  const own = objectAt(connection, POLICIES, policyName(operand));
  if ((await own.find()) !== undefined) return own;
  return (await ofCluster.find().catch(ignoreForbidden)) === undefined ? own : ofCluster;
}
