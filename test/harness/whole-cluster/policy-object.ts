import { API_VERSION, WORKLOAD_POLICY_KIND } from '@runtime-enforcer/api/resources/api-names';

/**
 * Creates a policy in protect mode.
 *
 * @param lists allow-lists by container name
 * @param more additional spec fields
 */
export function createPolicyObject(
  name: string,
  lists: Readonly<Record<string, readonly string[]>>,
  more: object = {},
): object {
  const rules = Object.entries(lists).map(([key, allowed]) => [key, { executables: { allowed } }] as const);
  return {
    apiVersion: API_VERSION,
    kind: WORKLOAD_POLICY_KIND,
    metadata: { name },
    spec: { mode: 'protect', rulesByContainer: Object.fromEntries(rules), ...more },
  };
}
