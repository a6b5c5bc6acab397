// Decides which state of each policy the agent reports to the controller. A change is in force only when the
// allow-lists are loaded and the running containers are bound to them, so the previous state is reported until both are
// done.

import { isImplicit, type NamespacePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { POLICY_DIGEST_BYTES, rolesOf, selectedKeys } from '@runtime-enforcer/api/policy/policy-digest';
import { parsePolicyKey, toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { PolicyApplier } from '../node/policy-applier.ts';
import { type PolicyState, PolicyStateMap, type PolicyStates } from '../policies/policy-state.ts';

/**
 * A digest that matches no version of a policy, so that the controller treats the policy as not confirmed. An empty
 * digest cannot be used, because it means that the agent reports no digests at all.
 */
const NO_VERSION = '0'.repeat(2 * POLICY_DIGEST_BYTES);

export interface ConfirmedPolicies {
  /**
   * Applies changes of policies, and updates `states` when each is in force. Every change must go through this applier.
   */
  readonly applier: PolicyApplier;
  readonly states: PolicyStates;
  /** Sets the state that is reported for a policy which is not loaded into the kernel. Undefined removes that state. */
  readonly setUnloaded: (key: string, state: PolicyState | undefined) => void;
  /**
   * Stops or resumes confirming to the controller that this node enforces the current version of a policy. The agent
   * stops while it does not know the workload or the image of a container, and so does not know which exceptions apply.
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
   * The number of changes in progress for each policy, by `namespace/name`. A change of a policy that applies without a
   * pod label, such as a namespace default, is also counted under the bare name of the namespace.
   */
  const changing = new Map<string, number>();
  /**
   * For each namespace, the policies that apply there without a pod label, such as its default. A policy is recorded
   * here only once the running containers are bound to it.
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
