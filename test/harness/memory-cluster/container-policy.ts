import { API_VERSION, WORKLOAD_POLICY_KIND } from '@runtime-enforcer/api/resources/api-names';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { SERVER } from './workload-objects.ts';

/** Returns a policy like a learned one, which lets the named containers start their first program and nothing else. */
export function toPolicyFor(
  name: string,
  containers: readonly string[],
  { mode = 'protect', namespace = 'shop' }: { readonly mode?: PolicyMode; readonly namespace?: string } = {},
): KubeObject {
  const rules = containers.map((container) => [container, { executables: { allowed: [SERVER] } }] as const);
  return {
    apiVersion: API_VERSION,
    kind: WORKLOAD_POLICY_KIND,
    metadata: { name, namespace },
    spec: { mode, rulesByContainer: Object.fromEntries(rules) },
  };
}
