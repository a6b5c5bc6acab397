import { shortName } from '@runtime-enforcer/api/learning/promotion';
import { PROMOTED_FROM_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { PolicySource } from '../node/policy-source.ts';
import type { PolicySet } from './policy-set.ts';

/**
 * Creates the policy source of the standalone agent. Its `prepare` methods do nothing, because the agent loads the
 * whole directory before it connects to the runtime, so no container has to wait for a policy.
 */
export function createDirectorySource(policies: Pick<PolicySet, 'policy' | 'policies'>): PolicySource {
  return {
    prepare: () => Promise.resolve(),
    prepareRunning: () => Promise.resolve(),
    onPodsKnown: () => undefined,
    anticipate: () => undefined,
    policy: (key) => policies.policy(key),
    existence: (key) => (policies.policy(key) === undefined ? 'missing' : 'exists'),
    unreadIn: () => [],
    isPromoted(namespace, proposal) {
      if (policies.policy(`${namespace}/${proposal}`) !== undefined) return true;
      const label = shortName(proposal);
      for (const { metadata } of policies.policies()) {
        if (metadata.namespace === namespace && metadata.labels.get(PROMOTED_FROM_LABEL) === label)
          return true;
      }
      return false;
    },
  };
}
