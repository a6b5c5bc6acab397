// Describes a container of this node and its policies, in the form that all parts of the agent share.
//
// The eBPF program finds a container in the BPF map `containers`. The container has one entry there for each policy
// that the kernel enforces on it, and the code calls the index of such an entry a "slot".

import type { ContainerCredentials } from './container-credentials.ts';
import type { PolicyRole } from '@runtime-enforcer/api/policy/applied-policies';
import { readPolicyBinding } from '@runtime-enforcer/api/policy/binding';
import type { InitTimes } from '@runtime-enforcer/api/policy/init-runs';
import { toPolicyKey, type PolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { PodWorkload, Workload } from '@runtime-enforcer/api/resources/workload';

/**
 * The states in which a container can be.
 * - `enforced`: the kernel checks the container's execs against each of its policies.
 * - `learning`: the container has no policy, and its execs are reported to the agent for learning.
 * - `unbound`: execs are neither checked nor recorded.
 * - `waiting`: one of the container's policies is not loaded yet. Its other policies are enforced.
 * - `refused`: the agent refused the container's start. If the runtime starts the container anyway, its execs are
 *   denied until its policies are loaded, unless `agent override` is in effect.
 * - `notEnforceable`: the container has a policy that the agent cannot enforce. For example, the container runs on a
 *   separate kernel, its files cannot be compared with its image, or binding it has failed so far.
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

/** What the agent knows about a container from the runtime and from the node. Tenants control many of the strings. */
export interface ContainerFacts {
  readonly containerId: string;
  readonly containerName: string;
  readonly podUid: string;
  readonly podName: string;
  readonly namespace: string;
  readonly labels: ReadonlyMap<string, string>;
  /**
   * The image as the runtime names it. If the runtime names none, or another repository or tag than the pod's spec
   * does, the agent uses the name from the spec once it has read the pod. The value is empty if neither name is known.
   */
  readonly image: string;
  /** The value of the container's environment variable `PATH`, if the runtime reports it. */
  readonly searchPath?: string;
  /**
   * The possible credentials in the container's environment, which are redacted from recorded arguments. The value is
   * undefined if there are none, and `unknown` if the environment is too large or has not been reported yet.
   */
  readonly credentials?: ContainerCredentials | 'unknown' | undefined;
  /** Set if this agent bound the container during the runtime's StartContainer call, before the entrypoint ran. */
  readonly boundAtStart?: true;
  /** The workload of the container's pod. Until the pod's owners have been read, it is guessed from the pod's name. */
  readonly workload: PodWorkload | Workload;
  /**
   * The periods in which only the pod's init containers could write to its volumes. A policy with `initFiles: Allow`
   * allows the files that were written in those periods. The field is undefined unless the agent knows that init
   * containers fill a volume.
   */
  readonly initTimes?: InitTimes | undefined;
  readonly cgroupId: bigint;
  /** The path of the container's cgroup, relative to the root of the cgroup tree and beginning with `/`. */
  readonly cgroupPath: string;
  /**
   * The inode number of the container's mount namespace. It is 0 if unknown, and the kernel then does not compare it.
   */
  readonly mountNamespace: number;
  /** The ID of the container's first process in the host's PID namespace, or 0 if it is unknown. */
  readonly pid: number;
  /**
   * The runtime's own description of where the container runs: the cgroup path, the runtime handler, and the process of
   * the pod's sandbox. The agent needs these values to find the container later, if a policy begins to apply to it.
   */
  readonly runtime?: { readonly cgroupsPath: string; readonly handler: string; readonly sandboxPid: number };
}

/**
 * The facts about a container that the agent reads from its pod in the API server: the workload and the image, by which
 * exceptions select containers, and the times at which the init containers ran.
 */
export type ContainerIdentity = Pick<ContainerFacts, 'workload' | 'image' | 'initTimes'>;

/** The fields of a container that the agent needs to look up its {@link ContainerIdentity}. */
export type IdentifiedContainer = Pick<
  ContainerFacts,
  'containerId' | 'containerName' | 'podUid' | 'podName' | 'namespace' | 'labels' | 'image'
>;

/** A policy that applies to a container. */
export interface ContainerPolicy {
  readonly role: PolicyRole;
  readonly key: PolicyKey;
  /**
   * The index of the entry in the `containers` map that applies this policy to the container and counts its violations.
   * It is 0 if the kernel does not enforce the policy on the container.
   */
  readonly slot: number;
  /**
   * A number that grows each time the index `slot` of the `containers` map is given out again. An index is reused after
   * its entry has been released, so only `slot` and `generation` together identify one policy of one container.
   */
  readonly generation: number;
  /** The index of the container's rules in the `policies` map, or 0 if there are none. */
  readonly policyId: number;
  /**
   * Whether the policy has rules for this container. It is false if the policy restricts the container only through
   * `unlistedContainers: deny`, which covers the containers for which the policy has no rules. It is also false while
   * the container is not bound to any rules of the policy, for example because the policy is not loaded.
   */
  readonly listed: boolean;
}

/**
 * A container on this node, with its state and its policies. The BPF map `containers` has one entry for each enforced
 * policy of the container, and `slot` is the index of the first entry. A container also has an entry if its programs
 * are only being learned, or if the agent has refused to let it start.
 */
export interface BoundContainer
  extends ContainerFacts, Pick<ContainerPolicy, 'slot' | 'generation' | 'policyId'> {
  readonly state: ContainerState;
  /**
   * The policies that apply to the container. The order is its own policy, its namespace's, the cluster policy and the
   * trial, except after a failed binding, when the policies that the container had before come first.
   */
  readonly policies: readonly ContainerPolicy[];
  /** Whether the container's execs are recorded for a proposal. A container with a policy can be learned too. */
  readonly isLearned: boolean;
  /** The reason why a policy cannot be enforced on the container. It is set in the state `notEnforceable`. */
  readonly problem?: string;
  /** Set if the BPF maps do not yet hold what they should for this container, so that the agent will try again. */
  readonly isPending?: true;
}

/**
 * Whether a policy counts as a container's own policy. That is the policy that the pod's label names (`named`), or the
 * policy that the namespace provides for pods without such a label (`default`). The default also applies to a container
 * that the policy in the label does not restrict.
 */
export function isOwnRole(role: PolicyRole): boolean {
  return role === 'named' || role === 'default';
}

/** Returns the policy that the pod's label names, if any. If the label is invalid, the name in the key is empty. */
export function namedPolicy(pod: Pick<ContainerFacts, 'namespace' | 'labels'>): PolicyKey | undefined {
  const binding = readPolicyBinding(pod.labels);
  if (binding.kind === 'unlabelled' || binding.kind === 'empty') return undefined;
  return toPolicyKey({ namespace: pod.namespace, name: binding.kind === 'policy' ? binding.policyName : '' });
}

/**
 * Returns the container's own policy. That is the policy that its pod's label names, or the policy that its namespace
 * provides for pods without such a label. If neither policy restricts this container, the function still returns the
 * policy that the label names.
 */
export function ownPolicy(container: BoundContainer): PolicyKey | undefined {
  return container.policies.find(({ role }) => isOwnRole(role))?.key ?? namedPolicy(container);
}

/** Returns the policies that the kernel enforces on the container because they apply to all pods of its namespace. */
export function enforcedForAllPods({
  policies,
}: Pick<BoundContainer, 'policies'>): readonly ContainerPolicy[] {
  return policies.filter(({ role, slot }) => !isOwnRole(role) && slot !== 0);
}

/**
 * Returns the container's policy at this index of the `containers` map. The kernel reports violations by that index.
 */
export function policyAt(
  { policies }: Pick<BoundContainer, 'policies'>,
  slot: number,
): ContainerPolicy | undefined {
  return policies.find((policy) => policy.slot === slot);
}
