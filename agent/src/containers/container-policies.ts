// Chooses the policies of a container: the policy that its pod names, and those that apply in its namespace without
// being named.

import {
  IMPLICIT_ROLES,
  isImplicit,
  selectRoles,
  summarizePolicies,
  type NamespacePolicies,
  type PolicyRole,
} from '@runtime-enforcer/api/policy/applied-policies';
import { readPolicyBinding } from '@runtime-enforcer/api/policy/binding';
import { parsePolicyKey, toPolicyKey, type PolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { PolicyTable } from '../policies/policy-table.ts';
import type { ContainerFacts } from '../base/bound-container.ts';
import type { ChosenPolicy, BoundPolicy } from './binding-transition.ts';

/** The policies that apply to the pods of a namespace without being named. */
export interface ImplicitPolicies {
  /**
   * Returns the policies that apply in a namespace without being named. It returns the same object until one of them
   * changes.
   */
  of(namespace: string): NamespacePolicies;
  keys(namespace: string): readonly PolicyKey[];
  /**
   * Records the latest valid version of a policy, or its removal if `policy` is undefined. Returns whether the policy
   * can apply without being named, or could before this change.
   */
  update(key: string, policy: WorkloadPolicy | undefined): boolean;
}

const NONE: NamespacePolicies = {};

export function createImplicitPolicies(): ImplicitPolicies {
  const namespaces = new Map<
    string,
    { readonly candidates: Map<string, WorkloadPolicy>; selected?: NamespacePolicies }
  >();
  const of = (namespace: string): NamespacePolicies => {
    const known = namespaces.get(namespace);
    if (known === undefined) return NONE;
    known.selected ??= summarizePolicies(known.candidates.values());
    return known.selected;
  };
  return {
    of,
    keys: (namespace) =>
      Object.values(IMPLICIT_ROLES)
        .flatMap((role) => of(namespace)[role]?.metadata ?? [])
        .map(toPolicyKey),
    update(key, policy) {
      const { namespace } = parsePolicyKey(key);
      const candidates = namespaces.get(namespace)?.candidates ?? new Map<string, WorkloadPolicy>();
      if (policy !== undefined && isImplicit(policy)) candidates.set(key, policy);
      else if (!candidates.delete(key)) return false;
      if (candidates.size === 0) namespaces.delete(namespace);
      else namespaces.set(namespace, { candidates });
      return true;
    },
  };
}

/**
 * Returns the policies that apply to a container, each with its rules for that container. The caller must pass the
 * result to {@link releaseRules} afterwards.
 */
export async function choosePolicies(
  table: PolicyTable,
  implicit: ImplicitPolicies,
  { namespace, containerName, labels, workload, image }: ContainerFacts,
): Promise<readonly ChosenPolicy[]> {
  const acquire = async (role: PolicyRole, name: string): Promise<readonly ChosenPolicy[]> => {
    const key = toPolicyKey({ namespace, name });
    const lookup = await table.acquire(key, containerName, { workload, image });
    if (lookup.kind === 'unrestricted') return [];
    if (lookup.kind === 'unknown')
      return [{ role, key, kind: 'unknown', message: 'the policy does not exist, or is not loaded yet' }];
    return [{ role, key, ...lookup }];
  };
  const label = readPolicyBinding(labels);
  const name = label.kind === 'policy' ? label.policyName : '';
  const namedDigest = (): string | undefined => table.state(toPolicyKey({ namespace, name }))?.digest;

  // Looking up the rules is asynchronous, so the policies can change meanwhile. In that case, start again. The binder's
  // `policyChanged` cannot correct an outdated result later, because the binder does not know a new container yet.
  for (;;) {
    const digest = namedDigest();
    // Ask the policy table whether the policy in the pod's label restricts this container. The policy's spec cannot
    // answer that, because the agent has no spec for a policy that it took over from the previous agent's BPF maps.
    let named = name === '' ? [] : await acquire('named', name);
    if (label.kind === 'invalid') named = [{ role: 'named', key: `${namespace}/`, ...label }];
    const summary = implicit.of(namespace);
    const chosen: ChosenPolicy[] = [];
    for (const selected of selectRoles(containerName, { name, isRestricting: named.length > 0 }, summary)) {
      const policies = selected.role === 'named' ? named : await acquire(selected.role, selected.name);
      chosen.push(...policies);
    }
    if (implicit.of(namespace) === summary && namedDigest() === digest) {
      releaseRules(named.filter((each) => !chosen.includes(each)));
      return chosen;
    }
    releaseRules([...named, ...chosen]);
  }
}

export function releaseRules(policies: readonly BoundPolicy[]): void {
  for (const { rule } of policies) rule?.release();
}
