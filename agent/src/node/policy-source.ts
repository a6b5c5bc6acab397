import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';

/**
 * Whether a policy exists. `not known` means that the policies have not been listed yet. An object with `problem` means
 * that the policy exists, but is invalid or could not be read. If the agent still has an earlier valid version of such
 * a policy, the value is `exists` instead.
 */
export type PolicyExistence = 'exists' | 'missing' | 'not known' | { readonly problem: string };

/** A pod or a container, reduced to the fields that decide which policies it needs. */
export interface PolicyUser {
  readonly namespace: string;
  readonly labels: ReadonlyMap<string, string>;
  readonly annotations?: ReadonlyMap<string, string>;
  readonly workload?: { readonly name: string };
}

/**
 * A policy that the agent knows to exist, but has not fetched from the API server yet. It is a policy that pods need
 * not name in their label, such as the cluster policy.
 */
export interface UnreadPolicy {
  readonly name: string;
  /** Whether the policy is known to be in protect mode. */
  readonly protects: boolean;
}

/**
 * Supplies the policies that the containers of a node need, either from the API server or from a directory. A policy's
 * key is `namespace/name`. None of the methods rejects.
 */
export interface PolicySource {
  /**
   * Fetches and loads the policies of a starting pod, with priority over those that are fetched in the background. It
   * waits only briefly for the API server's answer. If a policy arrives in that time, it also waits until the policy is
   * in the kernel. The caller can then use `existence` and `unreadIn` to see whether a policy is still missing.
   */
  prepare(pod: PolicyUser): Promise<void>;
  /**
   * Loads the policies of pods that are already running. If that takes more than a moment, the promise resolves anyway,
   * and the loading continues in the background.
   */
  prepareRunning(pods: readonly PolicyUser[]): Promise<void>;
  /**
   * Declares that all running pods have been passed to `prepareRunning`, so that the source knows which policies are
   * needed.
   */
  onPodsKnown(): void;
  /**
   * Loads in advance the policies that were made for the workloads of these containers, such as `deploy-web` for the
   * Deployment `web`. The workload's next pods may name such a policy, and then need not wait for it.
   */
  anticipate(containers: Iterable<PolicyUser>): void;
  /**
   * Resolves when the agent has fetched the policies that its pods need, and has tried to load them into the kernel. It
   * stays pending while one of those policies cannot be fetched. The field is absent if all policies are loaded before
   * the agent connects to the runtime.
   */
  readonly complete?: Promise<void>;
  /**
   * Returns the latest valid version of a policy that the agent has, or undefined if there is none. The kernel may not
   * enforce that version, because loading it can be in progress or can have failed.
   */
  policy(key: string): WorkloadPolicy | undefined;
  /**
   * Returns the last time at which a policy that the agent already knew may have begun to cover further containers, in
   * milliseconds since 1970. That happens if the policy is edited, or takes over from a competing policy. The result is
   * 0 if the agent has seen no such change. The method is absent if the source cannot be late with a policy, as is the
   * case for a directory.
   */
  widenedAtMs?(key: string): number;
  existence(key: string): PolicyExistence;
  unreadIn(namespace: string): readonly UnreadPolicy[];
}
