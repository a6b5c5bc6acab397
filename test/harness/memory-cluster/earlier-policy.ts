import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';
import { IMAGE_POLICY, IMAGE_SETTINGS } from '../../../kubectl-plugin/src/plans/policies/namespace-policy.ts';
import type { MemoryCluster } from './cluster.ts';

/**
 * Applies the policy that `protect SCOPE` created up to 0.5.0, which lacks `initFiles`.
 * @param scope `cluster` or `namespace shop`
 */
export async function applyEarlierPolicy(
  cluster: MemoryCluster,
  scope: string,
  mode: 'monitor' | 'protect',
  added: Settings = {},
): Promise<void> {
  const executables = { ...IMAGE_SETTINGS, ...added };
  const object =
    scope === 'cluster'
      ? { kind: 'ClusterWorkloadPolicy', spec: { mode, executables } }
      : { kind: 'WorkloadPolicy', spec: { mode, binding: { allPods: true }, defaultRules: { executables } } };
  await cluster.apply({ apiVersion: API_VERSION, metadata: { name: IMAGE_POLICY }, ...object });
  await cluster.untilQuiet();
}
