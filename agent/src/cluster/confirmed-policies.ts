// Decides which state of each policy the agent reports to the controller. A change is in force only when the
// allow-lists are loaded and the running containers are bound to them, so the previous state is reported until the
// agent has tried to do both.

import { isImplicit, type NamespacePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { POLICY_DIGEST_BYTES, rolesOf, selectedKeys } from '@runtime-enforcer/api/policy/policy-digest';
import { parsePolicyKey, toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { PolicyApplier } from '../node/policy-applier.ts';
import { type PolicyState, PolicyStateMap, type PolicyStates } from '../policies/policy-state.ts';

/**
 * The digest that the agent reports for a policy when it cannot confirm that the node enforces the current version. No
 * real version has this digest. An empty string would not work, because the controller takes it to mean that the agent
 * does not report digests at all.
 */
const NO_VERSION = '0'.repeat(2 * POLICY_DIGEST_BYTES);

export interface ConfirmedPolicies {
  /**
   * Loads and removes policies, and updates `states` as soon as the kernel enforces the result. Every policy must be
   * loaded and removed through this object, or `states` becomes outdated.
   */
  readonly applier: PolicyApplier;
  readonly states: PolicyStates;
  /** Sets the state that is reported for a policy which is not loaded into the kernel. Undefined removes that state. */
  readonly setUnloaded: (key: string, state: PolicyState | undefined) => void;
  /**
   * If `isWithheld` is true, the agent stops telling the controller that this node enforces the policy's current
   * version. If it is false, the agent resumes. This is needed while the agent has failed to read a pod from the API
   * server, or must read the pod again, because the pod's containers may then have the wrong exceptions.
   */
  readonly withhold: (key: string, isWithheld: boolean) => void;
}

export function createConfirmedPolicies(parts: {
  readonly loaded: PolicyStates;
  readonly implicit: { of(namespace: string): NamespacePolicies };
  readonly applier: PolicyApplier;
}): ConfirmedPolicies {
  const { loaded, implicit, applier } = parts;
  const states = new PolicyStateMap();
  const unloaded = new Map<string, PolicyState>();
  const withheld = new Set<string>();
  /**
   * For each policy, by `namespace/name`, the number of loads and removals that are in progress. If the policy can
   * apply to pods whose label does not name it, the operation is counted a second time, under the key `namespace`.
   */
  const changing = new Map<string, number>();
  /**
   * For each namespace, the policies that apply there without a pod label, such as its default. A policy is recorded
   * here only once the agent has tried to load it and to bind the running containers to it.
   */
  const bound = new Map<string, NamespacePolicies>();

  function confirm(key: string): void {
    if (changing.has(key)) return;
    let state = loaded.get(key) ?? unloaded.get(key);
    if (state?.state === 'ready' && withheld.has(key)) state = { ...state, digest: NO_VERSION };
    const { namespace, name } = parsePolicyKey(key);
    const roles = rolesOf(name, bound.get(namespace) ?? {});
    if (state === undefined) states.delete(key);
    else states.set(key, roles.length === 0 ? state : { ...state, roles });
  }

  function confirmRoles(namespace: string): void {
    if (changing.has(namespace)) return;
    const selected = implicit.of(namespace);
    const previous = selectedKeys(bound.get(namespace) ?? {});
    const next = selectedKeys(selected);
    if (next.length === 0) bound.delete(namespace);
    else bound.set(namespace, selected);
    for (const key of new Set([...previous, ...next])) confirm(key);
  }

  function count(keys: readonly string[], step: 1 | -1): void {
    for (const key of keys) {
      const changes = (changing.get(key) ?? 0) + step;
      if (changes === 0) changing.delete(key);
      else changing.set(key, changes);
    }
  }

  async function change(key: string, asksForRole: boolean, work: () => Promise<void>): Promise<void> {
    const { namespace, name } = parsePolicyKey(key);
    const affectsRoles = asksForRole || rolesOf(name, implicit.of(namespace)).length > 0;
    const held = affectsRoles ? [key, namespace] : [key];
    count(held, 1);
    try {
      await work();
    } finally {
      count(held, -1);
      if (affectsRoles) confirmRoles(namespace);
      confirm(key);
    }
  }

  for (const key of loaded.keys()) confirm(key);
  loaded.onChange(confirm);
  return {
    states,
    setUnloaded(key, state) {
      if (state === undefined) unloaded.delete(key);
      else unloaded.set(key, state);
      confirm(key);
    },
    withhold(key, isWithheld) {
      if (isWithheld === withheld.has(key)) return;
      if (isWithheld) withheld.add(key);
      else withheld.delete(key);
      confirm(key);
    },
    applier: {
      apply: (policy, origin) =>
        change(toPolicyKey(policy.metadata), isImplicit(policy), () => applier.apply(policy, origin)),
      reject: (key, message, origin) => applier.reject(key, message, origin),
      remove: (key) => change(key, false, () => applier.remove(key)),
    },
  };
}
