import { allowInException, readClusterPolicy } from '@runtime-enforcer/api/policy/cluster-policy';
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/rule-changes';
import type { PolicyException } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { joinSettings } from '@runtime-enforcer/api/resources/rule-settings';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { optimisticUpdate } from '@runtime-enforcer/kube/optimistic-update';
import { PluginError, validValue } from '../base/plugin-error.ts';
import type { Connection } from '../cluster/connection.ts';
import { CLUSTER_POLICIES, withSpec } from '../cluster/objects.ts';
import type { RuleChange } from './rule-edits.ts';

/** The exceptions of a cluster policy that make these changes in the managed policy of a namespace. */
export function toExceptions(
  manager: string,
  namespace: string,
  changes: readonly RuleChange[],
  reason: string | undefined,
): PolicyException[] {
  if (changes.some(({ verb }) => verb !== 'allow')) {
    throw new PluginError(
      `ClusterWorkloadPolicy ${quote(manager)} manages this policy, and an exception can only add to its rules`,
      `kubectl edit clusterworkloadpolicy ${manager}`,
    );
  }
  return Array.from(
    Map.groupBy(changes, ({ container }) => container),
    ([container, group]) => ({
      namespace,
      ...(container !== OTHER_CONTAINERS && { container }),
      ...(reason !== undefined && { reason }),
      executables: group.map(({ settings }) => settings).reduce((all, each) => joinSettings(all, each)),
    }),
  );
}

/** @throws ApiError with code 403 if the user may not read or change the cluster policy */
export async function addExceptions(
  { client }: Connection,
  manager: string,
  added: readonly PolicyException[],
): Promise<void> {
  const invalid = (problems: string) =>
    new PluginError(`ClusterWorkloadPolicy ${quote(manager)}: ${problems}`);
  const change = (object: KubeObject): KubeObject => {
    const policy = validValue(readClusterPolicy({ ...object, status: undefined }), invalid);
    let { exceptions } = policy.spec;
    for (const { executables = {}, ...target } of added) {
      const current = { ...policy, spec: { ...policy.spec, exceptions } };
      ({ exceptions } = validValue(allowInException(current, target, executables), invalid));
    }
    return withSpec(object, { exceptions });
  };
  await optimisticUpdate({ client, reference: { resource: CLUSTER_POLICIES, name: manager }, change });
}
