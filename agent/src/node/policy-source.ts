import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';

/** The result of a lookup. `problem`: the policy exists, and is invalid or could not be read. */
export type PolicyExistence = 'exists' | 'missing' | 'not known' | { readonly problem: string };

/** A pod, or one of its containers. */
export interface PolicyUser {
  readonly namespace: string;
  readonly labels: ReadonlyMap<string, string>;
  readonly annotations?: ReadonlyMap<string, string>;
  readonly workload?: { readonly name: string };
}

/** A policy that applies to a namespace without being named, and that the source has not read. */
export interface UnreadPolicy {
  readonly name: string;
  /** False if it is in monitor mode, or if its mode is not known. */
  readonly protects: boolean;
}

/**
 * Gives the containers of a node their policies: from the API server, or from a directory. Policies are named
 * `namespace/name`. No method rejects.
 */
export interface PolicySource {
  /**
   * Loads the policies of a starting pod ahead of all others. Waits only briefly for the API server, but until a policy
   * that has arrived is loaded. Afterwards, `existence` and `unreadIn` show what is missing.
   */
  prepare(pod: PolicyUser): Promise<void>;
  /** Loads the policies of pods that already run. Waits briefly, and continues in the background. */
  prepareRunning(pods: readonly PolicyUser[]): Promise<void>;
  /** Declares that all running pods were passed to `prepareRunning`. */
  onPodsKnown(): void;
  /** Preloads the policies that were made for the workloads of these containers, because their next pods may name them. */
  anticipate(containers: Iterable<PolicyUser>): void;
  /**
   * Resolves when each policy of the pods that ran at the agent's start has been loaded or has failed. Absent if the
   * source has loaded them before the runtime connects.
   */
  readonly complete?: Promise<void>;
  /** The latest valid version of a policy that is loaded. */
  policy(key: string): WorkloadPolicy | undefined;
  existence(key: string): PolicyExistence;
  unreadIn(namespace: string): readonly UnreadPolicy[];
  /** Whether the proposal `namespace/name` has become a policy. */
  isPromoted(namespace: string, proposal: string): boolean;
}
