import type { ImplicitRole } from '@runtime-enforcer/api/policy/policy-digest';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';

/**
 * The state of a policy on this node.
 * - `ready`: the policy is fully loaded.
 * - `failed`: the latest version is not loaded. A previous version, if there is one, stays in force.
 * - `retained`: the policy was deleted, but its containers keep their allow-lists until they end.
 */
export interface PolicyState {
  readonly state: 'ready' | 'failed' | 'retained';
  readonly mode: PolicyMode;
  /** The reason why the state is `failed`. */
  readonly message?: string;
  /** The number of paths and patterns in the loaded allow-lists, summed over all containers of the policy. */
  readonly paths: number;
  /** The `policyDigest` of the loaded rules. Nodes that have loaded the same rules report the same digest. */
  readonly digest: string;
  /**
   * Identifies the version of the policy that the agent has seen. It is set, in place of `digest`, if the policy is not
   * loaded because no pod of this node needs it. The node loads this version, or a later one, before it starts a pod
   * that does.
   */
  readonly revision?: string;
  /**
   * The ways in which the policy applies to pods that do not name it, for example as a namespace's default. It is set
   * only in the states that the agent reports to the controller, and only if the list is not empty.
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
