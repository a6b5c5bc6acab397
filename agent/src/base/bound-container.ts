import type { ContainerCredentials } from '@runtime-enforcer/api/credentials/container-credentials';
import type { PolicyRole } from '@runtime-enforcer/api/policy/applied-policies';
import { readPolicyBinding } from '@runtime-enforcer/api/policy/binding';
import type { InitTimes } from '@runtime-enforcer/api/policy/init-runs';
import { toPolicyKey, type PolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { PodWorkload, Workload } from '@runtime-enforcer/api/resources/workload';

/**
 * - `enforced`: execs are checked against each of its policies.
 * - `learning`: execs are reported.
 * - `unbound`: execs are neither checked nor reported.
 * - `waiting`: a policy is not loaded, so it does not check the container. Its other policies do.
 * - `refused`: the start was refused. If it runs anyway, all execs are denied until the policy is loaded.
 * - `notEnforceable`: it has a policy, but runs on a separate kernel, its files cannot be compared with its image, or it
 *   could not be bound yet.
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

/** What the runtime and the node show of a container. All strings are tenant input. */
export interface ContainerFacts {
  readonly containerId: string;
  readonly containerName: string;
  readonly podUid: string;
  readonly podName: string;
  readonly namespace: string;
  readonly labels: ReadonlyMap<string, string>;
  /** As the pod's spec names it, or else the runtime. Empty if neither is known. */
  readonly image: string;
  /** The variable `PATH`, if the runtime reports it. */
  readonly searchPath?: string;
  /** Undefined if it has none. `unknown` until the runtime has reported the container's environment, or if that is too large. */
  readonly credentials?: ContainerCredentials | 'unknown' | undefined;
  /** This agent bound it before its entrypoint ran. */
  readonly boundAtStart?: true;
  /** Derived from the pod's name until its owners are known. */
  readonly workload: PodWorkload | Workload;
  /** When only the pod's init containers could write its volumes; undefined unless they are known to fill one. */
  readonly initTimes?: InitTimes | undefined;
  readonly cgroupId: bigint;
  /** Below the root of the cgroup tree, beginning with `/`. */
  readonly cgroupPath: string;
  /** Inode number of its mount namespace; 0: not known, then it is not compared. */
  readonly mountNamespace: number;
  /** First process, in the host's pid namespace; 0: not known. */
  readonly pid: number;
  /** As the runtime reported them. They locate a container that gets a policy while it runs. */
  readonly runtime?: { readonly cgroupsPath: string; readonly handler: string; readonly sandboxPid: number };
}

/** What the agent reads from a container's pod: what exceptions can name of it, and the times of its init containers. */
export type ContainerIdentity = Pick<ContainerFacts, 'workload' | 'image' | 'initTimes'>;

/** What the identity of a container is looked up by. */
export type IdentifiedContainer = Pick<
  ContainerFacts,
  'containerId' | 'containerName' | 'podUid' | 'podName' | 'namespace' | 'labels' | 'image'
>;

/** A policy that applies to a container. */
export interface ContainerPolicy {
  readonly role: PolicyRole;
  readonly key: PolicyKey;
  /** The index in the `containers` map under which it counts violations; 0 if the kernel does not enforce it. */
  readonly slot: number;
  /** Counts the uses of the slot. Slot and generation together are unique on the node. */
  readonly generation: number;
  /** Index in the `policies` map; 0: none. */
  readonly policyId: number;
  /** False if it does not name the container. */
  readonly listed: boolean;
}

/** A container on this node. Its own `slot` is the first one, which it also has if it is only learned, or refused. */
export interface BoundContainer
  extends ContainerFacts, Pick<ContainerPolicy, 'slot' | 'generation' | 'policyId'> {
  readonly state: ContainerState;
  /** In this order: its own policy, its namespace's, and the cluster's. */
  readonly policies: readonly ContainerPolicy[];
  /** Its execs are learned, with a policy or without. */
  readonly isLearned: boolean;
  /** Why a policy cannot be enforced on it; set for `notEnforceable`. */
  readonly problem?: string;
  /** The kernel does not hold what it should for the container, and the agent tries again. */
  readonly isPending?: true;
}

/** Whether the policy is the container's own: the one that its pod names, or else the default. */
export function isOwnRole(role: PolicyRole): boolean {
  return role === 'named' || role === 'default';
}

/** The policy that the pod's label names. Its name is empty if the label is invalid. */
export function namedPolicy(pod: Pick<ContainerFacts, 'namespace' | 'labels'>): PolicyKey | undefined {
  const binding = readPolicyBinding(pod.labels);
  if (binding.kind === 'unlabelled' || binding.kind === 'empty') return undefined;
  return toPolicyKey({ namespace: pod.namespace, name: binding.kind === 'policy' ? binding.policyName : '' });
}

/** The container's own policy, or else the one that its pod names, although that does not restrict it. */
export function ownPolicy(container: BoundContainer): PolicyKey | undefined {
  return container.policies.find(({ role }) => isOwnRole(role))?.key ?? namedPolicy(container);
}

/** The policies for all pods that the kernel enforces on the container. */
export function enforcedForAllPods({
  policies,
}: Pick<BoundContainer, 'policies'>): readonly ContainerPolicy[] {
  return policies.filter(({ role, slot }) => !isOwnRole(role) && slot !== 0);
}

/** The policy that a record or a counter of this slot belongs to. */
export function policyAt(
  { policies }: Pick<BoundContainer, 'policies'>,
  slot: number,
): ContainerPolicy | undefined {
  return policies.find((policy) => policy.slot === slot);
}
