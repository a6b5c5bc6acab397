import { parsePolicyKey, toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { findNamespaceDefault, readPolicyBinding } from '@runtime-enforcer/api/policy/binding';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { PolicyTable } from '../policies/policy-table.ts';
import type { LocatedContainer } from './container-locator.ts';
import type { Choice, PolicyRole } from './container-state.ts';

/** The default policy of each namespace. */
export interface NamespaceDefaults {
  of(namespace: string): WorkloadPolicy | undefined;
  /** Records the latest valid version of a policy, or its removal. Returns whether it is or was a candidate. */
  update(key: string, policy: WorkloadPolicy | undefined): boolean;
}

export function createNamespaceDefaults(): NamespaceDefaults {
  const namespaces = new Map<
    string,
    { readonly candidates: Map<string, WorkloadPolicy>; selected?: WorkloadPolicy | undefined }
  >();
  return {
    of(namespace) {
      const known = namespaces.get(namespace);
      return known && (known.selected ??= findNamespaceDefault(known.candidates.values()));
    },
    update(key, policy) {
      const { namespace } = parsePolicyKey(key);
      const candidates = namespaces.get(namespace)?.candidates ?? new Map<string, WorkloadPolicy>();
      if (policy?.spec.binding.namespaceDefault === true) candidates.set(key, policy);
      else if (!candidates.delete(key)) return false;
      if (candidates.size === 0) namespaces.delete(namespace);
      else namespaces.set(namespace, { candidates });
      return true;
    },
  };
}

/**
 * Chooses the policy that the pod names or, if that does not restrict the container, the namespace's default. The
 * caller must release each `use`.
 */
export async function choosePolicies(
  table: PolicyTable,
  defaults: NamespaceDefaults,
  { namespace, containerName, labels }: LocatedContainer,
): Promise<readonly Choice[]> {
  const acquire = async (role: PolicyRole, name: string): Promise<readonly Choice[]> => {
    const policy = toPolicyKey({ namespace, name });
    const answer = await table.acquire(policy, containerName);
    if (answer.kind === 'unrestricted') return [];
    if (answer.kind === 'enforced') return [{ role, policy, use: answer.use, mode: answer.mode }];
    const message = answer.kind === 'unknown' ? 'the policy does not exist' : answer.message;
    return [{ role, policy, problem: answer.kind, message }];
  };
  const binding = readPolicyBinding(labels);
  if (binding.kind === 'invalid')
    return [{ role: 'named', policy: `${namespace}/`, problem: 'invalid', message: binding.message }];
  const named = binding.kind === 'policy' ? await acquire('named', binding.policyName) : [];
  if (named.length > 0) return named;
  for (;;) {
    const fallback = defaults.of(namespace);
    const choices = fallback === undefined ? [] : await acquire('default', fallback.metadata.name);
    // A change of the default does not reach a container that is not recorded yet.
    if (defaults.of(namespace) === fallback) return choices;
    for (const choice of choices) if ('use' in choice) choice.use.release();
  }
}
