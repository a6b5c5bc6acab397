import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ContainerIdentity, IdentifiedContainer } from '../base/bound-container.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import type { PodNames } from '../pods/pod-reader.ts';

/**
 * Finds the workload and the image of each container through the API server. A standalone agent has no such source, and
 * uses what the runtime reports.
 */
export interface IdentitySource {
  /** Starts reading a pod in the background, unless it is already known. */
  request(pod: PodNames): void;
  /**
   * Returns the workload and the image of a container, as far as the agent knows them now. If either is unknown, it
   * starts reading the pod from the API server in the background.
   */
  identify(container: IdentifiedContainer): ContainerIdentity;
  /**
   * Whether a pod's workload, or the image of one of its containers, is still a guess that the API server has not
   * confirmed. If the pod is new to the agent, this call also starts reading the pod.
   */
  isProvisional(pod: PodNames): boolean;
  /**
   * Reads these pods, and waits until their workloads and images are known, but for at most `limitMs`. It does not wait
   * for a pod whose latest read has failed. Never rejects.
   */
  awaitPods(pods: readonly PodNames[], limitMs: number): Promise<void>;
}

/**
 * Finds out when the init containers of each pod ran. The agent needs those times for `initFiles: Allow`, which allows
 * the files that init containers wrote. An agent that runs without an API server has no `InitRunSource`, so
 * `initFiles: Allow` has no effect there.
 */
export interface InitRunSource {
  onSandbox(pod: NriPodSandbox): void;
  onCreated(pod: NriPodSandbox, container: NriContainer): void;
  /** Records the start of a container. Call it before the container is bound. */
  onStarted(pod: NriPodSandbox, container: NriContainer): void;
  /**
   * Records the runtime's list of pods and containers. Call it at each connection, before those containers are bound.
   */
  onConnected(pods: readonly NriPodSandbox[], containers: readonly NriContainer[]): void;
  /**
   * Waits until it is known when the init containers of these pods ran, but for at most `limitMs`. The wait for a pod
   * also ends if the pod is gone or cannot be read. Never rejects.
   */
  awaitPods(pods: readonly Pick<PodNames, 'podUid'>[], limitMs: number): Promise<void>;
}

export function toPodNames({ namespace, name, uid }: NriPodSandbox): PodNames {
  return { namespace, podName: name, podUid: uid };
}

/** Whether a policy has `initFiles: Allow` for any container, so that the agent must know when init containers ran. */
export function needsInitRuns({ spec }: Pick<WorkloadPolicy, 'spec'>): boolean {
  const all = [spec.defaultRules, ...spec.rulesByContainer.values(), ...(spec.exceptions ?? [])];
  return all.some((rules) => rules?.executables?.initFiles === 'Allow');
}

/** Whether the rules of a policy depend on the workload or the image of a container. */
export function needsIdentities({ spec }: Pick<WorkloadPolicy, 'spec'>): boolean {
  return spec.exceptions?.some(({ workload, image }) => (workload ?? image) !== undefined) === true;
}
