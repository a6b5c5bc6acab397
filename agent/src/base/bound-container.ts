import type { PolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { Workload } from '@runtime-enforcer/api/resources/workload';

/**
 * - `enforced`: execs are checked against each of its policies.
 * - `learning`: execs are reported.
 * - `unbound`: execs are neither checked nor reported.
 * - `waiting`: a policy is not loaded, so it does not check the container. Its other policies do.
 * - `refused`: the start was refused. If it runs anyway, all execs are denied until the policy is loaded.
 * - `notEnforceable`: it has a policy, but runs on a separate kernel or its files cannot be compared with its image.
 */
export const CONTAINER_STATES = [
  'enforced',
  'learning',
  'unbound',
  'waiting',
  'refused',
  'notEnforceable',
] as const;
export type ContainerState = (typeof CONTAINER_STATES)[number];

/** A container on this node. All strings are tenant input. */
export interface BoundContainer {
  /** Its first index in the `containers` map; 0 if the container is not in it. */
  readonly slot: number;
  /** Counts the uses of the slot. Slot and generation together are unique on the node. */
  readonly generation: number;
  /** Index in the `policies` map; 0: no policy. */
  readonly policyId: number;
  readonly containerId: string;
  readonly containerName: string;
  readonly podUid: string;
  readonly podName: string;
  readonly namespace: string;
  readonly labels: ReadonlyMap<string, string>;
  /** Empty if the runtime does not report it. */
  readonly image: string;
  /** The variable `PATH`, if the runtime reports it. */
  readonly searchPath?: string;
  /** This agent bound it before its entrypoint ran. */
  readonly boundAtStart?: true;
  readonly workload: Workload;
  readonly cgroupId: bigint;
  /** Below the root of the cgroup tree, beginning with `/`. */
  readonly cgroupPath: string;
  /** Inode number of its mount namespace; 0: not known, then it is not compared. */
  readonly mountNamespace: number;
  /** First process, in the host's pid namespace; 0: not known. */
  readonly pid: number;
  /** The policy that its pod names, or else the default. */
  readonly policy?: PolicyKey;
  /** The policies for all pods that are enforced in addition, in any state. Absent: none. */
  readonly allPodsPolicies?: readonly BoundPolicy[];
  /** The policy is the namespace's default, and not the one that the pod's label names. */
  readonly byDefault?: true;
  /** Its execs are learned although it has a policy. */
  readonly alsoLearned?: true;
  /** As the runtime reported them. They locate a container that gets a policy while it runs. */
  readonly runtime?: { readonly cgroupsPath: string; readonly handler: string; readonly sandboxPid: number };
  /** False for a container that its policy does not name. */
  readonly listed: boolean;
  readonly state: ContainerState;
  /** Why no policy can be enforced on it; set for `notEnforceable`. */
  readonly problem?: string;
}

/** A policy of a container, with the slot that counts its violations. */
export type BoundPolicy = Required<
  Pick<BoundContainer, 'policy' | 'slot' | 'generation' | 'policyId' | 'listed'>
>;

/** The container once for each of its slots, as if it had only the policy of that slot. */
export function splitByPolicy(container: BoundContainer): readonly BoundContainer[] {
  if (container.allPodsPolicies === undefined) return [container];
  const { allPodsPolicies, alsoLearned, ...rest } = container;
  const state = container.state === 'waiting' ? 'enforced' : container.state;
  const hasOwnSlot = allPodsPolicies[0]?.slot !== container.slot;
  return [...(hasOwnSlot ? [{}] : []), ...allPodsPolicies].map((policy, index) => ({
    ...rest,
    ...policy,
    state,
    ...(index === 0 && alsoLearned && { alsoLearned }),
  }));
}

export function isLearned({ state, alsoLearned }: BoundContainer): boolean {
  return state === 'learning' || alsoLearned === true;
}
