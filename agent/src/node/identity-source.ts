import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ContainerIdentity, IdentifiedContainer } from '../base/bound-container.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import type { PodNames } from '../pods/pod-reader.ts';

/** Names the workloads and the images of containers. An agent without an API server has none, and goes by the runtime. */
export interface IdentitySource {
  /** Begins to read a pod, unless it is known. */
  request(pod: PodNames): void;
  /** What is known of a container now. Begins to read what is missing. */
  identify(container: IdentifiedContainer): ContainerIdentity;
  /** Whether neither this agent nor the previous one has read the pod's workload and images. Begins to read them. */
  isProvisional(pod: PodNames): boolean;
  /** Reads these pods, and waits until they and their containers are known, at most for `limitMs`. Never rejects. */
  awaitPods(pods: readonly PodNames[], limitMs: number): Promise<void>;
}

/** Learns when the init containers of each pod ran. An agent without an API server has none, and allows no file that they left. */
export interface InitRunSource {
  onSandbox(pod: NriPodSandbox): void;
  onCreated(pod: NriPodSandbox, container: NriContainer): void;
  /** Call before the container is bound. */
  onStarted(pod: NriPodSandbox, container: NriContainer): void;
  /** Call with the runtime's state at each connection, before its containers are bound. */
  onConnected(pods: readonly NriPodSandbox[], containers: readonly NriContainer[]): void;
  /** Waits until the runs of these pods are known, at most for `limitMs`. Never rejects. */
  awaitPods(pods: readonly Pick<PodNames, 'podUid'>[], limitMs: number): Promise<void>;
}

export function toPodNames({ namespace, name, uid }: NriPodSandbox): PodNames {
  return { namespace, podName: name, podUid: uid };
}

/** Whether a policy allows the files of init containers to any container. */
export function needsInitRuns({ spec }: Pick<WorkloadPolicy, 'spec'>): boolean {
  const all = [spec.defaultRules, ...spec.rulesByContainer.values(), ...(spec.exceptions ?? [])];
  return all.some((rules) => rules?.executables?.initFiles === 'Allow');
}

/** Whether the rules of a policy depend on the workload or the image of a container. */
export function needsIdentities({ spec }: Pick<WorkloadPolicy, 'spec'>): boolean {
  return spec.exceptions?.some(({ workload, image }) => (workload ?? image) !== undefined) === true;
}
