// Decides which policies protect a workload. An alert fires if a later result shows that the workload has lost
// protection.
import { type DeclaredContainers, findCoverage } from '@runtime-enforcer/api/policy/container-coverage';
import type { StateOfPod } from '@runtime-enforcer/api/status/workloads/workload-state';

export interface Protection {
  /** Whether every pod has the state `protected`, apart from the pods that {@link addPodProtection} skips. */
  readonly isProtected: boolean;
  /** The names of the policies that deny programs in at least one container of every pod that is not skipped. */
  readonly denyingPolicies: readonly string[];
}

/**
 * Adds one more pod to the summary of which policies protect a workload. `others` is the summary of the pods so far. A
 * pod in the state "not confirmed" is skipped, because its node still enforces the rules that it last loaded. A pod of
 * Runtime Enforcer itself is skipped too. The result is undefined as long as every pod has been skipped.
 * @param pod the state that the pod would have without its debug containers
 */
export function addPodProtection(
  others: Protection | undefined,
  pod: StateOfPod,
  containers: DeclaredContainers,
): Protection | undefined {
  if (pod.state === 'unknown' || pod.state === 'exempt') return others;
  const enforced = pod.state === 'notEnforceable' ? [] : pod.policies;
  const denyingPolicies = enforced
    .filter(({ role, mode }) => role !== 'trial' && mode !== 'monitor')
    .filter(({ policy }) => !findCoverage(policy, containers).missesApplication)
    .map(({ policy }) => policy.metadata.name);
  const isProtected = pod.state === 'protected';
  if (others === undefined) return { isProtected, denyingPolicies };
  return {
    isProtected: isProtected && others.isProtected,
    denyingPolicies: others.denyingPolicies.filter((name) => denyingPolicies.includes(name)),
  };
}
