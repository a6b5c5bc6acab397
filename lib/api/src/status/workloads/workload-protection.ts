// Decides which policies protect a workload. The alert on lost protection compares the result over time.
import type { PodVerdict } from './workload-state.ts';

export interface Protection {
  /** Whether every pod has the state `protected`. */
  readonly isProtected: boolean;
  /** The names of the policies that deny programs in at least one container of every pod. */
  readonly denyingPolicies: readonly string[];
}

/**
 * Returns the protection of a workload after one more of its pods is taken into account. A pod whose node has not
 * confirmed its policies is ignored, because that node still enforces what it last loaded. The result therefore stays
 * undefined while all pods are unconfirmed.
 */
export function addPodProtection(others: Protection | undefined, pod: PodVerdict): Protection | undefined {
  if (pod.state === 'unknown' || pod.state === 'exempt') return others;
  const enforced = pod.state === 'notEnforceable' ? [] : pod.policies;
  const denyingPolicies = enforced
    .filter(({ role, mode }) => role !== 'trial' && mode !== 'monitor')
    .map(({ policy }) => policy.metadata.name);
  const isProtected = pod.state === 'protected';
  if (others === undefined) return { isProtected, denyingPolicies };
  return {
    isProtected: isProtected && others.isProtected,
    denyingPolicies: others.denyingPolicies.filter((name) => denyingPolicies.includes(name)),
  };
}
