import type { ImplicitRole } from '@runtime-enforcer/api/policy/policy-digest';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';

/**
 * The state of a policy on this node.
 * - `ready`: the policy is fully loaded, or it is not loaded because no pod on this node needs it (see `revision`).
 * - `failed`: the latest version is not loaded. A previous version, if there is one, stays in force.
 * - `retained`: the policy was deleted, but its containers keep their allow-lists until they end. A policy that the
 *   previous agent left in the kernel also has this state until this agent receives the policy.
 */
export interface PolicyState {
  readonly state: 'ready' | 'failed' | 'retained';
  readonly mode: PolicyMode;
  /** The reason why the state is `failed`. */
  readonly message?: string;
  /**
   * The number of entries, such as paths and patterns, in the loaded allow-lists, summed over `rulesByContainer` and
   * `defaultRules`. Entries that exceptions add are not counted.
   */
  readonly paths: number;
  /**
   * A hash of the rules that the node has loaded for this policy (see `policyDigest`). Nodes that have loaded the same
   * rules report the same hash.
   */
  readonly digest: string;
  /**
   * Identifies the version of the policy that the agent has seen but not loaded. It is set instead of `digest` when no
   * pod on this node needs the policy. Before such a pod starts, the agent loads this version or a later one.
   */
  readonly revision?: string;
  /**
   * How the policy applies to pods that do not name it in their label, for example through `binding.allPods`. The field
   * is set only in the states that the agent reports to the controller, and is omitted if the list would be empty.
   */
  readonly roles?: readonly ImplicitRole[];
}

/** The current state of each policy, keyed by `namespace/name`. */
export interface PolicyStates extends ReadonlyMap<string, PolicyState> {
  /** Calls `listener` whenever the state of a policy is set or deleted. Returns a function that unsubscribes. */
  onChange(listener: (key: string) => void): () => void;
}

export class PolicyStateMap extends Map<string, PolicyState> implements PolicyStates {
  readonly #listeners = new Set<(key: string) => void>();

  onChange(listener: (key: string) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  override set(key: string, state: PolicyState): this {
    super.set(key, state);
    for (const listener of this.#listeners) listener(key);
    return this;
  }

  override delete(key: string): boolean {
    if (!super.delete(key)) return false;
    for (const listener of this.#listeners) listener(key);
    return true;
  }

  override clear(): void {
    for (const key of this.keys()) this.delete(key);
  }
}
