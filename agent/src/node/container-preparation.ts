// Decides what the agent waits for before it binds a container, and for how long. The agent always needs the
// container's policies. If a policy has exceptions for workloads or images, or allows the files of init containers, the
// agent must also get the pod from the API server. The pod shows the workload, the images, and when the init containers
// ran. Without that information, the kernel would deny programs that the policy allows.

import { workloadFromPod } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { endsWithin, nextTurn } from '../base/event-loop.ts';
import { describeContainer } from '../containers/container-locator.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import type { PodNames } from '../pods/pod-reader.ts';
import {
  type IdentitySource,
  type InitRunSource,
  needsIdentities,
  needsInitRuns,
  toPodNames,
} from './identity-source.ts';
import type { PolicySelector } from './policy-selector.ts';
import type { PolicySource } from './policy-source.ts';

/**
 * The fraction of the time for the reply to CreateContainer that the agent may spend waiting until it is ready. Ready
 * means that the pod's policies are loaded and the node's running containers are bound. If that takes longer and the
 * container may not start unbound, the agent answers with an error, so that the kubelet creates the container again
 * later. Otherwise StartContainer would have to wait for the same things, and could time out.
 */
const READY_SHARE = 0.85;
/**
 * The fraction of the time for the reply to CreateContainer that the agent may spend waiting for the API server to
 * return the container's pod.
 */
const POD_SHARE = 0.75;
/**
 * Before the agent binds containers that are already running, it waits this long for the API server to return their
 * pods. The wait is short, because the kernel may not be checking those containers until they are bound.
 */
const RUNNING_POD_MS = 500;

interface ContainerPreparationParts {
  readonly policies: Pick<PolicySource, 'prepare' | 'prepareRunning'>;
  readonly select: PolicySelector<WorkloadPolicy>;
  readonly identities?: IdentitySource | undefined;
  readonly initRuns?: InitRunSource | undefined;
}

/**
 * Fetches what the agent needs to bind a container, and waits for it for a limited time. None of its methods rejects.
 */
export class ContainerPreparation {
  readonly #parts: ContainerPreparationParts;
  /** Resolves when the agent has processed the runtime's latest list of containers. */
  #synchronized: Promise<unknown> = Promise.resolve();

  constructor(parts: ContainerPreparationParts) {
    this.#parts = parts;
  }

  /**
   * Makes the creation of new containers wait until the agent has processed this list of containers from the runtime.
   */
  waitForSynchronization(synchronization: Promise<void>): void {
    this.#synchronized = Promise.allSettled([synchronization]);
  }

  /**
   * Asks the API server for a new pod's policies and then for the pod itself, so that both are known before the first
   * container is created. The requests are not sent in parallel, because that would need a second connection, and
   * opening one takes longer than both requests together.
   */
  async prepareSandbox(pod: NriPodSandbox): Promise<void> {
    const { policies, identities, initRuns } = this.#parts;
    initRuns?.onSandbox(pod);
    await policies.prepare(pod);
    // The API client frees its connection one iteration of the event loop after a response. Wait for that iteration, so
    // that the next request can reuse the connection.
    await nextTurn();
    identities?.request(toPodNames(pod));
  }

  /**
   * Waits, for at most `budgetMs`, until the agent has what it needs to bind a new container: the policies and, if they
   * depend on it, the pod from the API server. Returns false if the time runs out during the wait for the policies or
   * for the binding of the node's running containers. The agent might then not answer StartContainer in time.
   */
  async prepareCreation(pod: NriPodSandbox, container: NriContainer, budgetMs: number): Promise<boolean> {
    const { policies, identities, initRuns } = this.#parts;
    const podReadByMs = performance.now() + POD_SHARE * budgetMs;
    identities?.identify(describeContainer(pod, container));
    initRuns?.onCreated(pod, container);
    const ready = Promise.all([policies.prepare(pod), this.#synchronized]);
    const isReady = await endsWithin(READY_SHARE * budgetMs, ready);
    const applied = this.#policiesOf(pod, container);
    if (applied.some(needsIdentities))
      await identities?.awaitPods([toPodNames(pod)], podReadByMs - performance.now());
    if (applied.some(needsInitRuns))
      await initRuns?.awaitPods([toPodNames(pod)], podReadByMs - performance.now());
    return isReady;
  }

  /**
   * Waits briefly until the agent has what it needs to bind containers that are already running: their policies and, if
   * the policies depend on them, their pods from the API server.
   */
  async prepareRunning(pods: readonly NriPodSandbox[], containers: readonly NriContainer[]): Promise<void> {
    const { policies, identities, initRuns } = this.#parts;
    // Until the agent has read a pod from the API server, it guesses the workload from the pod's name. The guess is
    // wrong if Kubernetes has truncated the name, so read such pods first. Otherwise their containers would be bound as
    // part of the wrong workload, and would lose the exceptions that the previous agent applied to them.
    const withCutNames = pods.filter(({ name, labels }) => workloadFromPod(name, labels).truncated);
    await Promise.all([
      policies.prepareRunning(pods),
      identities?.awaitPods(withCutNames.map(toPodNames), RUNNING_POD_MS),
    ]);

    const podsById = new Map(pods.map((pod) => [pod.id, pod]));
    const withInitFiles: PodNames[] = [];
    const unread: PodNames[] = [];
    for (const container of containers) {
      const pod = podsById.get(container.podSandboxId);
      if (pod === undefined) continue;
      const names = toPodNames(pod);
      const applied = this.#policiesOf(pod, container);
      if (applied.some(needsInitRuns)) withInitFiles.push(names);
      if (identities === undefined || !applied.some(needsIdentities)) continue;
      // Even if the pod is known, the image of this container may be unknown, for example because the container has
      // restarted. `identify` then starts reading the pod again.
      if (container.state === 'running') identities.identify(describeContainer(pod, container));
      if (identities.isProvisional(names)) unread.push(names);
    }
    await Promise.all([
      initRuns?.awaitPods(withInitFiles, RUNNING_POD_MS),
      identities?.awaitPods(unread, RUNNING_POD_MS),
    ]);
  }

  #policiesOf(pod: NriPodSandbox, container: NriContainer): readonly WorkloadPolicy[] {
    return this.#parts.select(pod, container).applied.map(({ policy }) => policy);
  }
}
