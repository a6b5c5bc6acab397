import type { PolicySource } from '../node/policy-source.ts';
import type { PolicySet } from './policy-set.ts';

/**
 * Creates the policy source of the standalone agent. Its `prepare` methods do nothing, because the agent loads the
 * whole directory before it connects to the runtime, so no container has to wait for a policy.
 */
export function createDirectorySource(policies: Pick<PolicySet, 'policy'>): PolicySource {
  return {
    prepare: () => Promise.resolve(),
    prepareRunning: () => Promise.resolve(),
    onPodsKnown: () => undefined,
    anticipate: () => undefined,
    policy: (key) => policies.policy(key),
    existence: (key) => (policies.policy(key) === undefined ? 'missing' : 'exists'),
    unreadIn: () => [],
  };
}
