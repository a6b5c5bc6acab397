// Chooses the policies of a container. These are the policy that its pod's label names, and the policies that apply in
// its namespace without a label, such as a cluster policy.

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

/** The policies that apply to a namespace's pods although no pod label names them, such as a cluster policy. */
export interface ImplicitPolicies {
  /**
   * Returns the policies that apply to a namespace's pods although no pod label names them. It returns the same object
   * until one of those policies changes, so a caller can detect a change with `===`.
   */
  of(namespace: string): NamespacePolicies;
  keys(namespace: string): readonly PolicyKey[];
  /**
   * Records the latest valid version of a policy, or its removal if `policy` is undefined. Returns true if the old or
   * the new version can apply to pods whose label does not name the policy.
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

  // The policies can change while this loop awaits their rules, so repeat until they have stayed the same. An outdated
  // result would not be corrected later: `policyChanged` binds only known containers again, and a new container is not
  // known yet.
  for (;;) {
    const digest = namedDigest();
    // Look up the rules that the policy in the pod's label has for this container. An empty result means that the
    // policy does not restrict the container. The policy's spec cannot be used for this, because the agent has no spec
    // for a policy that the previous agent left in the kernel.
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
