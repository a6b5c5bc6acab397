// Finds the rules that the policies of the namespace and of the cluster have for a workload. These "wider" policies apply
// in addition to the workload's own policy.
import {
  type AppliedPolicy,
  type NamespacePolicies,
  selectPolicies,
  summarizePolicies,
} from '@runtime-enforcer/api/policy/applied-policies';
import { isEnabled } from '@runtime-enforcer/api/resources/rule-settings';
import type { PodWorkload } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { imagesOf } from '@runtime-enforcer/api/status/workloads/pod-containers';
import type { WorkloadDetails } from './workload-rows.ts';

/** Returns each wider policy once for each container, with its rules. Exceptions with an end time are ignored. */
export function applyWiderPolicies<P extends WorkloadPolicy>(
  policies: NamespacePolicies<P>,
  workload: PodWorkload,
  containers: readonly { readonly name: string; readonly image: string }[],
): AppliedPolicy<P>[] {
  return containers.flatMap(
    ({ name, image }) =>
      selectPolicies({ container: name, image, workload, labels: new Map() }, undefined, policies).applied,
  );
}

/** Like {@link applyWiderPolicies}, for a workload of a cluster. Its pods add the sidecars that a webhook injects. */
export function listWiderRules({ ref, object, pods, implicit }: WorkloadDetails): AppliedPolicy[] {
  const containers = new Map<string, { name: string; image: string }>();
  for (const { spec } of object === undefined ? pods : [object.template, ...pods]) {
    for (const [name, image] of imagesOf({ spec: { ...spec, ephemeralContainers: [] } }))
      containers.set(`${name} ${image}`, { name, image });
  }
  return applyWiderPolicies(summarizePolicies(implicit), ref, [...containers.values()]);
}

/**
 * Returns the wider policies that have `shells: Deny` for one of the containers. A namespace's default policy is left
 * out, because it stops applying to a pod that names a policy of its own.
 */
export function listShellDenying<P>(applied: readonly AppliedPolicy<P>[]): P[] {
  const denying = applied.filter(
    ({ role, rules }) => role !== 'default' && isEnabled(rules.executables, 'shells'),
  );
  return [...new Set(denying.map(({ policy }) => policy))];
}
