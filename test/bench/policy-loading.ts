import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { PolicyTable } from '@runtime-enforcer/agent/policies/policy-table';

const PROGRESS_EVERY = 1_000;

/** Applies all policies concurrently, as at startup. Resolves with their number; rejects if one fails to load. */
export async function loadPolicies(
  table: Pick<PolicyTable, 'apply'>,
  policies: Iterable<WorkloadPolicy>,
  progress: (loaded: number) => void = () => undefined,
): Promise<number> {
  let loaded = 0;
  const states = Array.from(policies, async (policy) => {
    const { state, message } = await table.apply(policy);
    if (state !== 'ready') throw new Error(`policy ${policy.metadata.name} is ${state}: ${message ?? ''}`);
    if (++loaded % PROGRESS_EVERY === 0) progress(loaded);
  });
  await Promise.all(states);
  return loaded;
}
