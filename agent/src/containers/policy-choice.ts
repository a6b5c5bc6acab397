import { parsePolicyKey, toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { findNamespaceDefault, readPolicyBinding } from '@runtime-enforcer/api/policy/binding';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { PolicyAnswer, PolicyTable } from '../policies/policy-table.ts';
import type { LocatedContainer } from './container-locator.ts';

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

export interface PolicyChoice {
  /** The container with the policy that answered. */
  readonly found: LocatedContainer;
  /** The caller must release an enforced answer's `use`. */
  readonly answer: PolicyAnswer | { readonly kind: 'invalid'; readonly message: string };
}

/** Chooses the policy that the pod names. If that does not restrict the container, chooses the namespace's default. */
export async function choosePolicy(
  table: PolicyTable,
  defaults: NamespaceDefaults,
  container: LocatedContainer,
): Promise<PolicyChoice> {
  const { policy: _policy, byDefault: _byDefault, ...unbound } = container;
  const { namespace, containerName, labels } = unbound;
  const binding = readPolicyBinding(labels);
  if (binding.kind === 'invalid') return { found: container, answer: binding };
  let found: LocatedContainer = unbound;
  if (binding.kind === 'policy') {
    const policy = `${namespace}/${binding.policyName}`;
    const answer = await table.acquire(policy, containerName);
    found = { ...unbound, policy };
    if (answer.kind !== 'unrestricted') return { found, answer };
  }
  for (;;) {
    const fallback = defaults.of(namespace);
    if (fallback === undefined) return { found, answer: { kind: 'unrestricted' } };
    const policy = toPolicyKey(fallback.metadata);
    const answer = await table.acquire(policy, containerName);
    // A change of the default does not reach a container that is not recorded yet.
    if (defaults.of(namespace) === fallback)
      return {
        found: answer.kind === 'unrestricted' ? found : { ...found, policy, byDefault: true },
        answer,
      };
    if (answer.kind === 'enforced') answer.use.release();
  }
}
