// A "shell policy" is the kind of policy that `--deny-shells` writes: it belongs to one workload, allows the files of the
// images, and denies the application's unlisted shell commands. All its rules are in `defaultRules`, so they still apply
// after a container was renamed. This file recognizes such a policy, also if a user wrote it by hand.
import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import { PROMOTED_FROM_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { isEnabled } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { DEBUG_CONTAINER } from '../explain/debug-container.ts';

export const SHARED_BY_CONTAINERS =
  "The policy has one set of rules for all containers, which commands call '*'. So what the policy allows is also allowed in the sidecars and init containers of its pods.";

/** Whether the policy is a shell policy. Rules that the user has added for `kubectl debug` do not change the result. */
export function isShellPolicy(policy: WorkloadPolicy): boolean {
  const { defaultRules, rulesByContainer } = policy.spec;
  return (
    isEnabled(defaultRules?.executables, 'shells') &&
    rulesByContainer.keys().every((name) => name === DEBUG_CONTAINER) &&
    !isImplicit(policy) &&
    !policy.metadata.labels.has(PROMOTED_FROM_LABEL)
  );
}

/**
 * Returns the container name under which a rule for `container` is added to the policy. That is `*` in a shell policy,
 * except for the debug container, whose rules allow every program and must never reach the application.
 */
export function toRuleContainer(policy: WorkloadPolicy, container: string): string {
  return isShellPolicy(policy) && container !== DEBUG_CONTAINER ? OTHER_CONTAINERS : container;
}
