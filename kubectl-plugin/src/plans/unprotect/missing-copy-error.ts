// `policy monitor` works on the copy of a cluster policy. This file builds its error for a namespace that has no copy.
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { plugin } from '../../base/command.ts';
import { PluginError } from '../../base/plugin-error.ts';
import type { Connection } from '../../cluster/connection.ts';
import { ignoreForbidden } from '../../cluster/objects.ts';
import { listPolicies } from '../../cluster/policy-lookup.ts';
import { policyName } from '../../cluster/resource-names.ts';
import { workloadOperand } from '../../rules/policy-exceptions.ts';
import { findMissingCopies } from './missing-copies.ts';
import type { MonitorRequest } from './monitor-request.ts';

/**
 * Returns an error that suggests `unprotect --for`, which needs no copy, if `operand` names a cluster policy or its
 * copy, and the namespace lacks that copy. Otherwise returns undefined.
 */
export async function findMissingCopyError(
  { reader, namespace }: Connection,
  operand: string,
  workload: WorkloadReference | undefined,
  { time = '1h', reason = 'incident' }: Partial<MonitorRequest> = {},
): Promise<PluginError | undefined> {
  const stored = await listPolicies(reader, namespace).catch(ignoreForbidden);
  if (stored === undefined) return undefined;
  const [copy] = (await findMissingCopies(reader, stored, [namespace])).copies;
  if (copy === undefined) return undefined;
  const manager = managerOf(copy) ?? '';
  if (![manager, copy.metadata.name].includes(policyName(operand))) return undefined;
  const scope = workload ? [workloadOperand(workload), '-n', namespace] : ['namespace', namespace];
  return new PluginError(
    `ClusterWorkloadPolicy ${quote(manager)} applies in namespace ${quote(namespace)}, but this command needs the policy's copy there, which is missing because no controller is ready, or because the API server rejects it`,
    {
      text: `"unprotect --for" needs no copy. It starts or ends temporary monitor mode in all policies of the ${workload ? 'workload' : 'namespace'}:`,
      commands: [plugin`unprotect ${scope} --for ${time} --reason ${reason}`],
    },
  );
}
