import { API_VERSION, WORKLOAD_POLICY_KIND } from '../resources/api-names.ts';
import { parseWorkloadPolicy, type WorkloadPolicy } from '../resources/workload-policy.ts';
import {
  AFTER_ALL_ENDS,
  resolveRules,
  type EffectiveRules,
  type WrittenRules,
} from '../policy/effective-rules.ts';

/** The policy `shop/web` in protect mode, with these rules for the container `app`, and further fields of its spec. */
export function policyWith(app: object, spec: object = {}): WorkloadPolicy {
  const parsed = parseWorkloadPolicy({
    apiVersion: API_VERSION,
    kind: WORKLOAD_POLICY_KIND,
    metadata: { name: 'web', namespace: 'shop' },
    spec: { mode: 'protect', rulesByContainer: { app }, ...spec },
  });
  if (!parsed.ok) throw new Error(JSON.stringify(parsed.errors));
  return parsed.value;
}

/** The rules of a container, after every exception with an end has ended. */
export function rulesIn(spec: WrittenRules, container = 'app'): EffectiveRules {
  return resolveRules(spec, { container }, AFTER_ALL_ENDS);
}
